package sim

import (
	"strconv"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
	"hacluster/internal/core/reporting"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/raft/votes"
	"hacluster/resources"
)

// groupSet is a set of group indexes.
type groupSet uint64

func (s groupSet) has(g int) bool { return s&(1<<g) != 0 }

// agentProcess is one process of the agent, from its start to its exit.
type agentProcess struct {
	actor
	world       *World
	incarnation int
	supervisor  *supervisor

	raft       raftState
	state      *cluster.State
	controller *controller

	bootGuard votes.Guard
	isGuarded bool // the boot guard keeps this process from standing for election
	witness   witnessState

	lease              *lease.Machine
	needs              lease.Needs         // as last passed to the lease machine
	heartbeats         []receivedHeartbeat // by node
	caughtUp           bool                // the state includes the whole log that was on disk at the start
	caughtUpAt         time.Duration
	leaseKnowsCaughtUp bool
	leaseTimerAt       time.Time
	leaseTimerGen      int           // incremented to cancel the lease timer
	slept              time.Duration // machine.slept as last seen by detectSuspend

	lastWithoutLease time.Duration // time of the last pass without a lease
	filter           *address.Filter
	coarseLifetime   bool // the VIPs' lifetime ends after the lease

	timing         lease.Timing
	configVersion  uint64
	report         *cluster.Report
	reportRev      int // incremented when the report changes
	runners        []runner
	inheritedLease time.Time // expiry of the previous agent's lease, until this one has a lease
	lifetimeEnd    time.Time // end of the VIPs' lifetime, as last set
	reportedExpiry time.Time // lease expiry as last reported to the supervisor
	reporter       deadline.Reporter
	record         deadline.Record
	leaving        bool
	stale          bool // in the last pass, the state was too old to show what the node owns

	reconciler      *reconcile.Reconciler
	revision        int    // the settings that the reconciler got last, as an index into World.revisions
	settingsVersion uint64 // the configuration version that they came from

	passScheduled bool // a pass of the reconcile loop is scheduled
	pausedInPass  bool // the process was paused in the middle of a pass
	timerGen      int
	timerAt       time.Duration // when the loop's timer fires; 0 if it is not set
	wakeAt        time.Time     // when the last plan needs another pass
	lastState     *cluster.State
	dirty         bool     // an input has changed since the last full pass
	lastLeased    groupSet // groups that had a lease in the last full pass
	heldGroups    groupSet // groups with a resource that runs or may run here

	mirror mirrorHelper

	outsideChecks map[outsideTarget]*outsideCheck
	observations  map[string][]cluster.Observation // see cluster.Report.Outside

	scratch         scratch
	abandoned       bool // the supervisor has died; the agent starts nothing and stops renewing
	driversClosed   bool // the abandoned agent's pending start jobs are discarded
	exitOnNextLease bool // fault: exit after the next renewal, before reporting it
	hadConfig       bool
	storeFailed     bool // a disk write has failed and is being retried
	startedAt       time.Duration
}

// scratch holds buffers that every pass of the reconcile loop reuses to avoid allocations.
type scratch struct {
	leased, cleared map[string]time.Time
	targets         []address.FilterTarget
}

// startAgent starts an agent process, which adopts the resources that are already running.
func (m *machine) startAgent() {
	w := m.world
	p := &agentProcess{
		actor:      actor{machine: m},
		world:      w,
		supervisor: m.supervisor,
		state:      &w.committed[m.disk.snapshot].state,
		runners:    make([]runner, len(w.specs)),
		reconciler: reconcile.NewReconciler(m.name),
		report:     &cluster.Report{},
		scratch:    scratch{leased: map[string]time.Time{}, cleared: map[string]time.Time{}},
	}
	m.boots++
	p.incarnation = m.boots
	p.timing = m.localTiming(w.timings[m.savedTiming])
	p.heartbeats = make([]receivedHeartbeat, len(w.nodes))
	p.slept = m.slept
	p.lease = lease.NewMachine(m.name, strconv.Itoa(p.incarnation), p.timing, m.savedPromise, m.clock())
	p.controller = &controller{agent: p, scheduler: scheduler.NewLeader(m.name, reporting.Report)}
	if now := m.clock(); m.leaseFile.After(now) && m.leaseFile.Sub(now) <= max(p.timing.Longest, m.savedPromise) {
		p.inheritedLease = m.leaseFile
	}
	p.raft = newRaftState(len(w.nodes))
	p.raft.lastContact = w.now
	p.raft.applied, p.raft.commit = m.disk.snapshot, m.disk.snapshot
	p.filter = p.newFilter()
	p.record = deadline.ResumeRecord(m.savedDeadline)
	p.startedAt = w.now
	m.agent = p
	p.adoptDrains()
	p.restoreRunners()
	p.pollStatusRepeatedly()
	if w.opt.OutsideChecks {
		p.outsideChecks = map[outsideTarget]*outsideCheck{}
		w.after(w.upTo(outsideInterval), &p.actor, p.checkOutsideRepeatedly)
	}
	if w.opt.Mirror && !m.witness {
		w.after(w.upTo(cutInterval), &p.actor, p.stepMirrorRepeatedly)
	}
	w.log("%s starts its agent", m.name)
	p.startElectionTimer(p.timing.RaftHeartbeat + w.upTo(p.timing.RaftHeartbeat))
	// Starting a process takes long enough for the previous agent's start jobs to take effect.
	p.dirty, p.passScheduled = true, true
	w.after(maxStartJobDelay+w.upTo(maxStartJobDelay), &p.actor, p.runPass)
	p.isGuarded = p.inheritedLease.IsZero() && m.isOnlyVoter() && w.opt.Weak != WeakElectionBeforeBootGuard
	p.passStateToLease()
	if w.pairing != "" {
		p.watchVotes()
	}
	if w.pairing == WithWitnessStore {
		p.stepWitnessRepeatedly()
	}
}

