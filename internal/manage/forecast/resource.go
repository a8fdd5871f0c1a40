package forecast

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// resource is one resource on one node. It connects the agent's Machine to a model of the driver and the probes.
type resource struct {
	node     *node
	group    string
	cfg      reconcile.MachineConfig
	machine  *reconcile.Machine
	instance *reconcile.Instance
	actual   actualState

	calls              []*driverCall // in progress
	terminations       int           // identifies the process to which a check belongs
	probeScheduled     map[int]bool  // by probe index
	earlierRestarts    []time.Time   // restarts that the real node had reported before the forecast
	failedAsIneligible bool          // the latest failure had an external cause, such as a lost carrier
	staysWithGroup     bool          // see reconcile.Definition
	backends           []string      // see reconcile.Definition
}

// actualState is the true condition of a resource, which the agent learns only through status queries and probes.
type actualState struct {
	running   bool
	startedAt time.Time
	readyAt   time.Duration // the simulated time from which the service handles requests
	lastHeld  time.Time     // when a virtual IP was last present
	freeze    resources.FreezeState

	exitReason      string // empty unless the resource has crashed or has failed to start
	broken          bool   // every start fails
	hangs           bool
	threadsWait     bool // the service that hangs is a JVM which delivers its thread dumps
	wrongResponses  bool
	brokenProbes    []string // the probes that fail although clients are served
	brokenStatus    int      // the HTTP status that they get, if it matters
	stoppedManually bool
	ineligible      string      // an obstacle on the node other than a disconnected cable
	failingChecks   map[int]int // how many more checks fail, by probe index
}

// driverCall is a simulated call of the resource's driver.
type driverCall struct {
	reconcile.Call
	returned bool
}

var statusOfDoubt = map[cluster.Doubt]int{
	cluster.DoubtLockedOut:    http.StatusForbidden,
	cluster.DoubtBackendWorks: http.StatusServiceUnavailable,
}

// setCondition makes the probes of a running service get what its node has reported.
func (a *actualState) setCondition(reported cluster.ResourceReport) {
	a.threadsWait = !reported.WaitsUntil.IsZero()
	a.hangs = reported.Symptom == cluster.SymptomHung || a.threadsWait
	switch {
	case a.hangs:
	case reported.Symptom == cluster.SymptomSlow: // The probes of a busy service pass late.
	case reported.Health == cluster.HealthImpaired, reported.Doubt != "":
		a.brokenProbes, a.brokenStatus = reported.FailedProbes, statusOfDoubt[reported.Doubt]
	default:
		a.wrongResponses = reported.Health == cluster.HealthFailing || reported.Symptom == cluster.SymptomNotDeployed
	}
}

// newResource returns a resource in the condition that its node has reported.
func newResource(n *node, group string, settings config.Resource, report cluster.GroupReport) *resource {
	cfg := reconcile.MachineConfig{
		Policy:      settings.ResourcePolicy,
		Probes:      settings.Probes,
		HungTimeout: settings.HungTimeout,
	}
	r := &resource{
		node:           n,
		group:          group,
		cfg:            cfg,
		staysWithGroup: settings.StaysWithGroup,
		backends:       settings.Backends,
		machine:        reconcile.NewMachine(cfg),
		actual:         actualState{failingChecks: map[int]int{}, startedAt: bootTime.Add(-time.Hour)},
		probeScheduled: map[int]bool{},
	}
	reported := report.Resources[settings.Name]
	switch reported.State {
	case cluster.StateOnline, cluster.StateOnlinePending, cluster.StateUnknown, cluster.StateFrozen:
		// The report of a node that is down is outdated.
		r.actual.running = n.up && (reported.State != cluster.StateUnknown || report.Holding)
		r.actual.setCondition(reported)
	case cluster.StateFailed:
		r.actual.exitReason = "the resource has already failed in the real cluster"
		r.actual.broken = true
	}
	r.actual.stoppedManually = report.StoppedManually == settings.Name
	if report.Ineligible.Resource == settings.Name && report.HasLocalObstacle() {
		r.actual.ineligible = report.Ineligible.Why.String()
	}
	for range reported.Restarts {
		r.earlierRestarts = append(r.earlierRestarts, bootTime.Add(-time.Minute))
	}
	return r
}

