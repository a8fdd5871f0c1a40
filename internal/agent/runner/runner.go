// Package runner connects the pure decisions of package reconcile to the operating system. A Runner queries
// the status of one resource, runs its probes and calls its driver on behalf of a reconcile.Machine. A Set
// opens and closes the runners of a node on behalf of a reconcile.Reconciler.
package runner

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
	"hacluster/resources/containment"
	"hacluster/resources/driver"
)

const (
	// statusInterval is how often the status is queried in case the operating system has lost an event.
	statusInterval = 5 * time.Second
	// startupPollInterval is how often a starting service is queried and probed.
	startupPollInterval = 250 * time.Millisecond
)

// Leases provides the leases of this node. It must be safe for concurrent use.
type Leases interface {
	// Expiry returns when the lease for a group ends, on the boot-time clock, or false if the node has none.
	Expiry(group string) (time.Time, bool)
}

// Config holds the settings and the collaborators of a Runner.
type Config struct {
	Group         string
	Resource      config.Resource
	ConfigText    string         // the configuration that Resource was parsed from
	Spec          resources.Spec // the driver's settings, with which the supervisor can kill the resource
	Driver        resources.Driver
	PossibleOwner bool // this node may own the group

	// These fields are described in SetConfig.
	Host           string
	Log            *slog.Logger
	Clock          clock.Clock
	Leases         Leases
	Wake           func()
	Record         func(cluster.Step)
	ProbeObservers []ProbeObserver
	Examiner       Examiner
	BeforeStart    func(ctx context.Context, spec resources.Spec, epoch uint64)
	GuardShares    func(ctx context.Context, spec resources.Spec, st *resources.Status)

	handover    handover
	containment *containment.Guard // nil unless the resource is an exclusive service
}

func (c *Config) holdsLease() bool {
	expiry, ok := c.Leases.Expiry(c.Group)
	return ok && c.Clock().Before(expiry)
}

// Runner manages one resource on this node. Everything that may block runs in the Runner's own goroutines, so a hung
// driver stalls only its own resource. A Runner is safe for concurrent use.
type Runner struct {
	cfg                Config
	calls              driverCalls
	refreshRequests    chan struct{}
	startCheckRequests chan struct{}

	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu               sync.Mutex // guards the following fields
	machine          *reconcile.Machine
	callCtx          context.Context // for driver calls; replaced when an action interrupts another one
	cancelCalls      context.CancelFunc
	probes           probeRun
	stateChange      stateChange
	lastObserved     observedState // what the latest pass of the reconcile loop has seen
	driverConditions []incident.Condition
	nextExcerpt      map[string]time.Time // by probe: when its failure may be saved again
	examination      examination
	startCheck       startCheck
	confirmation     uint64    // the number of the latest cluster.ConfirmationRequest
	lastStandbyKill  time.Time // when the kill of a standby was last recorded

	// certificateExpiry outlasts a stop, because a planned move is compared with the previous owner.
	certificateExpiry time.Time
}

// New returns a Runner that immediately starts to monitor its resource. The caller must close it.
func New(c Config) *Runner {
	c.Log = c.Log.With("group", c.Group, "resource", c.Resource.Name)
	if c.Resource.MonitorOnly {
		c.Examiner = nil // Neither the process nor the log of the service is known.
	}
	r := &Runner{cfg: c, refreshRequests: make(chan struct{}, 1), startCheckRequests: make(chan struct{}, 1)}
	r.nextExcerpt = map[string]time.Time{}
	r.machine = reconcile.NewMachine(reconcile.MachineConfig{
		Policy:       c.Resource.ResourcePolicy,
		Probes:       c.Resource.Probes,
		HungTimeout:  c.Resource.HungTimeout,
		ReadyStart:   c.handover.readyStart,
		Needed:       c.handover.needed,
		LogHint:      logHint(c.Spec),
		StartCommand: text.StartCommand(c.Resource.Spec.Unit),
	})
	r.calls = newDriverCalls(&r.cfg, &r.workers)
	r.calls.limitStart(r.machine.StartLimit())
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.callCtx, r.cancelCalls = context.WithCancel(r.ctx)
	r.workers.Go(r.pollStatus)
	if w, ok := c.Driver.(resources.Watcher); ok {
		r.workers.Go(func() { r.watch(w) })
	}
	if c.PossibleOwner {
		r.workers.Go(r.adoptPeriodically)
	}
	if c.needsStartChecks() || c.needsRunningChecks() {
		r.workers.Go(r.checkStartPeriodically)
	}
	return r
}

