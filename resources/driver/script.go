package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/text"
	"hacluster/resources"
)

// scriptDriver runs a resource through its start, stop and status commands. The status command decides
// whether the service is running, using the exit codes of the Linux Standard Base (LSB, "Init Script
// Actions").
type scriptDriver struct {
	spec    resources.Spec
	log     *slog.Logger
	marker  runMarker
	backend scriptBackend // the scriptDriver itself, or the ocfDriver that uses it

	mu            sync.Mutex
	statusKnown   bool // whether the status command has produced a usable result at least once
	stopSucceeded bool // whether stop succeeded since the service last ran; stale files are ignored then
}

// scriptBackend contains the behavior in which LSB scripts and OCF agents differ.
type scriptBackend interface {
	// run runs one command until it exits or ctx is done. A nonzero exit code results in an *exitError.
	run(ctx context.Context, argv []string, epoch uint64) error
	// interpretStatus interprets the result of the status command. known is false for an undefined exit code.
	interpretStatus(code int, output string) (st resources.Status, known bool)
	// actionTimeout returns how long an action may take.
	actionTimeout(ctx context.Context, action string, fallback time.Duration) time.Duration
}

func newScriptDriver(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	if s.StateDir == "" {
		return nil, errNoStateDir
	}
	d := &scriptDriver{spec: s, log: log, marker: runMarkerFor(s.RunDir, s.Group, s.Name)}
	d.backend = d
	return d, nil
}

// actionTimeout returns fallback, because scripts have no metadata.
func (d *scriptDriver) actionTimeout(_ context.Context, _ string, fallback time.Duration) time.Duration {
	return fallback
}

// logFile returns the file that receives the output of the start command and of its daemons.
func (d *scriptDriver) logFile() string { return LogFile(d.spec) }

const (
	confirmTimeout = 10 * time.Second
	// pipeWaitDelay limits how long the daemons of a finished command may keep its output pipe open.
	pipeWaitDelay = 100 * time.Millisecond
)

// Start runs the start command and then polls the status command until it confirms the start. Each line of
// output restarts pending_timeout, until ctx ends.
func (d *scriptDriver) Start(ctx context.Context, epoch uint64) error {
	limit := d.spec.PendingTimeout
	ctx, cancelWithCause := context.WithCancelCause(ctx)
	defer cancelWithCause(nil)
	idleTimer := time.AfterFunc(limit, func() {
		cancelWithCause(fmt.Errorf("%w: no output for %s", context.DeadlineExceeded, limit))
	})
	defer idleTimer.Stop()
	if why := CheckPrograms(d.spec.Programs()...); why != "" { // A later stop could not be confirmed without them.
		return fmt.Errorf("running the start command: %s", why)
	}
	wasMarked := d.marker.IsSet()
	d.setMayBeRunning(true)
	err := d.execute(ctx, d.spec.Start, epoch, func() { idleTimer.Reset(limit) })
	if err != nil && !wasMarked && wasNotExecuted(err) {
		d.setMayBeRunning(false)
	}
	if why := context.Cause(ctx); err != nil && why != nil && !errors.Is(err, why) {
		err = fmt.Errorf("%w (%w)", err, why)
	}
	if err != nil {
		return fmt.Errorf("running the start command: %w", err)
	}
	d.setStopSucceeded(false)
	return d.confirm(ctx, epoch, "start", true)
}

// setMayBeRunning updates the run marker. It only logs errors, because the marker matters only if the script
// disappears later.
func (d *scriptDriver) setMayBeRunning(may bool) {
	if err := d.marker.Update(may); err != nil {
		d.log.Warn("failed to record the service state; had may misjudge the state after a restart", "err", err)
	}
}

// isNotInstalledAndStopped reports whether err means that a command could not be executed, while the run
// marker shows that the service is not running here. Such an error does not block a failover.
func (d *scriptDriver) isNotInstalledAndStopped(err error) bool {
	//safeguard:script-presumed-stopped
	return err != nil && wasNotExecuted(err) && !d.marker.IsSet()
}

func (d *scriptDriver) setStopSucceeded(succeeded bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopSucceeded = succeeded
}

func (d *scriptDriver) hasStopSucceeded() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stopSucceeded
}

// Stop runs the stop command and then polls the status command until it confirms the stop.
func (d *scriptDriver) Stop(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	defer cancel()
	if err := d.backend.run(ctx, d.spec.Stop, epoch); err != nil && !d.isNotInstalledAndStopped(err) {
		return fmt.Errorf("running the stop command: %w", err)
	}
	d.setStopSucceeded(true)
	return d.confirm(ctx, epoch, "stop", false)
}

