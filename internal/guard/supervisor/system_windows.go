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
	// connVar is the environment variable with the handle of the agent's end of the connection.
	connVar = "HAD_SUPERVISOR_LINE"
	// connBufferSize is the size of the buffer for unread messages, in bytes. It holds a message of
	// maxMessageSize.
	connBufferSize = 256 << 10
	// minMessageSize is the size to which messages are padded, so that at most maxQueuedMessages fit into the
	// buffer.
	minMessageSize = connBufferSize / maxQueuedMessages
)

// protectMemory does nothing on Windows.
func protectMemory(*slog.Logger) {}

// startAgent starts cmd and returns the supervisor's end of a connection to it.
func startAgent(cmd *exec.Cmd) (messageConn, error) {
	local, remote, err := newPipePair()
	if err != nil {
		return nil, fmt.Errorf("creating the connection to the agent: %w", err)
	}
	defer windows.CloseHandle(remote)
	cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", connVar, remote))
	// A separate process group keeps the supervisor's Ctrl+C from reaching the agent.
	cmd.SysProcAttr = &syscall.SysProcAttr{AdditionalInheritedHandles: []syscall.Handle{syscall.Handle(remote)},
		CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
	// A service has no console, and Windows would create one for the agent.
	if _, err := windows.GetConsoleCP(); err != nil {
		cmd.SysProcAttr.CreationFlags |= windows.DETACHED_PROCESS
	}
	if err := cmd.Start(); err != nil {
		local.close()
		return nil, err
	}
	return local, nil
}

// pipeSecurity restricts the pipe to SYSTEM, administrators and its owner. By default any user may read from
// a pipe, and could keep the agent from starting by opening the only instance first.
const pipeSecurity = "D:P(A;;GA;;;SY)(A;;GA;;;BA)(A;;GA;;;OW)"

// newPipePair creates both ends of a message pipe. The remote end is inheritable.
func newPipePair() (local *pipe, remote windows.Handle, err error) {
	name, err := windows.UTF16PtrFromString(`\\.\pipe\had-supervisor-` + rand.Text())
	if err != nil {
		return nil, 0, err
	}
	sd, err := windows.SecurityDescriptorFromString(pipeSecurity)
	if err != nil {
		return nil, 0, err
	}
	ours := &windows.SecurityAttributes{SecurityDescriptor: sd}
	ours.Length = uint32(unsafe.Sizeof(*ours))
	h, err := windows.CreateNamedPipe(name,
		windows.PIPE_ACCESS_DUPLEX|windows.FILE_FLAG_OVERLAPPED|windows.FILE_FLAG_FIRST_PIPE_INSTANCE,
		windows.PIPE_TYPE_MESSAGE|windows.PIPE_READMODE_MESSAGE|windows.PIPE_REJECT_REMOTE_CLIENTS, 1, connBufferSize, connBufferSize,
		0, ours)
	if err != nil {
		return nil, 0, err
	}
	if local, err = newPipe(h); err != nil {
		return nil, 0, errors.Join(err, windows.CloseHandle(h))
	}
	inherited := &windows.SecurityAttributes{InheritHandle: 1}
	inherited.Length = uint32(unsafe.Sizeof(*inherited))
	remote, err = windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, 0, inherited, windows.OPEN_EXISTING,
		windows.FILE_FLAG_OVERLAPPED, 0)
	if err != nil {
		local.close()
		return nil, 0, err
	}
	mode := uint32(windows.PIPE_READMODE_MESSAGE)
	if err := windows.SetNamedPipeHandleState(remote, &mode, nil, nil); err != nil {
		local.close()
		return nil, 0, errors.Join(err, windows.CloseHandle(remote))
	}
	return local, remote, nil
}

