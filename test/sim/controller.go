package sim

import (
	"math"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// controller drives the scheduler.Leader of one agent, as package controller does in production.
type controller struct {
	scheduler *scheduler.Leader
	agent     *agentProcess
	scheduled bool // a call of decide is scheduled
	timerGen  int
	timerAt   time.Duration    // 0 if the timer is not set
	inFlight  *pendingProposal // the proposal that is waiting to be applied, or nil
	queue     []cluster.Proposal
	voting    voting
	fence     *fenceRun // the fence operation in progress, or nil
}

const maxNodes = 5

type pendingProposal struct {
	index uint64
}

// setTerm sets the term that this node leads, or 0 if it is not the leader. It abandons all work in progress.
func (l *controller) setTerm(term uint64) {
	l.inFlight, l.queue, l.fence = nil, nil, nil
	l.voting = voting{}
	l.appendBarrierIfNeeded(l.scheduler.Step(scheduler.Leading{Term: term}, l.agent.machine.clock()))
}

// hasAppliedBarrier reports whether the scheduler leads a term and knows all entries of earlier terms.
func (l *controller) hasAppliedBarrier() bool { return !l.scheduler.Since().IsZero() }

// isLeading reports whether the node is the Raft leader and is ready to make decisions.
func (l *controller) isLeading() bool { return l.agent.raft.role == leading && l.hasAppliedBarrier() }

func (l *controller) appendBarrierIfNeeded(out scheduler.Effects) {
	if out.Barrier {
		l.agent.appendCommand(nil)
		l.agent.raft.barrier, _ = l.agent.lastLogEntry()
	}
}

// onApplied continues the work that was waiting for a barrier or a proposal to be applied.
func (l *controller) onApplied() {
	p := l.agent
	if p.raft.role != leading {
		return
	}
	if !l.hasAppliedBarrier() && p.raft.applied >= p.raft.barrier {
		l.scheduler.Step(scheduler.CaughtUp{Term: p.machine.disk.term}, p.machine.clock())
		l.wake()
	}
	l.startFenceIfCommitted()
	if l.inFlight != nil && p.raft.applied >= l.inFlight.index {
		l.inFlight = nil
		l.proposeNext()
	}
}

// wake schedules a run of the scheduler.
func (l *controller) wake() {
	if !l.scheduled {
		l.scheduled = true
		l.agent.world.after(l.agent.world.upTo(200*time.Microsecond)+l.agent.world.rates.jitter(l.agent.world),
			&l.agent.actor, func() {
				l.scheduled = false
				l.decide()
			})
	}
}

// observations returns the scheduler's input from heartbeats and the lease machine.
func (l *controller) observations() scheduler.Observations {
	p, w := l.agent, l.agent.world
	k := scheduler.Observations{Wall: p.machine.wall(), Nodes: make(map[string]scheduler.Heartbeat, len(w.nodes)),
		Cleared: map[string]time.Time{}, GraceUntil: p.lease.GraceUntil()}
	for i, m := range w.nodes {
		if p.heartbeats[i].msg != nil {
			k.Nodes[m.name] = p.lastHeartbeatOf(m)
		}
	}
	for group, gs := range p.state.Groups { // The iteration order does not matter.
		if since, ok := p.lease.Cleared(gs.TakeoverIndex); ok && gs.TakeoverIndex > 0 {
			k.Cleared[group] = since
		}
	}
	return k
}

// lastHeartbeatOf returns the latest heartbeat from a node. A node that is leaving counts as shutting down,
// which is earlier and for longer than in production.
func (p *agentProcess) lastHeartbeatOf(m *machine) scheduler.Heartbeat {
	h := p.heartbeats[m.index]
	if h.msg == nil {
		return scheduler.Heartbeat{}
	}
	return scheduler.Heartbeat{At: h.at, Process: h.msg.Process, Report: *h.msg.report, Expired: h.msg.expired,
		ShuttingDown: h.msg.report.Leaving, SentAt: h.msg.sentAt, PromiseEnds: h.msg.promiseEnds, WitnessVoteSince: h.witnessVoteSince}
}

func (l *controller) view() scheduler.View {
	return l.scheduler.View(*l.agent.state, l.observations(), l.agent.machine.clock())
}

// decide runs the scheduler once and starts to propose its commands, one at a time.
func (l *controller) decide() {
	if !l.isLeading() || l.inFlight != nil {
		return
	}
	now := l.agent.machine.clock()
	if w := l.agent.world; w.opt.CompareBlanked {
		w.checkBlankedDecision(*l.agent.state, l.view(), now)
	}
	out := l.scheduler.Step(scheduler.Evaluate{State: *l.agent.state, Observations: l.observations()}, now)
	l.queue = append(l.queue, out.Commands...)
	if out.Record != nil {
		l.recordFence(out.Record)
	}
	if !out.Yield.IsZero() {
		l.transferLeadership(out.Yield.String())
	}
	if !l.hasAppliedBarrier() { // The disk is full, or the node is no longer the leader.
		return
	}
	if len(l.queue) > 0 {
		l.proposeNext()
		return
	}
	wait := 2 * time.Second
	if !out.Wake.IsZero() {
		wait = max(10*time.Microsecond, min(wait, out.Wake.Sub(now)))
	}
	l.scheduleWakeup(wait)
}

// scheduleWakeup calls decide after wait, unless the timer is already set to fire sooner.
func (l *controller) scheduleWakeup(wait time.Duration) {
	w := l.agent.world
	at := w.now + l.agent.machine.simDuration(wait)
	if l.timerAt != 0 && l.timerAt <= at {
		return
	}
	l.timerGen++
	n := l.timerGen
	l.timerAt = at
	w.afterAwake(at-w.now, &l.agent.actor, func() {
		if l.timerGen == n {
			l.timerAt = 0
			l.decide()
		}
	})
}

// proposeNext proposes the next queued command. If the queue is empty, it runs the scheduler again.
func (l *controller) proposeNext() {
	if len(l.queue) == 0 {
		l.wake()
		return
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	if l.agent.world.faultChance(l.agent.world.rates.lostProposal) {
		l.queue = nil // Raft's queue was full.
		l.agent.world.log("%s: %s %s was not proposed", l.agent.machine.name, c.Kind(), c.Group())
		l.agent.world.afterAwake(l.agent.machine.simDuration(l.agent.timing.Heartbeat), &l.agent.actor, l.wake)
		return
	}
	l.propose(c)
}

// propose appends a command to the log and waits up to five seconds for it to be applied.
func (l *controller) propose(c cluster.Proposal) {
	p, w := l.agent, l.agent.world
	if w.opt.TraceLines > 0 {
		w.log("%s proposes %s %s node %s epoch %d: %s",
			p.machine.name, c.Kind(), c.Group(), c.Node(), c.Epoch(), c.Reason.Message.String())
	}
	busy := &pendingProposal{index: math.MaxUint64}
	l.inFlight = busy
	busy.index = p.appendCommand(&c)
	w.afterAwake(p.machine.simDuration(5*time.Second), &p.actor, func() {
		if l.inFlight == busy && l.hasAppliedBarrier() { // The entry may still commit. A barrier reveals the outcome.
			l.scheduler.Step(scheduler.OutcomeUnknown{}, p.machine.clock())
			l.setTerm(p.machine.disk.term)
		}
	})
}
