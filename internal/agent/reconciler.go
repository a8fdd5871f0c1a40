package agent

import (
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/endpoints"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/runner"
	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
)

// maxIdleInterval is the longest time between two passes of the reconcile loop. It is only a safety net:
// every relevant event wakes the loop.
const maxIdleInterval = 2 * time.Second

// The agent has a high priority, so a busy reconcile loop takes the processor away from the services, and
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
	abilities  cluster.Abilities // as tested at the start
	deadline   *supervisorDeadline
	steps      *stepQueue
	checkpoint *checkpointStore // set by loadCheckpoint
	moves      runner.MoveTimer

	dependencies dependencyChecker
	absences     absenceMonitor

	// Only the loop uses these fields.
	hasConfig         bool   // this process has parsed a configuration
	unreadableVersion uint64 // until then, the latest version that it failed to parse

	lastPass           atomic.Pointer[fullPass]
	lastProgress       atomic.Int64 // when the latest pass ended, as UnixNano of clock
	leaving            atomic.Bool  // set by beginLeave
	rebooting          atomic.Bool  // set by AnnounceReboot
	standbyWaitExpired atomic.Bool  // the node is leaving and no longer waits for standbys
}

func newReconciler(n *Node) *reconciler {
	return &reconciler{
		node:     n,
		nodeName: n.id.Name,
		bootID:   clock.StartID(),
		clock:    n.clock,
		log:      n.log,
		waker:    n.waker,
		leases:   n.leases,
		timing:   n.timing,
		runners:  n.runners,
		vips:     n.vips,
		deadline: n.deadline,
		steps:    n.steps,
		moves:    runner.MoveTimer{Node: n.id.Name, Clock: n.clock},

		dependencies: dependencyChecker{log: n.log, tasks: &n.goroutines, wake: n.waker.Wake,
			budget: endpoints.Budget{File: filepath.Join(n.cfg.DataDir, connectionBudgetFile)}},
		absences: absenceMonitor{node: n.id.Name, bootID: clock.StartID(), dir: filepath.Dir(n.cfg.Socket),
			clock: n.clock, log: n.log, separations: &n.leases.Separations, timeoutOf: n.sessions.MembershipTimeout},
	}
}

// loadCheckpoint restores what the previous process knew about the running resources. It must be called before run.
func (r *reconciler) loadCheckpoint(dir, clusterID string, snapshot cluster.State) {
	r.checkpoint, r.runners.SavedOutdated = openCheckpointStore(dir, clusterID, snapshot, r.log)
}

// sinceLastPass returns the time since the loop last completed a pass.
func (r *reconciler) sinceLastPass() time.Duration {
	return r.clock().Sub(time.Unix(0, r.lastProgress.Load()))
}

// lastFullPassTime returns when the latest full pass began. It is for tests, and panics before the first
// pass.
func (r *reconciler) lastFullPassTime() time.Time { return r.lastPass.Load().at }

// AnnounceReboot precedes Leave if the machine starts again by itself. A group whose files only this node has then waits for it.
func (n *Node) AnnounceReboot() { n.reconciler.rebooting.Store(true) }

// beginLeave makes this node release its groups. For up to standbyTimeout it keeps the groups that have no
// ready standby. The returned function cancels that timer.
func (r *reconciler) beginLeave(standbyTimeout time.Duration) (cancel func() bool) {
	r.leaving.Store(true)
	r.waker.Wake()
	return time.AfterFunc(standbyTimeout, func() {
		r.standbyWaitExpired.Store(true)
		r.waker.Wake()
	}).Stop
}

