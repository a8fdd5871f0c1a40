package driver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/clock"
	"hacluster/internal/proc"
	"hacluster/resources"
)

// process runs one program in a session and, where possible, a cgroup of its own. All it needs to know of a running
// program is in the pid file and in the kernel, so a later process object with the same StateDir can continue.
type process struct {
	spec resources.Spec
	log  *slog.Logger
	sig  syscall.Signal
	pid  *File

	turn chan struct{} // holds one token during a start or a kill: a kill must not miss a fork

	mu      sync.Mutex
	changed chan struct{}      // closed and replaced at each start, stop and kill by this object
	exits   map[proc.ID]string // how children of this object ended: for Detail only
	child   proc.ID            // the newest that this object started
	reaped  chan struct{}      // closed when its exit status has been read
}

func newProcess(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	if s.StateDir == "" {
		return nil, errNoStateDir
	}
	sig, err := stopSignal(s.StopSignal)
	if err != nil {
		return nil, err
	}
	boot, err := proc.BootID()
	if err != nil {
		return nil, err
	}
	pid := &File{Dir: s.StateDir, Group: s.Group, Resource: s.Name, Boot: boot, Log: log, User: s.User}
	return &process{spec: s, log: log, sig: sig, pid: pid, turn: make(chan struct{}, 1), changed: make(chan struct{}),
		exits: map[proc.ID]string{}}, nil
}

func (d *process) file(ext string) string { return filepath.Join(d.spec.StateDir, d.spec.Name+ext) }

// Start returns when the program has been executed; package health finds out whether it serves. Processes of an
// earlier start are killed first. A program that runs already is adopted.
func (d *process) Start(ctx context.Context, epoch uint64) error {
	if err := d.takeTurn(ctx); err != nil {
		return fmt.Errorf("starting %s: %w", d.spec.Command[0], err)
	}
	defer d.endTurn()
	d.pid.Anew()
	f, err := d.look()
	if err != nil {
		return fmt.Errorf("starting %s: %w", d.spec.Command[0], err)
	}
	if f.alive {
		if f.rec.PID == 0 {
			return d.adopt(f)
		}
		return nil
	}
	if f.rec != nil {
		if err := d.kill(ctx); err != nil {
			return fmt.Errorf("clearing what an earlier start left: %w", err)
		}
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("starting %s: %w", d.spec.Command[0], err)
	}
	if err := d.launch(epoch); err != nil {
		return fmt.Errorf("starting %s: %w", d.spec.Command[0], err)
	}
	d.notify()
	return nil
}

// adopt completes the record of a start during which the agent ended.
func (d *process) adopt(f found) error {
	r := *f.rec
	r.PID, r.Start = f.main.PID, f.main.Start
	d.log.Info("adopting the process of an interrupted start", "pid", r.PID)
	defer d.notify()
	return d.pid.Write(r)
}

// Stop sends the stop signal to the process group, then to all remaining processes. When ctx or pending_timeout
// expires, it kills the rest. A ctx that is cancelled, not expired, ends the wait and kills nothing.
func (d *process) Stop(ctx context.Context, _ uint64) error {
	bctx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	defer cancel()
	f, err := d.look()
	if err != nil {
		return fmt.Errorf("stopping %s: %w", d.spec.Name, err)
	}
	if f.rec == nil {
		return nil
	}
	if freeze, _ := freezeState(*f.rec); freeze.Active() { // it cannot handle the stop signal
		return d.Kill(ctx)
	}
	if f.alive && f.rec.Family().RequestStop(d.sig) == nil {
		if w, err := proc.WatchExit(f.main); err == nil {
			select {
			case <-w.Done():
			case <-bctx.Done():
			}
			w.Stop()
		} else if !errors.Is(err, syscall.ESRCH) { // a kernel without pidfd
			d.waitEmpty(bctx, *f.rec)
		}
	}
	// Processes outside the process group have not received the stop signal yet. They get it now, and the time limit of
	// a kill.
	if rest, err := f.rec.Family().Members(); err == nil && bctx.Err() == nil {
		for _, p := range rest {
			_ = p.Signal(d.sig) // a process that cannot be signalled is killed below
		}
		gctx, stop := context.WithTimeout(bctx, d.spec.StopBudget)
		d.waitEmpty(gctx, *f.rec)
		stop()
	}
	if err := ctx.Err(); errors.Is(err, context.Canceled) {
		return fmt.Errorf("stopping %s: %w", d.spec.Name, err)
	}
	if ok, err := f.rec.Family().IsEmpty(); !ok {
		d.log.Warn("stop overran, killing", "err", err)
	}
	return d.Kill(context.WithoutCancel(ctx))
}

