package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
	"hacluster/internal/text"
	"hacluster/resources"
)

// script runs a resource by three commands. The status command decides what is running, with the exit codes of LSB
// (Linux Standard Base, init script actions).
type script struct {
	spec resources.Spec
	log  *slog.Logger
	mark Mark

	// The driver of an OCF agent replaces these three.

	// judge returns what the exit code and output of the status command mean; known: false for a code without a meaning.
	judge func(code int, output string) (st resources.Status, known bool)
	// limit returns how long an action may take.
	limit func(ctx context.Context, action string, fallback time.Duration) time.Duration
	// run runs one command until it or ctx ends.
	run func(ctx context.Context, argv []string, epoch uint64) error

	mu       sync.Mutex
	answered bool // the status command has at least once reported whether it runs
	ended    bool // stop has succeeded since status last reported running: a leftover file means nothing then
}

func newScript(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	if s.StateDir == "" {
		return nil, errNoStateDir
	}
	d := &script{spec: s, log: log, mark: MarkOf(s.RunDir, s.Group, s.Name), judge: lsbStatus,
		limit: func(_ context.Context, _ string, fallback time.Duration) time.Duration { return fallback }}
	d.run = d.command
	return d, nil
}

// logFile receives the output of the start command and of the processes that it leaves behind.
func (d *script) logFile() string { return LogFile(d.spec) }

const (
	confirmBound = 10 * time.Second
	// pipeDelay bounds how long processes that a command leaves behind may keep our end of its output open.
	pipeDelay = 100 * time.Millisecond
)

// Start runs the start command, then the status command until it confirms. pending_timeout begins again with each
// line that the command prints, for ProgressFactor times as long at most.
func (d *script) Start(ctx context.Context, epoch uint64) error {
	limit := d.spec.PendingTimeout
	ctx, cancel := context.WithTimeout(ctx, limit*resources.ProgressFactor)
	defer cancel()
	ctx, silent := context.WithCancelCause(ctx)
	defer silent(nil)
	watch := time.AfterFunc(limit, func() {
		silent(fmt.Errorf("%w: no line of output for %s", context.DeadlineExceeded, limit))
	})
	defer watch.Stop()
	if why := CheckPrograms(d.spec.Programs()...); why != "" { // without stop and status its end could not be proven
		return fmt.Errorf("running start: %s", why)
	}
	may := d.mark.Set()
	d.mayRun(true)
	err := d.runWithLines(ctx, d.spec.Start, epoch, func() { watch.Reset(limit) })
	if err != nil && !may && Unexecuted(err) {
		d.mayRun(false)
	}
	if why := context.Cause(ctx); err != nil && why != nil && !errors.Is(err, why) {
		err = fmt.Errorf("%w (%w)", err, why)
	}
	if err != nil {
		return fmt.Errorf("running start: %w", err)
	}
	d.setEnded(false)
	return d.confirm(ctx, epoch, "start", true)
}

// mayRun sets the mark. An error is only logged, because the mark matters only if the program vanishes later.
func (d *script) mayRun(may bool) {
	if err := d.mark.Note(may); err != nil {
		d.log.Warn("a later agent may misjudge the service", "err", err)
	}
}

// never reports that a command was not executed, and that its service cannot run here.
func (d *script) never(err error) bool {
	//safeguard:script-presumed-stopped
	return err != nil && Unexecuted(err) && !d.mark.Set()
}

// setEnded stores whether the last successful command was a stop.
func (d *script) setEnded(ended bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended = ended
}

func (d *script) hasEnded() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ended
}

// Stop runs the stop command, then the status command until it confirms.
func (d *script) Stop(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	defer cancel()
	if err := d.run(ctx, d.spec.Stop, epoch); err != nil && !d.never(err) {
		return fmt.Errorf("running stop: %w", err)
	}
	d.setEnded(true)
	return d.confirm(ctx, epoch, "stop", false)
}

// confirm repeats the status command for a while, because LSB scripts do not promise that the effect is there when
// the command ends.
func (d *script) confirm(ctx context.Context, epoch uint64, verb string, want bool) error {
	ctx, cancel := context.WithTimeout(ctx, confirmBound)
	defer cancel()
	var said error // the last answer of status; a call that is interrupted at the end gives none
	for {
		st, err := d.status(ctx, epoch)
		switch {
		case err == nil && st.Running == want:
			return nil
		case err == nil && want && st.Failed:
			return fmt.Errorf("confirming %s: status says: %s", verb, st.Detail)
		case err == nil && st.Running:
			said = d.stopIgnored()
		case err == nil:
			said = fmt.Errorf("status says: %s", st.Detail)
		case ctx.Err() == nil || said == nil:
			said = err
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("confirming %s: %w: %w", verb, said, ctx.Err())
		}
	}
}

// stopIgnored is the error of a stop command that succeeded and changed nothing, with advice.
func (d *script) stopIgnored() error {
	return fmt.Errorf("%w: after %s has ended well, %s still says 0; end it by hand, then have stop wait "+
		"for the end and kill what is left (catalina.sh needs CATALINA_PID and: stop 60 -force)", ErrStillRunning,
		strings.Join(d.spec.Stop, " "), strings.Join(d.spec.Status, " "))
}

