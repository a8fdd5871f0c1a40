package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// processDriver runs one program in its own session and, where possible, its own cgroup. The state of the
// program is kept in the PID file and the kernel, so a later driver with the same StateDir can take over.
type processDriver struct {
	spec       resources.Spec
	log        *slog.Logger
	stopSignal syscall.Signal
	pidFile    *pidFile

	opLock chan struct{} // serializes starts and kills, so that a kill cannot miss a fork

	mu      sync.Mutex
	changed chan struct{}                // closed and replaced at each start, stop and kill by this driver
	exits   map[proc.ID]*os.ProcessState // how the latest child exited, for Status.Detail
	child   proc.ID                      // latest process that this driver started
	reaped  chan struct{}                // closed when child has been reaped
}

func newProcessDriver(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	if s.StateDir == "" {
		return nil, errNoStateDir
	}
	sig, err := parseStopSignal(s.StopSignal)
	if err != nil {
		return nil, err
	}
	boot, err := proc.BootID()
	if err != nil {
		return nil, err
	}
	pid := &pidFile{Dir: s.StateDir, Group: s.Group, Resource: s.Name, Boot: boot, Log: log, User: s.User}
	return &processDriver{
		spec:       s,
		log:        log,
		stopSignal: sig,
		pidFile:    pid,
		opLock:     make(chan struct{}, 1),
		changed:    make(chan struct{}),
		exits:      map[proc.ID]*os.ProcessState{},
	}, nil
}

func (d *processDriver) stateFile(ext string) string {
	return filepath.Join(d.spec.StateDir, d.spec.Name+ext)
}

// Start returns as soon as the program has been executed; the probes determine when it is ready. Start adopts
// a program that is already running, and otherwise first kills the leftovers of an earlier start.
func (d *processDriver) Start(ctx context.Context, epoch uint64) error {
	if err := d.lockOps(ctx); err != nil {
		return fmt.Errorf("starting %s: %w", d.spec.Command[0], err)
	}
	defer d.unlockOps()
	d.pidFile.AllowSearch()
	obs, err := d.observe()
	if err != nil {
		return fmt.Errorf("starting %s: %w", d.spec.Command[0], err)
	}
	if obs.alive {
		if obs.record.PID == 0 {
			return d.adopt(obs)
		}
		return nil
	}
	if obs.record != nil {
		if err := d.killLocked(ctx); err != nil {
			return fmt.Errorf("cleaning up after a previous start: %w", err)
		}
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("starting %s: %w", d.spec.Command[0], err)
	}
	if err := d.launch(epoch); err != nil {
		return fmt.Errorf("starting %s: %w", d.spec.Command[0], err)
	}
	d.notifyWatchers()
	return nil
}

// adopt completes the record of a start during which the previous agent exited.
func (d *processDriver) adopt(obs observation) error {
	r := *obs.record
	r.PID, r.Start = obs.main.PID, obs.main.Start
	d.log.Info("adopting the process of an interrupted start", "pid", r.PID)
	defer d.notifyWatchers()
	return d.pidFile.Write(r)
}

// Stop sends the stop signal to the process group, then to all remaining processes. When ctx or
// pending_timeout expires, it kills the rest. If ctx is canceled instead, Stop returns without killing
// anything.
func (d *processDriver) Stop(ctx context.Context, _ uint64) error {
	gracefulCtx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	defer cancel()
	obs, err := d.observe()
	if err != nil {
		return fmt.Errorf("stopping %s: %w", d.spec.Name, err)
	}
	if obs.record == nil {
		return nil
	}
	if freeze, _ := freezeState(*obs.record); freeze.Active() { // A frozen program cannot handle the stop signal.
		return d.Kill(ctx)
	}
	if obs.alive {
		d.stopMain(gracefulCtx, obs)
	}
	d.stopRemaining(gracefulCtx, *obs.record)
	if err := ctx.Err(); errors.Is(err, context.Canceled) {
		return fmt.Errorf("stopping %s: %w", d.spec.Name, err)
	}
	if empty, err := obs.record.Family().IsEmpty(); !empty {
		d.log.Warn("process did not stop in time; killing it", "err", err)
	}
	return d.Kill(context.WithoutCancel(ctx))
}

