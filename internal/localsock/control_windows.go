package localsock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"hacluster/internal/clock"
)

// pipePrefix is a part of the pipe namespace in which only administrators can create a pipe. So no other user can take the
// name before the agent does, and receive what hactl sends.
const pipePrefix = `\\.\pipe\ProtectedPrefix\Administrators\`

// pipeSDDL gives the pipe to SYSTEM and the administrators of this machine, and to nobody else.
const pipeSDDL = "D:P(A;;GA;;;SY)(A;;GA;;;BA)"

// pipeBufferSize is the size of each direction of a pipe, in bytes.
const pipeBufferSize = 64 << 10

// pipeName is the name of the pipe for a path. Windows ignores case in it, as in the path.
func pipeName(path string) (*uint16, addr, error) {
	full, err := filepath.Abs(path)
	if err != nil {
		return nil, "", err
	}
	name := pipePrefix + strings.NewReplacer(`\`, "-", ":", "").Replace(full)
	p, err := windows.UTF16PtrFromString(name)
	return p, addr(name), err
}

type addr string

func (addr) Network() string  { return "pipe" }
func (a addr) String() string { return string(a) }

// conn is one end of a pipe.
type conn struct {
	*os.File
	addr addr
}

func (c conn) LocalAddr() net.Addr  { return c.addr }
func (c conn) RemoteAddr() net.Addr { return c.addr }

// Read returns errors that are a net.Error. net/http ends its background read by a deadline, and takes any other error
// for a client that has gone: then each further request on the connection is cancelled.
func (c conn) Read(b []byte) (int, error) {
	n, err := c.File.Read(b)
	if err != nil && err != io.EOF {
		err = &net.OpError{Op: "read", Net: "pipe", Addr: c.addr, Err: err}
	}
	return n, err
}

// Dial connects to the agent that listens at the path. The error wraps fs.ErrNotExist when none does, and
// fs.ErrPermission when this user may not.
func Dial(ctx context.Context, path string) (net.Conn, error) {
	name, a, err := pipeName(path)
	if err != nil {
		return nil, err
	}
	for {
		// An anonymous caller cannot be impersonated by whoever has the other end.
		h, err := windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, 0, nil, windows.OPEN_EXISTING,
			windows.FILE_FLAG_OVERLAPPED|windows.SECURITY_SQOS_PRESENT|windows.SECURITY_ANONYMOUS, 0)
		if err == nil {
			return conn{os.NewFile(uintptr(h), string(a)), a}, nil
		}
		if !errors.Is(err, windows.ERROR_PIPE_BUSY) { // the agent is about to create the next instance
			return nil, &net.OpError{Op: "dial", Net: "pipe", Addr: a, Err: err}
		}
		if !clock.Sleep(ctx, 5*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// listener always has one instance of the pipe that waits for a client.
type listener struct {
	name   *uint16
	addr   addr
	rights *windows.SecurityAttributes

	closing func() error // wakes Accept; may be called twice

	mu   sync.Mutex // held by Accept while it waits
	stop windows.Handle
	next windows.Handle // 0: closed
}

// Listen opens the pipe. If another agent has it the error is ErrInUse.
func Listen(path string) (net.Listener, error) {
	name, a, err := pipeName(path)
	if err != nil {
		return nil, err
	}
	if isInUse(path) {
		return nil, fmt.Errorf("pipe %s: %w", a, ErrInUse)
	}
	sd, err := windows.SecurityDescriptorFromString(pipeSDDL)
	if err != nil {
		return nil, err
	}
	l := &listener{name: name, addr: a, rights: &windows.SecurityAttributes{SecurityDescriptor: sd}}
	l.rights.Length = uint32(unsafe.Sizeof(*l.rights))
	// It need not be the first instance: Windows keeps those of a killed agent until their clients have gone, too.
	if l.next, err = l.instance(); err != nil {
		return nil, fmt.Errorf("opening the control pipe %s: %w", a, err)
	}
	if l.stop, err = windows.CreateEvent(nil, 1, 0, nil); err != nil {
		windows.CloseHandle(l.next)
		return nil, err
	}
	l.closing = sync.OnceValue(func() error { return windows.SetEvent(l.stop) })
	return l, nil
}

// inUseProbeTimeout is far longer than a pipe that somebody listens at can be busy.
const inUseProbeTimeout = 100 * time.Millisecond

// isInUse reports whether somebody listens at the path.
func isInUse(path string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), inUseProbeTimeout)
	defer cancel()
	c, err := Dial(ctx, path)
	if err == nil {
		c.Close()
	}
	return err == nil
}

func (l *listener) instance() (windows.Handle, error) {
	return windows.CreateNamedPipe(l.name, windows.PIPE_ACCESS_DUPLEX|windows.FILE_FLAG_OVERLAPPED,
		windows.PIPE_TYPE_BYTE|windows.PIPE_REJECT_REMOTE_CLIENTS, windows.PIPE_UNLIMITED_INSTANCES, pipeBufferSize, pipeBufferSize, 0,
		l.rights)
}

// Accept waits for a client, and for Close.
func (l *listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == 0 {
		return nil, net.ErrClosed
	}
	err := l.connected()
	for errors.Is(err, windows.ERROR_NO_DATA) { // a client has come and gone
		if err = windows.DisconnectNamedPipe(l.next); err == nil {
			err = l.connected()
		}
	}
	if err != nil {
		return nil, err
	}
	next, err := l.instance()
	if err != nil {
		return nil, fmt.Errorf("opening the control pipe for the next client: %w", err)
	}
	c := conn{os.NewFile(uintptr(l.next), string(l.addr)), l.addr}
	l.next = next
	return c, nil
}

// connected waits until a client has opened the instance.
func (l *listener) connected() error {
	event, err := windows.CreateEvent(nil, 1, 0, nil)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(event)
	o := &windows.Overlapped{HEvent: event}
	err = windows.ConnectNamedPipe(l.next, o)
	if errors.Is(err, windows.ERROR_IO_PENDING) {
		which, werr := windows.WaitForMultipleObjects([]windows.Handle{event, l.stop}, false, windows.INFINITE)
		ended := werr != nil || which != windows.WAIT_OBJECT_0
		if ended {
			windows.CancelIoEx(l.next, o)
		}
		var n uint32
		err = windows.GetOverlappedResult(l.next, o, &n, true) // the system writes to o until then
		if ended {
			return errors.Join(net.ErrClosed, werr)
		}
	}
	if errors.Is(err, windows.ERROR_PIPE_CONNECTED) { // it was faster
		return nil
	}
	return err
}

// Close ends Accept. Connections stay open.
func (l *listener) Close() error {
	err := l.closing()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next != 0 {
		err = errors.Join(err, windows.CloseHandle(l.next), windows.CloseHandle(l.stop))
		l.next = 0
	}
	return err
}

func (l *listener) Addr() net.Addr { return l.addr }