// freeze pauses only the agent for d.
func (p *agentProcess) freeze(d time.Duration) {
	m, w := p.machine, p.world
	p.frozenUntil = max(p.frozenUntil, w.now+d)
	m.updateEnforcement()
	w.after(d, nil, m.updateEnforcement)
}

// onApplied notifies the agent's components that Raft has applied new entries.
func (p *agentProcess) onApplied() {
	p.passStateToLease()
	p.wakeReconciler()
	p.controller.wake()
	p.controller.onApplied()
	if !p.hadConfig && p.hasConfig() {
		p.hadConfig = true
		p.machine.updateEnforcement()
	}
}

func (p *agentProcess) hasConfig() bool { return p.state.ConfigVersion > 0 }

// runPass runs one pass of the reconcile loop. If only the lease expiry has changed, the reconciler would
// return the same plan, so the pass only renews the supervisor's deadline and the kernel lease.
func (p *agentProcess) runPass() {
	p.passScheduled = false
	if p.pausedInPass {
		return
	}
	p.detectSuspend()
	if until := p.lease.Until(); p.abandoned && until.After(p.machine.clock()) {
		p.scheduleWakeup(until, time.Time{})
		return
	}
	until, leased := p.leasedGroups()
	if leased == 0 {
		p.lastWithoutLease = p.world.now
	}
	inputChanged := p.dirty || p.lastState != p.state || leased != p.lastLeased
	planDue := !p.wakeAt.IsZero() && !p.machine.clock().Before(p.wakeAt)
	alwaysFull := p.world.opt.Seed%64 == 0 // A sample of the runs does without the shortcut.
	if inputChanged || planDue || alwaysFull {
		p.runFullPass()
		return
	}
	p.supervisor.send(deadline.Message{})
	p.reportDeadline(until, leased)
	p.scheduleWakeup(p.wakeAt, p.renewKernelTimeouts(until, leased, false))
}

// leasedGroups returns the expiry of the node's lease and the groups that it covers. It returns zero values
// if the lease has expired.
func (p *agentProcess) leasedGroups() (until time.Time, leased groupSet) {
	for g := range p.world.initialPolicy.Groups {
		gs := p.state.Groups[p.world.initialPolicy.Groups[g].Name]
		if end, _, ok := p.lease.GroupLease(gs.Owner, gs.TakeoverIndex); ok && p.caughtUp {
			until = end
			leased = leased | 1<<g
		}
	}
	if leased != 0 && !p.machine.clock().Before(until) {
		return time.Time{}, 0
	}
	return until, leased
}

// wakeReconciler schedules a full pass of the reconcile loop.
func (p *agentProcess) wakeReconciler() {
	p.dirty = true
	if !p.passScheduled {
		p.passScheduled = true
		p.world.after(p.world.upTo(200*time.Microsecond)+p.world.rates.jitter(p.world), &p.actor, p.runPass)
	}
}

