package servicefs

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

const (
	callTimeout = 2 * time.Second
	// jobTimeout applies instead to the helper with jobPurpose, which may have to remove a large application.
	jobTimeout = 5 * time.Minute
	jobPurpose = "job"
	// restartDelay follows a failure, so that a user who keeps killing or stopping the helper causes little work.
	restartDelay = time.Second
	// idleTimeout is longer than the interval of every periodic reader, so that polling starts no processes.
	idleTimeout = 3 * time.Minute
	// maxProcesses limits the killed helpers of an account that a hung file system keeps from exiting.
	maxProcesses = 4
)

// A request is an operation and a path, with the descriptor of the root directory. A reply is one byte: replyOK with a
// descriptor, replyNotRegular, or an errno.
const (
	replyOK         = 0
	replyNotRegular = 255
)

var errBadMessage = errors.New("invalid message")

// helper is this side of the process that opens paths as one account. The account's user can stop or kill that process.
type helper struct {
	account   string       // As JSON.
	processes atomic.Int32 // The number of processes that have not been reaped.

	mu       sync.Mutex
	cmd      *exec.Cmd // It is nil while no process is in use.
	conn     *net.UnixConn
	idle     *time.Timer
	failure  error
	failedAt time.Time
	hungPath string // If it is set, the failure applies only to this path and to those beneath it.
}

// helpers maps helper.account to its *helper.
var helpers sync.Map

func helperFor(a account) *helper {
	key, _ := json.Marshal(a) // The account is plain data.
	h, _ := helpers.LoadOrStore(string(key), &helper{account: string(key)})
	return h.(*helper)
}

// call has the helper perform an operation, and returns a descriptor of the right type.
func (h *helper) call(op operation, root int, path string, timeout time.Duration) (int, error) {
	if len(path) >= unix.PathMax {
		return -1, unix.ENAMETOOLONG
	}
	reply, fd, err := h.roundTrip(append([]byte{byte(op)}, path...), path, root, 1, timeout)
	if err != nil {
		return -1, err
	}
	if err := checkReply(op, reply, fd); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// roundTrip sends a request with a descriptor, and returns up to limit bytes of the reply with its descriptor, or -1. subject is what
// the request is about. The calls that directly follow a failure return the same error, which must name the path that has hung.
func (h *helper) roundTrip(request []byte, subject string, root, limit int, timeout time.Duration) (reply []byte, fd int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	followsFailure := time.Since(h.failedAt) < restartDelay
	if followsFailure && (h.hungPath == "" || fsutil.IsBeneath(subject, h.hungPath)) {
		return nil, -1, h.failure
	}

	// A helper that has died since the previous call is no failure. Stop scripts kill all processes of their user.
	wasStarted := h.cmd != nil
	reply, fd, err = h.exchange(request, root, limit, timeout)
	if wasStarted && errors.Is(err, unix.EPIPE) {
		h.stop()
		reply, fd, err = h.exchange(request, root, limit, timeout)
	}
	if err != nil {
		h.stop()
		// The cause is not wrapped, so that callers cannot mistake it for a missing or forbidden file.
		h.failure = fmt.Errorf("the process that opens files as the service's user failed for %s: %v", subject, err)
		h.failedAt, h.hungPath = time.Now(), ""

		// One dead share must not make the other files of the service look unreadable.
		if errors.Is(err, os.ErrDeadlineExceeded) && !followsFailure {
			h.hungPath = subject
		}
		return nil, -1, h.failure
	}
	return reply, fd, nil
}

// checkReply returns the error that a reply reports. It does not rely on the checks of the helper.
func checkReply(op operation, reply []byte, fd int) error {
	switch {
	case len(reply) != 1:
		return errBadMessage
	case reply[0] == replyNotRegular:
		return errNotRegular
	case reply[0] != replyOK:
		return unix.Errno(reply[0])
	case fd < 0:
		return errBadMessage
	}
	return checkType(op, fd)
}

// exchange sends a request and waits for the reply. It starts the process if necessary.
func (h *helper) exchange(request []byte, root, limit int, timeout time.Duration) (reply []byte, fd int, err error) {
	if h.cmd == nil {
		if err := h.start(); err != nil {
			return nil, -1, err
		}
	}
	h.idle.Reset(idleTimeout)
	_ = h.conn.SetDeadline(time.Now().Add(timeout)) // It fails only on a closed connection.
	if _, _, err := h.conn.WriteMsgUnix(request, unix.UnixRights(root), nil); err != nil {
		return nil, -1, err
	}
	return receive(h.conn, limit)
}

// receive reads up to limit bytes of a message. fd is its first descriptor, or -1.
func receive(conn *net.UnixConn, limit int) (message []byte, fd int, err error) {
	message, control := make([]byte, limit), make([]byte, unix.CmsgLen(4)) // The kernel closes further descriptors.
	n, controlLen, _, _, err := conn.ReadMsgUnix(message, control)
	fd = -1
	if headers, _ := unix.ParseSocketControlMessage(control[:controlLen]); len(headers) > 0 {
		if fds, _ := unix.ParseUnixRights(&headers[0]); len(fds) > 0 {
			fd = fds[0]
		}
	}
	if err == nil && n == 0 {
		err = io.EOF
	}
	if err != nil {
		unix.Close(fd)
		return nil, -1, err
	}
	return message[:n], fd, nil
}

// start runs this program again as the helper. The new process gets a socket, but no environment and no terminal.
func (h *helper) start() error {
	if h.processes.Load() >= maxProcesses {
		return errors.New("a file system is unresponsive")
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	near, far := os.NewFile(uintptr(pair[0]), "helper"), os.NewFile(uintptr(pair[1]), "parent")
	defer near.Close()
	defer far.Close()
	conn, err := net.FileConn(near)
	if err != nil {
		return err
	}

	// /proc/self/exe is this version of the program, even after an upgrade has replaced the file.
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{helperName, h.account}, Env: []string{"GOMAXPROCS=1"},
		Dir: "/", Stdin: far, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := proc.Start(cmd); err != nil {
		conn.Close()
		return err
	}
	h.processes.Add(1)
	h.cmd, h.conn = cmd, conn.(*net.UnixConn)
	h.idle = time.AfterFunc(idleTimeout, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.stop()
	})
	return nil
}

// stop kills the process. It does not wait for the exit, which a hung file system can delay. The caller holds mu.
func (h *helper) stop() {
	cmd := h.cmd
	if cmd == nil {
		return
	}
	h.cmd = nil
	h.idle.Stop()
	h.conn.Close()
	_ = cmd.Process.Kill() // The process may have exited.
	go func() {
		_ = cmd.Wait()
		h.processes.Add(-1)
	}()
}