// stopMain sends the stop signal to the process group, and waits until the main process exits or ctx is done.
func (d *processDriver) stopMain(ctx context.Context, obs observation) {
	if err := obs.record.Family().RequestStop(d.stopSignal); err != nil {
		return
	}
	exit, err := proc.WatchExit(obs.main)
	if errors.Is(err, syscall.ESRCH) {
		return
	}
	if err != nil {
		d.waitEmpty(ctx, *obs.record)
		return
	}
	defer exit.Stop()
	select {
	case <-exit.Done():
	case <-ctx.Done():
	}
}

// stopRemaining signals each remaining process, because those outside the process group have not received the stop
// signal yet. It waits for them no longer than the kill timeout.
func (d *processDriver) stopRemaining(ctx context.Context, r pidRecord) {
	remaining, err := r.Family().Members()
	if err != nil || ctx.Err() != nil {
		return
	}
	for _, p := range remaining {
		_ = p.Signal(d.stopSignal) // Stop kills whatever remains.
	}
	ctx, cancel := context.WithTimeout(ctx, d.spec.KillTimeout)
	defer cancel()
	d.waitEmpty(ctx, r)
}

// Kill sends SIGKILL to every process of the program and returns nil only when none is left.
func (d *processDriver) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()
	if err := d.lockOps(ctx); err != nil {
		return fmt.Errorf("killing %s: waiting for a start or another kill to finish: %w", d.spec.Name, err)
	}
	defer d.unlockOps()
	return d.killLocked(ctx)
}

// killLocked is Kill for a caller that holds opLock.
func (d *processDriver) killLocked(ctx context.Context) error {
	d.pidFile.AllowSearch()
	obs, err := d.observe()
	if obs.record == nil && err != nil {
		return fmt.Errorf("killing %s: %w", d.spec.Name, err)
	}
	if obs.record == nil {
		return nil
	}
	defer d.notifyWatchers()
	if err := d.killAll(ctx, *obs.record); err != nil {
		return fmt.Errorf("killing %s: %w", d.spec.Name, err)
	}
	if err := obs.record.Family().Remove(); err != nil {
		d.log.Warn("failed to remove empty cgroup", "err", err)
	}
	if err := d.pidFile.RemoveIfSame(*obs.record); err != nil {
		return fmt.Errorf("removing the PID file: %w", err)
	}
	return nil
}

func (d *processDriver) lockOps(ctx context.Context) error {
	select {
	case d.opLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *processDriver) unlockOps() { <-d.opLock }

// killAll repeats the kill until no process is left: a process that is forked between the listing and the signal is
// killed in the next round.
func (d *processDriver) killAll(ctx context.Context, r pidRecord) error {
	targets := map[proc.ID]bool{}
	if r.PID > 0 {
		targets[proc.ID{PID: r.PID, Start: r.Start}] = true
	}
	delays := backoff.Policy{Initial: time.Millisecond, Max: 25 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		r.Family().Kill()
		members, _ := r.Family().Members() // If the list is incomplete, IsEmpty reports the error below.
		for _, m := range members {
			targets[m] = true
		}
		remaining := 0
		for p := range targets { // A process stays a target even if it changes its session or parent.
			alive, err := p.Alive()
			if err != nil {
				return err
			}
			if !alive {
				d.reapChild(p)
				delete(targets, p)
				continue
			}
			remaining++
			if err := p.Signal(syscall.SIGKILL); err != nil {
				return err
			}
		}
		if remaining == 0 {
			if empty, err := r.Family().IsEmpty(); empty || err != nil {
				return err
			}
		}
		if !clock.Sleep(ctx, wait) {
			return fmt.Errorf("%d processes remain, and others may still be exiting: %w: %w",
				remaining, ErrStillRunning, ctx.Err())
		}
	}
}

// waitEmpty waits until all processes of the record have exited, the check fails, or ctx is done.
func (d *processDriver) waitEmpty(ctx context.Context, r pidRecord) {
	delays := backoff.Policy{Initial: 2 * time.Millisecond, Max: 25 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		if empty, err := r.Family().IsEmpty(); err != nil || empty {
			return
		}
		if !clock.Sleep(ctx, wait) {
			return
		}
	}
}

// notifyWatchers informs Watch that the pid file has changed.
func (d *processDriver) notifyWatchers() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.changed)
	d.changed = make(chan struct{})
}