// open registers the resource with a new agent process and queries its status.
func (r *resource) open() {
	r.machine = reconcile.NewMachine(r.cfg)
	r.calls = nil
	r.instance = r.node.agent.reconciler.Restore(reconcile.Definition{
		Key:    reconcile.Key{Group: r.group, Resource: r.cfg.Policy.Name},
		Policy: r.cfg.Policy,

		StaysWithGroup: r.staysWithGroup,
		Backends:       r.backends,
	})
	clear(r.probeScheduled)
	r.queryStatus()
}

// terminate removes the resource from the operating system.
func (r *resource) terminate() {
	r.terminations++
	clear(r.probeScheduled)
	r.actual.running = false
	r.actual.exitReason = ""
	r.actual.hangs, r.actual.threadsWait = false, false
	r.actual.readyAt = 0
	r.actual.freeze = resources.FreezeState{}
	r.node.sim.timeline.markDirty(r.group)
}

// ineligibleReason returns why the resource cannot run on its node, or "".
func (r *resource) ineligibleReason() string {
	if r.cfg.Policy.Address && r.node.unplugged {
		return "the network interface has no carrier"
	}
	return r.actual.ineligible
}

// isAvailable reports whether clients can use the resource.
func (r *resource) isAvailable() bool {
	executing := r.actual.running && !r.actual.freeze.Active()
	responding := r.node.sim.now >= r.actual.readyAt && !r.actual.hangs && !r.actual.wrongResponses
	reachable := r.node.isConnected() && r.ineligibleReason() == ""
	return executing && responding && reachable
}

func (r *resource) queryStatus() {
	number := r.machine.NextQuery()
	r.node.after(latency, func() { r.handleEvent(reconcile.StatusReceived{Query: number, Status: r.status()}) })
}

func (r *resource) status() resources.Status {
	st := resources.Status{
		Running:    r.actual.running,
		Failed:     r.actual.exitReason != "",
		Detail:     r.actual.exitReason,
		ManualStop: r.actual.stoppedManually && !r.actual.running,
	}
	if r.actual.running && !r.cfg.Policy.Address {
		st.Since = r.actual.startedAt
		st.Freeze = r.actual.freeze
	}
	if why := r.ineligibleReason(); r.actual.running && why != "" {
		st.Failed = true
		st.Detail = why
	}
	return st
}

// notifyChange models the operating system's notification that the status has changed.
func (r *resource) notifyChange() {
	r.node.after(eventDelay, func() {
		r.handleEvent(reconcile.StatusChanged{})
		r.queryStatus()
	})
}

// handleEvent passes an event to the machine, and then triggers the probes and a reconcile pass.
func (r *resource) handleEvent(e reconcile.Event) {
	r.stepMachine(e)
	r.scheduleProbes(latency)
	r.node.wakeReconciler()
}

// stepMachine passes an event to the machine and carries out the effects.
func (r *resource) stepMachine(e reconcile.Event) reconcile.Effects {
	now := r.node.sim.clock()
	effects := r.machine.Step(e, now, r.node.holdsLease(r.group))
	if effects.Cancel {
		for _, c := range r.calls {
			r.node.after(latency, func() { r.finishCall(c, errors.New("cancelled")) })
		}
	}
	if !effects.Failure.IsZero() {
		r.failedAsIneligible = r.ineligibleReason() != ""
	}
	if effects.Call.Number != 0 {
		r.callDriver(&driverCall{Call: effects.Call})
	}
	if effects.Query != 0 {
		r.node.after(latency, func() { r.handleEvent(reconcile.StatusReceived{Query: effects.Query, Status: r.status()}) })
	}
	if effects.InspectThreads != 0 {
		found := reconcile.ThreadsInspected{Inspection: effects.InspectThreads}
		if r.actual.threadsWait {
			found.Threads, found.IsUnread = reconcile.ThreadsBusy, map[string]bool{"probe": true}
		}
		r.node.after(latency, func() { r.handleEvent(found) })
	}
	if effects.CheckProbes {
		r.scheduleProbes(latency)
	}
	if !effects.Wake.IsZero() {
		r.node.after(effects.Wake.Sub(now), func() { r.handleEvent(reconcile.Tick{}) })
	}
	for _, s := range effects.Steps {
		s.Group = r.group
		s.Resource = r.cfg.Policy.Name
		s.At = r.node.sim.wall()
		r.node.agent.steps = append(r.node.agent.steps, s)
	}
	return effects
}

