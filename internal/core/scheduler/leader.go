package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// Leader is the state machine around Decide. It allows decisions only while this node leads and has applied
// all earlier decisions, and it tracks fence operations. It never blocks: Step takes an Event and returns the
// Effects that the caller must carry out.
//
// Leader is not safe for concurrent use. Times are on the node's boot-time clock.
type Leader struct {
	self           string
	report         Reporter
	term           uint64    // the Raft term in which this node leads, or 0
	caughtUpAt     time.Time // when the barrier completed; zero while decisions are not allowed
	barrierPending bool      // a barrier was requested and has not completed
	fences         fenceTracker
	fenceWaits     map[string]time.Time // see Decision.FenceWaits
	lastYield      time.Time            // the last attempt to transfer leadership
	timers         map[Timer]time.Time  // see Decision.Timers

	pendingMoves PendingMoves // see Decision.PendingMoves
}

// minYieldInterval is the minimum time between two attempts to transfer leadership.
const minYieldInterval = 10 * time.Second

// Heartbeat is the latest heartbeat received from a node.
type Heartbeat struct {
	At           time.Time // arrival time, or zero if none has arrived
	Process      string    // identifies the sending agent process
	Report       cluster.Report
	Expired      []string // nodes to which the sender has no unexpired promise
	ShuttingDown bool     // the agent process is shutting down gracefully
	// StalledSince is the time since which the sender has not applied pending log entries, or zero.
	StalledSince time.Time
	// SentAt is when the heartbeat was sent, and PromiseEnds holds when the promises to the nodes in Expired have ended at the latest.
	// Both are on the sender's boot-time clock.
	SentAt      time.Time
	PromiseEnds map[string]time.Time
	// WitnessVoteSince is the time since which the sender has reported that it casts the vote of the witness store, or zero.
	WitnessVoteSince time.Time
}

func (h Heartbeat) id() heartbeatID { return heartbeatID{At: h.At, Process: h.Process} }

// Observations are what a node knows in addition to the replicated state.
type Observations struct {
	Nodes      map[string]Heartbeat
	Cleared    map[string]time.Time // see View.Cleared
	Wall       time.Time
	GraceUntil time.Time            // see View.GraceUntil
	Conditions []incident.Condition // see View.Conditions
}

// Event is an input of Leader.Step. It is one of the types below.
type Event interface{ leaderEvent() }

type (
	// Leading reports the Raft term in which this node leads, or 0 if it does not lead.
	Leading struct{ Term uint64 }
	// CaughtUp reports that the barrier requested by Effects.Barrier has completed.
	CaughtUp struct{ Term uint64 }
	// OutcomeUnknown reports that a proposal or a barrier did not complete. Decisions stop until the next
	// barrier.
	OutcomeUnknown struct{}
	// Evaluate requests a decision.
	Evaluate struct {
		State        cluster.State
		Observations Observations
	}
	// Yielded reports an attempt to transfer leadership.
	Yielded struct{}
	// FenceRequested starts a manual fence operation that PlanFence has approved.
	FenceRequested struct {
		Request   FenceRequest
		Heartbeat Heartbeat // the latest from the node to be fenced
	}
	// FenceRecorded reports that a fence operation has been committed to the Raft log.
	FenceRecorded struct {
		ID        uint64
		Heartbeat Heartbeat // the latest from the node to be fenced
	}
	// FenceConfirmed reports that a device has stopped the node.
	FenceConfirmed struct {
		ID        uint64
		Heartbeat Heartbeat // the latest from the fenced node
		Why       string
	}
	// FenceEnded reports the end of a fence operation. Why is the reason for its failure, or "" if it was
	// confirmed.
	FenceEnded struct {
		ID       uint64
		Why      string
		Canceled bool // the node returned before a device acted
	}
)

func (Leading) leaderEvent()        {}
func (CaughtUp) leaderEvent()       {}
func (OutcomeUnknown) leaderEvent() {}
func (Evaluate) leaderEvent()       {}
func (Yielded) leaderEvent()        {}
func (FenceRequested) leaderEvent() {}
func (FenceRecorded) leaderEvent()  {}
func (FenceConfirmed) leaderEvent() {}
func (FenceEnded) leaderEvent()     {}

