package reconcile

import (
	"errors"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// killRetryDelay is the delay after a kill that could not be confirmed.
const killRetryDelay = time.Second

// operation is the progress of an action. It normally waits for the calls of the action that it has interrupted, makes
// its own driver call, and finishes with a status query that confirms the result.
type operation struct {
	kind     ActionKind // empty if no action is in progress
	epoch    uint64
	leaseEnd time.Time
	began    time.Time

	withoutSuccess bool // see Resource.StopsWithoutSuccess
	isCutting      bool // see Resource.IsCutting

	called      bool      // the first driver call has been made
	awaitedCall uint64    // the call that has to return next, or 0
	killing     bool      // the latest call is a kill
	err         error     // the result of the latest call
	repeatKill  bool      // an interrupted call may take effect after the first kill
	notBefore   time.Time // the operation pauses until then
	finalQuery  uint64    // the status query that finishes the operation, or 0 if it has not been sent
}

func (op *operation) isIdle() bool { return op.kind == "" }

// yieldsTo reports whether a new action replaces the operation.
func (op *operation) yieldsTo(kind ActionKind) bool {
	switch op.kind {
	case kind, ActKill:
		return false
	case ActStop:
		return kind != ActStart
	}
	return true
}

// isFinishedBy reports whether reply is the result of the final query, or a successful result of a later one.
func (op *operation) isFinishedBy(reply StatusReceived) bool {
	if op.finalQuery == 0 {
		return false
	}
	return reply.Query == op.finalQuery || (reply.Query > op.finalQuery && reply.Err == nil)
}

// beginOperation starts an action, unless the current operation takes precedence.
func (m *Machine) beginOperation(action Action) {
	if !m.op.yieldsTo(action.Kind) {
		return
	}
	m.step.effects.Accepted = true
	m.step.effects.Cancel = len(m.pendingCalls) > 0
	m.op = operation{kind: action.Kind, epoch: action.Epoch, leaseEnd: action.LeaseEnd, began: m.step.now}
	m.op.isCutting = m.observed.mayHaveClients && (action.Kind == ActKill || action.SkipsRequests)
	if action.Step != "" {
		m.record(cluster.Step{Kind: action.Step, Why: action.Reason})
	}
	switch action.Kind {
	case ActStart:
		m.resetForStart(action.Restart)
	case ActStop:
		m.op.withoutSuccess = m.failure.awaitsFirstSuccess && m.reportedState == cluster.StateOnline
		if isDeliberate := m.step.leased && !m.hasFailed() && m.failure.firstSymptom.IsZero(); isDeliberate {
			m.needed = false
		}
	case ActFreeze:
		// A freeze does not wait for an interrupted thaw, because the driver serializes the two.
		m.callDriver(ActFreeze)
		return
	case ActKill:
		// Kill now, and again after the interrupted calls have returned: a start may complete in between (S2).
		//safeguard:kill-once
		m.op.repeatKill = len(m.pendingCalls) > 0
		m.callDriver(ActKill)
		return
	}
	m.advanceOperation()
}

// resetForStart forgets the previous run. A restart counts toward the limit unless the failure was injected as a test.
func (m *Machine) resetForStart(isRestart bool) {
	if isRestart && !m.failure.isInjected() {
		m.failure.restarts = append(m.failure.restarts, m.step.now)
	}
	m.failure.reason = catalog.Message{}
	m.failure.symptom = ""
	m.failure.awaitsFirstSuccess = !m.cfg.Policy.Address
	m.failure.firstSymptom = time.Time{}
	m.observed.ignoreFailed = false
	m.killError = catalog.Message{}
}

// callDriver adds a driver call to the effects of the current step.
func (m *Machine) callDriver(kind ActionKind) {
	m.lastCall++
	m.pendingCalls = append(m.pendingCalls, m.lastCall)
	m.op.awaitedCall = m.lastCall
	m.op.called = true
	m.op.killing = kind == ActKill
	m.step.effects.Call = Call{
		Number:          m.lastCall,
		Kind:            kind,
		Epoch:           m.op.epoch,
		LeaseEnd:        m.op.leaseEnd,
		AfterFailedStop: kind == ActKill && m.op.kind == ActStop,
	}
}

// advanceOperation takes the next step of the operation, unless it is waiting for something.
func (m *Machine) advanceOperation() {
	if m.op.isIdle() || m.op.awaitedCall != 0 || m.op.finalQuery != 0 {
		return
	}
	//safeguard:start-after-lease
	needsLease := m.op.kind == ActStart && m.cfg.Policy.RunOn == cluster.RunOnOwner
	switch {
	case m.step.now.Before(m.op.notBefore):
		m.step.effects.Wake = m.op.notBefore
	case len(m.pendingCalls) > 0:
		// The interrupted calls have been canceled and will return soon.
	case !m.op.called && needsLease && !m.step.leased:
		// The lease has expired since the start was planned, perhaps because this process was paused (S2).
		m.op.called = true
		m.op.err = resources.ErrNoLease
		m.advanceOperation()
	case !m.op.called:
		m.callDriver(m.op.kind)
	case m.op.repeatKill:
		m.op.repeatKill = false
		m.callDriver(ActKill)
	default:
		m.op.finalQuery = m.NextQuery()
		m.step.effects.Query = m.op.finalQuery
	}
}

func (m *Machine) handleCallReturned(e CallReturned) {
	m.pendingCalls = slices.DeleteFunc(m.pendingCalls, func(call uint64) bool { return call == e.Call })
	if e.Call == m.op.awaitedCall {
		m.op.awaitedCall = 0
		m.op.err = e.Err
		if e.Err != nil {
			m.escalate(e.Err)
		}
	}
	m.advanceOperation()
}

// escalate reacts to a failed driver call of the current operation.
func (m *Machine) escalate(err error) {
	switch {
	case m.op.kind == ActStart:
		// finishStart marks the resource as failed.
	case m.op.kind == ActThaw && errors.Is(err, resources.ErrNoLease):
		// The service is still frozen and can wait for the next lease.
	case m.isFreezingOrThawing():
		//safeguard:freeze-believed
		m.killInstead(err)
	case m.op.kind == ActStop && !m.op.killing:
		m.recordEscalation(cluster.StepKill, err)
		//safeguard:stop-believed
		m.callDriver(ActKill)
	default:
		// Even the kill has failed. Report that immediately, but delay the next attempt.
		m.recordEscalation(cluster.StepBlocked, err)
		m.killError = catalog.New(catalog.StopUnconfirmed, "error", err)
		m.op.notBefore = m.step.now.Add(killRetryDelay)
		m.step.effects.Reconcile = true
	}
}

// recordEscalation records only the first attempt to stop a blocked resource, so that retries do not fill the history.
func (m *Machine) recordEscalation(kind cluster.StepKind, err error) {
	if m.killError.IsZero() {
		m.record(cluster.Step{Kind: kind, Why: catalog.Quote(err.Error())})
	}
}

// finishOperation ends the operation with the status that was queried after its last driver call.
func (m *Machine) finishOperation(reply StatusReceived) {
	op := m.op
	if op.kind == ActFreeze && reply.Err != nil && !m.observed.status.Freeze.Active() {
		m.killInstead(reply.Err) // Only the status shows under which lease the service was frozen first.
		return
	}
	m.op = operation{}
	switch op.kind {
	case ActFreeze, ActThaw:
		m.finishFreezeOrThaw(op, reply)
	case ActStart:
		m.applyFinalStatus(op, reply)
		m.finishStart(op)
	default:
		m.applyFinalStatus(op, reply)
		m.finishStopOrKill(op)
	}
	m.observed.appliedQuery = max(m.observed.appliedQuery, reply.Query)
	m.step.effects.Reconcile = true
	m.step.effects.Finished = op.kind
	m.step.effects.Err = op.err
	m.detectFailure()
}

// applyFinalStatus updates the status after a start, a stop or a kill, even if the final query has failed.
func (m *Machine) applyFinalStatus(op operation, reply StatusReceived) {
	switch {
	case reply.Err == nil:
		if reply.Query > m.observed.appliedQuery {
			m.applyStatus(reply.Status)
		}
	case op.err == nil:
		// The driver has confirmed the goal, and no status contradicts it.
		m.applyStatus(resources.Status{Running: op.kind == ActStart})
	case op.kind == ActStart:
		// A failed start may have left the resource running, so the earlier status is worthless (S2).
		//safeguard:failed-start-stopped
		m.observed.known = false
	}
}

// timeoutError is implemented by context.DeadlineExceeded, which this package must not import.
type timeoutError interface {
	error
	Timeout() bool
}

func (m *Machine) finishStart(op operation) {
	err := op.err
	timeout, mayBeTimeout := errors.AsType[timeoutError](err)
	switch {
	case err == nil:
		m.failure.awaitsFirstSuccess = m.failure.awaitsFirstSuccess && m.hasProbes()
		m.observed.expectRunning = true
		m.observed.mayHaveClients = false
		m.probes.tracker = m.probes.tracker.WithStart(m.step.now)
	case errors.Is(err, resources.ErrNoLease):
		// A missing lease is not a failure of the resource.
	case mayBeTimeout && timeout.Timeout() && m.step.now.Sub(op.began) >= m.cfg.Policy.PendingTimeout:
		m.markFailed(catalog.New(catalog.StartTimedOut, "error", err))
		m.failure.hasUsedLongStart = m.isStartExtended()
	default:
		m.markFailed(catalog.New(catalog.StartFailed, "error", err))
	}
}

func (m *Machine) finishStopOrKill(op operation) {
	if op.err != nil {
		return
	}
	if op.isCutting {
		m.failure.cutAt = m.step.now
	}
	if !m.killError.IsZero() {
		m.record(cluster.Step{Kind: cluster.StepCleared})
		m.killError = catalog.Message{}
	}
	if op.kind == ActStop { // After a kill the resource stays failed, so that the restart limits apply.
		m.failure.reason = catalog.Message{}
	}
	m.observed.expectRunning = false
	m.observed.acknowledgeFailed()
}
