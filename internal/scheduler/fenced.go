// This file follows the orders of one leader to fence nodes: which one is under way, and what a device's
// confirmation proves. Package leader decides who is fenced. It is pure (package placement).

package scheduler

import (
	"cmp"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/cluster"
)

// FenceStatus is what this leader knows of the fencing of one node. It is empty after each election: what a previous leader
// did proves nothing to this one.
type FenceStatus struct {
	Running  bool      // an attempt is under way
	Ended    time.Time // of the newest attempt; zero: none has ended
	Failures int       // attempts in a row that no device confirmed, or that the node survived
	Epoch    uint64    // Order.Epoch of these attempts; 0: an administrator has ordered them
	Why      string    // result of the newest, in one line without secrets

	// ConfirmedAt is when a device confirmed that the node was stopped, zero where none did. Every process of the node whose
	// heartbeats this leader had received until then has ended. A later heartbeat is from another process and voids the
	// proof.
	ConfirmedAt time.Time
}

const (
	initialFenceRetryDelay = 5 * time.Second // between two attempts on a node; doubled at each failure
	maxFenceRetryDelay     = 5 * time.Minute
)

// nextAttempt is the earliest time of an attempt for the groups of that epoch; zero: none has ended. The pause grows only
// while the same groups wait: a device that failed at another time may have been repaired since.
func (v FenceStatus) nextAttempt(epoch uint64) time.Time {
	if v.Ended.IsZero() {
		return time.Time{}
	}
	doublings := 0
	if v.Epoch == epoch {
		doublings = v.Failures - 1
	}
	return v.Ended.Add(backoff.Policy{Initial: initialFenceRetryDelay, Max: maxFenceRetryDelay}.Delay(doublings))
}

// FenceRequest is one node to be fenced now.
type FenceRequest struct {
	Node   string
	Action cluster.FenceAction
	Epoch  uint64   // the newest of the groups that wait for it, 0: none does
	Groups []string // that wait for it, in the order of the decisions
	Why    cluster.Reason
	Manual bool // an administrator has given it
}

// FenceOperation is an order to fence a node, from the order until its result is known.
type FenceOperation struct {
	FenceRequest
	ID                 uint64 // names it in events
	Term               uint64 // in which it was given
	heartbeatAtStart   heartbeatID
	nodeWasUnreachable bool // the order is because of its silence, and void when that ends
	voidReason         string
}

// HasNodeReturned reports that the order was given because of a silence, and that this has ended.
func (x *FenceOperation) HasNodeReturned(lastSeen time.Time) bool {
	return x.nodeWasUnreachable && !lastSeen.Equal(x.heartbeatAtStart.At)
}

// heartbeatID is the newest one of the node.
type heartbeatID struct {
	At      time.Time // by the leader's clock; zero: none has come
	Process string    // that sent it
}

// fenceTracker are the fencings of one leader.
type fenceTracker struct {
	statuses map[string]FenceStatus // by node
	current  *FenceOperation        // under way; nil: none
	lastID   uint64
}

// reset makes former fencings prove nothing.
func (r *fenceTracker) reset() { r.statuses, r.current = map[string]FenceStatus{}, nil }

// isBusy reports whether an order is under way.
func (r *fenceTracker) isBusy() bool { return r.current != nil }

// begin notes an order, which is to be written into the log first: only a leader with a majority can continue.
func (r *fenceTracker) begin(o FenceRequest, term uint64, h heartbeatID, silent bool) *FenceOperation {
	r.lastID++
	r.current = &FenceOperation{FenceRequest: o, ID: r.lastID, Term: term, heartbeatAtStart: h, nodeWasUnreachable: silent}
	view := r.statuses[o.Node]
	view.Running = true
	r.statuses[o.Node] = view
	return r.current
}

// lookup is the order under way if it has that number; nil: it has ended, or is of a former leadership.
func (r *fenceTracker) lookup(run uint64) *FenceOperation {
	if r.current == nil || r.current.ID != run {
		return nil
	}
	return r.current
}

// authorize allows a device to fence the node, unless a heartbeat has come meanwhile; nil: none may.
func (r *fenceTracker) authorize(run uint64, h heartbeatID) *FenceOperation {
	x := r.lookup(run)
	if x != nil && x.HasNodeReturned(h.At) {
		r.cancel(run)
		return nil
	}
	return x
}

// cancel ends an order that was no attempt to stop the node. So the next one need not wait.
func (r *fenceTracker) cancel(run uint64) {
	if x := r.lookup(run); x != nil {
		view := r.statuses[x.Node]
		view.Running, view.Ended = false, time.Time{}
		r.statuses[x.Node], r.current = view, nil
	}
}

// confirm handles a device's confirmation that the node is stopped. It proves the end of each process of the node
// whose heartbeats came before the order, and nothing about a process that appeared later: void says so.
func (r *fenceTracker) confirm(run uint64, h heartbeatID, why string, now time.Time) (proven bool, void string) {
	x := r.lookup(run)
	if x == nil {
		return false, ""
	}
	if h.Process != x.heartbeatAtStart.Process {
		x.voidReason = "another process of the node spoke while it was fenced"
		return false, x.voidReason
	}
	view := r.statuses[x.Node]
	view.ConfirmedAt, view.Why = now, why
	r.statuses[x.Node] = view
	return true, ""
}

// finish notes the end of an attempt. why says why no device confirmed it; empty: it was confirmed.
func (r *fenceTracker) finish(run uint64, why string, now time.Time) {
	x := r.lookup(run)
	if x == nil || x.Action == cluster.FenceOn {
		r.cancel(run)
		return
	}
	view := r.statuses[x.Node]
	view.Running, view.Ended = false, now
	epoch := x.Epoch
	if x.Manual {
		epoch = 0
	}
	if view.Epoch != epoch {
		view.Epoch, view.Failures = epoch, 0
	}
	if why = cmp.Or(x.voidReason, why); why != "" {
		view.Failures++
		view.Why = why
	} else {
		view.Failures = 0
	}
	r.statuses[x.Node], r.current = view, nil
}
