package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// Leader is the leader's state machine on one node. It decides only while it knows all former decisions, and it knows
// what a fencing proves. It does no I/O and never blocks: Step takes an event and returns what is to be done. Not
// safe for concurrent use. Instants are the node's own boot-time clock.
type Leader struct {
	self           string
	term           uint64    // that it leads; 0: none
	caughtUpAt     time.Time // since when it knows all former decisions; zero: it does not
	barrierPending bool      // for a barrier
	fences         fenceTracker
	lastYield      time.Time // when it last asked another node to lead
}

// minYieldInterval is the time between two attempts to make another node the leader.
const minYieldInterval = 10 * time.Second

// Heartbeat is the newest heartbeat of a node, with its report.
type Heartbeat struct {
	At           time.Time // by this node's clock; zero: none has come
	Process      string    // that sent it
	Report       cluster.Report
	Expired      []string // nodes to which it has no promise in force
	ShuttingDown bool     // the process shuts down in order
	// since when its heartbeats show that it lacks a decision and applies none; zero: they do not
	StalledSince time.Time
}

func (h Heartbeat) heartbeat() heartbeatID { return heartbeatID{At: h.At, Process: h.Process} }

// Observations is what a node knows beside the state.
type Observations struct {
	Nodes          map[string]Heartbeat
	Cleared        map[string]time.Time // as View.Cleared
	ListeningSince time.Time            // since when heartbeats come without a gap; zero: always
	Wall           time.Time
	GraceUntil     time.Time // as View.GraceUntil
}

// Event is what has happened: exactly one of the types below.
type Event interface{ leaderEvent() }

type (
	// Leading reports the Raft term that this node leads; 0: none.
	Leading struct{ Term uint64 }
	// CaughtUp answers Effects.Barrier: the state contains all former decisions.
	CaughtUp struct{ Term uint64 }
	// OutcomeUnknown reports that a proposal or a barrier did not complete: its result is unknown.
	OutcomeUnknown struct{}
	// Evaluate requests a decision.
	Evaluate struct {
		State        cluster.State
		Observations Observations
	}
	// Yielded reports that another node was asked to lead.
	Yielded struct{}
	// FenceRequested is an administrator's order to fence a node, as PlanFence allows it.
	FenceRequested struct {
		Request   FenceRequest
		Heartbeat Heartbeat // of the node
	}
	// FenceRecorded reports that an order to fence is in the log.
	FenceRecorded struct {
		ID        uint64
		Heartbeat Heartbeat // of the node, now
	}
	// FenceConfirmed reports that a device has stopped the node.
	FenceConfirmed struct {
		ID        uint64
		Heartbeat Heartbeat // of the node, now
		Why       string
	}
	// FenceEnded reports that a fencing has ended. Why says why no device confirmed it; empty: it was confirmed.
	FenceEnded struct {
		ID       uint64
		Why      string
		Canceled bool // the node was back before a device had acted
	}
)

func (Leading) leaderEvent() {}

func (CaughtUp) leaderEvent() {}

func (OutcomeUnknown) leaderEvent() {}

func (Evaluate) leaderEvent() {}

func (Yielded) leaderEvent() {}

func (FenceRequested) leaderEvent() {}

func (FenceRecorded) leaderEvent() {}

func (FenceConfirmed) leaderEvent() {}

func (FenceEnded) leaderEvent() {}

// Effects is what is to be done now.
type Effects struct {
	Barrier    bool               // wait until the state contains all former decisions: CaughtUp or Doubt
	Commands   []cluster.Proposal // to be proposed; Doubt if the result of one is unknown
	Notes      []string           // as Decision.Notes
	Wake       time.Time          // decide again no later than this; zero: only on events
	Yield      string             // why another node should lead; empty: no reason
	Record     *FenceOperation    // to be written into the log, then Recorded; nil: nobody is to be fenced
	Fence      *FenceOperation    // a device may fence the node now: Confirmed, then Ended; nil: none may
	Proven     bool               // what was Confirmed is a proof
	VoidReason string             // why it is no proof; empty also if the order is of a former term
}

// NewLeader returns the state machine of the node of that name.
func NewLeader(self string) *Leader { return &Leader{self: self} }

// Since is since when this node leads and knows all former decisions; zero: it does not.
func (l *Leader) Since() time.Time { return l.caughtUpAt }