// Kill ends every process of the start with SIGKILL and returns nil only when none is left.
func (d *process) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()
	if err := d.takeTurn(ctx); err != nil {
		return fmt.Errorf("killing %s: a start or another kill hangs: %w", d.spec.Name, err)
	}
	defer d.endTurn()
	return d.kill(ctx)
}

// kill is Kill for a caller that holds the token.
func (d *process) kill(ctx context.Context) error {
	d.pid.Anew()
	f, err := d.look()
	if f.rec == nil && err != nil {
		return fmt.Errorf("killing %s: %w", d.spec.Name, err)
	}
	if f.rec == nil {
		return nil
	}
	defer d.notify()
	if err := d.killAll(ctx, *f.rec); err != nil {
		return fmt.Errorf("killing %s: %w", d.spec.Name, err)
	}
	if err := f.rec.Family().Remove(); err != nil {
		d.log.Warn("empty cgroup stays", "err", err)
	}
	if err := d.pid.Drop(*f.rec); err != nil {
		return fmt.Errorf("removing the pid file: %w", err)
	}
	return nil
}

func (d *process) takeTurn(ctx context.Context) error {
	select {
	case d.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *process) endTurn() { <-d.turn }

// killAll repeats the kill until no process is left: a process that is forked between the listing and the signal is
// killed in the next round.
func (d *process) killAll(ctx context.Context, r Record) error {
	known := map[proc.ID]bool{}
	if r.PID > 0 {
		known[proc.ID{PID: r.PID, Start: r.Start}] = true
	}
	delays := backoff.Policy{Initial: time.Millisecond, Max: 25 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		r.Family().Kill()
		members, _ := r.Family().Members() // kill the known processes even if the list is incomplete: gone reports that below
		for _, m := range members {
			known[m] = true
		}
		left := 0
		for p := range known { // once seen, a process belongs to the start, even if it changes its session or parent
			alive, err := p.Alive()
			if err != nil {
				return err
			}
			if !alive {
				d.reapChild(p)
				delete(known, p)
				continue
			}
			left++
			if err := p.Signal(syscall.SIGKILL); err != nil {
				return err
			}
		}
		if left == 0 {
			if ok, err := r.Family().IsEmpty(); ok || err != nil {
				return err
			}
		}
		if !clock.Sleep(ctx, wait) {
			return fmt.Errorf("%d processes are left, or some that are about to end: %w: %w", left, ErrStillRunning, ctx.Err())
		}
	}
}

// waitEmpty waits until no process of the start is left or ctx ends.
func (d *process) waitEmpty(ctx context.Context, r Record) {
	delays := backoff.Policy{Initial: 2 * time.Millisecond, Max: 25 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		if ok, err := r.Family().IsEmpty(); err != nil || ok || !clock.Sleep(ctx, wait) {
			return
		}
	}
}

// notify informs Watch that the pid file has changed.
func (d *process) notify() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.changed)
	d.changed = make(chan struct{})
}

// Watch calls wake at the death of the program, known by its pidfd, and at each start, stop and kill by this object.
// It also limits the size of the log. An error means that the kernel does not support pidfds.
func (d *process) Watch(ctx context.Context, wake func()) error {
	size := time.NewTicker(logCheck)
	defer size.Stop()
	for ctx.Err() == nil {
		d.mu.Lock()
		changed := d.changed
		d.mu.Unlock()
		f, err := d.look()
		var end *proc.ExitWatcher
		if err == nil && f.alive {
			end, err = proc.WatchExit(f.main)
			if errors.Is(err, errors.ErrUnsupported) {
				return fmt.Errorf("watching process %d: %w", f.main.PID, err)
			}
		}
		if err != nil && !errors.Is(err, syscall.ESRCH) {
			d.log.Warn("cannot watch", "err", err)
		}
		wake()
		again := false
		for !again {
			select {
			case <-ctx.Done():
				again = true
			case <-changed:
				again = true
			case <-end.Done():
				wake()
				end.Stop()
				end = nil
			case <-size.C:
				proc.LimitLogSize(d.file(".log"), d.log)
			}
		}
		end.Stop()
	}
	return nil
}
