package reconcile

import (
	"errors"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// freezeState returns the freezer state that the kernel reported last. During a freeze or a thaw it is active but not
// confirmed, because processes may be executing.
func (m *Machine) freezeState() resources.FreezeState {
	state := m.observed.status.Freeze
	if m.op.kind == ActFreeze && !state.Active() {
		state.Since = m.op.leaseEnd
	}
	if m.op.kind == ActThaw && !state.Active() {
		state.Since = m.observed.frozenSince
	}
	state.Confirmed = state.Confirmed && !m.isFreezingOrThawing()
	return state
}

func (m *Machine) isFrozen() bool { return m.freezeState().Active() }

func (m *Machine) isFreezingOrThawing() bool { return m.op.kind == ActFreeze || m.op.kind == ActThaw }

// trackFreeze compares a new status with the previous one. The supervisor freezes and kills without informing the agent,
// so the consequences follow from the status and not from the agent's own actions.
func (m *Machine) trackFreeze(st resources.Status) {
	wasFrozen := m.observed.status.Freeze.Active()
	switch {
	case st.Freeze.Active():
		m.observed.frozenSince = st.Freeze.Since
	case wasFrozen && st.Running:
		// Probe results and their timeouts from before the thaw describe the freeze, not the health of the service.
		hadComeUp := m.probes.tracker.HasComeUp()
		m.probes.tracker = m.probes.tracker.WithStart(m.step.now)
		if hadComeUp {
			m.probes.tracker = m.probes.tracker.WithStartCompleted()
		}
		if m.op.kind != ActKill { // systemd may not have noticed yet that the frozen processes are dead.
			m.record(cluster.Step{Kind: cluster.StepThawed, For: m.step.now.Sub(m.observed.frozenSince)})
		}
	case wasFrozen:
		// The service was killed while it was frozen, which is not its own failure.
		m.observed.expectRunning = false
		m.observed.ignoreFailed = true
	}
}

// killInstead replaces a freeze or a thaw that has failed with a kill.
func (m *Machine) killInstead(err error) {
	m.beginOperation(Action{
		Kind:   ActKill,
		Epoch:  m.op.epoch,
		Step:   cluster.StepNotFrozen,
		Reason: catalog.New(catalog.ActionFreezerFailed, "operation", m.op.kind, "error", err),
	})
	m.step.effects.Reconcile = true
}

// finishFreezeOrThaw updates the status after such an operation. If the final query has failed, it relies on the result
// of the driver call.
func (m *Machine) finishFreezeOrThaw(op operation, reply StatusReceived) {
	if reply.Query <= m.observed.appliedQuery {
		return
	}
	st := m.observed.status
	switch {
	case reply.Err == nil:
		st = reply.Status
	case errors.Is(op.err, resources.ErrNoLease):
		return // Nothing was thawed.
	case op.kind == ActThaw:
		st.Freeze = resources.FreezeState{}
	default:
		st.Freeze.Confirmed = true
	}
	m.applyStatus(st)
}