// run is the reconcile loop. It is level-triggered: an event only wakes it, and each pass examines
// everything.
func (r *reconciler) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var due time.Time          // time of the next pass if no event arrives
	var throttle time.Duration // length of the current pause; zero if there is none
	for {
		wake := r.waker.wakeups
		if throttle > 0 {
			wake = nil
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-r.waker.leaseChanged:
			extended := r.extendDeadlines()
			if extended {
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
		next := r.runPass()
		wait := maxIdleInterval
		if !next.IsZero() {
			wait = max(0, min(maxIdleInterval, next.Sub(r.clock())))
		}
		now := time.Now()
		due = now.Add(wait)
		throttle = throttleDelay(now.Sub(began), len(r.runners.Active()))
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
func (r *reconciler) runPass() time.Time {
	r.handleSuspend() // must precede any use of the lease
	//safeguard:abandoned-acts
	if left := r.leases.Remaining(); left > 0 && r.leases.IsAbandoned() {
		return r.clock().Add(left) // until the expiry, killed resources stay down and the VIPs stay in place
	}

	began := r.clock()
	st := r.node.state()
	caughtUp, _ := r.leases.CaughtUp() // read before the lease, so that a change in between causes another pass
	wasBehind := !r.checkpoint.caughtUp
	st, behind := r.checkpoint.effectiveState(st, caughtUp)
	if err := st.Check(); err != nil {
		r.stopOnBrokenInvariant(err)
		return time.Time{}
	}

	kernelChanged := r.vips.kernelChanged.Swap(false)
	if kernelChanged {
		r.vips.refreshStatus()
	}
	newConfig := r.applyConfig(st, behind, wasBehind)
	r.vips.prepareForwarding(st)

	result := r.decide(st, behind)
	local, plan := result.Local, result.Plan
	r.publishSettings(st, behind, newConfig || wasBehind)
	holding := r.armDeadline(st, result) // before anything starts
	for _, action := range plan.Actions {
		//safeguard:thaw-without-supervisor
		if action.Kind == reconcile.ActThaw && !r.deadline.supervisor.IsArmed() {
			continue // a later pass repeats the action
		}
		r.runners.Perform(action)
	}
	if !behind { // An outdated state must not end the holds of the previous agent.
		r.vips.syncHolds(plan.Holds)
	}
	r.vips.finisher.Sync(r.node.ctx, plan.Finishing)
	r.node.mirrors.Sync(&st, plan.Mirrors)
	r.node.announcer.Sync(r.node.ctx, plan.Announcements)
	r.dependencies.start(r.node.ctx, plan.DependencyAttempts)
	rearm, filterEntries := r.vips.maintain(st, local)

	plan.Report.Install = r.node.deployer.Sync(st, behind || !caughtUp, plan.Report)
	r.completeReport(&plan.Report, st, caughtUp)
	r.leases.SetReport(plan.Report)
	r.lastProgress.Store(r.clock().UnixNano())
	r.recordFullPass(began, caughtUp, st, local, filterEntries, holding)
	return clock.Earliest(plan.Wake, rearm)
}

// applyConfig passes the configuration in st to the components of this node. behind is true while st is the
// checkpoint of the previous process, and wasBehind is true if that was the case before this pass.
// It reports whether the configuration is new.
func (r *reconciler) applyConfig(st cluster.State, behind, wasBehind bool) bool {
	c, isNew := r.runners.LoadConfig(st)
	if !isNew && !r.hasConfig && r.unreadableVersion != st.ConfigVersion {
		r.unreadableVersion = st.ConfigVersion
		r.node.onConfigChange(st, nil)
	}
	if isNew {
		r.hasConfig = true
		r.node.onConfigChange(st, &c)
		r.timing.Update(c.Timing, r.leases)
		filterWanted := c.LeaseEnforcement != config.EnforcementAddress
		filterRequired := r.timing.Local().Layer == lease.Filter
		r.vips.filter.Configure(filterWanted, filterRequired, r.leases.LongestPromise())
	}
	if r.hasCurrentConfig(st, behind) && (isNew || wasBehind) {
		r.vips.removeLeftovers()
	}
	return isNew
}

// hasCurrentConfig reports whether the node has caught up and has parsed the latest configuration.
func (r *reconciler) hasCurrentConfig(st cluster.State, behind bool) bool {
	version, _ := r.runners.ConfigStatus()
	return !behind && version == st.ConfigVersion
}

// decide gathers the input for reconcile.Reconciler and returns its decision. It gathers the input again whenever
// runners were replaced, so that the plan rests on a freshly read lease.
func (r *reconciler) decide(st cluster.State, behind bool) reconcile.Result {
	for {
		r.deadline.supervisor.Alive()
		r.runners.Observe(st, behind)
		leased, cleared := r.leases.GroupLeases(st)
		result := r.runners.Reconcile(reconcile.Input{
			State:          st,
			Stale:          behind,
			Leaving:        r.leaving.Load(),
			Leased:         leased,
			Cleared:        cleared,
			InheritedLease: r.leases.InheritedExpiry(),
			FilterEnforced: r.vips.filter.EnforcesLease(r.leases.Remaining() > 0),
			UsesFilter:     r.vips.filter.IsRequired(),
			Announcements:  r.node.announcer.Results(),
			Archives:       r.node.deployer.Archives.Reports(&st),
			SavesSessions:  r.node.sessions.ListSavingAtStop(),
			Finishes:       r.vips.finisher.States(),
			Mirrors:        r.node.mirrors.Reports(),
			BootID:         r.bootID,
			Holds:          r.vips.holdStates(),
			LogWriteTime:   r.node.raft.LogWriteTime(),
			MemberReturns:  r.leases.MemberReturnCount(),

			DependencyResults: r.dependencies.results(),
		})
		if !result.Repeat {
			return result
		}
	}
}

// publishSettings passes the settings of the open resources to the supervisor and saves them for the next agent. It
// must run before anything starts with new settings. forceSave saves them even if the outdated resources are the same.
func (r *reconciler) publishSettings(st cluster.State, behind, forceSave bool) {
	outdated := r.runners.Outdated()
	if r.hasCurrentConfig(st, behind) && (forceSave || !maps.Equal(outdated, r.runners.SavedOutdated)) {
		r.runners.SavedOutdated = outdated
		r.checkpoint.save(checkpoint{State: st, PreviousConfigs: outdated})
	}
	specs, changed := r.runners.Exclusive()
	if changed {
		r.deadline.setExclusiveResources(specs)
	}
}

// completeReport adds to the report of a pass the facts that package reconcile does not know.
func (r *reconciler) completeReport(report *cluster.Report, st cluster.State, caughtUp bool) {
	for _, p := range st.Policy.Groups {
		// With outdated settings this node might add a VIP that now belongs to another group (S1).
		if g, ok := report.Groups[p.Name]; ok && !r.runners.HasCurrentSettings(p.Name) && len(p.Resources) > 0 {
			g.Ineligible = cluster.Obstacle{Resource: p.Resources[0].Name, Why: catalog.New(catalog.AgentCannotReadConfig)}
			report.Groups[p.Name] = g
		}
	}
	report.ConfigVersion, report.Retiring = r.runners.ConfigStatus()
	report.Conditions = r.runners.Conditions()
	r.addAbilities(report)
	if report.Abilities.Lacks(cluster.AbilitySupervisor) && len(r.deadline.exclusiveResources()) > 0 {
		report.Conditions = append(report.Conditions, incident.New(catalog.SupervisorMissing, incident.Subject{}))
	}
	report.WaitsForStandby = r.leaving.Load() && !r.standbyWaitExpired.Load()
	report.Rebooting, report.BootID = r.rebooting.Load(), r.bootID
	report.Patch = r.node.patch.Report(r.clock())
	report.RecentlyBooted = clock.SinceBoot(r.clock()) < st.Policy.GroupWaitDelay
	r.vips.addToReport(*report)
	r.steps.addSupervisorActions(r.deadline.supervisor.TakeActions(), time.Now())
	report.Steps = r.steps.pending(st, r.nodeName)
	if caughtUp {
		r.moves.Enable()
		r.node.sessions.Observe(st, report)
		r.absences.addToReport(&st, report)
		r.node.drift.guard.Observe(&st)
		r.node.drift.guard.ObserveServices(&st, report, time.Now())
	}
	r.moves.AddToReport(*report, st, r.runners.Active())
	r.node.shares.AddToReport(&st, report)
	r.node.mirrors.AddToReport(report)
	r.node.addToReport(report)
}

// isConfigUnreadable reports whether the cluster has a configuration but this process has never been able to
// parse one. Such a process can neither run a group nor release it.
func (r *reconciler) isConfigUnreadable(st cluster.State) bool {
	return !r.hasConfig && st.ConfigVersion > 0
}

// armDeadline sends the supervisor the deadline of the groups that this node holds or is about to start, and
// returns those groups.
func (r *reconciler) armDeadline(st cluster.State, result reconcile.Result) map[string]bool {
	local, plan, holding := result.Local, result.Plan, result.Holding
	h := r.deadline.holding(holding, local.Leased)
	h.Inherited = local.InheritedLease

	// An owner that cannot read the configuration lets its lease expire, so that another node takes over.
	unreadable := r.isConfigUnreadable(st)
	yield := unreadable && st.OwnsAnyGroup(r.nodeName)
	r.leases.SetNeeds(lease.Needs{Exclusive: h.Exclusive, GroupUnavailable: plan.OwnsUnavailable}, yield)

	notLoadedYet := !h.Held && st.ConfigVersion == 0 && local.Stale
	//safeguard:blind-agent-disarms
	if notLoadedYet || unreadable {
		return nil // the previous process may have left resources running, so its deadline must stand
	}
	r.deadline.send(h, r.clock())
	return holding
}

// handleSuspend reports whether the machine was suspended since the last call. If so, it removes all VIPs and
// drops the lease: the kernel's timeouts do not count time in suspend, so they would expire too late.
func (r *reconciler) handleSuspend() bool {
	slept := r.deadline.suspend.Detect()
	if slept == 0 {
		return false
	}
	//safeguard:filter-held-through-suspend 2 lines
	r.vips.releaseAll()
	r.leases.Remaining() // called for its effect: the keeper notices the suspend and drops the lease
	r.vips.refreshStatus()
	return true
}

// stopOnBrokenInvariant removes all VIPs and stops the agent, because the replicated state cannot be trusted.
func (r *reconciler) stopOnBrokenInvariant(err error) {
	r.log.Error("replicated state is inconsistent; releasing all virtual IPs and exiting", "err", err)
	r.vips.releaseAll()
	r.node.fail(err)
}
