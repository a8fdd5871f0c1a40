package systemd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/resources"
)

// errJobFailed reports that a systemd job finished with a result other than "done".
var errJobFailed = errors.New("systemd job did not succeed")

// Driver implements resources.Driver for a systemd unit.
type Driver struct {
	unit string
	spec resources.Spec
	log  *slog.Logger
	runs *runTracker
	// runWithContainer identifies the latest run in which a container was seen in Spec.Cgroup (unitProps.RunStart).
	runWithContainer atomic.Uint64
	// lastStatus is the result of the latest status query. It is nil after an error or an event.
	lastStatus atomic.Pointer[queryResult]
	// isBootChecked means that disableOnce has finished. wasMissing means that it has found the unit not installed.
	isBootChecked, wasMissing atomic.Bool

	replyTimeout time.Duration // unresponsiveTimeout, except in tests
}

// New returns the driver for s.Unit without contacting systemd. s must have a KillTimeout and a
// PendingTimeout.
func New(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	if strings.ContainsAny(s.Unit, "/\x00\n") {
		return nil, errors.New("unit must be a unit name, not a path")
	}
	if reason := resources.CheckCgroup(s.Cgroup); s.Cgroup != "" && reason != "" {
		return nil, fmt.Errorf("cgroup %q %s", s.Cgroup, reason)
	}
	u := resources.UnitName(s.Unit)
	return ForUnit(u, s, log.With("unit", u)), nil
}

// ForUnit returns the driver for the unit with the given full name instead of s.Unit.
func ForUnit(unit string, s resources.Spec, log *slog.Logger) *Driver {
	return &Driver{
		unit:         unit,
		spec:         s,
		log:          log,
		runs:         &runTracker{unit: unit, dir: s.RunDir, log: log},
		replyTimeout: unresponsiveTimeout,
	}
}

// Name returns the full name of the unit.
func (d *Driver) Name() string { return d.unit }

// Status reports Running for an active unit. That is the state in systemd and does not prove that the service
// responds. A unit that exited without an error looks like one that was stopped.
func (d *Driver) Status(ctx context.Context) (resources.Status, error) {
	_, p, err := d.show(ctx)
	if err != nil {
		d.lastStatus.Store(nil)
		return resources.Status{Detail: text.OneLine(err.Error())}, err
	}
	d.lastStatus.Store(&queryResult{props: p, at: clock.Now()})

	st := p.status()
	st.User = p.Start.User
	if st.Running {
		st.Since = d.runs.startTime(p)
	}
	if d.spec.Exclusive {
		st.Boundary = p.boundary()
	}
	st.Ineligible = p.wrongTypeReason()
	if err := d.refuseDelegation(p); err != nil {
		st.Ineligible = err.Error()
	}
	switch p.LoadState {
	case "masked":
		st.Ineligible = fmt.Sprintf("unit %s is masked; run: systemctl unmask %s", d.unit, d.unit)
	case "not-found":
		st.Ineligible = fmt.Sprintf("unit %s is not installed", d.unit)
	}
	if st.Freeze, err = p.freezeState(); err != nil {
		return resources.Status{Detail: text.OneLine(err.Error())}, err
	}
	if st.Freeze.Active() && !st.Running && hasRestartJob(ctx, d.unit, p) {
		// The kill will cancel this restart. The administrator did not ask for the unit to stay stopped.
		d.runs.recordStop(p, false)
	}
	if !st.Running && d.runs.isManualStop(ctx, p) {
		st.ManualStop = true
		st.Failed = false
		st.Restarting = hasRestartJob(ctx, d.unit, p)
	}
	if err := d.addContainerStatus(p, &st); err != nil {
		return resources.Status{Detail: text.OneLine(err.Error())}, err
	}
	if !st.Running && !st.Pending && !st.Leftovers { // Processes remain under KillMode=process, or if they are stuck in the kernel.
		left, err := p.inspectCgroup()
		if err != nil {
			return resources.Status{Detail: text.OneLine(err.Error())}, err
		}
		if !left.None() {
			st.Leftovers = true
			st.Failed = true
			st.Detail += fmt.Sprintf(", %d leftover processes will be killed", len(left.Procs))
		}
	}
	return st, nil
}

// unresponsiveTimeout is how long a start or a stop waits for a reply from systemd. A reload on a loaded
// machine takes seconds.
const unresponsiveTimeout = 15 * time.Second

// isUnresponsive reports whether a query about the unit times out.
func (d *Driver) isUnresponsive(ctx context.Context) bool {
	queryCtx, cancel := context.WithTimeout(ctx, d.replyTimeout)
	defer cancel()
	_, err := busConnect(queryCtx)
	if err == nil {
		_, _, err = d.show(queryCtx)
	}
	return err != nil && queryCtx.Err() != nil && ctx.Err() == nil
}

// runWhileResponsive runs a start or a stop for at most pending_timeout. It cancels the action early if
// systemd stops responding, because the group cannot fail over until the action returns.
func (d *Driver) runWhileResponsive(ctx context.Context, action func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	unresponsive := make(chan bool, 1)
	go func() {
		for clock.Sleep(ctx, jobPollInterval) {
			if d.isUnresponsive(ctx) {
				break
			}
		}
		unresponsive <- ctx.Err() == nil
		cancel()
	}()
	err := action(ctx)
	cancel()
	wasUnresponsive := <-unresponsive
	if wasUnresponsive && err != nil {
		return fmt.Errorf("unit %s: systemd has not responded for %s", d.unit, d.replyTimeout)
	}
	return err
}

// Start clears old failures, so that systemd's own start limit does not count the cluster's starts. It makes sure
// that systemd will not restart the unit automatically, and waits for the start job.
func (d *Driver) Start(ctx context.Context, _ uint64) error {
	return d.runWhileResponsive(ctx, d.start)
}

