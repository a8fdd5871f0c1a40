package fence

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"hacluster/internal/proc"
)

// runAndKillDescendants runs an agent, and kills what remains of it. Agents that talk through a terminal (pexpect) put their ssh or
// telnet into a session of its own, outside the process group. So everything that an agent starts has a mark in its
// environment; a process that cleared its environment escapes.
func runAndKillDescendants(cmd *exec.Cmd, env []string) error {
	mark := "HAD_FENCE_RUN=" + rand.Text()
	cmd.Env = slices.Concat(proc.Environment(), []string{mark}, env)
	stopWatcher, err := startWatcher(mark)
	if err != nil {
		return fmt.Errorf("starting its watcher: %w", err)
	}
	defer stopWatcher()
	err = proc.Run(cmd)
	left, _ := proc.FindRelated(proc.ID{}, mark) // the error is about those that hide their environment
	for _, p := range left {
		_ = p.Signal(unix.SIGKILL)
	}
	return err
}

// watcherScript waits for the end of its input, and kills the processes with the mark $1. It looks several times: one may
// start another meanwhile, and shows no environment during an exec.
const watcherScript = `read -r _
for round in 1 2 3 4 5; do
	grep -lszxF --line-buffered "$1" /proc/[0-9]*/environ | while IFS=/ read -r _ _ pid _; do kill -9 "$pid"; done
done`

// startWatcher has the processes with a mark killed if this process dies before it calls end. The kernel would kill only the
// agent itself, which may be a script around the real one.
func startWatcher(mark string) (stop func(), err error) {
	cmd := exec.Command("/bin/sh", "-c", watcherScript, "fence-watcher", mark)
	cmd.Dir, cmd.Env = "/", proc.Environment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a signal to the group of this process spares it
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
