package sim

import (
	"strconv"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/reconcile"
	"hacluster/internal/scheduler"
	"hacluster/internal/supervisor/deadline"
	"hacluster/raft/votes"
	"hacluster/resources"
)

// agentProcess is one process of the agent, from its start to its exit.
type proc struct {
	actor
	w      *World
	boot   int
	parent *supervisor

	raft  raftState
	state *cluster.State
	lead  *controller

	bootGuard votes.Guard
	mayStart  bool // the boot guard allows a lease

	lease   *lease.Machine
	needs   lease.Needs // as last passed to the lease machine
	heard   []heard     // by node
	ready   bool        // the state includes the whole log that was on disk at the start
	readied time.Duration
	told    bool
	wakes   time.Time
	wakeN   int           // incremented to cancel the lease timer
	slept   time.Duration // machine.slept as last seen by detectSuspend

	unleased time.Duration // time of the last pass without a lease
	gate     *address.Filter
	coarse   bool // the VIPs' lifetime ends after the lease

	timing    lease.Timing
	config    uint64
	report    *cluster.Report
	rev       int // incremented when the report changes
	runners   []runner
	inherited time.Time // expiry of the previous agent's lease, until this one has a lease
	armed     time.Time // end of the VIPs' lifetime, as last set
	ends      time.Time // lease expiry as last reported to the supervisor
	agent     deadline.Reporter
	record    deadline.Record
	leaving   bool
	behind    bool // in the last pass, the state was too old to show what the node owns

	reconciler      *reconcile.Reconciler
	revision        int    // the settings that the reconciler got last, as an index into World.revisions
	settingsVersion uint64 // the configuration version that they came from

	acting bool // a pass of the reconcile loop is scheduled
	within bool // the process was paused in the middle of a pass
	timerN int
	set    time.Duration // when the loop's timer fires; 0 if it is not set
	wake   time.Time     // when the last plan needs another pass
	seen   *cluster.State
	dirty  bool   // an input has changed since the last full pass
	mask   uint64 // groups that had a lease in the last full pass
	holds  uint64 // groups with a resource that runs or may run here

	scratch    scratch
	abandoned  bool // the supervisor has died; the agent starts nothing and stops renewing
	ended      bool // the abandoned agent's pending start jobs are discarded
	unreported bool // fault: exit after the next renewal, before reporting it
	knew       bool
	failing    bool // a disk write failed, and the process is about to exit
	began      time.Duration
}

// scratch holds buffers that every pass of the reconcile loop reuses to avoid allocations.
type scratch struct {
	leased, cleared map[string]time.Time
	fronts          []address.FilterTarget
}

// startAgent starts an agent process, which adopts the resources that are already running.
func (m *machine) startAgent() {
	w := m.w
	p := &proc{actor: actor{m: m}, w: w, parent: m.parent, state: &w.truth[m.disk.snapshot].state,
		runners: make([]runner, len(w.keys)), reconciler: reconcile.NewReconciler(m.name), report: &cluster.Report{},
		scratch: scratch{leased: map[string]time.Time{}, cleared: map[string]time.Time{}}}
	m.boots++
	p.boot = m.boots
	p.timing = m.own(w.timings[m.kept])
	p.heard, p.slept = make([]heard, len(w.nodes)), m.slept
	p.lease = lease.NewMachine(m.name, strconv.Itoa(p.boot), p.timing, m.promised, m.clock())
	p.lead = &controller{p: p, Leader: scheduler.NewLeader(m.name)}
	if now := m.clock(); m.leaseFile.After(now) && m.leaseFile.Sub(now) <= max(p.timing.Longest, m.promised) {
		p.inherited = m.leaseFile
	}
	p.raft = newRaftState(len(w.nodes))
	p.raft.contact = w.now
	p.raft.applied, p.raft.commit = m.disk.snapshot, m.disk.snapshot
	p.gate = p.keeper()
	p.record, p.began = deadline.ResumeRecord(m.held), w.now
	m.proc = p
	p.adoptDrains()
	p.restoreRunners()
	p.look()
	w.log("%s starts its agent", m.name)
	p.watchLeader(p.timing.RaftHeartbeat + w.upTo(p.timing.RaftHeartbeat))
	// Starting a process takes long enough for the previous agent's start jobs to take effect.
	p.dirty, p.acting = true, true
	w.after(startJob+w.upTo(startJob), &p.actor, p.turn)
	p.mayStart = !p.inherited.IsZero()
	p.stateChanged()
	if w.pairing != "" {
		p.watchVotes()
	}
}

// freeze pauses only the agent for d.
func (p *proc) freeze(d time.Duration) {
	m, w := p.m, p.w
	p.frozen = max(p.frozen, w.now+d)
	m.guard()
	w.after(d, nil, m.guard)
}

