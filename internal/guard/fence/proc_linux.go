package fence

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
)

// runAndKillDescendants runs a fence agent and then kills the processes that it left behind. Agents that use
// pexpect start ssh or telnet in a new session, outside their process group. These processes are found by a
// mark in their environment, so one that clears its environment escapes.
func runAndKillDescendants(cmd *exec.Cmd, env []string) error {
	mark := "HAD_FENCE_RUN=" + rand.Text()
	cmd.Env = slices.Concat(proc.Environment(), []string{mark}, env)
	stopWatcher, err := startWatcher(mark)
	if err != nil {
		return fmt.Errorf("starting the watcher of the fence agent: %w", err)
	}
	defer stopWatcher()
	err = proc.Run(cmd)
	left, _ := proc.FindRelated(proc.ID{}, mark) // The error concerns processes with an unreadable environment.
	for _, p := range left {
		_ = p.Signal(unix.SIGKILL)
	}
	return err
}

// watcherScript waits until its standard input is closed, and then kills the processes that have $1 in their
// environment. It scans several times, because a process may fork meanwhile, and shows no environment during
// an exec.
const watcherScript = `read -r _
for round in 1 2 3 4 5; do
	grep -lszxF --line-buffered "$1" /proc/[0-9]*/environ | while IFS=/ read -r _ _ pid _; do kill -9 "$pid"; done
done`

// startWatcher starts a shell that kills the marked processes if this process dies before it calls stop. A
// parent-death signal would kill only the direct child, which may be a wrapper script.
func startWatcher(mark string) (stop func(), err error) {
	cmd := exec.Command("/bin/sh", "-c", watcherScript, "fence-watcher", mark)
	cmd.Dir, cmd.Env = "/", proc.Environment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // It must survive a signal to our process group.
	// cmd keeps the pipe open until Wait.
	if _, err := cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if err := proc.Start(cmd); err != nil {
		return nil, err
	}
	return func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}, nil
}
