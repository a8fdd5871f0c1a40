package supervisor

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// With these scores the OOM killer never chooses the supervisor, and prefers almost any other process to
	// the agent (proc_pid_oom_score_adj(5)).
	agentOOMScore      = "-900"
	supervisorOOMScore = "-1000"

	// connVar is the environment variable with the file descriptor of the agent's end of the connection.
	connVar = "HAD_SUPERVISOR_FD"
	// connBufferSize is the size of the buffer for unread messages, in bytes including the kernel's overhead.
	// It holds a message of maxMessageSize.
	connBufferSize = 256 << 10
)

// protectMemory keeps the supervisor working when the machine is short of memory. MCL_ONFAULT locks only the
// pages in use, not the whole address space that the Go runtime reserves (mlockall(2)).
func protectMemory(log *slog.Logger) {
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		log.Warn("failed to lock the supervisor's memory", "err", err,
			"hint", "set LimitMEMLOCK=infinity and allow CAP_IPC_LOCK in the unit")
	}
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte(supervisorOOMScore), 0o644); err != nil {
		log.Warn("failed to protect the supervisor from the OOM killer", "err", err)
	}
}

// startAgent starts cmd and returns the supervisor's end of a connection to it.
func startAgent(cmd *exec.Cmd) (messageConn, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("creating the connection to the agent: %w", err)
	}
	remote := os.NewFile(uintptr(pair[1]), "line")
	defer remote.Close()
	local, err := newSocket(pair[0])
	if err != nil {
		return nil, fmt.Errorf("creating the connection to the agent: %w", err)
	}
	_ = unix.SetsockoptInt(pair[1], unix.SOL_SOCKET, unix.SO_SNDBUF, connBufferSize)
	cmd.ExtraFiles = []*os.File{remote}
	cmd.Env = append(cmd.Env, connVar+"=3") // the descriptor of the first extra file
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		local.close()
		return nil, err
	}
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte(agentOOMScore), 0o644)
	return local, nil
}

// inheritedConn returns the connection that a supervisor passed to this process, or nil if there is none.
func inheritedConn() (messageConn, error) {
	text := os.Getenv(connVar)
	if text == "" {
		return nil, nil
	}
	os.Unsetenv(connVar) // Services must not inherit the variable.
	fd, err := strconv.Atoi(text)
	if err != nil {
		return nil, fmt.Errorf("%s=%q: %w", connVar, text, err)
	}
	unix.CloseOnExec(fd)
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, fmt.Errorf("opening the connection to the supervisor: %w", err)
	}
	return newSocket(fd)
}

// signalAgent forwards a stop signal to the agent.
func signalAgent(agent *os.Process, _ messageConn, sig os.Signal) error { return agent.Signal(sig) }

// detach configures cmd to outlive this process.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

// socket implements messageConn with a SOCK_SEQPACKET socket pair. It waits in the runtime's poller, because
// a thread blocked in a system call would cost several wakeups per message.
type socket struct {
	fd   int
	file *os.File
	raw  syscall.RawConn
}

func newSocket(fd int) (*socket, error) {
	s := &socket{fd: fd, file: os.NewFile(uintptr(fd), "line")}
	var err error
	if s.raw, err = s.file.SyscallConn(); err != nil {
		s.file.Close()
		return nil, err
	}
	return s, nil
}

func (s *socket) send(text []byte) error {
	return unix.Send(s.fd, text, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

func (s *socket) receive(buf []byte) (int, error) {
	n, _, err := unix.Recvfrom(s.fd, buf, unix.MSG_DONTWAIT)
	if err == unix.ECONNRESET { // Reported once if the peer left messages unread. Its own messages follow.
		n, _, err = unix.Recvfrom(s.fd, buf, unix.MSG_DONTWAIT)
	}
	switch {
	case err == unix.EAGAIN || err == unix.EINTR:
		return 0, nil
	case err != nil || n == 0:
		return 0, errClosed
	}
	return n, nil
}

func (s *socket) wait(tryReceive func() bool) error {
	return s.raw.Read(func(uintptr) bool { return tryReceive() })
}

func (s *socket) shutdown() { _ = unix.Shutdown(s.fd, unix.SHUT_RDWR) }

func (s *socket) close() { s.file.Close() }
