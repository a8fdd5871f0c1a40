// This file executes the decisions about the groups, within this node's lease. Package placement makes the
// decisions.

package agent

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/runner"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
	"hacluster/internal/reconcile"
)

// maxIdleInterval is how long the act loop sleeps without an event; a safety net, never the mechanism.
const maxIdleInterval = 2 * time.Second

// The agent has real-time priority, so a busy act loop takes its processor away from the services. It also delays the
// agent's own heartbeats. Therefore the loop rests between rounds, and handles all events of that time in one round.
//
// With few resources it rests only after a round that took longer than slowPassThreshold, as long as the round took and at most
// maxThrottleDelay. With many resources it rests after every round, manyResourcesFactor as long and at most manyResourcesMaxDelay: each start wakes the
// loop, and each round causes status queries and a report that cost more than the round itself.
//
// The expiry of a lease does not wait for a rest, because the nftables filter and the supervisor enforce it.
const (
	slowPassThreshold     = 10 * time.Millisecond
	maxThrottleDelay      = 50 * time.Millisecond
	manyResources         = 20
	manyResourcesFactor   = 8
	manyResourcesMaxDelay = 300 * time.Millisecond
)

// Config of an Actor. All fields are required.
type Config struct {
	nodeName string // this one
	bootID   string // id of this boot of the machine
	clock    clock.Clock
	log      *slog.Logger
	State    func() cluster.State
	waker    *waker

	leases   *heartbeat.Keeper
	timing   *heartbeat.TimingStore
	runners  *runner.Set
	vips     *vipSet
	deadline *supervisorDeadline
	steps    *stepQueue

	// called when this node follows another configuration; nil: it cannot read that one, and has none from before
	Configured func(cluster.State, *config.Cluster)
	Report     func(*cluster.Report) // adds what other parts know of this node to its report
	Fail       func(error)           // ends the node
}

// reconciler executes this node's part of the decisions about the groups.
type reconciler struct {
	Config
	checkpoint *checkpointStore // set before Loop
	phases     runner.PhaseTimer

	lastPass           atomic.Pointer[fullPass]
	released           map[string]uint64 // epochs that this process has released; only the loop uses it
	hasConfig          bool              // this process has read a configuration; only the loop uses it
	unreadableVersion  uint64            // before that: the newest version that it could not read; only the loop uses it
	leaving            atomic.Bool
	standbyWaitExpired atomic.Bool  // it leaves, and no longer waits for standbys
	lastProgress       atomic.Int64 // boot time of the newest round, ns since the clock's base
}

// New makes an actor. It does nothing before Loop.
func New(c Config) *reconciler {
	c.vips.runners = c.runners
	return &reconciler{Config: c, phases: runner.PhaseTimer{Node: c.nodeName, Clock: c.clock}, released: map[string]uint64{}}
}

// sinceLastPass is how long ago the loop finished a round.
func (a *reconciler) sinceLastPass() time.Duration {
	return a.clock().Sub(time.Unix(0, a.lastProgress.Load()))
}

// lastFullPassTime is when the newest whole round began: see prolong. It is for tests, and there must have been such a round.
func (a *reconciler) lastFullPassTime() time.Time { return a.lastPass.Load().at }

// beginLeave makes this node release its groups. For patience it waits for standbys that are ready. The returned function
// ends that.
func (a *reconciler) beginLeave(standbyTimeout time.Duration) (cancel func() bool) {
	a.leaving.Store(true)
	a.waker.Wake()
	return time.AfterFunc(standbyTimeout, func() {
		a.standbyWaitExpired.Store(true)
		a.waker.Wake()
	}).Stop
}

// run gathers, decides, acts and waits. It is level-triggered: an event only wakes it.
func (a *reconciler) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var due time.Time          // of the next round, if nothing wakes the loop
	var throttle time.Duration // in progress
	for {
		wake := a.waker.wakeups
		if throttle > 0 {
			wake = nil
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-a.waker.leaseChanged:
			if a.extendDeadlines() {
				continue
			}
		case now := <-timer.C:
			if throttle > 0 {
				throttle = 0
				timer.Reset(max(0, due.Sub(now)))
				continue
			}
		}
		began := time.Now()
		next := a.runPass()
		wait := maxIdleInterval
		if !next.IsZero() {
			wait = max(0, min(maxIdleInterval, next.Sub(a.clock())))
		}
		now := time.Now()
		due, throttle = now.Add(wait), throttleDelay(now.Sub(began), len(a.runners.All()))
		if throttle > 0 {
			wait = throttle
		}
		timer.Reset(wait)
	}
}