// Status runs the status command. An error means that it gave no valid answer: exit 4 (unknown), any other code that
// LSB does not define for status, or no end within 10 s.
func (d *script) Status(ctx context.Context) (resources.Status, error) { return d.status(ctx, 0) }

func (d *script) ask(ctx context.Context, epoch uint64) (resources.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, d.limit(ctx, "monitor", statusBound))
	defer cancel()
	err := d.run(ctx, d.spec.Status, epoch)
	code, said := 0, ""
	if exit, ok := errors.AsType[*exitError](err); ok {
		code, said = exit.code, exit.output
	} else if d.never(err) {
		why := cmp.Or(CheckPrograms(d.spec.Programs()...), text.OneLine(err.Error()))
		return resources.Status{Detail: "not started: " + why, Ineligible: why}, nil
	} else if err != nil {
		if Unexecuted(err) {
			err = fmt.Errorf("%w; put it back: only it knows whether the service runs", err)
		}
		return resources.Status{Detail: text.OneLine(err.Error())}, fmt.Errorf("running status: %w", err)
	}
	st, known := d.judge(code, said)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !known && !d.spec.Exclusive && (d.ended || !d.answered) { // it may run twice: the result of stop is enough
		st, known = resources.Status{Failed: true, Leftovers: true,
			Detail: text.OneLine("status: no answer: " + err.Error())}, true
	}
	if !known {
		return resources.Status{Detail: text.OneLine(err.Error())},
			fmt.Errorf("running status: no answer (0 is running, 3 or 7 stopped): %w", err)
	}
	d.answered = true
	if st.Running {
		d.ended = false
	}
	if st.Leftovers && d.ended {
		st.Leftovers, st.Failed = false, false
		st.Detail += "; stop was run"
	}
	if st.Running || !st.Leftovers {
		d.mayRun(st.Running)
	}
	st.Ineligible = cmp.Or(CheckPrograms(d.spec.Programs()...), st.Ineligible)
	return st, nil
}

// lsbStatus maps the exit code of a status command. 7 is OCF's code for stopped. known is false for 4 and all codes
// that LSB leaves open. A service that the script reports as dead may have left something, which its stop command
// removes.
func lsbStatus(code int, _ string) (st resources.Status, known bool) {
	switch code {
	case 0:
		return resources.Status{Running: true, Detail: "status: running"}, true
	case 1:
		return resources.Status{Failed: true, Leftovers: true, Detail: "status: dead, its pid file is left (exit 1)"}, true
	case 2:
		return resources.Status{Failed: true, Leftovers: true, Detail: "status: dead, its lock file is left (exit 2)"}, true
	case 3, 7:
		return resources.Status{Detail: "status: stopped"}, true
	}
	return resources.Status{}, false
}

// Watch runs the status command at each interval and calls wake when the answer has changed or was invalid. It also
// limits the size of the log.
func (d *script) Watch(ctx context.Context, wake func()) error {
	t := time.NewTicker(d.spec.StatusInterval)
	defer t.Stop()
	last, lastErr := resources.Status{}, error(nil)
	for first := true; ; first = false {
		st, err := d.Status(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if first || st != last || (err == nil) != (lastErr == nil) {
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

// exitError is a command that exited with a code other than 0.
type exitError struct {
	code   int
	text   string
	output string // without secrets
}

func (e *exitError) Error() string { return e.text }

// command executes one command in its own session until it or ctx ends; then it kills the whole process group.
func (d *script) command(ctx context.Context, argv []string, epoch uint64) error {
	return d.runWithLines(ctx, argv, epoch, nil)
}

// runWithLines is command that also calls line, if it is set, at each line of output. Processes that such a command
// leaves behind may continue to print.
func (d *script) runWithLines(ctx context.Context, argv []string, epoch uint64, line func()) error {
	cmd, err := command(ctx, d.spec, argv, epoch)
	if err != nil {
		return err
	}
	out := &proc.TailBuffer{Limit: proc.TailLimit, OnLine: line, Secrets: hidden(d.spec)}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.WaitDelay = pipeDelay
	read := func() {}
	if line != nil {
		log, err := proc.OpenLog(d.logFile(), d.log)
		if err != nil {
			return err
		}
		defer log.Close()
		cmd.Env = append(cmd.Env, home(d.spec).String())
		if read, err = proc.FollowLog(log.Name(), out); err != nil {
			return err
		}
		cmd.Stdout, cmd.Stderr = log, log
	}
	end, err := startAlone(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	end()
	read()
	var exit *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s: not finished in time, killed%s: %w", argv[0], out, ctx.Err())
	case errors.As(err, &exit) && exit.Exited():
		text := fmt.Sprintf("%s: %s %d%s", argv[0], proc.ExitStatus, exit.ExitCode(), out)
		return &exitError{exit.ExitCode(), text, out.Text()}
	case errors.As(err, &exit):
		return fmt.Errorf("%s: %s%s", argv[0], describe(exit.ProcessState), out)
	}
	return err
}
