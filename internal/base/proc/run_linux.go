package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Run runs a short-lived program and then kills the rest of its process group. When the context of cmd is
// done, KillTree kills the program. cmd.Process is nil if the program could not be started.
//
// The program is also killed when this process exits. Otherwise nothing would enforce its timeout, and a late
// fence agent could power off a node that has already recovered.
func Run(cmd *exec.Cmd) error {
	cmd.Dir = "/"
	cmd.Cancel = func() error { return KillTree(cmd.Process.Pid) }
	attr := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if cmd.SysProcAttr != nil { // The caller may choose the user.
		attr.Credential = cmd.SysProcAttr.Credential
	}
	cmd.SysProcAttr = attr
	// Pdeathsig is sent when the parent thread exits, so that thread must wait for the program. WNOWAIT
	// leaves the program unreaped, which keeps its process group ID from being reused before the kill below.
	err := WithNormalPriority(func() error {
		if err := startUnprotected(cmd); err != nil {
			return err
		}
		for {
			err := unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil)
			if !errors.Is(err, unix.EINTR) {
				return nil
			}
		}
	})
	if err != nil {
		return err
	}
	_ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL)
	return cmd.Wait()
}

// KillTree kills a child that leads a process group, together with the group and the child's descendants.
// Killing the group is not enough, because su and timeout leave it. The child must not have been reaped, or
// its PID could have been reused. KillTree does not find daemons whose parent has exited.
func KillTree(pid int) error {
	_ = unix.Kill(-pid, unix.SIGSTOP) // A stopped group cannot fork or take CPU time from the search.
	all, _ := listNewer(pid)          // After an error, at least the group is killed.
	err := unix.Kill(-pid, unix.SIGKILL)
	for _, p := range withDescendants(all, map[int]bool{pid: true}) {
		_ = p.Signal(unix.SIGKILL)
	}
	return err
}

// Start starts a program without the agent's real-time priority and without its protection from the OOM
// killer.
func Start(cmd *exec.Cmd) error {
	return WithNormalPriority(func() error { return startUnprotected(cmd) })
}

func startUnprotected(cmd *exec.Cmd) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	// A program that exhausts memory must itself be the victim of the OOM killer. After an error it merely
	// stays as protected as the agent.
	if own, err := os.ReadFile("/proc/self/oom_score_adj"); err == nil && strings.HasPrefix(string(own), "-") {
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
	}
	return nil
}

// Environment returns a minimal environment for helper programs, which must not see the agent's tokens or
// proxy settings.
func Environment() []string {
	return []string{"PATH=" + SearchPath, "LC_ALL=C", "HOME=/"}
}