// throttleDelay is how long the loop rests after a round over so many resources.
func throttleDelay(took time.Duration, resources int) time.Duration {
	switch {
	case resources >= manyResources:
		return min(manyResourcesFactor*took, manyResourcesMaxDelay)
	case took > slowPassThreshold:
		return min(took, maxThrottleDelay)
	}
	return 0
}

// runPass runs one round and returns when the next one is due.
func (a *reconciler) runPass() time.Time {
	a.handleSuspend() // before a lease is used
	//safeguard:abandoned-acts
	if left := a.leases.Remaining(); left > 0 && a.leases.IsAbandoned() {
		return a.clock().Add(left) // until then killed resources are not started again, and addresses stay
	}
	began, st := a.clock(), a.State()
	caughtUp, _ := a.leases.CaughtUp() // before the lease is read: a change in between takes another round
	wasBehind := a.checkpoint.now != nil
	st, behind := a.checkpoint.effectiveState(st, caughtUp)
	if err := st.Check(); err != nil {
		a.stopOnBrokenInvariant(err)
		return time.Time{}
	}
	if a.vips.kernelChanged.Swap(false) {
		a.vips.refreshStatus()
	}
	a.applyConfig(st, behind, wasBehind)
	a.vips.prepareForwarding(st)
	a.deadline.supervisor.Alive()
	resources, wake := a.runners.Local(st)
	leased, cleared := a.leases.GroupLeases(st)
	local := reconcile.Local{Node: a.nodeName, Leaving: a.leaving.Load(), Leased: leased, Cleared: cleared,
		Tenures: a.runners.Begin(st, leased), Resources: resources, Released: a.released, Stale: behind}
	local.InheritedLease, local.FilterEnforced = a.leases.InheritedExpiry(), a.vips.filter.Ends(a.leases.Remaining() > 0)
	plan := reconcile.PlanGroups(st.Policy, st, local, a.clock())
	a.recordReleases(plan)
	a.runners.KillUnleased(local.Leased, local.InheritedLease)
	holding := a.armDeadline(st, local, plan) // before anything starts
	for _, action := range plan.Actions {
		//safeguard:thaw-without-supervisor
		if action.Kind == reconcile.ActThaw && !a.deadline.supervisor.Armed() {
			continue // a later round repeats the action
		}
		a.runners.Perform(action)
	}
	rearm, fronts := a.vips.maintain(st, local, a.released)
	wake = clock.Earliest(wake, rearm)
	a.completeReport(&plan.Report, st, caughtUp)
	a.leases.SetReport(plan.Report)
	a.lastProgress.Store(a.clock().UnixNano())
	a.recordFullPass(began, caughtUp, st, local, fronts, holding)
	return clock.Earliest(plan.Wake, wake)
}

// applyConfig has the parts of this node take up the configuration of a state. behind: the state is older than this
// process. starting: it was so until this round.
func (a *reconciler) applyConfig(st cluster.State, behind, wasBehind bool) {
	c, news := a.runners.Follow(st, behind)
	if !news && !a.hasConfig && a.unreadableVersion != st.ConfigVersion {
		a.unreadableVersion = st.ConfigVersion
		a.Configured(st, nil)
	}
	if news {
		a.hasConfig = true
		a.Configured(st, &c)
		a.timing.Update(c.Timing, a.leases)
		a.vips.filter.Follow(c.KernelLease != config.KernelAddress, a.timing.Local().Layer == lease.Gate, a.leases.LongestPromise())
	}
	version, _ := a.runners.Following()
	current := !behind && version == st.ConfigVersion
	if current && (news || wasBehind) {
		a.vips.removeLeftovers()
	}
	if former := a.runners.Outdated(); current && (news || wasBehind || !maps.Equal(former, a.runners.SavedOutdated)) {
		a.runners.SavedOutdated = former
		a.checkpoint.save(checkpoint{st, former})
	}
	if specs, news := a.runners.Exclusive(); news { // before anything starts with new settings
		a.deadline.setExclusiveResources(specs)
	}
}