// onApplied notifies the agent's components that Raft has applied new entries.
func (p *proc) applied() {
	p.stateChanged()
	p.kickAct()
	p.lead.kick()
	p.lead.applied()
	if !p.knew && p.knows() {
		p.knew = true
		p.m.guard()
	}
}

func (p *proc) knows() bool { return p.state.ConfigVersion > 0 }

// runPass runs one pass of the reconcile loop. If only the lease expiry has changed, the reconciler would
// return the same plan, so the pass only renews the supervisor's deadline and the kernel lease.
func (p *proc) turn() {
	p.acting = false
	if p.within {
		return
	}
	p.noticed()
	if until := p.lease.Until(); p.abandoned && until.After(p.m.clock()) {
		p.sleep(until, time.Time{})
		return
	}
	until, mask := p.leased()
	if mask == 0 {
		p.unleased = p.w.now
	}
	if p.dirty || p.seen != p.state || mask != p.mask || !p.wake.IsZero() && !p.m.clock().Before(p.wake) ||
		p.w.opt.Seed%64 == 0 {
		p.act()
		return
	}
	p.parent.tell(deadline.Message{})
	p.tellSupervisor(until, mask)
	p.sleep(p.wake, p.arm(until, mask, false))
}

// leasedGroups returns the expiry of the node's lease and the groups that it covers. It returns zero values
// if the lease has expired.
func (p *proc) leased() (until time.Time, mask uint64) {
	for g := range p.w.shape.Groups {
		gs := p.state.Groups[p.w.shape.Groups[g].Name]
		if end, _, ok := p.lease.GroupLease(gs.Owner, gs.TakeoverIndex); ok && p.ready {
			until, mask = end, mask|1<<g
		}
	}
	if mask != 0 && !p.m.clock().Before(until) {
		return time.Time{}, 0
	}
	return until, mask
}

func (p *proc) kickAct() {
	p.dirty = true
	if !p.acting {
		p.acting = true
		p.w.after(p.w.upTo(200*time.Microsecond)+p.w.faults.jitter(p.w), &p.actor, p.turn)
	}
}

// runFullPass runs the reconciler, carries out its plan and publishes the report, as package agent does.
func (p *proc) act() {
	w, st := p.w, p.state
	p.acting, p.dirty, p.seen = false, false, st
	if st.ConfigVersion != p.config {
		p.config = st.ConfigVersion
		p.cover()
		if p.retime(); p.dead { // The exitOnNextLease fault was triggered.
			return
		}
	}
	p.parent.tell(deadline.Message{})
	if p.behind = !p.ready; !p.behind && p.lease.Until().After(p.m.clock()) {
		p.inherited = time.Time{}
	}
	until, mask := p.leased()
	clear(p.scratch.leased)
	clear(p.scratch.cleared)
	leased, cleared := p.scratch.leased, p.scratch.cleared
	for group, gs := range st.Groups { // The iteration order does not matter.
		if end, since, ok := p.lease.GroupLease(gs.Owner, gs.TakeoverIndex); ok && p.ready {
			leased[group] = end
			if gs.TakeoverIndex > 0 {
				cleared[group] = since
			}
		}
	}
	p.loadSettings(st)
	result := p.reconcile(reconcile.Input{State: *st, Stale: p.behind, Leaving: p.leaving, Leased: leased,
		Cleared: cleared, InheritedLease: p.inherited, FilterEnforced: p.gate.EnforcesLease(mask != 0),
		SavedTenures: p.m.tenures, Wall: p.m.wall()}, mask)
	plan := result.Plan
	for range plan.Released {
		p.bounce()
	}
	if w.opt.Weak == WeakReleased {
		p.promiseUnread(&plan)
	}
	p.setHolding(result.Holding)
	p.tellSupervisor(until, mask)
	if needs := (lease.Needs{Exclusive: p.deadly(), Exiting: p.needs.Exiting, GroupUnavailable: plan.OwnsUnavailable}); needs != p.needs {
		p.needs = needs
		p.step(lease.NeedsChanged{Needs: needs})
	}
	for _, a := range plan.Actions {
		p.perform(a)
	}
	p.mask, p.wake = mask, plan.Wake
	next := p.arm(until, mask, true)
	p.drainReports(&plan.Report)
	p.say(&plan.Report)
	p.sleep(plan.Wake, next)
}

// scheduleWakeup schedules a pass at the earlier of a and b, ignoring zero values, and in two seconds at the
// latest. A timer that is already set to fire sooner is kept.
func (p *proc) sleep(a, b time.Time) {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		a = b
	}
	wait := 2 * time.Second
	if !a.IsZero() {
		wait = max(10*time.Microsecond, min(wait, a.Sub(p.m.clock())))
	}
	at := p.w.now + p.m.span(wait)
	if p.set != 0 && p.set <= at {
		return
	}
	p.timerN++
	n := p.timerN
	p.set = at
	p.w.timer(at-p.w.now, &p.actor, func() {
		if p.timerN == n {
			p.set = 0
			p.turn()
		}
	})
}

