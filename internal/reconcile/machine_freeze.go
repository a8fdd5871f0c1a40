package reconcile

import (
	"errors"
	"fmt"

	"hacluster/internal/cluster"
	"hacluster/resources"
)

// freezeState is the state that the kernel reported last. During a freeze or a thaw, processes may be executing.
func (m *Machine) freezeState() resources.FreezeState {
	f := m.status.Freeze
	if m.doing == ActFreeze && !f.Active() {
		f.Since = m.leaseEnd
	}
	if m.doing == ActThaw && !f.Active() {
		f.Since = m.frozenSince
	}
	f.Confirmed = f.Confirmed && !m.isFreezingOrThawing()
	return f
}

func (m *Machine) isFrozen() bool { return m.freezeState().Active() }

func (m *Machine) isFreezingOrThawing() bool {
	return m.doing == ActFreeze || m.doing == ActThaw
}

// noteFreeze compares a new status with the previous one. The supervisor freezes and kills without informing the agent,
// so the consequences follow from the status and not from the agent's own actions.
func (m *Machine) noteFreeze(st resources.Status) {
	was, is := m.status.Freeze.Active(), st.Freeze.Active()
	switch {
	case is:
		m.frozenSince = st.Freeze.Since
	case was && st.Running:
		// Probe results and their timeouts from before the thaw describe the freeze, not the health of the service.
		ready := m.fold.HasComeUp()
		m.fold = m.fold.WithStart(m.now)
		if ready {
			m.fold = m.fold.WithStartCompleted()
		}
		m.out.Steps = append(m.out.Steps, cluster.Step{Kind: cluster.StepThawed, For: m.now.Sub(m.frozenSince)})
	case was: // it was killed while frozen, which is not a failure of the service
		m.expected, m.forgiven = false, true
	}
}

// killInstead replaces a freeze or a thaw that has failed with a kill.
func (m *Machine) killInstead(err error) {
	m.begin(Action{Kind: ActKill, Epoch: m.epoch, Step: cluster.StepNotFrozen,
		Reason: fmt.Sprintf("failed to %s it: %v", m.doing, err)})
	m.out.Reconcile = true
}

// finishFreezeOrThaw ends such an action with the status that was read after its call.
func (m *Machine) finishFreezeOrThaw(a StatusReceived) {
	kind, err := m.doing, m.err
	if kind == ActFreeze && a.Err != nil && !m.status.Freeze.Active() {
		m.killInstead(a.Err) // only the status shows under which lease the service was frozen first
		return
	}
	m.action = action{newest: m.newest}
	switch st := m.status; {
	case a.Query <= m.believed:
	case a.Err == nil:
		m.saw(a.Status)
	case errors.Is(err, resources.ErrNoLease): // nothing was thawed
	case kind == ActThaw:
		st.Freeze = resources.FreezeState{}
		m.saw(st)
	default:
		st.Freeze.Confirmed = true
		m.saw(st)
	}
	m.believed = max(m.believed, a.Query)
	m.out.Reconcile, m.out.Finished, m.out.Err = true, kind, err
	m.judge()
}

// frozenDetail explains the state "frozen" to administrators.
func (m *Machine) frozenDetail() string {
	return fmt.Sprintf("the lease expired; the service continues if the lease is renewed within %s (freeze_timeout), "+
		"and is killed otherwise", m.FreezeTimeout)
}