// recordReleases notes the epochs that a plan releases. It takes back those of which a former resource has not stopped yet.
func (a *reconciler) recordReleases(plan reconcile.Plan) {
	for _, group := range slices.Sorted(maps.Keys(plan.Released)) {
		//safeguard:promise-while-retiring
		if a.runners.Left(group) {
			r := plan.Report.Groups[group]
			r.Released, r.Holding = a.released[group], true
			plan.Report.Groups[group] = r
			continue
		}
		a.released[group] = plan.Released[group]
		a.log.Info("released", "group", group, "epoch", plan.Released[group])
	}
}

// completeReport adds to the report of a round what the pure plan does not know. up: the node has caught up with the log.
func (a *reconciler) completeReport(r *cluster.Report, st cluster.State, caughtUp bool) {
	for _, p := range st.Policy.Groups {
		// With former settings it might take an address that is another group's by now (S1).
		if g, ok := r.Groups[p.Name]; ok && !a.runners.HasCurrentSettings(p.Name) && len(p.Resources) > 0 {
			g.Unfit = p.Resources[0].Name + ": its agent cannot read the configuration"
			r.Groups[p.Name] = g
		}
	}
	r.Config, r.Retiring = a.runners.Following()
	r.Warnings = a.runners.Warnings()
	if r.Unsure = a.deadline.enforcementWarning(); r.Unsure != "" {
		r.Warnings = append(r.Warnings, r.Unsure+": an exclusive service may outlive its lease here")
	}
	r.Gate, r.NoGate = a.vips.filter.Carries()
	a.timing.ReportEnforcement(&r.Enforcement)
	r.Patient = a.leaving.Load() && !a.standbyWaitExpired.Load()
	r.Boot, r.Booted = a.bootID, clock.SinceBoot(a.clock()) < st.Policy.GroupWaitDelay
	a.vips.addToReport(*r)
	a.steps.addSupervisorActions(a.deadline.supervisor.Actions(), a.vips.wasRemovedByAgent)
	r.Steps = a.steps.pending(st, a.nodeName)
	if caughtUp {
		a.phases.Enable()
	}
	a.phases.AddToReport(*r, st, a.runners.All())
	a.Report(r)
	runner.AddStartTimes(*r, st, a.runners.All())
}

// isConfigUnreadable reports that there is a configuration, and that this process could read none. It can neither serve a group nor
// release it.
func (a *reconciler) isConfigUnreadable(st cluster.State) bool {
	return !a.hasConfig && st.ConfigVersion > 0
}

// armDeadline sends the supervisor the deadline of what is held here or about to be started, and returns the groups.
func (a *reconciler) armDeadline(st cluster.State, local reconcile.Local, plan reconcile.Plan) (holding map[string]bool) {
	holding = map[string]bool{}
	for group, r := range plan.Report.Groups {
		holding[group] = r.Holding
	}
	for _, group := range a.runners.Holding(plan.Actions) {
		holding[group] = true
	}
	h, blind := a.deadline.holding(holding, local.Leased), a.isConfigUnreadable(st)
	h.Inherited = local.InheritedLease
	a.leases.SetNeeds(lease.Needs{Exclusive: h.Exclusive, Vain: plan.OwnsUnavailable}, blind && cluster.Owns(st, a.nodeName))
	//safeguard:blind-agent-disarms
	if !h.Held && st.ConfigVersion == 0 && local.Stale || blind {
		return nil // without a configuration it is unknown what the previous process ran
	}
	a.deadline.send(h, a.clock())
	return holding
}

// handleSuspend comes first in every round. After a suspend of this machine the lease has expired, whatever else is known,
// and the kernel's own timeouts will end too late by the time of the suspend. True: it was suspended.
func (a *reconciler) handleSuspend() bool {
	if a.deadline.suspend.Detect() == 0 {
		return false
	}
	//safeguard:gate-held-through-suspend 2 lines
	a.vips.releaseAll()
	a.leases.Remaining() // it drops the lease
	a.vips.refreshStatus()
	return true
}

// stopOnBrokenInvariant ends an agent whose state broke an invariant: it releases everything and stops.
func (a *reconciler) stopOnBrokenInvariant(err error) {
	a.log.Error("an invariant of the replicated state is broken; giving up all addresses and stopping", "err", err)
	a.vips.releaseAll()
	a.Fail(err)
}
