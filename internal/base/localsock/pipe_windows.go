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

	"hacluster/internal/base/clock"
)

// pipePrefix is a namespace in which only administrators can create pipes. This keeps other users from taking
// the name before the agent does and receiving what hactl sends.
const pipePrefix = `\\.\pipe\ProtectedPrefix\Administrators\`

// pipeSDDL grants access only to SYSTEM and the local administrators.
const pipeSDDL = "D:P(A;;GA;;;SY)(A;;GA;;;BA)"

// pipeBufferSize is the size of each direction of a pipe, in bytes.
const pipeBufferSize = 64 << 10

// pipeName derives the name of the pipe from a socket path. Both are case-insensitive.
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

// Read wraps errors as net.Error. net/http interrupts its background read with a deadline and treats any
// other kind of error as a disconnect, which would cancel all later requests on the connection.
func (c conn) Read(b []byte) (int, error) {
	n, err := c.File.Read(b)
	if err != nil && err != io.EOF {
		err = &net.OpError{Op: "read", Net: "pipe", Addr: c.addr, Err: err}
	}
	return n, err
}

// Dial connects to the agent at path. The error wraps fs.ErrNotExist if the socket does not exist, and
// fs.ErrPermission if the user may not open it.
func Dial(ctx context.Context, path string) (net.Conn, error) {
	name, a, err := pipeName(path)
	if err != nil {
		return nil, err
	}
	for {
		// SECURITY_ANONYMOUS keeps the server from impersonating this client.
		h, err := windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, 0, nil, windows.OPEN_EXISTING,
			windows.FILE_FLAG_OVERLAPPED|windows.SECURITY_SQOS_PRESENT|windows.SECURITY_ANONYMOUS, 0)
		if err == nil {
			return conn{os.NewFile(uintptr(h), string(a)), a}, nil
		}
		if !errors.Is(err, windows.ERROR_PIPE_BUSY) { // A busy pipe is about to get its next instance.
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

	signalStop func() error // Interrupts Accept. It is idempotent.

	mu   sync.Mutex // Accept holds it while waiting.
	stop windows.Handle
	next windows.Handle // The instance for the next client, or 0 after Close.
}

// Listen creates the pipe. It returns ErrInUse if another agent is listening.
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
	// Do not require the first instance: Windows keeps the instances of a killed agent until their clients
	// disconnect.
	if l.next, err = l.createInstance(); err != nil {
		return nil, fmt.Errorf("opening the control pipe %s: %w", a, err)
	}
	if l.stop, err = windows.CreateEvent(nil, 1, 0, nil); err != nil {
		windows.CloseHandle(l.next)
		return nil, err
	}
	l.signalStop = sync.OnceValue(func() error { return windows.SetEvent(l.stop) })
	return l, nil
}

// inUseProbeTimeout is far longer than the pipe of a running agent can be busy.
const inUseProbeTimeout = 100 * time.Millisecond

// isInUse reports whether an agent is listening at path.
func isInUse(path string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), inUseProbeTimeout)
	defer cancel()
	c, err := Dial(ctx, path)
	if err == nil {
		c.Close()
	}
	return err == nil
}

func (l *listener) createInstance() (windows.Handle, error) {
	return windows.CreateNamedPipe(l.name, windows.PIPE_ACCESS_DUPLEX|windows.FILE_FLAG_OVERLAPPED,
		windows.PIPE_TYPE_BYTE|windows.PIPE_REJECT_REMOTE_CLIENTS, windows.PIPE_UNLIMITED_INSTANCES, pipeBufferSize,
		pipeBufferSize, 0,
		l.rights)
}

// Accept waits until a client connects or the listener is closed.
func (l *listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == 0 {
		return nil, net.ErrClosed
	}
	err := l.waitForClient()
	for errors.Is(err, windows.ERROR_NO_DATA) { // The client has already disconnected.
		if err = windows.DisconnectNamedPipe(l.next); err == nil {
			err = l.waitForClient()
		}
	}
	if err != nil {
		return nil, err
	}
	next, err := l.createInstance()
	if err != nil {
		return nil, fmt.Errorf("opening the control pipe for the next client: %w", err)
	}
	c := conn{os.NewFile(uintptr(l.next), string(l.addr)), l.addr}
	l.next = next
	return c, nil
}

// waitForClient waits until a client opens the next instance or the listener is closed.
func (l *listener) waitForClient() error {
	event, err := windows.CreateEvent(nil, 1, 0, nil)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(event)
	o := &windows.Overlapped{HEvent: event}
	err = windows.ConnectNamedPipe(l.next, o)
	if errors.Is(err, windows.ERROR_IO_PENDING) {
		which, werr := windows.WaitForMultipleObjects([]windows.Handle{event, l.stop}, false, windows.INFINITE)
		closed := werr != nil || which != windows.WAIT_OBJECT_0
		if closed {
			windows.CancelIoEx(l.next, o)
		}
		var n uint32
		err = windows.GetOverlappedResult(l.next, o, &n, true) // Windows may write to o until this returns.
		if closed {
			return errors.Join(net.ErrClosed, werr)
		}
	}
	if errors.Is(err, windows.ERROR_PIPE_CONNECTED) { // The client connected before ConnectNamedPipe.
		return nil
	}
	return err
}

// Close interrupts Accept. Accepted connections stay open.
func (l *listener) Close() error {
	err := l.signalStop()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next != 0 {
		err = errors.Join(err, windows.CloseHandle(l.next), windows.CloseHandle(l.stop))
		l.next = 0
	}
	return err
}

func (l *listener) Addr() net.Addr { return l.addr }
