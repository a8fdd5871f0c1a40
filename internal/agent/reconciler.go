package agent

import (
	"context"
	"log/slog"
	"maps"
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

// maxIdleInterval is the longest time between two passes of the reconcile loop. It is only a safety net:
// every relevant event wakes the loop.
const maxIdleInterval = 2 * time.Second

// The agent has real-time priority, so a busy reconcile loop takes the processor away from the services, and
// delays the agent's own heartbeats. The loop is therefore throttled: it pauses after a pass, and handles all
// events of that pause in the next pass.
//
// With few resources it pauses only after a slow pass, for as long as the pass took. With many resources it
// pauses after every pass, for a multiple of that time: each start wakes the loop, and each pass causes
// status queries and a report that cost more than the pass itself.
//
// Throttling does not delay the expiry of a lease, because the nftables filter and the supervisor enforce it.
const (
	slowPassThreshold     = 10 * time.Millisecond
	maxThrottleDelay      = 50 * time.Millisecond
	manyResources         = 20
	manyResourcesFactor   = 8
	manyResourcesMaxDelay = 300 * time.Millisecond
)

// reconciler runs the reconcile loop: it starts and stops the local resources so that they match the replicated
// state, within the limits of this node's lease.
type reconciler struct {
	node     *Node
	nodeName string
	bootID   string // changes when the machine reboots
	clock    clock.Clock
	log      *slog.Logger

	waker      *waker
	leases     *heartbeat.Keeper
	timing     *heartbeat.TimingStore
	runners    *runner.Set
	vips       *vipSet
	deadline   *supervisorDeadline
	steps      *stepQueue
	checkpoint *checkpointStore // set by loadCheckpoint
	phases     runner.PhaseTimer

	lastPass           atomic.Pointer[fullPass]
	hasConfig          bool   // this process has read a configuration; only the loop uses it
	unreadableVersion  uint64 // before that: the newest version that it could not read; only the loop uses it
	leaving            atomic.Bool
	standbyWaitExpired atomic.Bool  // it leaves, and no longer waits for standbys
	lastProgress       atomic.Int64 // boot time of the newest round, ns since the clock's base
}

func newReconciler(n *Node) *reconciler {
	return &reconciler{node: n, nodeName: n.id.Name, bootID: clock.StartID(), clock: n.clock, log: n.log, waker: n.waker, leases: n.leases, timing: n.timing, runners: n.runners, vips: n.vips, deadline: n.deadline, steps: n.steps, phases: runner.PhaseTimer{Node: n.id.Name, Clock: n.clock}}
}

// loadCheckpoint restores what the previous process knew about the running resources. It must be called before run.
func (a *reconciler) loadCheckpoint(dir, clusterID string, snapshot cluster.State) {
	a.checkpoint, a.runners.SavedOutdated = openCheckpointStore(dir, clusterID, snapshot, a.log)
}

// sinceLastPass returns the time since the loop last completed a pass.
func (a *reconciler) sinceLastPass() time.Duration {
	return a.clock().Sub(time.Unix(0, a.lastProgress.Load()))
}

// lastFullPassTime returns when the latest full pass began. It is for tests, and panics before the first
// pass.
func (a *reconciler) lastFullPassTime() time.Time { return a.lastPass.Load().at }

// beginLeave makes this node release its groups. For up to standbyTimeout it keeps the groups that have no
// ready standby. The returned function cancels that timer.
func (a *reconciler) beginLeave(standbyTimeout time.Duration) (cancel func() bool) {
	a.leaving.Store(true)
	a.waker.Wake()
	return time.AfterFunc(standbyTimeout, func() {
		a.standbyWaitExpired.Store(true)
		a.waker.Wake()
	}).Stop
}

// run is the reconcile loop. It is level-triggered: an event only wakes it, and each pass examines
// everything.
func (a *reconciler) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var due time.Time          // time of the next pass if no event arrives
	var throttle time.Duration // length of the current pause; zero if there is none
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

// throttleDelay returns how long the loop pauses after a pass, given its duration and the number of
// resources.
func throttleDelay(took time.Duration, resources int) time.Duration {
	switch {
	case resources >= manyResources:
		return min(manyResourcesFactor*took, manyResourcesMaxDelay)
	case took > slowPassThreshold:
		return min(took, maxThrottleDelay)
	}
	return 0
}

// runPass gathers the local state, lets package reconcile decide, and starts the resulting actions. It
// returns when the next pass is due, or the zero time if only an event requires one.
func (a *reconciler) runPass() time.Time {
	a.handleSuspend() // must precede any use of the lease
	//safeguard:abandoned-acts
	if left := a.leases.Remaining(); left > 0 && a.leases.IsAbandoned() {
		return a.clock().Add(left) // until the expiry, killed resources stay down and the VIPs stay in place
	}
	began, st := a.clock(), a.node.state()
	caughtUp, _ := a.leases.CaughtUp() // read before the lease, so that a change in between causes another pass
	wasBehind := !a.checkpoint.caughtUp
	st, behind := a.checkpoint.effectiveState(st, caughtUp)
	if err := st.Check(); err != nil {
		a.stopOnBrokenInvariant(err)
		return time.Time{}
	}
	if a.vips.kernelChanged.Swap(false) {
		a.vips.refreshStatus()
	}
	newConfig := a.applyConfig(st, behind, wasBehind)
	a.vips.prepareForwarding(st)
	result := a.decide(st, behind)
	local, plan := result.Local, result.Plan
	a.publishSettings(st, behind, newConfig || wasBehind)
	holding := a.armDeadline(st, result) // before anything starts
	for _, action := range plan.Actions {
		//safeguard:thaw-without-supervisor
		if action.Kind == reconcile.ActThaw && !a.deadline.supervisor.Armed() {
			continue // a later pass repeats the action
		}
		a.runners.Perform(action)
	}
	rearm, fronts := a.vips.maintain(st, local, local.Released)
	a.completeReport(&plan.Report, st, caughtUp)
	a.leases.SetReport(plan.Report)
	a.lastProgress.Store(a.clock().UnixNano())
	a.recordFullPass(began, caughtUp, st, local, fronts, holding)
	return clock.Earliest(plan.Wake, rearm)
}

// applyConfig passes the configuration in st to the components of this node. behind is true while st is the
// checkpoint of the previous process, and wasBehind is true if that was the case before this pass.
func (a *reconciler) applyConfig(st cluster.State, behind, wasBehind bool) (newConfig bool) {
	c, news := a.runners.LoadConfig(st)
	if !news && !a.hasConfig && a.unreadableVersion != st.ConfigVersion {
		a.unreadableVersion = st.ConfigVersion
		a.node.onConfigChange(st, nil)
	}
	if news {
		a.hasConfig = true
		a.node.onConfigChange(st, &c)
		a.timing.Update(c.Timing, a.leases)
		a.vips.filter.Follow(c.KernelLease != config.KernelAddress, a.timing.Local().Layer == lease.Filter, a.leases.LongestPromise())
	}
	if a.hasCurrentConfig(st, behind) && (news || wasBehind) {
		a.vips.removeLeftovers()
	}
	return news
}

// hasCurrentConfig reports whether the node has caught up and has parsed the latest configuration.
func (a *reconciler) hasCurrentConfig(st cluster.State, behind bool) bool {
	version, _ := a.runners.Following()
	return !behind && version == st.ConfigVersion
}

// decide gathers the input for reconcile.Reconciler and returns its decision. It gathers the input again whenever
// runners were replaced, so that the plan rests on a freshly read lease.
func (a *reconciler) decide(st cluster.State, behind bool) reconcile.Result {
	for {
		a.deadline.supervisor.Alive()
		a.runners.Observe(st, behind)
		leased, cleared := a.leases.GroupLeases(st)
		result := a.runners.Reconcile(reconcile.Input{
			State:          st,
			Stale:          behind,
			Leaving:        a.leaving.Load(),
			Leased:         leased,
			Cleared:        cleared,
			InheritedLease: a.leases.InheritedExpiry(),
			FilterEnforced: a.vips.filter.Ends(a.leases.Remaining() > 0),
		})
		if !result.Repeat {
			return result
		}
	}
}

// publishSettings passes the settings of the open resources to the supervisor and saves them for the next agent. It
// must run before anything starts with new settings. forceSave saves them even if the outdated resources are the same.
func (a *reconciler) publishSettings(st cluster.State, behind, forceSave bool) {
	outdated := a.runners.Outdated()
	if a.hasCurrentConfig(st, behind) && (forceSave || !maps.Equal(outdated, a.runners.SavedOutdated)) {
		a.runners.SavedOutdated = outdated
		a.checkpoint.save(checkpoint{st, outdated})
	}
	if specs, changed := a.runners.Exclusive(); changed {
		a.deadline.setExclusiveResources(specs)
	}
}

// completeReport adds to the report of a pass the facts that package reconcile does not know.
func (a *reconciler) completeReport(r *cluster.Report, st cluster.State, caughtUp bool) {
	for _, p := range st.Policy.Groups {
		// With outdated settings this node might add a VIP that now belongs to another group (S1).
		if g, ok := r.Groups[p.Name]; ok && !a.runners.HasCurrentSettings(p.Name) && len(p.Resources) > 0 {
			g.Ineligible = p.Resources[0].Name + ": its agent cannot read the configuration"
			r.Groups[p.Name] = g
		}
	}
	r.ConfigVersion, r.Retiring = a.runners.Following()
	r.Warnings = a.runners.Warnings()
	if r.UnsafeReason = a.deadline.enforcementWarning(); r.UnsafeReason != "" {
		r.Warnings = append(r.Warnings, r.UnsafeReason+": an exclusive service may outlive its lease here")
	}
	r.HasFilter, r.NoFilterReason = a.vips.filter.Carries()
	a.timing.ReportEnforcement(&r.Enforcement)
	r.WaitsForStandby = a.leaving.Load() && !a.standbyWaitExpired.Load()
	r.BootID, r.RecentlyBooted = a.bootID, clock.SinceBoot(a.clock()) < st.Policy.GroupWaitDelay
	a.vips.addToReport(*r)
	a.steps.addSupervisorActions(a.deadline.supervisor.Actions(), a.vips.wasRemovedByAgent)
	r.Steps = a.steps.pending(st, a.nodeName)
	if caughtUp {
		a.phases.Enable()
	}
	a.phases.AddToReport(*r, st, a.runners.All())
	a.node.addToReport(r)
	runner.AddStartTimes(*r, st, a.runners.All())
}

// isConfigUnreadable reports whether the cluster has a configuration but this process has never been able to
// parse one. Such a process can neither run a group nor release it.
func (a *reconciler) isConfigUnreadable(st cluster.State) bool {
	return !a.hasConfig && st.ConfigVersion > 0
}

// armDeadline sends the supervisor the deadline of the groups that this node holds or is about to start, and
// returns those groups.
func (a *reconciler) armDeadline(st cluster.State, result reconcile.Result) map[string]bool {
	local, plan, holding := result.Local, result.Plan, result.Holding
	h, blind := a.deadline.holding(holding, local.Leased), a.isConfigUnreadable(st)
	h.Inherited = local.InheritedLease
	a.leases.SetNeeds(lease.Needs{Exclusive: h.Exclusive, GroupUnavailable: plan.OwnsUnavailable}, blind && st.OwnsAnyGroup(a.nodeName))
	//safeguard:blind-agent-disarms
	if !h.Held && st.ConfigVersion == 0 && local.Stale || blind {
		return nil // the previous process may have left resources running, so its deadline must stand
	}
	a.deadline.send(h, a.clock())
	return holding
}

// handleSuspend reports whether the machine was suspended since the last call. If so, it removes all VIPs and
// drops the lease: the kernel's timeouts do not count time in suspend, so they would expire too late.
func (a *reconciler) handleSuspend() bool {
	if a.deadline.suspend.Detect() == 0 {
		return false
	}
	//safeguard:gate-held-through-suspend 2 lines
	a.vips.releaseAll()
	a.leases.Remaining() // called for its effect: the keeper notices the suspend and drops the lease
	a.vips.refreshStatus()
	return true
}

// stopOnBrokenInvariant removes all VIPs and stops the agent, because the replicated state cannot be trusted.
func (a *reconciler) stopOnBrokenInvariant(err error) {
	a.log.Error("an invariant of the replicated state is broken; giving up all addresses and stopping", "err", err)
	a.vips.releaseAll()
	a.node.fail(err)
}