// confirm polls the status command until it reports the wanted state, because LSB scripts may return before
// their action has taken effect.
func (d *scriptDriver) confirm(ctx context.Context, epoch uint64, verb string, wantRunning bool) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var lastResult error // describes the latest complete result of the status command
	for {
		st, err := d.status(ctx, epoch)
		switch {
		case err == nil && st.Running == wantRunning:
			return nil
		case err == nil && wantRunning && st.Failed:
			return fmt.Errorf("confirming %s: %s", verb, st.Detail)
		case err == nil && st.Running:
			lastResult = d.ineffectiveStopError()
		case err == nil:
			lastResult = fmt.Errorf("%s", st.Detail)
		case ctx.Err() == nil || lastResult == nil:
			lastResult = err
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("confirming %s: %w: %w", verb, lastResult, ctx.Err())
		}
	}
}

// ineffectiveStopError explains that the stop command succeeded but the service is still running.
func (d *scriptDriver) ineffectiveStopError() error {
	return fmt.Errorf("%w: the stop command (%s) succeeded, but the status command (%s) still exits with 0. Stop "+
		"the service manually. Then change the stop command so that it waits for the service to exit and kills "+
		"leftover processes%s", ErrStillRunning, strings.Join(d.spec.Stop, " "), strings.Join(d.spec.Status, " "),
		text.Local.Choose(" (for catalina.sh, set CATALINA_PID and use: stop 60 -force)", ""))
}

// Status runs the status command. It returns an error for exit code 4 (unknown), for a code that LSB does not
// define, and after a timeout of 10 seconds.
func (d *scriptDriver) Status(ctx context.Context) (resources.Status, error) { return d.status(ctx, 0) }

// runStatus runs the status command, interprets its result and updates the run marker.
func (d *scriptDriver) runStatus(ctx context.Context, epoch uint64) (resources.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, d.backend.actionTimeout(ctx, "monitor", statusTimeout))
	defer cancel()
	err := d.backend.run(ctx, d.spec.Status, epoch)
	code, output := 0, ""
	if exit, ok := errors.AsType[*exitError](err); ok {
		code, output = exit.code, exit.output
	} else if d.isNotInstalledAndStopped(err) {
		why := cmp.Or(CheckPrograms(d.spec.Programs()...), text.OneLine(err.Error()))
		return resources.Status{Detail: "not started: " + why, Ineligible: why}, nil
	} else if err != nil {
		if wasNotExecuted(err) {
			err = fmt.Errorf("%w; restore the status command, because had cannot determine without it whether the "+
				"service is running", err)
		}
		return resources.Status{Detail: text.OneLine(err.Error())}, fmt.Errorf("running the status command: %w", err)
	}
	st, known := d.backend.interpretStatus(code, output)
	d.mu.Lock()
	defer d.mu.Unlock()
	// A service that may run on two nodes needs no proof of its stop, so the result of the stop command is enough.
	tolerateUnknown := !d.spec.Exclusive && (d.stopSucceeded || !d.statusKnown)
	if !known && tolerateUnknown {
		st = resources.Status{Failed: true, Leftovers: true, Detail: text.OneLine("status command gave no valid " +
			"result: " + err.Error())}
		known = true
	}
	if !known {
		return resources.Status{Detail: text.OneLine(err.Error())},
			fmt.Errorf("status command gave no valid result (expected exit code 0 for running, 3 or 7 for "+
				"stopped): %w", err)
	}
	d.statusKnown = true
	if st.Running {
		d.stopSucceeded = false
	}
	if st.Leftovers && d.stopSucceeded {
		st.Leftovers, st.Failed = false, false
		st.Detail += "; the stop command has been run since"
	}
	if st.Running || !st.Leftovers {
		d.setMayBeRunning(st.Running)
	}
	st.Ineligible = cmp.Or(CheckPrograms(d.spec.Programs()...), st.Ineligible)
	return st, nil
}

