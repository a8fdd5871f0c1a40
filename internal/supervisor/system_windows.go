package supervisor

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

const (
	// lineVar has the handle of the agent's end of the line in its environment.
	lineVar = "HAD_SUPERVISOR_LINE"
	// lineRoom is the buffer for unread messages, in bytes. One message of the greatest length fits.
	lineRoom = 256 << 10
	// leastMessage is the size to which shorter messages are filled up. So at most maxDrain of them fit the buffer.
	leastMessage = lineRoom / maxDrain
)

// protect has nothing to do on Windows.
func protect(*slog.Logger) {}

// launch starts an agent and returns our end of the line to it.
func launch(cmd *exec.Cmd) (port, error) {
	near, far, err := newLine()
	if err != nil {
		return nil, fmt.Errorf("making the line to the agent: %w", err)
	}
	defer windows.CloseHandle(far)
	cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", lineVar, far))
	// In a process group of its own it does not receive the Ctrl+C that is for its parent.
	cmd.SysProcAttr = &syscall.SysProcAttr{AdditionalInheritedHandles: []syscall.Handle{syscall.Handle(far)},
		CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
	if _, err := windows.GetConsoleCP(); err != nil { // as a service; else Windows would make a console for the agent
		cmd.SysProcAttr.CreationFlags |= windows.DETACHED_PROCESS
	}
	if err := cmd.Start(); err != nil {
		near.close()
		return nil, err
	}
	return near, nil
}

// lineRights gives the line to SYSTEM, the administrators and the user of this process. By default everybody may read
// from a pipe. Who opened its only instance before newLine does would keep the agent from starting.
const lineRights = "D:P(A;;GA;;;SY)(A;;GA;;;BA)(A;;GA;;;OW)"

// newLine makes both ends of a pipe that keeps the bounds of messages. A child can inherit the far one.
func newLine() (near *pipe, far windows.Handle, err error) {
	name, err := windows.UTF16PtrFromString(`\\.\pipe\had-supervisor-` + rand.Text())
	if err != nil {
		return nil, 0, err
	}
	sd, err := windows.SecurityDescriptorFromString(lineRights)
	if err != nil {
		return nil, 0, err
	}
	ours := &windows.SecurityAttributes{SecurityDescriptor: sd}
	ours.Length = uint32(unsafe.Sizeof(*ours))
	h, err := windows.CreateNamedPipe(name,
		windows.PIPE_ACCESS_DUPLEX|windows.FILE_FLAG_OVERLAPPED|windows.FILE_FLAG_FIRST_PIPE_INSTANCE,
		windows.PIPE_TYPE_MESSAGE|windows.PIPE_READMODE_MESSAGE|windows.PIPE_REJECT_REMOTE_CLIENTS, 1, lineRoom, lineRoom,
		0, ours)
	if err != nil {
		return nil, 0, err
	}
	if near, err = newPipe(h); err != nil {
		return nil, 0, errors.Join(err, windows.CloseHandle(h))
	}
	inherited := &windows.SecurityAttributes{InheritHandle: 1}
	inherited.Length = uint32(unsafe.Sizeof(*inherited))
	far, err = windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, 0, inherited, windows.OPEN_EXISTING,
		windows.FILE_FLAG_OVERLAPPED, 0)
	if err != nil {
		near.close()
		return nil, 0, err
	}
	mode := uint32(windows.PIPE_READMODE_MESSAGE)
	if err := windows.SetNamedPipeHandleState(far, &mode, nil, nil); err != nil {
		near.close()
		return nil, 0, errors.Join(err, windows.CloseHandle(far))
	}
	return near, far, nil
}

// passedPort is the agent's end of the line that a supervisor passed to this process; nil: none.
func passedPort() (port, error) {
	text := os.Getenv(lineVar)
	if text == "" {
		return nil, nil
	}
	os.Unsetenv(lineVar) // not for the services we start
	h, err := strconv.ParseUint(text, 10, 64)
	if err == nil {
		err = windows.SetHandleInformation(windows.Handle(h), windows.HANDLE_FLAG_INHERIT, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("%s=%q: %w", lineVar, text, err)
	}
	return newPipe(windows.Handle(h))
}

// ask requests an agent to end. A process without a console receives no signals.
func ask(_ *os.Process, line port, sig os.Signal) error {
	return line.send(fmt.Appendf(nil, signalMessage, sig))
}

// detach lets a process outlive this one.
func detach(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP | windows.DETACHED_PROCESS}
}

// pipe is one end of a pipe that keeps the bounds of messages. Windows writes to in, out and buf while a call is under
// way.
type pipe struct {
	handle  windows.Handle
	in, out *windows.Overlapped
	buf     []byte
	reading bool // a read has begun: the next message goes to buf
	ended   bool
}

func newPipe(h windows.Handle) (*pipe, error) {
	p := &pipe{handle: h, in: &windows.Overlapped{}, out: &windows.Overlapped{}, buf: make([]byte, maxMessage+1)}
	var err, err2 error
	p.in.HEvent, err = windows.CreateEvent(nil, 1, 0, nil)
	p.out.HEvent, err2 = windows.CreateEvent(nil, 1, 0, nil)
	return p, errors.Join(err, err2)
}

// send writes a message if it fits the buffer. A write that has to wait for room is taken back.
func (p *pipe) send(text []byte) error {
	if n := leastMessage - len(text); n > 0 {
		text = append(text[:len(text):len(text)], bytes.Repeat([]byte(" "), n)...)
	}
	err := windows.WriteFile(p.handle, text, nil, p.out)
	if errors.Is(err, windows.ERROR_IO_PENDING) {
		_ = windows.CancelIoEx(p.handle, p.out)
		var n uint32
		err = windows.GetOverlappedResult(p.handle, p.out, &n, true)
	}
	return err
}

func (p *pipe) receive(buf []byte) (int, error) {
	if !p.reading {
		if err := windows.ReadFile(p.handle, p.buf, nil, p.in); err != nil && !errors.Is(err, windows.ERROR_IO_PENDING) {
			_ = windows.SetEvent(p.in.HEvent) // the call has reset it, and another goroutine may be about to wait
			return 0, errClosed
		}
		p.reading = true
	}
	var n uint32
	err := windows.GetOverlappedResult(p.handle, p.in, &n, false)
	if errors.Is(err, windows.ERROR_IO_INCOMPLETE) {
		if !p.ended {
			return 0, nil
		}
		n, err = p.cancel()
	}
	p.reading = false
	if err != nil {
		return 0, errClosed
	}
	return copy(buf, p.buf[:n]), nil
}

func (p *pipe) wait(take func() bool) error {
	for !take() { // it has begun a read, whose end sets the event
		if _, err := windows.WaitForSingleObject(p.in.HEvent, windows.INFINITE); err != nil {
			return err
		}
	}
	return nil
}

// cancel ends the read that is under way, which may have got a message.
func (p *pipe) cancel() (n uint32, err error) {
	_ = windows.ResetEvent(p.in.HEvent) // the end of the read sets it
	_ = windows.CancelIoEx(p.handle, p.in)
	err = windows.GetOverlappedResult(p.handle, p.in, &n, true)
	return n, err
}

func (p *pipe) end() {
	p.ended = true
	_ = windows.SetEvent(p.in.HEvent) // whoever waits looks once more
}

func (p *pipe) close() {
	if p.reading { // Windows must not write to a buffer that is freed
		_, _ = p.cancel()
	}
	_ = windows.CloseHandle(p.handle)
	_, _ = windows.CloseHandle(p.in.HEvent), windows.CloseHandle(p.out.HEvent)
}
