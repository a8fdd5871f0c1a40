package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// testLease is the lease duration of the fake agent.
const testLease = 700 * time.Millisecond

// isolate gives a supervisor its own network namespace, because it removes every VIP that it finds.
func isolate(t *testing.T, cmd *exec.Cmd) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
}

// passConn makes cmd inherit the connection.
func passConn(cmd *exec.Cmd, line messageConn) { cmd.ExtraFiles = []*os.File{line.(*socket).file} }

func freeze(pid int) error { return unix.Kill(pid, unix.SIGSTOP) }
func thaw(pid int) error   { return unix.Kill(pid, unix.SIGCONT) }
func kill(pid int) error   { return unix.Kill(pid, unix.SIGKILL) }

func runsTestBinary(pid int) bool {
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	self, err2 := os.Executable()
	return err == nil && err2 == nil && exe == self
}

// connPair returns both ends of a new connection.
func connPair(t *testing.T) (local, remote messageConn) {
	t.Helper()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.SetsockoptInt(fds[1], unix.SOL_SOCKET, unix.SO_SNDBUF, connBufferSize); err != nil {
		t.Fatal(err)
	}
	local, err = newSocket(fds[0])
	if err != nil {
		t.Fatal(err)
	}
	if remote, err = newSocket(fds[1]); err != nil {
		t.Fatal(err)
	}
	return local, remote
}