// inheritedConn returns the connection that a supervisor passed to this process, or nil if there is none.
func inheritedConn() (messageConn, error) {
	text := os.Getenv(connVar)
	if text == "" {
		return nil, nil
	}
	os.Unsetenv(connVar) // Services must not inherit the variable.
	h, err := strconv.ParseUint(text, 10, 64)
	if err == nil {
		err = windows.SetHandleInformation(windows.Handle(h), windows.HANDLE_FLAG_INHERIT, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("%s=%q: %w", connVar, text, err)
	}
	return newPipe(windows.Handle(h))
}

// signalAgent forwards a stop signal as a message, because a process without a console receives no signals.
func signalAgent(_ *os.Process, line messageConn, sig os.Signal) error {
	return line.send(fmt.Appendf(nil, signalMessage, sig))
}

// detach configures cmd to outlive this process.
func detach(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP | windows.DETACHED_PROCESS}
}

// pipe implements messageConn with a named pipe and overlapped I/O. Windows writes to in, out and buf while
// an operation is pending.
type pipe struct {
	handle   windows.Handle
	in, out  *windows.Overlapped
	buf      []byte
	reading  bool // whether a read into buf is pending
	shutDown bool
}

func newPipe(h windows.Handle) (*pipe, error) {
	p := &pipe{handle: h, in: &windows.Overlapped{}, out: &windows.Overlapped{}, buf: make([]byte, maxMessageSize+1)}
	var err, err2 error
	p.in.HEvent, err = windows.CreateEvent(nil, 1, 0, nil)
	p.out.HEvent, err2 = windows.CreateEvent(nil, 1, 0, nil)
	return p, errors.Join(err, err2)
}

// send writes a message if it fits into the buffer. It cancels a write that would have to wait.
func (p *pipe) send(text []byte) error {
	if n := minMessageSize - len(text); n > 0 {
		text = append(text[:len(text):len(text)], bytes.Repeat([]byte(" "), n)...)
	}
	var n uint32 // With the race detector, WriteFile and ReadFile of x/sys do not accept nil.
	err := windows.WriteFile(p.handle, text, &n, p.out)
	if errors.Is(err, windows.ERROR_IO_PENDING) {
		_ = windows.CancelIoEx(p.handle, p.out)
		err = windows.GetOverlappedResult(p.handle, p.out, &n, true)
	}
	return err
}

func (p *pipe) receive(buf []byte) (int, error) {
	var n uint32
	if !p.reading {
		if err := windows.ReadFile(p.handle, p.buf, &n, p.in); err != nil && !errors.Is(err, windows.ERROR_IO_PENDING) {
			// ReadFile has reset the event, and another goroutine may be about to wait for it.
			_ = windows.SetEvent(p.in.HEvent)
			return 0, errClosed
		}
		p.reading = true
	}
	err := windows.GetOverlappedResult(p.handle, p.in, &n, false)
	if errors.Is(err, windows.ERROR_IO_INCOMPLETE) {
		if !p.shutDown {
			return 0, nil
		}
		n, err = p.cancelRead()
	}
	p.reading = false
	if err != nil {
		return 0, errClosed
	}
	return copy(buf, p.buf[:n]), nil
}

func (p *pipe) wait(tryReceive func() bool) error {
	for !tryReceive() { // tryReceive has started a read, whose completion sets the event.
		if _, err := windows.WaitForSingleObject(p.in.HEvent, windows.INFINITE); err != nil {
			return err
		}
	}
	return nil
}

// cancelRead cancels the pending read and returns its result, because it may have received a message already.
func (p *pipe) cancelRead() (n uint32, err error) {
	_ = windows.ResetEvent(p.in.HEvent) // The completion of the read sets the event again.
	_ = windows.CancelIoEx(p.handle, p.in)
	err = windows.GetOverlappedResult(p.handle, p.in, &n, true)
	return n, err
}

func (p *pipe) shutdown() {
	p.shutDown = true
	_ = windows.SetEvent(p.in.HEvent) // Wake a goroutine that is blocked in wait.
}

func (p *pipe) close() {
	if p.reading { // Windows must not write to the buffer after it is freed.
		_, _ = p.cancelRead()
	}
	_ = windows.CloseHandle(p.handle)
	_ = windows.CloseHandle(p.in.HEvent)
	_ = windows.CloseHandle(p.out.HEvent)
}
