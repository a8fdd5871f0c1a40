package systemd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"hacluster/internal/backoff"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"hacluster/internal/clock"
	"hacluster/internal/text"
	"hacluster/resources"
)

// errJob: the start or stop job of systemd ended with another result than done.
var errJob = errors.New("systemd job did not succeed")

// Driver runs a resource that is a unit. It trusts the state that systemd reports.
type Driver struct {
	unit string
	spec resources.Spec
	log  *slog.Logger
	runs *unitRuns
}

// New returns the driver of s.Unit, without asking systemd. s must have a StopBudget and a PendingTimeout.
func New(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	if strings.ContainsAny(s.Unit, "/\x00\n") {
		return nil, errors.New("unit must be a name, not a path")
	}
	u := resources.UnitName(s.Unit)
	return ForUnit(u, s, log.With("unit", u)), nil
}

// ForUnit returns the driver of a unit by its full name, whatever s.Unit is.
func ForUnit(unit string, s resources.Spec, log *slog.Logger) *Driver {
	return &Driver{unit: unit, spec: s, log: log, runs: &unitRuns{unit: unit, dir: s.RunDir, log: log}}
}

// Name returns the full name of the unit.
func (d *Driver) Name() string { return d.unit }

// Status reports Running for an active unit. That is the state in systemd and does not prove that the service
// responds. A unit that exited without an error looks like one that was stopped.
func (d *Driver) Status(ctx context.Context) (resources.Status, error) {
	_, p, err := d.show(ctx)
	if err != nil {
		return resources.Status{Detail: text.OneLine(err.Error())}, err
	}
	st := p.status()
	if st.Running {
		st.Since = d.runs.since(p)
	}
	if d.spec.Exclusive {
		st.Boundary = p.boundary()
	}
	if err := d.refuseDelegation(p); err != nil {
		st.Ineligible = err.Error()
	}
	switch p.Load {
	case "masked":
		st.Ineligible = fmt.Sprintf("unit %s is masked; run: systemctl unmask %s", d.unit, d.unit)
	case "not-found":
		st.Ineligible = fmt.Sprintf("unit %s is not installed", d.unit)
	}
	if st.Freeze, err = p.freezeState(); err != nil {
		return resources.Status{Detail: text.OneLine(err.Error())}, err
	}
	if st.Freeze.Active() && !st.Running && restarts(ctx, p) {
		// The kill will cancel this restart. The administrator did not ask for the unit to stay stopped.
		d.runs.noteEnding(p, false)
	}
	if !st.Running && d.runs.byHand(ctx, p) {
		st.ManualStop, st.Failed, st.Restarting = true, false, restarts(ctx, p)
	}
	if !st.Running && !st.Pending { // KillMode=process, or a process that survives even SIGKILL
		var left Remains
		if err := left.find(p); err != nil {
			return resources.Status{Detail: text.OneLine(err.Error())}, err
		}
		if st.Leftovers = len(left.Procs) > 0 || left.exiting; st.Leftovers {
			st.Failed = true
			st.Detail += fmt.Sprintf(", %d of its processes are left and will be killed", len(left.Procs))
		}
	}
	return st, nil
}

// silentFor is how long a start or a stop waits for an answer of systemd. A reload on a busy machine takes seconds.
const silentFor = 15 * time.Second

// silent reports that systemd gives no answer about the unit in that time.
func (d *Driver) silent(ctx context.Context) bool {
	short, cancel := context.WithTimeout(ctx, silentFor)
	defer cancel()
	_, err := busConnect(short)
	if err == nil {
		_, _, err = d.show(short)
	}
	return err != nil && short.Err() != nil && ctx.Err() == nil
}

// attended runs a start or a stop for pending_timeout at most, and only while systemd answers: the group waits for it.
func (d *Driver) attended(ctx context.Context, action func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	silent := make(chan bool, 1)
	go func() {
		for clock.Sleep(ctx, jobLook) && !d.silent(ctx) {
		}
		silent <- ctx.Err() == nil
		cancel()
	}()
	err := action(ctx)
	if cancel(); <-silent && err != nil {
		return fmt.Errorf("unit %s: systemd does not answer for %s", d.unit, silentFor)
	}
	return err
}

// Start clears old failures, so that systemd's own start limit does not count the cluster's starts. It makes sure
// that systemd will not restart the unit automatically, and waits for the start job.
func (d *Driver) Start(ctx context.Context, _ uint64) error { return d.attended(ctx, d.start) }