// runFullPass runs the reconciler, carries out its plan and publishes the report, as package agent does.
func (p *agentProcess) runFullPass() {
	w, st := p.world, p.state
	p.passScheduled = false
	p.dirty = false
	p.lastState = st
	if st.ConfigVersion != p.configVersion {
		p.configVersion = st.ConfigVersion
		p.reportKillList()
		p.applyTiming()
		if p.dead { // The exitOnNextLease fault was triggered.
			return
		}
	}
	p.supervisor.send(deadline.Message{})
	p.stale = !p.caughtUp
	if p.caughtUp && p.lease.Until().After(p.machine.clock()) {
		p.inheritedLease = time.Time{}
	}
	until, leased := p.leasedGroups()
	expiries, cleared := p.collectGroupLeases(st)
	p.loadSettings(st)
	in := reconcile.Input{
		State:          *st,
		Stale:          p.stale,
		Leaving:        p.leaving,
		Leased:         expiries,
		Cleared:        cleared,
		InheritedLease: p.inheritedLease,
		FilterEnforced: p.filter.EnforcesLease(leased != 0),
		SavedTenures:   p.machine.tenures,
		Wall:           p.machine.wall(),
	}
	if w.opt.Mirror {
		p.addMirrorInput(&in)
	}
	result := p.reconcile(in, leased)
	plan := result.Plan
	p.setMirrorTask(plan.Mirrors)
	for range plan.Released {
		p.maybeKillAfterRelease()
	}
	if w.opt.Weak == WeakUnverifiedRelease {
		p.reportUnverifiedReleases(&plan)
	}
	p.setHolding(result.Holding)
	p.reportDeadline(until, leased)
	needs := lease.Needs{Exclusive: p.holdsExclusive(), Exiting: p.needs.Exiting, GroupUnavailable: plan.OwnsUnavailable}
	if needs != p.needs {
		p.needs = needs
		p.stepLease(lease.NeedsChanged{Needs: needs})
	}
	for _, a := range plan.Actions {
		p.perform(a)
	}
	p.lastLeased = leased
	p.wakeAt = plan.Wake
	next := p.renewKernelTimeouts(until, leased, true)
	p.addDrainReports(&plan.Report)
	p.publishReport(&plan.Report)
	p.scheduleWakeup(plan.Wake, next)
}

// scheduleWakeup schedules a pass at the earlier of a and b, ignoring zero values, and in two seconds at the
// latest. A timer that is already set to fire sooner is kept.
func (p *agentProcess) scheduleWakeup(a, b time.Time) {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		a = b
	}
	wait := 2 * time.Second
	if !a.IsZero() {
		wait = max(10*time.Microsecond, min(wait, a.Sub(p.machine.clock())))
	}
	at := p.world.now + p.machine.simDuration(wait)
	if p.timerAt != 0 && p.timerAt <= at {
		return
	}
	p.timerGen++
	n := p.timerGen
	p.timerAt = at
	p.world.afterAwake(at-p.world.now, &p.actor, func() {
		if p.timerGen == n {
			p.timerAt = 0
			p.runPass()
		}
	})
}

// collectGroupLeases returns the lease expiry of each group and, for groups that were taken over, the time at which the
// takeover was cleared. The maps are valid until the next call.
func (p *agentProcess) collectGroupLeases(st *cluster.State) (expiries, cleared map[string]time.Time) {
	expiries, cleared = p.scratch.leased, p.scratch.cleared
	clear(expiries)
	clear(cleared)
	for group, gs := range st.Groups { // The iteration order does not matter.
		expiry, clearedAt, ok := p.lease.GroupLease(gs.Owner, gs.TakeoverIndex)
		if !ok || !p.caughtUp {
			continue
		}
		expiries[group] = expiry
		if gs.TakeoverIndex > 0 {
			cleared[group] = clearedAt
		}
	}
	return expiries, cleared
}

// reportUnverifiedReleases implements WeakUnverifiedRelease: it reports groups as released before they have stopped.
func (p *agentProcess) reportUnverifiedReleases(plan *reconcile.Plan) {
	for group, gs := range p.state.Groups { // The iteration order does not matter.
		if gs.Owner == p.machine.name && gs.Phase == cluster.PhaseReleasing && p.reconciler.ReleasedEpoch(group) < gs.Epoch {
			r := plan.Report.Groups[group]
			r.Released = gs.Epoch
			plan.Report.Groups[group] = r
		}
	}
}

// setHolding records the groups of which a resource runs here or is about to start.
func (p *agentProcess) setHolding(holding map[string]bool) {
	p.heldGroups = 0
	for g := range p.world.initialPolicy.Groups {
		if holding[p.world.initialPolicy.Groups[g].Name] {
			p.heldGroups |= 1 << g
		}
	}
}

