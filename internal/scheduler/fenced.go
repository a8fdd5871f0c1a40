package scheduler

import (
	"cmp"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/cluster"
)

// FenceStatus describes this leader's attempts to fence one node. It is not replicated and starts empty after
// each election, because a previous leader's result proves nothing now.
type FenceStatus struct {
	Running  bool      // an attempt is in progress
	Ended    time.Time // when the latest attempt ended; zero if none has
	Failures int       // consecutive attempts that no device confirmed or that the node survived
	Epoch    uint64    // FenceRequest.Epoch of those attempts; 0 for manual requests
	Why      string    // the result of the latest attempt, as one line without secrets

	// ConfirmedAt is when a device confirmed that the node had stopped, or zero. It proves that every process
	// that had sent heartbeats until then has exited. A later heartbeat voids the proof.
	ConfirmedAt time.Time
}

const (
	initialFenceRetryDelay = 5 * time.Second // doubles after each failure
	maxFenceRetryDelay     = 5 * time.Minute
)

// nextAttempt returns the earliest time of another attempt for the given epoch, or zero if there is no limit.
// The backoff grows only within one epoch, because a device that failed in an earlier incident may have been
// repaired.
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

// FenceRequest is a request to fence one node.
type FenceRequest struct {
	Node   string
	Action cluster.FenceAction
	Epoch  uint64   // the highest epoch among Groups, or 0
	Groups []string // the groups that wait for the result
	Why    cluster.Reason
	Manual bool // requested by an administrator
}

// FenceOperation is a FenceRequest that is in progress.
type FenceOperation struct {
	FenceRequest
	ID                 uint64 // identifies the operation in the events passed to Leader.Step
	Term               uint64 // the Raft term in which the operation began
	heartbeatAtStart   heartbeatID
	nodeWasUnreachable bool // the operation is canceled if the node returns
	voidReason         string
}

// HasNodeReturned reports whether the node was unreachable when the operation began and has sent a heartbeat
// since. lastSeen is the time of its latest heartbeat.
func (x *FenceOperation) HasNodeReturned(lastSeen time.Time) bool {
	return x.nodeWasUnreachable && !lastSeen.Equal(x.heartbeatAtStart.At)
}

// heartbeatID identifies the latest heartbeat of a node.
type heartbeatID struct {
	At      time.Time // on the leader's boot-time clock; zero if none has arrived
	Process string    // the sending agent process
}

// fenceTracker tracks the fence operations of one leader. At most one is in progress.
type fenceTracker struct {
	statuses map[string]FenceStatus // by node
	current  *FenceOperation        // nil if no operation is in progress
	lastID   uint64
}

// reset discards the current operation and all results. It must be called before first use.
func (r *fenceTracker) reset() { r.statuses, r.current = map[string]FenceStatus{}, nil }

func (r *fenceTracker) isBusy() bool { return r.current != nil }

// begin starts an operation. The caller must commit it to the Raft log before using a device, which proves
// that the leader has quorum.
func (r *fenceTracker) begin(o FenceRequest, term uint64, h heartbeatID, silent bool) *FenceOperation {
	r.lastID++
	r.current = &FenceOperation{FenceRequest: o, ID: r.lastID, Term: term, heartbeatAtStart: h, nodeWasUnreachable: silent}
	view := r.statuses[o.Node]
	view.Running = true
	r.statuses[o.Node] = view
	return r.current
}

// lookup returns the operation with the given ID, or nil if it has ended or was discarded.
func (r *fenceTracker) lookup(run uint64) *FenceOperation {
	if r.current == nil || r.current.ID != run {
		return nil
	}
	return r.current
}

// authorize returns the operation if a device may now fence the node. If the node has returned, it cancels
// the operation and returns nil.
func (r *fenceTracker) authorize(run uint64, h heartbeatID) *FenceOperation {
	x := r.lookup(run)
	if x != nil && x.HasNodeReturned(h.At) {
		r.cancel(run)
		return nil
	}
	return x
}

// cancel ends an operation that did not try to stop the node, so that no backoff applies to the next one.
func (r *fenceTracker) cancel(run uint64) {
	if x := r.lookup(run); x != nil {
		view := r.statuses[x.Node]
		view.Running, view.Ended = false, time.Time{}
		r.statuses[x.Node], r.current = view, nil
	}
}

// confirm handles a device's confirmation that the node has stopped. The confirmation proves nothing about an
// agent process that appeared after the operation began. In that case confirm returns false and the reason.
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

// finish ends an operation. why is the reason for its failure, or "" if a device confirmed it.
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
