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
	self    string
	term    uint64    // that it leads; 0: none
	since   time.Time // since when it knows all former decisions; zero: it does not
	asked   bool      // for a barrier
	fences  Runs
	yielded time.Time // when it last asked another node to lead
}

// yieldPause is the time between two attempts to make another node the leader.
const yieldPause = 10 * time.Second

// Received is the newest heartbeat of a node, with its report.
type Received struct {
	At      time.Time // by this node's clock; zero: none has come
	Process string    // that sent it
	Report  cluster.Report
	Expired []string // nodes to which it has no promise in force
	Ending  bool     // the process shuts down in order
	// since when its heartbeats show that it lacks a decision and applies none; zero: they do not
	Stuck time.Time
}

func (h Received) heartbeat() Heartbeat { return Heartbeat{At: h.At, Process: h.Process} }

// Known is what a node knows beside the state.
type Known struct {
	Nodes      map[string]Received
	Cleared    map[string]time.Time // as View.Cleared
	Listening  time.Time            // since when heartbeats come without a gap; zero: always
	Wall       time.Time
	GraceUntil time.Time // as View.GraceUntil
}

// Event is what has happened: exactly one of the types below.
type Event interface{ leaderEvent() }

type (
	// Leading reports the Raft term that this node leads; 0: none.
	Leading struct{ Term uint64 }
	// CaughtUp answers Effects.Barrier: the state contains all former decisions.
	CaughtUp struct{ Term uint64 }
	// Doubt reports that a proposal or a barrier did not complete: its result is unknown.
	Doubt struct{}
	// Look requests a decision.
	Look struct {
		State cluster.State
		Known Known
	}
	// Yielded reports that another node was asked to lead.
	Yielded struct{}
	// Ordered is an administrator's order to fence a node, as PlanFence allows it.
	Ordered struct {
		Order    Order
		Received Received // of the node
	}
	// Recorded reports that an order to fence is in the log.
	Recorded struct {
		Run      uint64
		Received Received // of the node, now
	}
	// Confirmed reports that a device has stopped the node.
	Confirmed struct {
		Run      uint64
		Received Received // of the node, now
		Why      string
	}
	// Ended reports that a fencing has ended. Why says why no device confirmed it; empty: it was confirmed.
	Ended struct {
		Run    uint64
		Why    string
		Spared bool // the node was back before a device had acted
	}
)

func (Leading) leaderEvent() {}

func (CaughtUp) leaderEvent() {}

func (Doubt) leaderEvent() {}

func (Look) leaderEvent() {}

func (Yielded) leaderEvent() {}

func (Ordered) leaderEvent() {}

func (Recorded) leaderEvent() {}

func (Confirmed) leaderEvent() {}

func (Ended) leaderEvent() {}

// Effects is what is to be done now.
type Effects struct {
	Barrier  bool               // wait until the state contains all former decisions: CaughtUp or Doubt
	Commands []cluster.Proposal // to be proposed; Doubt if the result of one is unknown
	Notes    []string           // as Decision.Notes
	Wake     time.Time          // decide again no later than this; zero: only on events
	Yield    string             // why another node should lead; empty: no reason
	Record   *Run               // to be written into the log, then Recorded; nil: nobody is to be fenced
	Fence    *Run               // a device may fence the node now: Confirmed, then Ended; nil: none may
	Proven   bool               // what was Confirmed is a proof
	Void     string             // why it is no proof; empty also if the order is of a former term
}

// New returns the state machine of the node of that name.
func New(self string) *Leader { return &Leader{self: self} }

// Since is since when this node leads and knows all former decisions; zero: it does not.
func (l *Leader) Since() time.Time { return l.since }

// Fenced is the state of this leader's fencings, by node.
func (l *Leader) Fenced() map[string]ViewOfFenced { return l.fences.Views }

// MayYield reports whether another node may become the leader now.
func (l *Leader) MayYield(now time.Time) bool {
	return !l.fences.Busy() && now.Sub(l.yielded) >= yieldPause
}

// Step takes an event that happened at now.
func (l *Leader) Step(e Event, now time.Time) (out Effects) {
	switch e := e.(type) {
	case Leading:
		if e.Term != l.term {
			l.forget()
			l.term = e.Term
		}
		out.Barrier = l.term != 0 && l.since.IsZero() && !l.asked
		l.asked = l.asked || out.Barrier
	case CaughtUp:
		if l.asked && e.Term == l.term {
			l.asked, l.since = false, now
		}
	case Doubt:
		l.forget()
	case Look:
		if !l.since.IsZero() {
			out = l.look(e, now)
		}
	case Yielded:
		l.yielded = now
	case Ordered:
		if !l.since.IsZero() {
			out.Record = l.order(e.Order, e.Received, false)
		}
	case Recorded:
		out.Fence = l.fences.Recorded(e.Run, e.Received.heartbeat())
	case Confirmed:
		out.Proven, out.Void = l.fences.Confirmed(e.Run, e.Received.heartbeat(), e.Why, now)
	case Ended:
		if e.Spared {
			l.fences.CalledOff(e.Run)
		}
		l.fences.Ended(e.Run, e.Why, now)
	}
	return out
}

// forget resets the state: decisions made meanwhile are unknown, and former fencings prove nothing to the next leader.
func (l *Leader) forget() {
	l.since, l.asked = time.Time{}, false
	l.fences.Forget()
}

// View is what a leader knows now.
func (l *Leader) View(st cluster.State, k Known, now time.Time) View {
	v := View{Self: l.self, Term: l.term, LeaderSince: l.since, Wall: k.Wall, Cleared: k.Cleared,
		GraceUntil: k.GraceUntil,
		Nodes:      make(map[string]Node, len(k.Nodes)), Expired: map[string][]string{}, Ending: map[string]bool{}}
	for _, node := range slices.Sorted(maps.Keys(k.Nodes)) {
		h := k.Nodes[node]
		v.Nodes[node] = Node{LastSeen: h.At, Report: h.Report, Stuck: h.Stuck}
		if h.Ending {
			v.Ending[node] = true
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
	v.Fenced, v.Listening = maps.Clone(l.fences.Views), l.since
	if k.Listening.After(l.since) {
		v.Listening = k.Listening
	}
	return v
}

func (l *Leader) look(e Look, now time.Time) (out Effects) {
	d := Decide(e.State.Policy, e.State, l.View(e.State, e.Known, now), now)
	for i := range d.Commands {
		//safeguard:decide-any-term
		d.Commands[i].Term = l.term // in another term it is refused
	}
	out = Effects{Commands: d.Commands, Notes: d.Notes, Wake: d.Wake}
	for _, o := range d.Fences {
		h := e.Known.Nodes[o.Node]
		out.Record = l.order(o, h, now.Sub(h.At) > e.State.Policy.SuspectAfter)
	}
	if d.Yield != "" && l.MayYield(now) { // the node that is being fenced could come to lead, and fence this one
		l.yielded, out.Yield = now, d.Yield
	}
	return out
}

func (l *Leader) order(o Order, h Received, silent bool) *Run {
	return l.fences.Begin(o, l.term, h.heartbeat(), silent)
}
