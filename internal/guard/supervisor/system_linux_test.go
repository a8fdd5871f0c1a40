//go:build integration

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

// testLease is the lease duration of the fake agent. It leaves time to start processes on a busy machine.
const testLease = 1500 * time.Millisecond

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