// Watch calls wake when the program exits and at each start, stop and kill by this driver. It also limits the
// size of the log.
func (d *processDriver) Watch(ctx context.Context, wake func()) error {
	logTicker := time.NewTicker(logSizeCheckInterval)
	defer logTicker.Stop()
	for ctx.Err() == nil {
		d.mu.Lock()
		changed := d.changed
		d.mu.Unlock()
		obs, err := d.observe()
		var exit *proc.ExitWatcher
		if err == nil && obs.alive {
			exit, err = proc.WatchExit(obs.main)
		}
		if err != nil && !errors.Is(err, syscall.ESRCH) {
			d.log.Warn("failed to watch process", "err", err)
		}
		wake()
		outdated := false
		for !outdated {
			select {
			case <-ctx.Done():
				outdated = true
			case <-changed:
				outdated = true
			case <-exit.Done():
				wake()
				exit.Stop()
				exit = nil
			case <-logTicker.C:
				proc.LimitLogSize(d.stateFile(".log"), d.log)
			}
		}
		exit.Stop()
	}
	return nil
}

// launch starts the program in a new cgroup. It writes the PID file before the fork and completes it
// afterwards, so that the next agent finds the program even if this agent crashes in between.
func (d *processDriver) launch(epoch uint64) error {
	out, err := proc.OpenLog(d.stateFile(".log"), d.log)
	if err != nil {
		return err
	}
	defer out.Close()
	r := pidRecord{Group: d.spec.Group, Resource: d.spec.Name, Instance: newInstanceID(),
		Boot: d.pidFile.Boot, Epoch: epoch}
	if r.Cgroup, err = proc.NewCgroup(d.spec.Name + "-" + r.Instance[:12]); err != nil {
		d.log.Info("failed to create a cgroup; tracking the process group instead", "reason", err)
	}
	if err := d.pidFile.Write(r); err != nil {
		return errors.Join(err, d.cleanUpLaunch(r))
	}
	cmd, err := newCommand(context.Background(), d.spec, d.spec.Command, epoch)
	if err != nil {
		return errors.Join(err, d.cleanUpLaunch(r))
	}
	cmd.Env = append(cmd.Env, r.Mark(), d.pidFile.ProgramMark())
	cmd.Stdout, cmd.Stderr = out, out
	if err := startInFamily(cmd, &r); err != nil {
		return errors.Join(err, d.cleanUpLaunch(r))
	}
	main, err := proc.Identify(cmd.Process.Pid)
	if err != nil { // This is unexpected, because the child has not been reaped.
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return errors.Join(err, d.abortLaunch(r))
	}
	r.PID, r.Start = main.PID, main.Start
	reaped := make(chan struct{})
	d.mu.Lock()
	d.child, d.reaped = main, reaped
	d.mu.Unlock()
	go d.reap(cmd, main, reaped) // This goroutine lives as long as the child, which may outlive the driver.
	if err := d.pidFile.Write(r); err != nil {
		return errors.Join(err, d.abortLaunch(r))
	}
	d.log.Info("process started", "pid", r.PID, "epoch", epoch, "cgroup", r.Cgroup)
	return nil
}

// reap waits for a child and saves a description of its exit for Status.
func (d *processDriver) reap(cmd *exec.Cmd, main proc.ID, reaped chan struct{}) {
	defer close(reaped)
	_ = cmd.Wait()
	d.mu.Lock()
	clear(d.exits)
	d.exits[main] = cmd.ProcessState
	d.mu.Unlock()
}

// abortLaunch kills a program whose PID file could not be completed. The file is kept unless all processes
// are confirmed gone, so that a later kill finds them (S2).
func (d *processDriver) abortLaunch(r pidRecord) error {
	ctx, cancel := context.WithTimeout(context.Background(), d.spec.KillTimeout)
	defer cancel()
	if err := d.killAll(ctx, r); err != nil {
		return err
	}
	return d.cleanUpLaunch(r)
}

// cleanUpLaunch removes the cgroup and the PID file of a launch that has no process.
func (d *processDriver) cleanUpLaunch(r pidRecord) error {
	return errors.Join(r.Family().Remove(), d.pidFile.Remove())
}

// observation is the recorded start of a program together with its processes that are still running.
type observation struct {
	record  *pidRecord // nil if the program was never started or was stopped completely
	main    proc.ID    // has PID 0 if the start was interrupted before the fork
	alive   bool       // whether main is running
	members []proc.ID  // all processes of the start, main included
}