func (d *Driver) start(ctx context.Context) error {
	if err := manage(ctx, d.unit); err != nil {
		// As when /run is full. Only a restart by systemd could make a service run twice.
		if _, p, _ := d.show(ctx); p.Restart != "no" && !d.spec.EveryNode {
			return err
		}
		d.log.Warn("starting the unit without the settings of the cluster", "err", err)
	}
	s, p, err := d.show(ctx)
	for ; err == nil && p.Job != 0 && clock.Sleep(ctx, 50*time.Millisecond); s, p, err = d.show(ctx) {
		// Somebody else's job, such as a restart, is under way: a start now would cancel it.
	}
	if err != nil {
		return fmt.Errorf("starting unit %s: %w", d.unit, err)
	}
	if err := d.refuseDelegation(p); err != nil {
		return err
	}
	_ = s.ResetFailedUnitContext(ctx, d.unit) // an error means: not loaded, so nothing failed
	d.runs.startAnew(p)
	err = d.job(ctx, "replace", s.StartUnitContext, func(p unitProps) bool { return p.Active == "active" })
	if err != nil {
		return fmt.Errorf("starting unit %s: %w", d.unit, err)
	}
	return nil
}

// Stop waits for the stop job and makes sure that no process of the unit is left.
func (d *Driver) Stop(ctx context.Context, _ uint64) error {
	if err := d.attended(ctx, d.stop); err != nil {
		return fmt.Errorf("stopping unit %s: %w", d.unit, err)
	}
	return nil
}

func (d *Driver) stop(ctx context.Context) error {
	s, p, err := d.show(ctx)
	if err != nil {
		return err
	}
	if freeze, _ := p.freezeState(); freeze.Active() { // it cannot handle the stop signal
		return d.Kill(ctx)
	}
	if !p.settled() || p.Job != 0 {
		defer d.runs.stopping(ctx, p)()
		if err := d.job(ctx, stopMode(ctx, s, p), s.StopUnitContext, unitProps.settled); err != nil &&
			!IsNoSuchUnit(err) {
			return err
		}
	}
	left, err := d.Left(ctx)
	if err != nil {
		return err
	}
	ending := func() bool { return left.exiting && len(left.Procs) == 0 && left.state == "" }
	delays := backoff.Policy{Initial: time.Millisecond, Max: backoff.Unlimited}
	for wait := delays.Initial; ending() && clock.Sleep(ctx, wait); wait = delays.Next(wait) {
		if left, err = d.Left(ctx); err != nil {
			return err
		}
	}
	return left.err()
}

// stopMode returns the job mode for a stop. Managed units are stopped after the agent (see manage). An agent that is
// itself being stopped, alone or with the machine, would wait for its own end if it stopped one of them in that
// order.
func stopMode(ctx context.Context, s *sdbus.Conn, p unitProps) string {
	agent, err := s.GetUnitPropertyContext(ctx, agentUnit, "ActiveState")
	if p.Job == 0 && err == nil && agent.Value.Value() != "deactivating" {
		return "replace"
	}
	return "ignore-dependencies"
}

type jobCall func(ctx context.Context, unit, mode string, result chan<- string) (int, error)

// jobLook is how long the result of a job is awaited before systemd is asked. The result does not arrive when the
// connection was lost meanwhile, or when systemd has re-executed itself.
const jobLook = time.Second

// job queues a job and waits for its result. Without a result it checks goal once the unit has no job any more.
func (d *Driver) job(ctx context.Context, mode string, call jobCall, goal func(unitProps) bool) error {
	result := make(chan string, 1)
	err := Insist(ctx, func() error {
		_, err := call(ctx, d.unit, mode, result)
		return err
	})
	if err != nil {
		return err
	}
	for wait, idle := jobLook, false; ; {
		select {
		case r := <-result:
			if r == "done" {
				return nil
			}
			return d.jobFault(ctx, r)
		case <-ctx.Done():
			return fmt.Errorf("job is not finished: %w", ctx.Err())
		case <-time.After(wait):
		}
		_, p, err := d.show(ctx)
		switch {
		case err != nil || p.Job != 0:
			wait, idle = jobLook, false
		case goal(p):
			return nil
		case idle:
			return d.jobFault(ctx, "unknown")
		default: // the result may still arrive
			wait, idle = jobLook/10, true
		}
	}
}

// jobFault explains a job that failed.
func (d *Driver) jobFault(ctx context.Context, result string) error {
	state := ""
	if _, p, err := d.show(ctx); err == nil {
		state = ": " + p.status().Detail
	}
	return fmt.Errorf("%w: result %s%s (see: journalctl -u %s)", errJob, result, state, d.unit)
}

// unitObject is the D-Bus object that sends the unit's signals.
func unitObject(unit string) dbus.ObjectPath {
	return Path + "/unit/" + dbus.ObjectPath(sdbus.PathBusEscape(unit))
}
