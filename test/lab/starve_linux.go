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

// StarveOptions describes how a node is starved of the processor.
type StarveOptions struct {
	Percent int           // required: share of the time in which nothing runs, 1 to 99
	Period  time.Duration // optional: of one stop and one go, 50ms
}

// starver is the goroutine that starves a node.
type starver struct {
	quit, done chan struct{}
	err        error // valid when done is closed
}

// Starve stops and resumes a node's user space in quick turns, so that it gets only a share of the processor and each
// step may be delayed at any place, as on an overcommitted machine. Feed ends it, and so do Lab.Heal, PowerCut and
// Close. Commands started in the node meanwhile starve with it.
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

// starveWithFreezer leaves the turns to another process, until its input ends. This one may be unable to thaw. A thread
// that starts a command in a frozen cgroup waits in vfork, Go's collector waits for that thread, and all goroutines
// wait for the collector.
func (n *Node) starveWithFreezer(s *starver, stop, run time.Duration) error {
	const script = `set -e
		lasts() { read -rt "$1" || [ $? -gt 128 ]; }
		while echo 1 >"$1"; lasts "$2" && echo 0 >"$1" && lasts "$3"; do :; done
		echo 0 >"$1"`
	seconds := func(d time.Duration) string { return fmt.Sprintf("%f", d.Seconds()) }
	cmd := exec.Command("bash", "-c", script, "bash", filepath.Join(n.cgroup.path, "cgroup.freeze"), seconds(stop),
		seconds(run))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not leave the node frozen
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

// starveWithSignals is for a node without a cgroup.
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

// sleep returns false when the starving is to end.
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

// StopStarving ends Starve; an error says that starving did not work.
func (n *Node) StopStarving() error {
	n.mu.Lock()
	s := n.starver
	n.starver = nil
	n.mu.Unlock()
	if s == nil {
		return nil
	}
	close(s.quit) // only the caller that took it from the node gets here
	<-s.done
	return s.err
}