// observe reads the PID file and looks up its processes in the kernel. After an error, members may be
// incomplete.
func (d *processDriver) observe() (observation, error) {
	r, err := d.pidFile.Read()
	if err != nil || r == nil {
		return observation{}, err
	}
	obs := observation{record: r, main: proc.ID{PID: r.PID, Start: r.Start}}
	if r.PID > 0 {
		if obs.alive, err = obs.main.Alive(); err != nil {
			return observation{}, err
		}
		if !obs.alive {
			d.reapChild(obs.main)
		}
	}
	if obs.members, err = r.Family().Members(); err != nil {
		return obs, err
	}
	if r.PID == 0 && len(obs.members) > 0 { // The previous agent exited between the fork and the second write.
		obs.main, obs.alive = oldest(obs.members), true
	}
	return obs, nil
}

// oldest returns the process that was started first. members must not be empty.
func oldest(members []proc.ID) proc.ID {
	return slices.MinFunc(members, func(a, b proc.ID) int { return cmp.Or(cmp.Compare(a.Start, b.Start), a.PID-b.PID) })
}

// reapTimeout is far longer than the reap goroutine needs after its child has exited.
const reapTimeout = 100 * time.Millisecond

// reapChild makes sure that an exited process is reaped. For a child of this driver, it waits for the reap
// goroutine. A child that was started before this process re-executed itself has no such goroutine and is
// reaped here.
func (d *processDriver) reapChild(p proc.ID) {
	d.mu.Lock()
	own, reaped := d.child == p, d.reaped
	d.mu.Unlock()
	if own {
		select {
		case <-reaped:
		case <-time.After(reapTimeout):
		}
		return
	}
	p.Reap()
}

// Status reports the state of the process that the PID file identifies.
func (d *processDriver) Status(context.Context) (resources.Status, error) {
	st, err := d.status()
	st.Ineligible = CheckPrograms(d.spec.Command[0])
	if d.spec.Exclusive && (st.Running || st.Failed) {
		st.Boundary = d.boundary()
	}
	return st, err
}

func (d *processDriver) status() (resources.Status, error) {
	r, err := d.pidFile.Read()
	if err != nil {
		return resources.Status{Detail: err.Error()}, err
	}
	if r == nil {
		return resources.Status{Detail: "not started"}, nil
	}
	main := proc.ID{PID: r.PID, Start: r.Start}
	if r.PID > 0 {
		alive, err := main.Alive()
		if err != nil {
			return resources.Status{Detail: err.Error()}, fmt.Errorf("querying process %d: %w", r.PID, err)
		}
		if alive {
			freeze, err := freezeState(*r)
			return resources.Status{Running: true, PID: r.PID, Since: main.StartTime(), Freeze: freeze,
				Detail: fmt.Sprintf("process %d is running", r.PID)}, err
		}
	}
	obs, err := d.observe()
	switch {
	case obs.record == nil && err == nil:
		return resources.Status{Detail: "not started"}, nil
	case obs.main.PID == 0 && err != nil:
		return resources.Status{Detail: err.Error()}, err
	case obs.alive:
		return resources.Status{Running: true, PID: obs.main.PID, Since: obs.main.StartTime(),
			Detail: fmt.Sprintf("process %d is running", obs.main.PID)}, nil
	}
	empty, err := obs.record.Family().IsEmpty() // An error does not change the fact that the main process has exited.
	d.mu.Lock()
	exit := d.exits[obs.main]
	d.mu.Unlock()
	return resources.Status{Failed: true, Leftovers: !empty,
		Detail: describeFailure(obs, exit, err)}, nil
}

// describeFailure describes how the main process exited and what it left behind. exit is nil unless this agent
// started the process. listErr is the error, if any, from listing the remaining processes.
func describeFailure(obs observation, exit *os.ProcessState, listErr error) string {
	if obs.main.PID == 0 {
		return "the start was interrupted"
	}
	detail := fmt.Sprintf("process %d has exited", obs.main.PID)
	if exit != nil {
		detail += ": " + describeExit(exit)
	}
	if listErr != nil {
		detail += "; failed to check for leftover processes: " + listErr.Error()
	}
	if n := len(obs.members); n > 0 {
		detail += fmt.Sprintf(", and %d leftover child processes will be killed (the program must stay in the "+
			"foreground, and a wrapper script must start it with exec)", n)
	}
	return detail
}

// boundary describes the cgroup of the current start. It is zero if the start has no cgroup.
func (d *processDriver) boundary() resources.Boundary {
	r, _ := d.pidFile.Read() // Status has reported an error already.
	if r == nil || r.Cgroup == "" || r.PID == 0 {
		return resources.Boundary{}
	}
	return resources.Boundary{Cgroup: path.Base(r.Cgroup), Began: r.Family().Main.StartTime(), Mark: r.Mark(), Launcher: r.PID}
}
