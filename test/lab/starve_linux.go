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
	if o.Percent < 1 || o.Percent > 99 {
		return fmt.Errorf("starving node %s: percentage %d is not between 1 and 99", n.Name, o.Percent)
	}
	if o.Period < time.Millisecond || o.Period > 10*time.Second {
		return fmt.Errorf("starving node %s: period %s is not between 1ms and 10s", n.Name, o.Period)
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
	frozenFor := o.Period * time.Duration(o.Percent) / 100
	starve := n.starveWithSignals
	if n.cgroup != nil {
		starve = n.starveWithFreezer
	}
	go func() {
		defer close(s.done)
		if err := starve(s, frozenFor, o.Period-frozenFor); err != nil {
			s.err = fmt.Errorf("starving node %s: %w", n.Name, err)
		}
	}()
	return nil
}

// starveWithFreezer toggles the cgroup freezer from a shell process until s.quit is closed.
//
// A goroutine could deadlock instead: a thread that starts a command in a frozen cgroup blocks in vfork, the
// garbage collector waits for that thread, and all goroutines wait for the collector.
func (n *Node) starveWithFreezer(s *starver, frozenFor, runningFor time.Duration) error {
	// pause sleeps by letting read time out, so it fails as soon as standard input is closed.
	const script = `set -e
		pause() { read -rt "$1" || [ $? -gt 128 ]; }
		while echo 1 >"$1"; pause "$2" && echo 0 >"$1" && pause "$3"; do :; done
		echo 0 >"$1"`
	seconds := func(d time.Duration) string { return fmt.Sprintf("%f", d.Seconds()) }
	cmd := exec.Command("bash", "-c", script, "bash", filepath.Join(n.cgroup.path, "cgroup.freeze"), seconds(frozenFor),
		seconds(runningFor))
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
func (n *Node) starveWithSignals(s *starver, frozenFor, runningFor time.Duration) error {
	for {
		pids := n.PIDs()
		stopErr := n.signalEach(pids, unix.SIGSTOP)
		if stopErr == nil {
			s.sleep(frozenFor)
		}
		contErr := n.signalEach(pids, unix.SIGCONT)
		if err := errors.Join(stopErr, contErr); err != nil {
			return err
		}
		if completed := s.sleep(runningFor); !completed {
			return nil
		}
	}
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

// signalEach signals the given processes of the node and ignores those that have exited.
func (n *Node) signalEach(pids []int, sig unix.Signal) error {
	var errs []error
	for _, pid := range pids {
		if err := n.Signal(pid, sig); err != nil && !errors.Is(err, unix.ESRCH) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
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