// reportDeadline sends the supervisor the time at which it must release this node's resources.
func (p *agentProcess) reportDeadline(end time.Time, leased groupSet) {
	if !p.hasConfig() {
		return
	}
	h := deadline.Holding{Held: p.heldGroups != 0, Exclusive: p.holdsExclusive(), Inherited: p.inheritedLease}
	if p.heldGroups&leased != 0 {
		h.Lease = end
	}
	if p.filter.EnforcesLease(true) {
		h.BackupDelay = address.BackupLifetime
	}
	if p.world.opt.Weak == WeakLateSupervisorDeadline && !h.Lease.IsZero() {
		h.Lease = p.machine.clock().Add(2 * p.timing.ExtendedLease)
	}
	until, send := p.reporter.Step(h, p.machine.clock())
	if !send {
		return
	}
	p.reportedExpiry = h.Lease
	m := deadline.Message{Until: new(int64)}
	if !until.IsZero() {
		*m.Until = until.UnixNano()
	}
	if until.After(h.Lease) {
		m.Lease = h.Lease.UnixNano()
		m.SuspendTime = p.slept
	}
	p.record.SetDeadline(*m.Until)
	p.machine.savedDeadline = p.record.Held // Save first, because the supervisor may be killed too.
	p.supervisor.send(m)
}

// exclusiveResources returns the services that must stop executing when the lease expires.
func (p *agentProcess) exclusiveResources() (all []resources.Spec) {
	if p.hasConfig() {
		for i := range p.world.specs {
			if spec := &p.world.specs[i]; spec.exclusive {
				all = append(all, resources.Spec{Group: spec.group, Name: spec.resource,
					FreezeTimeout: spec.policy.FreezeTimeout})
			}
		}
	}
	return all
}

// reportKillList saves the list of exclusive services and sends it to the supervisor.
func (p *agentProcess) reportKillList() {
	kill := p.exclusiveResources()
	p.record.SetKillList(kill)
	p.machine.savedDeadline = p.record.Held
	p.supervisor.send(deadline.Message{Kill: &kill})
}

// holdsExclusive reports whether the node holds a group with an exclusive service.
func (p *agentProcess) holdsExclusive() bool {
	for i := range p.world.specs {
		if spec := &p.world.specs[i]; spec.exclusive && p.heldGroups.has(spec.groupIndex) {
			return true
		}
	}
	return false
}

// maybeKillAfterRelease sometimes kills the agent just after it has released an epoch. The next agent must
// respect that release.
func (p *agentProcess) maybeKillAfterRelease() {
	if p.world.faultsOff || p.world.now < p.machine.nextReleaseKill || !p.world.chance(p.world.rates.killAfterRelease) {
		return
	}
	p.machine.nextReleaseKill = p.world.now + p.world.timing.ExtendedLease
	p.supervisor.agentStartedAt -= time.Hour // Avoid the restart backoff.
	p.world.after(p.world.upTo(5*time.Millisecond), &p.actor, func() {
		p.world.countFault("agent killed after a release")
		p.world.log("%s: its agent is killed after a release", p.machine.name)
		p.world.agentRestarts++
		p.machine.exitAgent()
	})
}

// publishReport completes the node's report, and requests a heartbeat if the report has changed.
func (p *agentProcess) publishReport(r *cluster.Report) {
	if p.machine.vipRemovalDelay == 0 {
		r.Abilities = cluster.Abilities{{Name: cluster.AbilityFilter}}
	}
	r.ConfigVersion = p.configVersion
	r.Outside = p.observations
	if p.world.opt.Mirror {
		r.Format, r.Rebooting = cluster.LatestFormat, p.leaving && p.machine.directory.isRebooting
	}
	if p.world.opt.UndeclaredData {
		p.addUndeclaredData(r)
	}
	if p.world.pairing == WithWitnessStore {
		p.addWitnessReport(r)
	}
	if !r.Abilities.Has(cluster.AbilityFilter) && p.timing.Validate() == nil {
		r.Bound = p.timing.Lease
	}
	if p.machine.index == p.world.fence.unsafeNode {
		r.Abilities = append(r.Abilities, cluster.AbilityTest{Name: cluster.AbilitySupervisor,
			Error: "the lease cannot be enforced for exclusive services"})
	}
	old := p.report
	p.report = r
	if !r.Equal(*old) {
		p.reportRev++
		p.stepLease(lease.HeartbeatRequested{})
	}
}

// localTiming adapts the cluster's timing to a machine that has no filter.
func (m *machine) localTiming(t lease.Timing) lease.Timing {
	if m.vipRemovalDelay > 0 {
		t, _ = t.WithoutFilter(m.vipRemovalDelay) // On error the lease exceeds all promises and is never granted.
	}
	return t
}

// applyTiming applies the timing and the enforcement layer of the current configuration.
func (p *agentProcess) applyTiming() {
	n, _, ok := parseConfigText(p.state.ConfigText)
	if !ok {
		return
	}
	p.timing = p.machine.localTiming(p.world.timings[n])
	p.machine.savedTiming = n
	p.machine.savedPromise = max(p.lease.LongestPromise(), p.timing.Longest)
	p.stepLease(lease.TimingChanged{Timing: p.timing, Recorded: p.machine.savedPromise})
	required := p.timing.Layer == lease.Filter
	p.filter.Configure(required, required, p.machine.savedPromise)
}
