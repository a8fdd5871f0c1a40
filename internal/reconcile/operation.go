package reconcile

import (
	"errors"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/resources"
)

// killRetry is the pause after a kill that could not be proven.
const killRetry = time.Second

// action is the action in progress, with its calls of the driver.
type action struct {
	doing   ActionKind // empty: nothing
	epoch   uint64
	calls   []uint64  // in progress, also those of replaced actions
	newest  uint64    // number of the newest call
	call    uint64    // the one that this action waits for; 0: none
	called  bool      // its first call has been made
	killing bool      // its newest call is a kill
	again   bool      // the kill must be repeated: a replaced call may have had its effect after it
	pause   time.Time // nothing before then
	err     error     // of its newest call
	confirm uint64    // the question whose answer ends it; 0: it is not that far

	leaseEnd time.Time // as in reconcile.Action
}

// begin starts an action unless it is already in progress. A stop ends a start, a kill ends both.
func (m *Machine) begin(a Action) {
	if m.doing == ActKill || m.doing == a.Kind || m.doing == ActStop && a.Kind == ActStart {
		return
	}
	m.out.Accepted, m.out.Cancel = true, len(m.calls) > 0
	m.action = action{doing: a.Kind, epoch: a.Epoch, leaseEnd: a.LeaseEnd, calls: m.calls, newest: m.newest}
	if a.Step != "" {
		m.escalate(a.Step, a.Reason)
	}
	switch a.Kind {
	case ActStart:
		m.failure, m.blocked, m.forgiven, m.sign = "", "", false, time.Time{}
		m.outage.anew, m.launch = false, launch{begun: m.now}
		//safeguard:test-restart-counted
		if a.Restart && !m.test {
			m.restarts = append(m.restarts, m.now)
		}
		m.test = false
	case ActStop:
		m.Needed = m.Needed && (!m.leased || !m.outage.since.IsZero())
	case ActFreeze: // it does not wait for a thaw that it replaces: the driver orders the two
		m.make(ActFreeze)
		return
	case ActKill:
		// At once, and again when the replaced calls have ended: a start may have finished in between.
		//safeguard:kill-once
		m.again = len(m.calls) > 0
		m.make(ActKill)
		return
	}
	m.proceed()
}

// make has a call made.
func (m *Machine) make(kind ActionKind) {
	m.newest++
	m.call, m.called, m.killing = m.newest, true, kind == ActKill
	m.calls = append(m.calls, m.newest)
	m.out.Call = Call{Number: m.newest, Kind: kind, Epoch: m.epoch, LeaseEnd: m.leaseEnd,
		AfterFailedStop: kind == ActKill && m.doing == ActStop}
}

// proceed takes the next step of the action, if it can be taken now.
func (m *Machine) proceed() {
	switch {
	case m.doing == "" || m.call != 0 || m.confirm != 0:
	case m.now.Before(m.pause):
		m.out.Wake = m.pause
	case len(m.calls) > 0: // the replaced ones end soon
	//safeguard:start-after-lease
	case m.doing == ActStart && !m.called && m.RunOn == cluster.RunOnOwner && !m.leased:
		// this process may have been paused since the decision
		m.called, m.err = true, resources.ErrNoLease
		m.proceed()
	case !m.called:
		m.make(m.doing)
	case m.again:
		m.again = false
		m.make(ActKill)
	default:
		m.confirm = m.NextQuery()
		m.out.Query = m.confirm
	}
}

// ended handles the end of a call.
func (m *Machine) ended(e CallReturned) {
	m.calls = slices.DeleteFunc(m.calls, func(n uint64) bool { return n == e.Call })
	if e.Call == m.call {
		m.call, m.err = 0, e.Err
		switch {
		case e.Err == nil || m.doing == ActStart:
		case m.doing == ActThaw && errors.Is(e.Err, resources.ErrNoLease):
		case m.isFreezingOrThawing():
			//safeguard:freeze-believed
			m.killInstead(e.Err)
			return
		//safeguard:stop-believed 6 lines
		case m.doing == ActStop && !m.killing:
			if m.blocked == "" {
				m.escalate(cluster.StepKill, e.Err.Error())
			}
			m.make(ActKill)
			return
		default:
			m.unproven(e.Err)
		}
	}
	m.proceed()
}

// unproven reports a kill that cannot be proven as soon as that is known. It may be tried again after a pause.
func (m *Machine) unproven(err error) {
	if m.blocked == "" { // the attempts that follow are the same step
		m.escalate(cluster.StepBlocked, err.Error())
	}
	m.blocked, m.pause, m.out.Reconcile = "cannot be proven stopped: "+err.Error(), m.now.Add(killRetry), true
}

// confirms reports whether an answer shows the result of the action: it was asked for after the last call.
func (a *action) confirms(r StatusReceived) bool {
	return a.confirm != 0 && (r.Query == a.confirm || r.Query > a.confirm && r.Err == nil)
}

// finish ends the action.
func (m *Machine) finish(a StatusReceived) {
	if m.isFreezingOrThawing() {
		m.finishFreezeOrThaw(a)
		return
	}
	kind, err := m.doing, m.err
	m.action = action{newest: m.newest}
	switch {
	case a.Err == nil && a.Query > m.believed:
		m.saw(a.Status)
	case a.Err != nil && err == nil: // the driver has confirmed the goal, and no answer contradicts it
		m.saw(resources.Status{Running: kind == ActStart})
	case a.Err != nil && kind == ActStart:
		// it may have happened all the same: earlier knowledge is void
		//safeguard:failed-start-stopped
		m.known = false
	}
	m.believed = max(m.believed, a.Query)
	switch {
	case kind == ActStart && err == nil:
		m.expected, m.used = true, false
		m.fold = m.fold.WithStart(m.now)
	case kind == ActStart && errors.Is(err, resources.ErrNoLease):
	case kind == ActStart:
		m.fail("start: " + err.Error())
	case err == nil:
		if m.blocked != "" {
			m.escalate(cluster.StepCleared, "a later attempt succeeded")
		}
		m.expected, m.blocked = false, ""
		if kind == ActStop {
			m.failure = ""
		}
		m.status.Failed, m.forgiven = false, true
	}
	m.out.Reconcile, m.out.Finished, m.out.Err = true, kind, err
	m.judge()
}

// escalate notes a step after a stop that did not succeed.
func (m *moment) escalate(kind cluster.StepKind, why string) {
	m.out.Steps = append(m.out.Steps, cluster.Step{Kind: kind, Why: why})
}

// IsLiveService reports whether the resource is a running service that has neither crashed nor survived an earlier kill,
// and whether it counts as failed nevertheless, for example because it hangs.
func (m *Machine) IsLiveService() (alive, failed bool) {
	return !m.Address && m.status.Running && !m.status.Failed && m.blocked == "", m.failure != ""
}