// FenceStatuses is the state of this leader's fencings, by node.
func (l *Leader) FenceStatuses() map[string]FenceStatus { return l.fences.statuses }

// MayYield reports whether another node may become the leader now.
func (l *Leader) MayYield(now time.Time) bool {
	return !l.fences.isBusy() && now.Sub(l.lastYield) >= minYieldInterval
}

// Step takes an event that happened at now.
func (l *Leader) Step(e Event, now time.Time) (out Effects) {
	switch e := e.(type) {
	case Leading:
		if e.Term != l.term {
			l.reset()
			l.term = e.Term
		}
		out.Barrier = l.term != 0 && l.caughtUpAt.IsZero() && !l.barrierPending
		l.barrierPending = l.barrierPending || out.Barrier
	case CaughtUp:
		if l.barrierPending && e.Term == l.term {
			l.barrierPending, l.caughtUpAt = false, now
		}
	case OutcomeUnknown:
		l.reset()
	case Evaluate:
		if !l.caughtUpAt.IsZero() {
			out = l.decide(e, now)
		}
	case Yielded:
		l.lastYield = now
	case FenceRequested:
		if !l.caughtUpAt.IsZero() {
			out.Record = l.beginFence(e.Request, e.Heartbeat, false)
		}
	case FenceRecorded:
		out.Fence = l.fences.authorize(e.ID, e.Heartbeat.heartbeat())
	case FenceConfirmed:
		out.Proven, out.VoidReason = l.fences.confirm(e.ID, e.Heartbeat.heartbeat(), e.Why, now)
	case FenceEnded:
		if e.Canceled {
			l.fences.cancel(e.ID)
		}
		l.fences.finish(e.ID, e.Why, now)
	}
	return out
}

// reset resets the state: decisions made meanwhile are unknown, and former fencings prove nothing to the next leader.
func (l *Leader) reset() {
	l.caughtUpAt, l.barrierPending = time.Time{}, false
	l.fences.reset()
}

// View is what a leader knows now.
func (l *Leader) View(st cluster.State, k Observations, now time.Time) View {
	v := View{Self: l.self, Term: l.term, LeaderSince: l.caughtUpAt, Wall: k.Wall, Cleared: k.Cleared,
		GraceUntil: k.GraceUntil,
		Nodes:      make(map[string]Node, len(k.Nodes)), Expired: map[string][]string{}, ShuttingDown: map[string]bool{}}
	for _, node := range slices.Sorted(maps.Keys(k.Nodes)) {
		h := k.Nodes[node]
		v.Nodes[node] = Node{LastSeen: h.At, Report: h.Report, StalledSince: h.StalledSince}
		if h.ShuttingDown {
			v.ShuttingDown[node] = true
		}
		if now.Sub(h.At) > st.Policy.SuspectAfter {
			continue // its report on other nodes is too old
		}
		for _, other := range h.Expired {
			v.Expired[other] = append(v.Expired[other], node)
		}
	}
	if len(st.Policy.Fencing.Nodes) == 0 {
		return v
	}
	v.Fenced, v.ListeningSince = maps.Clone(l.fences.statuses), l.caughtUpAt
	if k.ListeningSince.After(l.caughtUpAt) {
		v.ListeningSince = k.ListeningSince
	}
	return v
}

func (l *Leader) decide(e Evaluate, now time.Time) (out Effects) {
	d := Decide(e.State.Policy, e.State, l.View(e.State, e.Observations, now), now)
	for i := range d.Commands {
		//safeguard:decide-any-term
		d.Commands[i].Term = l.term // in another term it is refused
	}
	out = Effects{Commands: d.Commands, Notes: d.Notes, Wake: d.Wake}
	for _, o := range d.Fences {
		h := e.Observations.Nodes[o.Node]
		out.Record = l.beginFence(o, h, now.Sub(h.At) > e.State.Policy.SuspectAfter)
	}
	if d.Yield != "" && l.MayYield(now) { // the node that is being fenced could come to lead, and fence this one
		l.lastYield, out.Yield = now, d.Yield
	}
	return out
}

func (l *Leader) beginFence(o FenceRequest, h Heartbeat, silent bool) *FenceOperation {
	return l.fences.begin(o, l.term, h.heartbeat(), silent)
}