func (d *Driver) start(ctx context.Context) error {
	if err := manage(ctx, d.unit, d.slice()); err != nil {
		// This happens when /run is full. It is safe to continue unless systemd could restart a service that
		// must run on one node only.
		if _, p, _ := d.show(ctx); p.Restart != "no" && !d.spec.EveryNode {
			return err
		}
		d.log.Warn("failed to install the systemd drop-in; starting the unit without it", "err", err)
	}
	conn, p, err := d.waitUntilNoJob(ctx)
	if err != nil {
		return fmt.Errorf("starting unit %s: %w", d.unit, err)
	}
	if err := d.refuseDelegation(p); err != nil {
		return err
	}
	if err := d.slice().Open(); err != nil {
		return err
	}
	_ = conn.ResetFailedUnitContext(ctx, d.unit) // This fails if the unit is not loaded, so there is nothing to reset.
	d.runs.resetForStart(p)
	err = d.runJob(ctx, "replace", conn.StartUnitContext, func(p unitProps) bool { return p.ActiveState == "active" })
	if err == nil {
		err = d.waitForContainer(ctx)
	}
	if err != nil {
		return fmt.Errorf("starting unit %s: %w", d.unit, err)
	}
	return nil
}

// waitUntilNoJob is like show, but first waits until the unit has no job or ctx is done. A start would cancel another
// client's job, such as a manual restart.
func (d *Driver) waitUntilNoJob(ctx context.Context) (*sdbus.Conn, unitProps, error) {
	for {
		conn, p, err := d.show(ctx)
		if err != nil || p.Job == 0 {
			return conn, p, err
		}
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return conn, p, nil
		}
	}
}

// Stop waits for the stop job and makes sure that no process of the unit is left. No container of the unit can execute
// until the next start.
func (d *Driver) Stop(ctx context.Context, _ uint64) error {
	if err := d.runWhileResponsive(ctx, d.stop); err != nil {
		return fmt.Errorf("stopping unit %s: %w", d.unit, err)
	}
	return nil
}

func (d *Driver) stop(ctx context.Context) error {
	conn, p, err := d.show(ctx)
	if err != nil {
		return err
	}
	if freeze, _ := p.freezeState(); freeze.Active() { // A frozen service cannot handle the stop signal.
		return d.Kill(ctx)
	}
	if !p.isStopped() || p.Job != 0 {
		done := d.runs.beginClusterStop(ctx, p)
		defer done()
		err := d.runJob(ctx, stopMode(ctx, conn, p), conn.StopUnitContext, unitProps.isStopped)
		if err != nil && !isNoSuchUnit(err) {
			return err
		}
	}
	if err := d.stopTriggered(ctx, (*Driver).stop); err != nil {
		return err
	}
	left, err := d.Leftovers(ctx)
	if err != nil {
		return err
	}
	delays := backoff.Policy{Initial: time.Millisecond, Max: backoff.Unlimited}
	for wait := delays.Initial; left.onlyExiting(); wait = delays.Next(wait) {
		if !clock.Sleep(ctx, wait) {
			break
		}
		if left, err = d.Leftovers(ctx); err != nil {
			return err
		}
	}
	if err := left.err(); err != nil {
		return err
	}
	// An empty slice proves nothing: the stop may have interrupted a start that the runtime's daemon completes later (S2).
	return d.slice().Kill(ctx)
}

// stopMode returns the job mode for a stop. Managed units are ordered to stop after the agent (see manage).
// If the agent is itself being stopped, or the unit already has a job, that order must be ignored, or the
// agent could wait for its own exit.
func stopMode(ctx context.Context, conn *sdbus.Conn, p unitProps) string {
	agent, err := conn.GetUnitPropertyContext(ctx, agentUnit, "ActiveState")
	if p.Job == 0 && err == nil && agent.Value.Value() != "deactivating" {
		return "replace"
	}
	return "ignore-dependencies"
}

// jobCall queues a job. It has the signature of sdbus.Conn.StartUnitContext.
type jobCall func(ctx context.Context, unit, mode string, result chan<- string) (int, error)

// jobPollInterval is how often the unit is queried while a job is running. The job's result never arrives if
// the connection is lost or systemd re-executes itself.
const jobPollInterval = time.Second

// runJob queues a job and waits for its result. If the job disappears without a result, goal decides whether
// it succeeded.
func (d *Driver) runJob(ctx context.Context, mode string, call jobCall, goal func(unitProps) bool) error {
	result := make(chan string, 1)
	err := retryOnNoReply(ctx, func() error {
		_, err := call(ctx, d.unit, mode, result)
		return err
	})
	if err != nil {
		return err
	}
	wait := jobPollInterval
	jobGone := false // whether the previous query already found no job
	for {
		select {
		case r := <-result:
			if r == "done" {
				return nil
			}
			return d.jobError(ctx, r)
		case <-ctx.Done():
			return fmt.Errorf("waiting for the systemd job: %w", ctx.Err())
		case <-time.After(wait):
		}
		_, p, err := d.show(ctx)
		switch {
		case err != nil || p.Job != 0:
			wait, jobGone = jobPollInterval, false
		case goal(p):
			return nil
		case jobGone:
			return d.jobError(ctx, "unknown")
		default: // The result may still arrive.
			wait, jobGone = jobPollInterval/10, true
		}
	}
}

// jobError describes a failed job.
func (d *Driver) jobError(ctx context.Context, result string) error {
	state := ""
	if _, p, err := d.show(ctx); err == nil {
		state = ": " + p.status().Detail
	}
	return fmt.Errorf("%w: result %s%s (see: journalctl -u %s)", errJobFailed, result, state, d.unit)
}