// callDriver carries out a driver call after its typical duration, unless the call is canceled before that.
func (r *resource) callDriver(c *driverCall) {
	r.calls = append(r.calls, c)
	r.node.after(r.callDuration(c.Kind), func() {
		if c.returned {
			return
		}
		var err error
		switch c.Kind {
		case reconcile.ActStart:
			err = r.start()
		case reconcile.ActFreeze:
			r.actual.freeze = resources.FreezeState{Since: c.LeaseEnd, Confirmed: true}
		case reconcile.ActThaw:
			r.actual.freeze = resources.FreezeState{}
		default:
			r.terminate()
		}
		r.node.sim.timeline.markDirty(r.group)
		r.finishCall(c, err)
	})
}

func (r *resource) callDuration(kind reconcile.ActionKind) time.Duration {
	sim := r.node.sim
	switch {
	case kind == reconcile.ActStop && !r.cfg.Policy.Address && r.actual.running:
		return max(releaseDelay, sim.initial.StopDuration)
	case kind != reconcile.ActStart:
		return releaseDelay
	case r.cfg.Policy.Address:
		return announceDelay
	case len(r.cfg.Probes) == 0:
		return max(latency, sim.initial.startDuration(r.group))
	}
	return latency // The process runs immediately, and its probes show when it is ready.
}

// start makes the resource run, unless it is broken or its node is ineligible.
func (r *resource) start() error {
	if reason := r.ineligibleReason(); reason != "" || r.actual.broken {
		r.actual.exitReason = cmp.Or(reason, "the service fails to start")
		return errors.New(r.actual.exitReason)
	}
	sim := r.node.sim
	r.actual.running = true
	r.actual.startedAt = sim.clock()
	r.actual.exitReason = ""
	r.actual.stoppedManually = false
	r.actual.readyAt = 0
	if len(r.cfg.Probes) > 0 {
		r.actual.readyAt = sim.now + sim.initial.startDuration(r.group)
	}
	sim.after(r.actual.readyAt-sim.now, func() { sim.timeline.markDirty(r.group) })
	return nil
}

// finishCall delivers the result of a driver call, unless the call has already returned.
func (r *resource) finishCall(c *driverCall, err error) {
	if !c.returned {
		c.returned = true
		r.calls = slices.DeleteFunc(r.calls, func(o *driverCall) bool { return o == c })
		r.handleEvent(reconcile.CallReturned{Call: c.Number, Err: err})
	}
}

// actionPhrases holds the actions on services that the timeline shows.
var actionPhrases = map[reconcile.ActionKind]catalog.Code{
	reconcile.ActStart:  catalog.ForecastStart,
	reconcile.ActFreeze: catalog.ForecastFreeze,
	reconcile.ActThaw:   catalog.ForecastThaw,
	reconcile.ActKill:   catalog.ForecastKill,
}

// perform starts a planned action and adds it to the timeline.
func (r *resource) perform(action reconcile.Action) {
	sim := r.node.sim

	// The real agent tries to freeze the service, and kills it as soon as that has failed.
	if why := r.node.abilities.WhyNot(cluster.AbilityFreeze); why != "" && action.Kind == reconcile.ActFreeze {
		action.Reason = catalog.New(catalog.ActionFreezerFailed, "operation", action.Kind, "error", why)
		action.Kind = reconcile.ActKill
	}

	effects := r.stepMachine(reconcile.ActionRequested{Action: action})
	if !effects.Accepted || r.cfg.Policy.Address {
		return
	}
	if code, ok := actionPhrases[action.Kind]; ok {
		sim.addStep(catalog.New(code, "node", r.node.name, "resource", r.cfg.Policy.Name), action.Reason)
	}
	if g := sim.downtimeOf(r.group); action.Kind == reconcile.ActStart && g != nil && g.downSince > 0 {
		g.includesStart = true
	}
}