// interpretStatus maps the LSB exit codes, and OCF's code 7 for "not running". A dead service is reported
// with leftovers, so that its stop command runs and cleans up.
func (d *scriptDriver) interpretStatus(code int, _ string) (st resources.Status, known bool) {
	switch code {
	case 0:
		return resources.Status{Running: true, Detail: "status command reports running"}, true
	case 1:
		return resources.Status{Failed: true, Leftovers: true, Detail: "status command reports dead with a stale " +
			"PID file (exit code 1)"}, true
	case 2:
		return resources.Status{Failed: true, Leftovers: true, Detail: "status command reports dead with a stale " +
			"lock file (exit code 2)"}, true
	case 3, 7:
		return resources.Status{Detail: "status command reports stopped"}, true
	}
	return resources.Status{}, false
}

// Watch runs the status command at each interval and calls wake when the result changes. It also limits the
// size of the log.
func (d *scriptDriver) Watch(ctx context.Context, wake func()) error {
	t := time.NewTicker(d.spec.StatusInterval)
	defer t.Stop()
	var last resources.Status
	var lastErr error
	for first := true; ; first = false {
		st, err := d.Status(ctx)
		if ctx.Err() != nil {
			return nil
		}
		changed := !st.Equal(last) || (err == nil) != (lastErr == nil)
		if first || changed {
			wake()
		}
		last, lastErr = st, err
		proc.LimitLogSize(d.logFile(), d.log)
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		}
	}
}

// exitError reports that a command exited with a nonzero code.
type exitError struct {
	code   int
	text   string
	output string // with secrets masked
}

func (e *exitError) Error() string { return e.text }

// run executes one command in its own session. When ctx is done, it kills the command and its descendants.
func (d *scriptDriver) run(ctx context.Context, argv []string, epoch uint64) error {
	return d.execute(ctx, argv, epoch, nil)
}

// execute implements run. onLine is set only for the start command and is called for each line of output.
// That command also gets the script's mark in its environment, and writes to the log file so that its daemons
// can keep writing.
func (d *scriptDriver) execute(ctx context.Context, argv []string, epoch uint64, onLine func()) error {
	cmd, err := newCommand(ctx, d.spec, argv, epoch)
	if err != nil {
		return err
	}
	out := &proc.TailBuffer{Limit: proc.TailLimit, OnLine: onLine, Secrets: secretValues(d.spec)}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.WaitDelay = pipeWaitDelay
	stopFollowing := func() {}
	if onLine != nil {
		log, err := proc.OpenLog(d.logFile(), d.log)
		if err != nil {
			return err
		}
		defer log.Close()
		cmd.Env = append(cmd.Env, scriptMark(d.spec).String())
		if stopFollowing, err = proc.FollowLog(log.Name(), out); err != nil {
			return err
		}
		cmd.Stdout, cmd.Stderr = log, log
	}
	release, err := startIsolated(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	release()
	stopFollowing()
	var exit *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s timed out and was killed%s: %w", argv[0], out, ctx.Err())
	case errors.As(err, &exit) && exit.Exited():
		text := fmt.Sprintf("%s: exit status %d%s", argv[0], exit.ExitCode(), out)
		return &exitError{code: exit.ExitCode(), text: text, output: out.Text()}
	case errors.As(err, &exit):
		return fmt.Errorf("%s: %s%s", argv[0], describeExit(exit.ProcessState), out)
	}
	return err
}

// killReserve is the part of a kill's time that is reserved for SIGKILL after the stop command.
const killReserve = 500 * time.Millisecond

// killConfirmTimeout is the minimum time for the status command that confirms a kill. The processes are gone
// by then, and a slow command must not block the group. With the default kill timeout, it expires before the
// watchdog does (see package deadline).
const killConfirmTimeout = 3 * time.Second

// Kill runs the stop command until shortly before the deadline of ctx, or else of the kill timeout. If the
// service is still running, it kills the processes that have the script's mark. Only the status command can
// confirm the result. If it does not, the stop command continues after Kill has returned; see
// continueInBackground.
func (d *scriptDriver) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()
	deadline, _ := ctx.Deadline()
	gracefulCtx, stop := context.WithDeadline(ctx, stopCommandDeadline(deadline))
	defer stop()
	command := d.beginStop(max(d.spec.PendingTimeout, time.Until(deadline)))
	stopErr := command.wait(gracefulCtx)
	var st resources.Status
	var err error
	if stopErr == nil {
		st, err = d.waitUntilStopped(gracefulCtx)
	} else {
		st, err = d.status(gracefulCtx, 0)
	}
	//safeguard:script-outlives-stop
	if err != nil || st.Running || st.Equal(stillStopping) {
		for _, p := range proc.FindMarked(scriptMark(d.spec).String()) {
			_ = p.Signal(syscall.SIGKILL) // The status command determines whether this worked.
		}
		// The status command must run even if ctx has expired.
		confirmCtx, stop := context.WithTimeout(context.WithoutCancel(ctx), killConfirmTimeout)
		defer stop()
		st, err = d.waitUntilStopped(confirmCtx)
	}
	err = d.killResult(st, err, stopErr)
	//safeguard:stop-cut-short
	if err != nil {
		if continues := d.continueInBackground(command); continues {
			return err
		}
	}
	command.abort()
	return err
}

