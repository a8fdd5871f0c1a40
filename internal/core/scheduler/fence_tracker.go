package scheduler

import (
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// FenceStatus describes this leader's attempts to fence one node. It is not replicated and starts empty after
// each election, because a previous leader's result proves nothing now.
type FenceStatus struct {
	Running  bool            // an attempt is in progress
	Ended    time.Time       // when the latest attempt ended; zero if none has
	Failures int             // consecutive attempts that no device confirmed or that the node survived
	Epoch    uint64          // FenceRequest.Epoch of those attempts; 0 for manual requests
	Why      catalog.Message // the result of the latest attempt, without secrets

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
func (s FenceStatus) nextAttempt(epoch uint64) time.Time {
	if s.Ended.IsZero() {
		return time.Time{}
	}
	doublings := 0
	if s.Epoch == epoch {
		doublings = s.Failures - 1
	}
	return s.Ended.Add(backoff.Policy{Initial: initialFenceRetryDelay, Max: maxFenceRetryDelay}.Delay(doublings))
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
	voidReason         catalog.Message
}

// HasNodeReturned reports whether the node was unreachable when the operation began and has sent a heartbeat
// since. lastSeen is the time of its latest heartbeat.
func (op *FenceOperation) HasNodeReturned(lastSeen time.Time) bool {
	return op.nodeWasUnreachable && !lastSeen.Equal(op.heartbeatAtStart.At)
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
func (t *fenceTracker) reset() {
	t.statuses = map[string]FenceStatus{}
	t.current = nil
}

func (t *fenceTracker) isBusy() bool { return t.current != nil }

// begin starts an operation. The caller must commit it to the Raft log before using a device, which proves
// that the leader has quorum.
func (t *fenceTracker) begin(req FenceRequest, term uint64, h heartbeatID, unreachable bool) *FenceOperation {
	t.lastID++
	t.current = &FenceOperation{
		FenceRequest:       req,
		ID:                 t.lastID,
		Term:               term,
		heartbeatAtStart:   h,
		nodeWasUnreachable: unreachable,
	}
	status := t.statuses[req.Node]
	status.Running = true
	t.statuses[req.Node] = status
	return t.current
}

// lookup returns the operation with the given ID, or nil if it has ended or was discarded.
func (t *fenceTracker) lookup(id uint64) *FenceOperation {
	if t.current == nil || t.current.ID != id {
		return nil
	}
	return t.current
}

// authorize returns the operation if a device may now fence the node. If the node has returned, it cancels
// the operation and returns nil.
func (t *fenceTracker) authorize(id uint64, h heartbeatID) *FenceOperation {
	op := t.lookup(id)
	if op != nil && op.HasNodeReturned(h.At) {
		t.cancel(id)
		return nil
	}
	return op
}

// cancel ends an operation that did not try to stop the node, so that no backoff applies to the next one.
func (t *fenceTracker) cancel(id uint64) {
	if op := t.lookup(id); op != nil {
		status := t.statuses[op.Node]
		status.Running = false
		status.Ended = time.Time{}
		t.statuses[op.Node] = status
		t.current = nil
	}
}

// confirm handles a device's confirmation that the node has stopped. The confirmation proves nothing about an
// agent process that appeared after the operation began. In that case confirm returns false and the reason.
func (t *fenceTracker) confirm(id uint64, h heartbeatID, why string, now time.Time) (proven bool,
	voidReason catalog.Message) {
	op := t.lookup(id)
	if op == nil {
		return false, catalog.Message{}
	}
	if h.Process != op.heartbeatAtStart.Process {
		op.voidReason = catalog.New(catalog.FenceVoided, "node", op.Node)
		return false, op.voidReason
	}
	status := t.statuses[op.Node]
	status.ConfirmedAt = now
	status.Why = catalog.Quote(why)
	t.statuses[op.Node] = status
	return true, catalog.Message{}
}

// finish ends an operation. why is the reason for its failure, or "" if a device confirmed it.
func (t *fenceTracker) finish(id uint64, why string, now time.Time) {
	op := t.lookup(id)
	if op == nil || op.Action == cluster.FenceOn {
		t.cancel(id)
		return
	}
	status := t.statuses[op.Node]
	status.Running = false
	status.Ended = now
	epoch := op.Epoch
	if op.Manual {
		epoch = 0
	}
	if status.Epoch != epoch {
		status.Epoch = epoch
		status.Failures = 0
	}
	failure := op.voidReason
	if failure.IsZero() {
		failure = catalog.Quote(why)
	}
	if !failure.IsZero() {
		status.Failures++
		status.Why = failure
	} else {
		status.Failures = 0
	}
	t.statuses[op.Node] = status
	t.current = nil
}
