// This file follows the orders of one leader to fence nodes: which one is under way, and what a device's
// confirmation proves. Package leader decides who is fenced. It is pure (package placement).

package scheduler

import (
	"cmp"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/cluster"
)

// ViewOfFenced is what this leader knows of the fencing of one node. It is empty after each election: what a previous leader
// did proves nothing to this one.
type ViewOfFenced struct {
	Running bool      // an attempt is under way
	Ended   time.Time // of the newest attempt; zero: none has ended
	Failed  int       // attempts in a row that no device confirmed, or that the node survived
	For     uint64    // Order.Epoch of these attempts; 0: an administrator has ordered them
	Why     string    // result of the newest, in one line without secrets

	// Off is when a device confirmed that the node was stopped, zero where none did. Every process of the node whose
	// heartbeats this leader had received until then has ended. A later heartbeat is from another process and voids the
	// proof.
	Off time.Time
}

const (
	firstPause = 5 * time.Second // between two attempts on a node; doubled at each failure
	maxPause   = 5 * time.Minute
)

// Next is the earliest time of an attempt for the groups of that epoch; zero: none has ended. The pause grows only
// while the same groups wait: a device that failed at another time may have been repaired since.
func (v ViewOfFenced) Next(epoch uint64) time.Time {
	if v.Ended.IsZero() {
		return time.Time{}
	}
	doublings := 0
	if v.For == epoch {
		doublings = v.Failed - 1
	}
	return v.Ended.Add(backoff.Policy{Initial: firstPause, Max: maxPause}.Delay(doublings))
}

// Order is one node to be fenced now.
type Order struct {
	Node   string
	Action cluster.FenceAction
	Epoch  uint64   // the newest of the groups that wait for it, 0: none does
	Groups []string // that wait for it, in the order of the decisions
	Why    cluster.Reason
	ByHand bool // an administrator has given it
}

// Run is an order to fence a node, from the order until its result is known.
type Run struct {
	Order
	Number uint64 // names it in events
	Term   uint64 // in which it was given
	heard  Heartbeat
	silent bool // the order is because of its silence, and void when that ends
	void   string
}

// Spoke reports that the order was given because of a silence, and that this has ended.
func (x *Run) Spoke(h Heartbeat) bool { return x.silent && !h.At.Equal(x.heard.At) }

// Heartbeat is the newest one of the node.
type Heartbeat struct {
	At      time.Time // by the leader's clock; zero: none has come
	Process string    // that sent it
}

// Runs are the fencings of one leader.
type Runs struct {
	Views map[string]ViewOfFenced // by node
	now   *Run                    // under way; nil: none
	count uint64
}

// Forget makes former fencings prove nothing.
func (r *Runs) Forget() { r.Views, r.now = map[string]ViewOfFenced{}, nil }

// Busy reports whether an order is under way.
func (r *Runs) Busy() bool { return r.now != nil }

// Begin notes an order, which is to be written into the log first: only a leader with a majority can continue.
func (r *Runs) Begin(o Order, term uint64, h Heartbeat, silent bool) *Run {
	r.count++
	r.now = &Run{Order: o, Number: r.count, Term: term, heard: h, silent: silent}
	view := r.Views[o.Node]
	view.Running = true
	r.Views[o.Node] = view
	return r.now
}

// of is the order under way if it has that number; nil: it has ended, or is of a former leadership.
func (r *Runs) of(run uint64) *Run {
	if r.now == nil || r.now.Number != run {
		return nil
	}
	return r.now
}

// Recorded allows a device to fence the node, unless a heartbeat has come meanwhile; nil: none may.
func (r *Runs) Recorded(run uint64, h Heartbeat) *Run {
	x := r.of(run)
	if x != nil && x.Spoke(h) {
		r.CalledOff(run)
		return nil
	}
	return x
}

// CalledOff ends an order that was no attempt to stop the node. So the next one need not wait.
func (r *Runs) CalledOff(run uint64) {
	if x := r.of(run); x != nil {
		view := r.Views[x.Node]
		view.Running, view.Ended = false, time.Time{}
		r.Views[x.Node], r.now = view, nil
	}
}

// Confirmed handles a device's confirmation that the node is stopped. It proves the end of each process of the node
// whose heartbeats came before the order, and nothing about a process that appeared later: void says so.
func (r *Runs) Confirmed(run uint64, h Heartbeat, why string, now time.Time) (proven bool, void string) {
	x := r.of(run)
	if x == nil {
		return false, ""
	}
	if h.Process != x.heard.Process {
		x.void = "another process of the node spoke while it was fenced"
		return false, x.void
	}
	view := r.Views[x.Node]
	view.Off, view.Why = now, why
	r.Views[x.Node] = view
	return true, ""
}

// Ended notes the end of an attempt. why says why no device confirmed it; empty: it was confirmed.
func (r *Runs) Ended(run uint64, why string, now time.Time) {
	x := r.of(run)
	if x == nil || x.Action == cluster.FenceOn {
		r.CalledOff(run)
		return
	}
	view := r.Views[x.Node]
	view.Running, view.Ended = false, now
	epoch := x.Epoch
	if x.ByHand {
		epoch = 0
	}
	if view.For != epoch {
		view.For, view.Failed = epoch, 0
	}
	if why = cmp.Or(x.void, why); why != "" {
		view.Failed++
		view.Why = why
	} else {
		view.Failed = 0
	}
	r.Views[x.Node], r.now = view, nil
}
