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

// proc is one run of the agent on a machine.
type proc struct {
	actor
	w      *World
	boot   int
	parent *supervisor

	raft  raftState
	state *cluster.State
	lead  *controller

	bootGuard votes.Guard
	mayStart  bool // the boot guard has no objection

	lease   *lease.Machine
	needs   lease.Needs   // as the machine knows them
	heard   []heard       // by node
	ready   bool          // as caughtUp has found it
	readied time.Duration // when that was
	told    bool          // and the lease has been notified
	wakes   time.Time     // when the lease's timer fires
	wakeN   int           // of that timer
	slept   time.Duration // of the machine, as noticed

	unleased time.Duration // when it last found that it had no lease
	gate     *address.Filter
	coarse   bool // the lifetime of the addresses ends after the lease

	timing    lease.Timing
	config    uint64
	report    *cluster.Report
	rev       int // of the report: raised when something changed that a decision could depend on
	runners   []runner
	inherited time.Time // end of the previous process's lease, until this one holds a lease
	armed     time.Time // end of the lifetime of the addresses, as last armed
	ends      time.Time // end of the lease, as reported to the supervisor
	agent     deadline.Reporter
	record    deadline.Record
	leaving   bool
	behind    bool // in the last round its state was too old to show what it owns

	reconciler      *reconcile.Reconciler
	revision        int    // the settings that the reconciler got last, as an index into World.revisions
	settingsVersion uint64 // the configuration version that they came from

	acting bool // a round of the act loop is due
	within bool // it is paused within a round
	timerN int
	set    time.Duration // when the timer of the loop fires; 0: not set
	wake   time.Time     // when the loop has something to do without an event
	seen   *cluster.State
	dirty  bool   // something changed since the last round
	mask   uint64 // groups under a lease in the last round
	holds  uint64 // groups of which a resource runs or may run here

	scratch    scratch
	abandoned  bool // its supervisor has died: it starts nothing, and its lease is not renewed
	ended      bool // and it has ended its drivers: what they asked for is dropped by the kill that follows
	unreported bool // it ends after its next lease, before it has reported it
	knew       bool
	failing    bool // a write to its disk failed: it is about to end
	began      time.Duration
}

// scratch is the input of Reconciler.Reconcile and of the gate in a round of the act loop. The next round reuses it: nothing
// keeps a reference.
type scratch struct {
	leased, cleared map[string]time.Time
	fronts          []address.FilterTarget
}

// startAgent starts an agent process. It adopts what runs.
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
	// A process takes longer to start than the operating system to begin what the one before has asked for.
	p.dirty, p.acting = true, true
	w.after(startJob+w.upTo(startJob), &p.actor, p.turn)
	p.mayStart = !p.inherited.IsZero()
	p.stateChanged()
	if w.pairing != "" {
		p.watchVotes()
	}
}

// freeze pauses the agent alone for a while.
func (p *proc) freeze(d time.Duration) {
	m, w := p.m, p.w
	p.frozen = max(p.frozen, w.now+d)
	m.guard()
	w.after(d, nil, m.guard)
}

// applied is called when the state has changed.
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

// knows reports whether the agent has a configuration: what it is to start, stop and kill.
func (p *proc) knows() bool { return p.state.ConfigVersion > 0 }

// turn is one round of the act loop. If only the end of the lease has changed since the last round,
// Reconciler.Reconcile would return the same plan: then only the layers are armed. One run in 64 calls it
// nevertheless.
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

// leased is until when the node holds a lease, and for which groups: none after the end of the lease.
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

// act is one round of the act loop, as in package node.
func (p *proc) act() {
	w, st := p.w, p.state
	p.acting, p.dirty, p.seen = false, false, st
	if st.ConfigVersion != p.config {
		p.config = st.ConfigVersion
		p.cover()
		if p.retime(); p.dead { // a fault ends it when its lease changes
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
	for group, gs := range st.Groups { // order-free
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

// sleep sets the timer of the loop to the earlier of two instants, two seconds from now at the latest. A timer that
// fires too early is set again.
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
	for group, gs := range p.state.Groups { // order-free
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

// tellSupervisor reports the end of the lease for what is held here or about to start.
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
	p.m.held = p.record.Held // on file first: a kill may hit the supervisor as well
	p.parent.tell(m)
}

// exclusive is what is killed at the end of the lease, by the configuration that the agent knows.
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

// cover reports that to the supervisor.
func (p *proc) cover() {
	kill := p.exclusive()
	p.record.SetKillList(kill)
	p.m.held = p.record.Held
	p.parent.tell(deadline.Message{Kill: &kill})
}

// deadly reports whether a resource is held here that is killed at the end of the lease.
func (p *proc) deadly() bool {
	for i := range p.w.keys {
		if k := &p.w.keys[i]; k.exclusive && p.holds&(1<<k.g) != 0 {
			return true
		}
	}
	return false
}

// bounce kills the agent soon after it has released an epoch, in some runs: the next one must respect the release.
func (p *proc) bounce() {
	if p.w.quiet || p.w.now < p.m.bounced || !p.w.chance(p.w.faults.bounce) {
		return
	}
	p.m.bounced = p.w.now + p.w.timing.Patient
	p.parent.begun -= time.Hour // it has run without a failure until now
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

// own is the timing of a machine's own leases.
func (m *machine) own(t lease.Timing) lease.Timing {
	if m.late > 0 {
		t, _ = t.WithoutFilter(m.late) // if the voters do not promise so much, it never has a lease
	}
	return t
}

// retime applies the timing and the layer of a new configuration.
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
