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
	// agentOOMScore makes the kernel prefer almost everything else when memory runs out (proc_pid_oom_score_adj(5)); the
	// supervisor itself is never chosen.
	agentOOMScore, supervisorOOMScore = "-900", "-1000"
	// connVar names the descriptor of the agent's end of the line in its environment.
	connVar = "HAD_SUPERVISOR_FD"
	// connBufferSize is the buffer for unread messages, in bytes as the kernel counts them. One message of the greatest length
	// fits.
	connBufferSize = 256 << 10
)

// protectMemory keeps the supervisor able to act when the machine is short of memory. MCL_ONFAULT locks what is used, not the
// address space that the Go runtime reserves (mlockall(2)).
func protectMemory(log *slog.Logger) {
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		log.Warn("memory of the supervisor cannot be locked", "err", err,
			"hint", "LimitMEMLOCK=infinity and CAP_IPC_LOCK in the unit")
	}
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte(supervisorOOMScore), 0o644); err != nil {
		log.Warn("the supervisor is not protected from the OOM killer", "err", err)
	}
}

// startAgent starts an agent and returns our end of the line to it.
func startAgent(cmd *exec.Cmd) (messageConn, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("making the line to the agent: %w", err)
	}
	remote := os.NewFile(uintptr(pair[1]), "line")
	defer remote.Close()
	local, err := newSocket(pair[0])
	if err != nil {
		return nil, fmt.Errorf("making the line to the agent: %w", err)
	}
	_ = unix.SetsockoptInt(pair[1], unix.SOL_SOCKET, unix.SO_SNDBUF, connBufferSize)
	cmd.ExtraFiles, cmd.Env = []*os.File{remote}, append(cmd.Env, connVar+"=3")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		local.close()
		return nil, err
	}
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte(agentOOMScore), 0o644)
	return local, nil
}

// inheritedConn is the agent's end of the line that a supervisor passed to this process; nil: none.
func inheritedConn() (messageConn, error) {
	text := os.Getenv(connVar)
	if text == "" {
		return nil, nil
	}
	os.Unsetenv(connVar) // not for the services we start
	fd, err := strconv.Atoi(text)
	if err != nil {
		return nil, fmt.Errorf("%s=%q: %w", connVar, text, err)
	}
	unix.CloseOnExec(fd)
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, fmt.Errorf("line to the supervisor: %w", err)
	}
	return newSocket(fd)
}

// signalAgent requests an agent to end.
func signalAgent(agent *os.Process, _ messageConn, sig os.Signal) error { return agent.Signal(sig) }

// detach lets a process outlive this one.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

// socket is one end of a pair that keeps the bounds of messages. The runtime's poller waits for it: a thread blocked in
// a system call would cost several wakes for each message.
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
	if err == unix.ECONNRESET { // told once if the other end has not read all; what it has sent comes next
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