// Effects are the actions that the caller of Leader.Step must carry out.
type Effects struct {
	Barrier    bool               // run a Raft barrier, then report CaughtUp or OutcomeUnknown
	Commands   []cluster.Proposal // propose in order; report OutcomeUnknown if a result is unknown
	Notes      []Note             // see Decision.Notes
	Wake       time.Time          // when to decide again, on the boot-time clock; zero if only after a change
	Yield      catalog.Message    // if not empty, transfer leadership for this reason
	Record     *FenceOperation    // if not nil, commit it to the log, then report FenceRecorded
	Fence      *FenceOperation    // if not nil, fence the node, then report FenceConfirmed and FenceEnded
	Proven     bool               // after FenceConfirmed: the node is proven to have stopped
	VoidReason catalog.Message    // after FenceConfirmed: why it is not; empty for a discarded operation
}

// NewLeader returns the state machine for the named node, which does not lead yet.
func NewLeader(self string, report Reporter) *Leader { return &Leader{self: self, report: report} }

// Since returns when this node became a caught-up leader, or zero if it is not one.
func (l *Leader) Since() time.Time { return l.caughtUpAt }

// FenceStatuses returns this leader's fence attempts by node. The caller must not modify the map.
func (l *Leader) FenceStatuses() map[string]FenceStatus { return l.fences.statuses }

// MayYield reports whether leadership may be transferred now. It must not be during a fence operation,
// because the target could become the leader and fence this node.
func (l *Leader) MayYield(now time.Time) bool {
	return !l.fences.isBusy() && now.Sub(l.lastYield) >= minYieldInterval
}

// Step processes an event that happened at now.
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
			l.barrierPending = false
			l.caughtUpAt = now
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
		out.Fence = l.fences.authorize(e.ID, e.Heartbeat.id())
	case FenceConfirmed:
		out.Proven, out.VoidReason = l.fences.confirm(e.ID, e.Heartbeat.id(), e.Why, now)
	case FenceEnded:
		if e.Canceled {
			l.fences.cancel(e.ID)
		}
		l.fences.finish(e.ID, e.Why, now)
	}
	return out
}

// reset stops decisions until the next barrier and discards all fence results and timers, because another
// leader may have acted in the meantime.
func (l *Leader) reset() {
	l.caughtUpAt = time.Time{}
	l.barrierPending = false
	l.fences.reset()
	l.fenceWaits = nil
	l.timers = nil
	l.pendingMoves = nil
}

// View builds the input of Decide from this node's observations.
func (l *Leader) View(st cluster.State, obs Observations, now time.Time) View {
	v := View{Self: l.self, Term: l.term, LeaderSince: l.caughtUpAt, Wall: obs.Wall, Cleared: obs.Cleared,
		GraceUntil: obs.GraceUntil, Conditions: obs.Conditions, Timers: l.timers, PendingMoves: l.pendingMoves,
		Nodes: make(map[string]Node, len(obs.Nodes)), Expired: map[string][]string{}, ShuttingDown: map[string]bool{}}
	for _, node := range slices.Sorted(maps.Keys(obs.Nodes)) {
		h := obs.Nodes[node]
		v.Nodes[node] = Node{LastSeen: h.At, Report: h.Report, StalledSince: h.StalledSince,
			SentAt: h.SentAt, PromiseEnds: h.PromiseEnds, WitnessVoteSince: h.WitnessVoteSince}
		if h.ShuttingDown {
			v.ShuttingDown[node] = true
		}
		if now.Sub(h.At) > st.Policy.SuspectAfter {
			continue // The sender's list of expired promises is stale.
		}
		for _, other := range h.Expired {
			v.Expired[other] = append(v.Expired[other], node)
		}
	}
	if len(st.Policy.Fencing.Nodes) == 0 {
		return v
	}
	v.Fenced = maps.Clone(l.fences.statuses)
	v.FenceWaits = l.fenceWaits
	return v
}

func (l *Leader) decide(e Evaluate, now time.Time) (out Effects) {
	view := l.View(e.State, e.Observations, now)
	d := DecideAndReport(e.State.Policy, e.State, view, now, l.report)
	l.timers, l.fenceWaits, l.pendingMoves = d.Timers, d.FenceWaits, d.PendingMoves
	for i := range d.Commands {
		//safeguard:decide-any-term
		d.Commands[i].Term = l.term // The state machine rejects the command in any other term.
	}
	out = Effects{Commands: d.Commands, Notes: d.Notes, Wake: d.Wake}
	for _, req := range d.Fences {
		h := e.Observations.Nodes[req.Node]
		unreachable := now.Sub(h.At) > e.State.Policy.SuspectAfter
		out.Record = l.beginFence(req, h, unreachable)
	}
	if !d.Yield.IsZero() && l.MayYield(now) {
		l.lastYield = now
		out.Yield = d.Yield
	}
	return out
}

func (l *Leader) beginFence(req FenceRequest, h Heartbeat, unreachable bool) *FenceOperation {
	return l.fences.begin(req, l.term, h.id(), unreachable)
}
