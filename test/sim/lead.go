package sim

import (
	"math"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// controller drives the scheduler.Leader of one agent, as package controller does in production.
type controller struct {
	*scheduler.Leader
	p      *proc
	due    bool // a call of decide is scheduled
	timerN int
	set    time.Duration // 0 if the timer is not set
	busy   *pending      // the proposal that is waiting to be applied, or nil
	queue  []cluster.Proposal
	voting voting
	run    *fenceRun // the fence operation in progress, or nil
}

const maxNodes = 5

type pending struct {
	index uint64
}

// setTerm sets the term that this node leads, or 0 if it is not the leader. It abandons all work in progress.
func (l *controller) leads(term uint64) {
	l.busy, l.queue, l.run = nil, nil, nil
	l.voting = voting{}
	l.barrier(l.Step(scheduler.Leading{Term: term}, l.p.m.clock()))
}

func (l *controller) barrier(out scheduler.Effects) {
	if out.Barrier {
		l.p.append(nil)
		l.p.raft.barrier, _ = l.p.last()
	}
}

// onApplied continues the work that was waiting for a barrier or a proposal to be applied.
func (l *controller) applied() {
	p := l.p
	if p.raft.role != leading {
		return
	}
	if l.Since().IsZero() && p.raft.applied >= p.raft.barrier {
		l.Step(scheduler.CaughtUp{Term: p.m.disk.term}, p.m.clock())
		l.kick()
	}
	l.committed()
	if l.busy != nil && p.raft.applied >= l.busy.index {
		l.busy = nil
		l.next()
	}
}

func (l *controller) kick() {
	if !l.due {
		l.due = true
		l.p.w.after(l.p.w.upTo(200*time.Microsecond)+l.p.w.faults.jitter(l.p.w), &l.p.actor, func() {
			l.due = false
			l.decide()
		})
	}
}

// observations returns the scheduler's input from heartbeats and the lease machine.
func (l *controller) known() scheduler.Observations {
	p, w := l.p, l.p.w
	k := scheduler.Observations{Wall: p.m.wall(), Nodes: make(map[string]scheduler.Heartbeat, len(w.nodes)),
		Cleared: map[string]time.Time{}, GraceUntil: p.lease.GraceUntil()}
	for i, m := range w.nodes {
		if h := p.heardOf(m); p.heard[i].beat != nil {
			k.Nodes[m.name] = h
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
func (p *proc) heardOf(m *machine) scheduler.Heartbeat {
	h := p.heard[m.i]
	if h.beat == nil {
		return scheduler.Heartbeat{}
	}
	return scheduler.Heartbeat{At: h.at, Process: h.Process, Report: *h.report, Expired: h.expired, ShuttingDown: h.report.Leaving}
}

func (l *controller) view() scheduler.View { return l.View(*l.p.state, l.known(), l.p.m.clock()) }

// decide runs the scheduler once and starts to propose its commands, one at a time.
func (l *controller) decide() {
	if l.Since().IsZero() || l.p.raft.role != leading || l.busy != nil || l.p.held() {
		return
	}
	now := l.p.m.clock()
	out := l.Step(scheduler.Evaluate{State: *l.p.state, Observations: l.known()}, now)
	l.queue = append(l.queue, out.Commands...)
	if out.Record != nil {
		l.record(out.Record)
	}
	if out.Yield != "" {
		l.yield(out.Yield)
	}
	if l.Since().IsZero() { // The disk is full, or the node is no longer the leader.
		return
	}
	if len(l.queue) > 0 {
		l.next()
		return
	}
	wait := 2 * time.Second
	if !out.Wake.IsZero() {
		wait = max(10*time.Microsecond, min(wait, out.Wake.Sub(now)))
	}
	l.sleep(wait)
}

// scheduleWakeup calls decide after wait, unless the timer is already set to fire sooner.
func (l *controller) sleep(wait time.Duration) {
	w := l.p.w
	at := w.now + l.p.m.span(wait)
	if l.set != 0 && l.set <= at {
		return
	}
	l.timerN++
	n := l.timerN
	l.set = at
	w.timer(at-w.now, &l.p.actor, func() {
		if l.timerN == n {
			l.set = 0
			l.decide()
		}
	})
}

// proposeNext proposes the next queued command. If the queue is empty, it runs the scheduler again.
func (l *controller) next() {
	if len(l.queue) == 0 {
		l.kick()
		return
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	if !l.p.w.quiet && l.p.w.chance(l.p.w.faults.lostProposal) {
		l.queue = nil // Raft's queue was full.
		l.p.w.log("%s: %s %s was not proposed", l.p.m.name, c.Kind(), c.Group())
		l.p.w.timer(l.p.m.span(l.p.timing.Heartbeat), &l.p.actor, l.kick)
		return
	}
	l.propose(c)
}

func (l *controller) propose(c cluster.Proposal) {
	p, w := l.p, l.p.w
	if w.opt.Trace > 0 {
		w.log("%s proposes %s %s node %s epoch %d: %s", p.m.name, c.Kind(), c.Group(), c.Node(), c.Epoch(), c.Reason.Text)
	}
	busy := &pending{index: math.MaxUint64}
	l.busy = busy
	busy.index = p.append(&c)
	w.timer(p.m.span(5*time.Second), &p.actor, func() {
		if l.busy == busy && !l.Since().IsZero() { // The entry may still commit. A barrier reveals the outcome.
			l.Step(scheduler.OutcomeUnknown{}, p.m.clock())
			l.leads(p.m.disk.term)
		}
	})
}