// logHint returns the command or the file with which an administrator can read the resource's log, or "".
func logHint(s resources.Spec) string {
	if s.Kind.Type().UsesJournal {
		// On Windows, this can only be a Tomcat, which does not use the event log.
		return text.Local.Choose(text.TailLogCommand(s.Unit), `CATALINA_BASE\logs`)
	}
	return driver.LogFile(s)
}

// Resource returns the settings of the resource.
func (r *Runner) Resource() config.Resource { return r.cfg.Resource }

// Driver returns the driver of the resource.
func (r *Runner) Driver() resources.Driver { return r.cfg.Driver }

// Close cancels all driver calls and waits for the Runner's goroutines. The resource keeps running.
func (r *Runner) Close() {
	r.cancel()
	r.workers.Wait()
	if c, ok := r.cfg.Driver.(io.Closer); ok {
		c.Close()
	}
}

// Refresh schedules a status query. It does not block.
func (r *Runner) Refresh() {
	clock.Wake(r.refreshRequests)
}

// watch keeps the driver's event stream open until the Runner is closed.
func (r *Runner) watch(w resources.Watcher) {
	delays := backoff.Policy{Initial: 100 * time.Millisecond, Max: 10 * time.Second}
	for wait := delays.Initial; r.ctx.Err() == nil; wait = delays.Next(wait) {
		err := w.Watch(r.ctx, r.handleDriverEvent)
		if r.ctx.Err() != nil {
			return
		}
		r.cfg.Log.Warn("failed to watch the resource for changes; polling instead", "err", err)
		clock.Sleep(r.ctx, wait)
	}
}

// handleDriverEvent checks the status and the probes immediately, because the resource may have changed.
func (r *Runner) handleDriverEvent() {
	r.Refresh()
	r.mu.Lock()
	r.stepLocked(reconcile.StatusChanged{})
	prober := r.probes.prober
	r.mu.Unlock()
	if prober != nil {
		prober.CheckNow()
	}
}

// pollStatus queries the status periodically and after each call of Refresh, until the Runner is closed.
func (r *Runner) pollStatus() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.refreshRequests:
		case <-timer.C:
		}
		r.pollOnce()
		r.scheduleNextPoll(timer)
	}
}

// scheduleNextPoll resets the timer for the next status query. While the resource is starting, it also triggers the
// probes regardless of their intervals, because clients are waiting.
func (r *Runner) scheduleNextPoll(timer *time.Timer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	polling := r.cfg.Resource.Spec.Kind.Type().Calls
	switch {
	case r.probes.prober != nil && r.machine.IsStarting(r.cfg.Clock()):
		r.probes.prober.CheckNow()
		timer.Reset(startupPollInterval)
	case polling.RunningInterval <= 0: // This type of driver sends events.
		timer.Reset(fallbackPollDelay(r.cfg.Resource.ResourcePolicy.Address))
	case r.machine.IsRunning():
		timer.Reset(polling.RunningInterval)
	default:
		timer.Reset(polling.StoppedInterval)
	}
}

// fallbackPollDelay returns the time until the next status query if no event arrives. The queries of all
// virtual IPs are aligned, so that they can share one address listing from the kernel.
func fallbackPollDelay(address bool) time.Duration {
	if !address {
		return statusInterval
	}
	return statusInterval - time.Duration(time.Now().UnixNano()%int64(statusInterval))
}

// pollOnce queries the status under a new query number.
func (r *Runner) pollOnce() {
	r.mu.Lock()
	number := r.machine.NextQuery()
	r.mu.Unlock()
	r.queryStatus(number)
}

// queryStatus queries the driver and passes the result to the machine.
func (r *Runner) queryStatus(number uint64) {
	st, err := r.calls.status(r.ctx)
	if r.ctx.Err() == nil {
		r.handleEvent(reconcile.StatusReceived{Query: number, Status: st, Err: err})
	}
}

// lingerer is a driver whose resource can remain in the kernel after it has gone offline.
type lingerer interface{ IsOrphaned() bool }

// IsOrphaned reports whether the resource is a virtual IP that is offline but still has to be removed.
func (r *Runner) IsOrphaned() bool {
	l, ok := r.cfg.Driver.(lingerer)
	return ok && l.IsOrphaned()
}
