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

// Run runs a short program, whose process group ends with it. When its context ends, KillTree ends it. cmd.Process is
// nil when the program could not be started. The program also ends with this process: nobody would enforce its time
// limit, and a fence agent could switch off a node that has long been back.
func Run(cmd *exec.Cmd) error {
	cmd.Dir, cmd.Cancel = "/", func() error { return KillTree(cmd.Process.Pid) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	// That signal comes with the end of the thread that has started the program, so this one waits for it.
	if err := WithNormalPriority(func() error {
		if err := start(cmd); err != nil {
			return err
		}
		for errors.Is(unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
		}
		return nil
	}); err != nil {
		return err
	}
	_ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL) // ESRCH is impossible: the zombie is still in the group
	return cmd.Wait()
}

// KillTree kills a child that leads a process group, with that group and its descendants: `su` and `timeout` leave the
// group, and each check that hangs in them would leave a process behind. The child must not be reaped yet, so that its
// number is its own. A daemon, whose parent has ended, is not found.
func KillTree(pid int) error {
	_ = unix.Kill(-pid, unix.SIGSTOP) // it starts nothing more, and leaves the processor to the search
	all, _ := younger(pid)            // without them the group is killed all the same
	err := unix.Kill(-pid, unix.SIGKILL)
	for _, p := range withDescendants(all, map[int]bool{pid: true}) {
		_ = p.Signal(unix.SIGKILL)
	}
	return err
}

// Start starts a program without the priority of the agent, and without its protection when memory runs out: a program
// that uses the memory up must itself be killed.
func Start(cmd *exec.Cmd) error { return WithNormalPriority(func() error { return start(cmd) }) }

func start(cmd *exec.Cmd) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	// An error only leaves the child as protected as the agent.
	if own, err := os.ReadFile("/proc/self/oom_score_adj"); err == nil && strings.HasPrefix(string(own), "-") {
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
	}
	return nil
}

// Environment keeps the agent's own (tokens, proxies) out of the programs that it runs.
func Environment() []string {
	return []string{"PATH=" + SearchPath, "LC_ALL=C", "HOME=/"}
}