// observe updates the resource's input for the next pass of the reconciler.
func (r *resource) observe() {
	n, now := r.node, r.node.sim.clock()
	if view, ok := n.agent.reconciler.View(r.instance, &n.agent.state, false); ok {
		if r.failedAsIneligible && r.machine.IsSettled() && r.ineligibleReason() == "" {
			r.failedAsIneligible = false
			view.CauseResolved = true
		}
		r.stepMachine(view)
	}
	r.instance.Observed = r.machine.Observe(now)
	snap := &r.instance.Observed.Resource
	snap.Restarts = slices.Concat(r.earlierRestarts, snap.Restarts)
	snap.SinceWall = n.sim.initial.Wall.Add(snap.Since.Sub(bootTime))
	if r.cfg.Policy.Address {
		if r.actual.running {
			r.actual.lastHeld = now
		}
		snap.Ineligible = r.ineligibleReason()
		snap.LastHeld = r.actual.lastHeld
	}
}

// startupProbeInterval is how often a starting service is probed.
const startupProbeInterval = 250 * time.Millisecond

// scheduleProbes schedules a check of each probe after the given delay.
func (r *resource) scheduleProbes(delay time.Duration) {
	for i := range r.cfg.Probes {
		r.scheduleProbe(i, delay)
	}
}

// scheduleProbe schedules a check of the probe with index i. To keep the forecast fast, it omits a check that would
// only confirm that the service is healthy.
func (r *resource) scheduleProbe(i int, delay time.Duration) {
	if !r.machine.IsRunning() || r.probeScheduled[i] {
		return
	}
	if r.machine.Health(r.node.sim.clock()).AllPass() && r.probeOutcome(i) == health.Pass && !r.machine.AwaitsChecks() {
		return
	}
	r.probeScheduled[i] = true
	r.afterInSameProcess(delay, func() { r.runProbe(i) })
}

// afterInSameProcess schedules a step of a check. A request to a process that has exited says nothing about the next one.
func (r *resource) afterInSameProcess(d time.Duration, do func()) {
	terminations := r.terminations
	r.node.after(d, func() {
		if r.terminations == terminations {
			do()
		}
	})
}

// runProbe runs one check of the probe with index i and schedules the next checks.
func (r *resource) runProbe(i int) {
	p := r.cfg.Probes[i]
	outcome := r.probeOutcome(i)
	var took time.Duration
	if r.actual.failingChecks[i] > 0 {
		r.actual.failingChecks[i]--
	}
	if outcome == health.Timeout {
		took = p.Timeout
	}
	for waited := p.PendingPeriod(); waited < took; waited += p.PendingPeriod() {
		r.afterInSameProcess(waited, func() {
			if r.machine.IsRunning() {
				pending := health.Result{Probe: p.Name, Outcome: health.Pending, At: r.node.sim.clock(), Latency: waited}
				r.stepMachine(reconcile.ProbeCompleted{Result: pending})
				r.node.wakeReconciler()
			}
		})
	}
	r.afterInSameProcess(took, func() {
		r.probeScheduled[i] = false
		if !r.machine.IsRunning() {
			return
		}
		now := r.node.sim.clock()
		result := health.Result{Probe: p.Name, Outcome: outcome, At: now, Latency: took}
		switch outcome {
		case health.Timeout:
			result.Detail = "timed out"
		case health.Fail:
			result.Detail = "connection refused"
		case health.Wrong:
			if !r.actual.wrongResponses {
				result.HTTPStatus = r.actual.brokenStatus
			}
		}
		r.stepMachine(reconcile.ProbeCompleted{Result: result})

		// A start is expected to fail its checks, and a pass over all groups after each of them would decide nothing.
		isStarting := r.machine.IsStarting(now)
		if !isStarting || outcome != health.Fail {
			r.node.wakeReconciler()
		}
		if isStarting {
			r.scheduleProbes(startupProbeInterval)
		} else {
			r.scheduleProbes(max(0, p.Interval-took))
		}
	})
}

// probeOutcome returns what a check of the probe with index i would find now.
func (r *resource) probeOutcome(i int) health.Outcome {
	switch p := r.cfg.Probes[i]; {
	case r.actual.failingChecks[i] > 0:
		return health.Fail
	case p.Source() == health.FromSystem, p.Source() == health.FromOtherHost:
		// These probes do not connect to the service.
	case r.actual.hangs && p.DetectsHang():
		return health.Timeout
	case r.actual.wrongResponses, slices.Contains(r.actual.brokenProbes, p.Name):
		return health.Wrong
	case r.node.sim.now < r.actual.readyAt:
		return health.Fail
	}
	return health.Pass
}