// stopCommandDeadline returns when a kill stops waiting for the stop command, so that time remains for SIGKILL.
func stopCommandDeadline(killDeadline time.Time) time.Time {
	return killDeadline.Add(-min(killReserve, time.Until(killDeadline)/2))
}

// stopCommand is one run of the stop command.
type stopCommand struct {
	ctx    context.Context // done when the command has finished or timed out
	cancel func()
	done   chan struct{}
	err    error // set when done is closed
}

func (d *scriptDriver) beginStop(limit time.Duration) *stopCommand {
	c := &stopCommand{done: make(chan struct{})}
	c.ctx, c.cancel = context.WithTimeout(context.Background(), limit)
	go func() {
		defer c.cancel()
		defer close(c.done)
		c.err = d.backend.run(c.ctx, d.spec.Stop, 0)
		if c.err == nil {
			d.setStopSucceeded(true)
		}
	}()
	return c
}

// wait returns the result of the command, or an error when ctx ends first.
func (c *stopCommand) wait(ctx context.Context) error {
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return fmt.Errorf("the stop command did not finish in time: %w", ctx.Err())
	}
}

// abort kills the command if it is still running, and waits for it.
func (c *stopCommand) abort() {
	c.cancel()
	<-c.done
}

// continueInBackground lets a stop command run until it times out or the service has stopped. It returns
// false if another stop command is already doing so. Only the stop command can reach a service in a container
// or behind `su -`, so such a service would never stop if every kill attempt aborted its command.
func (d *scriptDriver) continueInBackground(c *stopCommand) bool {
	if !d.stopLock().TryLock() {
		return false
	}
	go func() {
		defer d.stopLock().Unlock()
		defer c.abort()
		for clock.Sleep(c.ctx, 500*time.Millisecond) {
			if st, err := d.runStatus(c.ctx, 0); err == nil && !st.Running && !st.Leftovers {
				return
			}
		}
	}()
	return true
}

// stopLock returns the lock that the agent or the supervisor holds while its stop command runs in the
// background.
func (d *scriptDriver) stopLock() lockFile {
	if d.spec.RunDir == "" {
		return ""
	}
	return lockFile(filepath.Join(d.spec.RunDir, d.spec.Group, d.spec.Name+".stopping"))
}

var stillStopping = resources.Status{Failed: true, Leftovers: true, Detail: "the stop command is still running " +
	"after a kill request"}

// status runs the status command, unless a stop command is running in the background. The service must not be
// adopted or started then, because that command would stop it again.
func (d *scriptDriver) status(ctx context.Context, epoch uint64) (resources.Status, error) {
	//safeguard:lingering-stop-unseen
	if d.stopLock().IsHeld() {
		return stillStopping, nil
	}
	return d.runStatus(ctx, epoch)
}

// killResult returns nil if the status after a kill shows that nothing runs. stopErr is the result of the
// stop command.
func (d *scriptDriver) killResult(st resources.Status, err, stopErr error) error {
	switch {
	case err != nil:
		return fmt.Errorf("killing %s: %w", d.spec.Name, errors.Join(stopErr, err))
	case st.Running && stopErr == nil:
		return fmt.Errorf("killing %s: %w", d.spec.Name, d.ineffectiveStopError())
	case st.Running || st.Leftovers:
		return fmt.Errorf("killing %s: %s: %w", d.spec.Name, st.Detail, errors.Join(ErrStillRunning, stopErr))
	}
	return nil
}

// waitUntilStopped polls the status until the service has stopped or ctx is done, and returns the last complete result.
func (d *scriptDriver) waitUntilStopped(ctx context.Context) (resources.Status, error) {
	st, err := d.status(ctx, 0)
	for err == nil && (st.Running || st.Equal(stillStopping)) {
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			break
		}
		next, nextErr := d.status(ctx, 0)
		if ctx.Err() == nil {
			st, err = next, nextErr
		}
	}
	return st, err
}