func (p *proc) promiseUnread(plan *reconcile.Plan) {
	for group, gs := range p.state.Groups { // The iteration order does not matter.
		if gs.Owner == p.m.name && gs.Phase == cluster.PhaseReleasing && p.reconciler.ReleasedEpoch(group) < gs.Epoch {
			r := plan.Report.Groups[group]
			r.Released = gs.Epoch
			plan.Report.Groups[group] = r
		}
	}
}

// setHolding records the groups of which a resource runs here or is about to start.
func (p *proc) setHolding(holding map[string]bool) {
	p.holds = 0
	for g := range p.w.shape.Groups {
		if holding[p.w.shape.Groups[g].Name] {
			p.holds |= 1 << g
		}
	}
}

// reportDeadline sends the supervisor the time at which it must release this node's resources.
func (p *proc) tellSupervisor(end time.Time, mask uint64) {
	if !p.knows() {
		return
	}
	h := deadline.Holding{Held: p.holds != 0, Exclusive: p.deadly(), Inherited: p.inherited}
	if p.holds&mask != 0 {
		h.Lease = end
	}
	if p.gate.EnforcesLease(true) {
		h.BackupDelay = address.BackupLifetime
	}
	if p.w.opt.Weak == WeakFresh && !h.Lease.IsZero() {
		h.Lease = p.m.clock().Add(2 * p.timing.Patient)
	}
	until, send := p.agent.Step(h, p.m.clock())
	if !send {
		return
	}
	p.ends = h.Lease
	m := deadline.Message{Until: new(int64)}
	if !until.IsZero() {
		*m.Until = until.UnixNano()
	}
	if until.After(h.Lease) {
		m.Lease, m.SuspendTime = h.Lease.UnixNano(), p.slept
	}
	p.record.SetDeadline(*m.Until)
	p.m.held = p.record.Held // Save first, because the supervisor may be killed too.
	p.parent.tell(m)
}

// exclusiveResources returns the services that must stop executing when the lease expires.
func (p *proc) exclusive() (all []resources.Spec) {
	if p.knows() {
		for i := range p.w.keys {
			if k := &p.w.keys[i]; k.exclusive {
				all = append(all, resources.Spec{Group: k.group, Name: k.resource, FreezeTimeout: k.policy.FreezeTimeout})
			}
		}
	}
	return all
}

// reportKillList saves the list of exclusive services and sends it to the supervisor.
func (p *proc) cover() {
	kill := p.exclusive()
	p.record.SetKillList(kill)
	p.m.held = p.record.Held
	p.parent.tell(deadline.Message{Kill: &kill})
}

// holdsExclusive reports whether the node holds a group with an exclusive service.
func (p *proc) deadly() bool {
	for i := range p.w.keys {
		if k := &p.w.keys[i]; k.exclusive && p.holds&(1<<k.g) != 0 {
			return true
		}
	}
	return false
}

// maybeKillAfterRelease sometimes kills the agent just after it has released an epoch. The next agent must
// respect that release.
func (p *proc) bounce() {
	if p.w.quiet || p.w.now < p.m.bounced || !p.w.chance(p.w.faults.bounce) {
		return
	}
	p.m.bounced = p.w.now + p.w.timing.Patient
	p.parent.begun -= time.Hour // Avoid the restart backoff.
	p.w.after(p.w.upTo(5*time.Millisecond), &p.actor, func() {
		p.w.inject("agent killed after a promise")
		p.w.log("%s: its agent is killed after a promise", p.m.name)
		p.w.restarts++
		p.m.endAgent()
	})
}

func (p *proc) say(r *cluster.Report) {
	r.HasFilter, r.ConfigVersion = p.m.late == 0, p.config
	if !r.HasFilter && p.timing.Validate() == nil {
		r.Bound = p.timing.Lease
	}
	if p.m.i == p.w.fence.unsure {
		r.UnsafeReason = "no layer ends what is exclusive"
	}
	old := p.report
	p.report = r
	if !r.Equal(*old) {
		p.rev++
		p.step(lease.HeartbeatRequested{})
	}
}

// localTiming adapts the cluster's timing to a machine that has no filter.
func (m *machine) own(t lease.Timing) lease.Timing {
	if m.late > 0 {
		t, _ = t.WithoutFilter(m.late) // On error the lease exceeds all promises and is never granted.
	}
	return t
}

// applyTiming applies the timing and the enforcement layer of the current configuration.
func (p *proc) retime() {
	n, _, ok := parseConfigText(p.state.ConfigText)
	if !ok {
		return
	}
	p.timing, p.m.kept = p.m.own(p.w.timings[n]), n
	p.m.promised = max(p.lease.LongestPromise(), p.timing.Longest)
	p.step(lease.Retimed{Timing: p.timing, Recorded: p.m.promised})
	required := p.timing.Layer == lease.Filter
	p.gate.Configure(required, required, p.m.promised)
}
