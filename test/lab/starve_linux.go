package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// StarveOptions configures CPU starvation.
type StarveOptions struct {
	Percent int           // required: share of the time in which the node is frozen, 1 to 99
	Period  time.Duration // length of one freeze and thaw cycle; default 50ms
}

// A starver controls the goroutine that starves a node.
type starver struct {
	quit, done chan struct{}
	err        error // valid when done is closed
}

// Starve freezes and thaws the node's processes in quick succession, so that they can be delayed at any
// point, as on an overcommitted host. It also affects processes that start later. StopStarving, FreezeAll,
// PowerCut, Lab.Heal and Lab.Close stop it.
func (n *Node) Starve(o StarveOptions) error {
	if o.Period == 0 {
		o.Period = 50 * time.Millisecond
	}
	if o.Percent < 1 || o.Percent > 99 || o.Period < time.Millisecond || o.Period > 10*time.Second {
		return fmt.Errorf("starving node %s: %d %% of %s: take 1 to 99 %% of 1ms to 10s", n.Name, o.Percent, o.Period)
	}
	if n.frozen.Load() {
		return fmt.Errorf("starving node %s: it is frozen", n.Name)
	}
	if err := n.StopStarving(); err != nil {
		return err
	}
	s := &starver{quit: make(chan struct{}), done: make(chan struct{})}
	n.mu.Lock()
	n.starver = s
	n.mu.Unlock()
	turns, stop := n.starveWithSignals, o.Period*time.Duration(o.Percent)/100
	if n.cgroup != nil {
		turns = n.starveWithFreezer
	}
	go func() {
		defer close(s.done)
		if err := turns(s, stop, o.Period-stop); err != nil {
			s.err = fmt.Errorf("starving node %s: %w", n.Name, err)
		}
	}()
	return nil
}

// starveWithFreezer toggles the cgroup freezer from a shell process until s.quit is closed.
//
// A goroutine could deadlock instead: a thread that starts a command in a frozen cgroup blocks in vfork, the
// garbage collector waits for that thread, and all goroutines wait for the collector.
func (n *Node) starveWithFreezer(s *starver, stop, run time.Duration) error {
	const script = `set -e
		lasts() { read -rt "$1" || [ $? -gt 128 ]; }
		while echo 1 >"$1"; lasts "$2" && echo 0 >"$1" && lasts "$3"; do :; done
		echo 0 >"$1"`
	seconds := func(d time.Duration) string { return fmt.Sprintf("%f", d.Seconds()) }
	cmd := exec.Command("bash", "-c", script, "bash", filepath.Join(n.cgroup.path, "cgroup.freeze"), seconds(stop),
		seconds(run))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not leave the node frozen.
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	<-s.quit
	return errors.Join(input.Close(), cmd.Wait())
}

// starveWithSignals alternates SIGSTOP and SIGCONT until s.quit is closed. It is the fallback for nodes
// without a cgroup.
func (n *Node) starveWithSignals(s *starver, stop, run time.Duration) error {
	for hungry := true; hungry; {
		resume, err := n.pause()
		if err == nil {
			hungry = s.sleep(stop)
		}
		if err = errors.Join(err, resume()); err != nil {
			return err
		}
		hungry = hungry && s.sleep(run)
	}
	return nil
}

// sleep waits for d. It returns false early if s.quit is closed.
func (s *starver) sleep(d time.Duration) bool {
	select {
	case <-s.quit:
		return false
	case <-time.After(d):
		return true
	}
}

// pause stops all processes of the node, and returns what resumes them. Those that are gone are no fault.
func (n *Node) pause() (resume func() error, err error) {
	list := n.PIDs()
	signal := func(sig unix.Signal) error {
		var errs []error
		for _, pid := range list {
			if err := n.Signal(pid, sig); err != nil && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}
	return func() error { return signal(unix.SIGCONT) }, signal(unix.SIGSTOP)
}

// StopStarving undoes Starve, and returns any error that occurred while the node was being starved.
func (n *Node) StopStarving() error {
	n.mu.Lock()
	s := n.starver
	n.starver = nil
	n.mu.Unlock()
	if s == nil {
		return nil
	}
	close(s.quit) // Only the caller that cleared n.starver gets here.
	<-s.done
	return s.err
}
