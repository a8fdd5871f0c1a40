package sim

import (
	"math"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// controller runs leader.Leader for a process, as internal/agent/controller does.
type controller struct {
	*scheduler.Leader
	p      *proc
	due    bool // a decision is scheduled
	timerN int
	set    time.Duration // when the timer fires; 0: not set
	busy   *pending      // a proposal in progress
	queue  []cluster.Proposal
	voting voting
	run    *fenceRun // in progress; nil: none
}

const maxNodes = 5

type pending struct {
	index uint64
}

// leads sets the term that this node leads; 0: none. Everything in progress is dropped.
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

// applied is called after every entry: it may complete the barrier or a proposal.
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

// known is what the process knows from heartbeats, like every voter.
func (l *controller) known() scheduler.Observations {
	p, w := l.p, l.p.w
	k := scheduler.Observations{Wall: p.m.wall(), Nodes: make(map[string]scheduler.Heartbeat, len(w.nodes)),
		Cleared: map[string]time.Time{}, GraceUntil: p.lease.GraceUntil()}
	for i, m := range w.nodes {
		if h := p.heardOf(m); p.heard[i].beat != nil {
			k.Nodes[m.name] = h
		}
	}
	for group, gs := range p.state.Groups { // order-free: fills another map
		if since, ok := p.lease.Cleared(gs.TakeoverIndex); ok && gs.TakeoverIndex > 0 {
			k.Cleared[group] = since
		}
	}
	return k
}

// heardOf is the newest heartbeat of a node. A leaving node counts as one that announced its shutdown, earlier and
// longer than in production.
func (p *proc) heardOf(m *machine) scheduler.Heartbeat {
	h := p.heard[m.i]
	if h.beat == nil {
		return scheduler.Heartbeat{}
	}
	return scheduler.Heartbeat{At: h.at, Process: h.Process, Report: *h.report, Expired: h.expired, ShuttingDown: h.report.Leaving}
}

func (l *controller) view() scheduler.View { return l.View(*l.p.state, l.known(), l.p.m.clock()) }

// decide runs the leader's decision once and proposes its commands one after the other.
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
	if l.Since().IsZero() { // the disk is full, or it no longer leads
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

// sleep sets the timer of the loop; one that fires too early is set again.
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

// next proposes the next command of a decision; after the last result it decides again.
func (l *controller) next() {
	if len(l.queue) == 0 {
		l.kick()
		return
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	if !l.p.w.quiet && l.p.w.chance(l.p.w.faults.lostProposal) {
		l.queue = nil // the queue of Raft was full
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
		if l.busy == busy && !l.Since().IsZero() { // it may still be committed: a barrier shows the result
			l.Step(scheduler.OutcomeUnknown{}, p.m.clock())
			l.leads(p.m.disk.term)
		}
	})
}
