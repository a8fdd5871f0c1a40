package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// ProcOptions describes a process to start in a node.
type ProcOptions struct {
	Name string   // required: output goes to NAME.log in the node's log directory
	Args []string // required: program and arguments
	Dir  string   // working directory; default Node.Root
}

// A Proc is a process that was started in a node.
type Proc struct {
	Name string
	Log  string // the file to which stdout and stderr are appended

	node     *Node
	cmd      *exec.Cmd
	done     chan struct{}
	exitedAt time.Time // valid when done is closed
}

// Start starts a process in the node, in a new process group.
func (n *Node) Start(o ProcOptions) (*Proc, error) {
	return n.start(o, func(ctx context.Context) *exec.Cmd { return n.Command(ctx, o.Args[0], o.Args[1:]...) })
}

// start validates o, starts the process that command returns, and tracks it until it exits.
func (n *Node) start(o ProcOptions, command func(context.Context) *exec.Cmd) (*Proc, error) {
	if o.Name == "" || len(o.Args) == 0 {
		return nil, errors.New("starting a process: a name and a program are required")
	}
	p := &Proc{Name: o.Name, Log: n.Path("log", filepath.Base(o.Name)+".log"), node: n, done: make(chan struct{})}
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("opening the log of %s: %w", o.Name, err)
	}
	defer log.Close()
	p.cmd = command(context.Background())
	p.cmd.Dir = o.Dir
	if o.Dir == "" {
		p.cmd.Dir = n.Root
	}
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr.Setpgid = true
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting %s on node %s: %w", o.Name, n.Name, err)
	}
	n.procs = append(n.procs, p)
	go func() {
		p.cmd.Wait() // State reads the result from cmd.
		p.exitedAt = time.Now()
		n.untrackProc(p)
		close(p.done)
	}()
	return p, nil
}

func (n *Node) untrackProc(p *Proc) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.procs = slices.DeleteFunc(n.procs, func(q *Proc) bool { return q == p })
}

// waitForProcs waits until all tracked processes have been reaped.
func (n *Node) waitForProcs() {
	n.mu.Lock()
	procs := slices.Clone(n.procs)
	n.mu.Unlock()
	for _, p := range procs {
		<-p.done
	}
}

// PID returns the process ID, which is the same inside and outside the node.
func (p *Proc) PID() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process has exited and been reaped.
func (p *Proc) Done() <-chan struct{} { return p.done }

// State returns how the process exited, such as "exit status 1" or "signal: killed", and when. It returns ""
// while the process runs.
func (p *Proc) State() (string, time.Time) {
	select {
	case <-p.done:
		return p.cmd.ProcessState.String(), p.exitedAt
	default:
		return "", time.Time{}
	}
}

// Signal sends a signal to the process, but not to its children.
func (p *Proc) Signal(sig unix.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil {
		return fmt.Errorf("signaling %s on node %s: %w", p.Name, p.node.Name, err)
	}
	return nil
}

// Kill9 sends SIGKILL to the process, but not to its children, and waits for it to exit.
func (p *Proc) Kill9() error {
	if err := p.Signal(unix.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-p.done
	return nil
}

// Freeze simulates a hang by sending SIGSTOP. The sockets of the process stay open.
func (p *Proc) Freeze() error { return p.Signal(unix.SIGSTOP) }

// Thaw resumes a frozen process.
func (p *Proc) Thaw() error { return p.Signal(unix.SIGCONT) }

// Stop sends SIGTERM and waits for the process to exit. After the timeout it kills the process and returns an
// error.
func (p *Proc) Stop(timeout time.Duration) error {
	if err := p.Signal(unix.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-p.done:
		return nil
	case <-time.After(timeout):
		return errors.Join(fmt.Errorf("stopping %s on node %s: killed after a timeout of %s", p.Name, p.node.Name, timeout),
			p.Kill9())
	}
}

// PIDs returns all live processes in the node's network namespace, including those that the lab did not
// start.
func (n *Node) PIDs() []int { return pidsIn(n.ns.id) }

// Signal sends a signal to a process of the node. The error wraps ESRCH if the process is not in the node.
func (n *Node) Signal(pid int, sig unix.Signal) error { return signalIn(n.ns.id, pid, sig) }

// Kill9 sends SIGKILL to a process of the node.
func (n *Node) Kill9(pid int) error { return n.Signal(pid, unix.SIGKILL) }

// Freeze sends SIGSTOP to a process of the node.
func (n *Node) Freeze(pid int) error { return n.Signal(pid, unix.SIGSTOP) }

// Thaw resumes a frozen process.
func (n *Node) Thaw(pid int) error { return n.Signal(pid, unix.SIGCONT) }

// KillAll kills every process of the node and returns when none is left.
func (n *Node) KillAll() error {
	cg := ""
	if n.cgroup != nil {
		cg = n.cgroup.path
	}
	n.mu.Lock()
	for _, p := range n.procs {
		p.cmd.Process.Kill() // This covers a process that has not entered the namespace yet.
	}
	n.mu.Unlock()
	if err := killAllIn(n.ns.id, cg, 10*time.Second); err != nil {
		return fmt.Errorf("node %s: %w", n.Name, err)
	}
	return nil
}

// FreezeAll freezes all processes of the node while its kernel keeps answering ARP and pings, like a machine
// that is thrashing. It cancels Starve.
func (n *Node) FreezeAll() error { return errors.Join(n.StopStarving(), n.setFrozen(true)) }

// ThawAll undoes FreezeAll.
func (n *Node) ThawAll() error { return n.setFrozen(false) }

func (n *Node) setFrozen(on bool) error {
	var errs []error
	sig := unix.SIGCONT
	if on {
		sig = unix.SIGSTOP
	}
	n.frozen.Store(on)
	if n.cgroup != nil {
		errs = append(errs, n.cgroup.setFrozen(on))
	}
	for _, pid := range n.PIDs() {
		if n.cgroup == nil || !n.cgroup.contains(pid) { // The cgroup freezer does not cover this process.
			if err := n.Signal(pid, sig); err != nil && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}
