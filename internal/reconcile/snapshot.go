package reconcile

import (
	"fmt"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
)

// TakeSnapshot returns the state of the resource at now. The Machine remembers what it has reported, because later
// snapshots depend on that: since when the state has been the same, and whether the resource was online or ready.
func (m *Machine) TakeSnapshot(now time.Time) Resource {
	snap := m.buildSnapshot(now)
	if snap.State != m.reportedState {
		m.reportedState = snap.State
		m.reportedSince = now
	}
	snap.Since = m.reportedSince
	if snap.State == cluster.StateOnline {
		m.observed.mayHaveClients = true
	}
	m.probes.wasReady = snap.Ready
	return snap
}

func (m *Machine) buildSnapshot(now time.Time) Resource {
	st := &m.observed.status
	healthStatus, healthReason := m.Health(now)
	snap := Resource{
		State:           m.state(healthStatus),
		Action:          m.op.kind,
		Running:         m.observed.mayBeRunning(),
		Changing:        st.Pending || st.Leftovers,
		Freeze:          m.freezeState(),
		StoppedManually: st.ManualStop && !m.manualStopOverridden && m.op.isIdle(),
		Restarting:      st.Restarting,
		Blocked:         m.killError,
		Ineligible:      st.Ineligible,
		Unmanaged:       st.Unmanaged,
		Proven:          m.probes.proven,
		Failure:         m.failure.reason,
		FailedAt:        m.failure.at,
		Restarts:        m.failure.restarts,
		Down:            m.outage.recorded,
	}
	if m.hasFailed() && m.failure.injected {
		snap.Cause = cluster.CauseTest
	}
	// A resource is not started before its status is known, so its group must not move here. The exception is a
	// resource with dependencies: one of them may be the disk that holds its status script.
	if m.observed.queryError != "" && snap.State == cluster.StateInitializing && m.cfg.Policy.DependsOn == nil {
		snap.Ineligible = m.observed.queryError
	}
	m.addHealth(&snap, healthStatus, healthReason)
	snap.Detail = m.detail(&snap, healthStatus, healthReason) + m.logReference(&snap)
	return snap
}

// state combines the action in progress, the operating system's status and the health status.
func (m *Machine) state(healthStatus health.Status) cluster.ResourceState {
	starting := m.observed.status.Running && healthStatus == health.Starting
	switch {
	case m.isFreezingOrThawing():
		return cluster.StateFrozen
	case m.op.kind == ActStart:
		return cluster.StateOnlinePending
	case m.op.kind == ActKill && m.hasFailed():
		return cluster.StateFailed // The leader must not have to wait for the kill to learn of the failure.
	case !m.op.isIdle():
		return cluster.StateOfflinePending
	case m.hasFailed():
		return cluster.StateFailed
	case m.isFrozen():
		return cluster.StateFrozen
	case !m.observed.known:
		return cluster.StateInitializing
	//safeguard:adopted-is-pending
	case starting && m.observed.mayHaveClients:
		// The service may be handling requests already. Its dependents may keep running (L3), but must not start.
		return cluster.StateUnknown
	case starting, m.observed.status.Pending:
		return cluster.StateOnlinePending
	case m.observed.status.Running:
		return cluster.StateOnline
	}
	return cluster.StateOffline
}

// addHealth fills in the fields of snap that the probes determine.
func (m *Machine) addHealth(snap *Resource, status health.Status, reason string) {
	tracker := &m.probes.tracker
	if m.observed.status.Running && m.hasProbes() && !m.isFrozen() {
		snap.Health = string(status)
		snap.WrongResponse = status == health.Unhealthy && tracker.IsDownWithErrors()
	}
	if snap.State == cluster.StateUnknown && tracker.HasFailedSinceStart() {
		snap.Unhealthy = reason
	}
	if snap.State != cluster.StateOnline {
		return
	}
	if !m.hasProbes() {
		status = health.Healthy
	}
	switch status {
	case health.Healthy:
		snap.Healthy = true
		snap.Ready = true
	case health.Unknown:
		snap.Ready = m.probes.wasReady // While the probes cannot run, their last result is the best guess.
	case health.Degraded, health.Failing:
		snap.Ready = tracker.AllProbesHavePassed()
	case health.Unhealthy, health.Hung:
		if !tracker.IsRecovering() {
			snap.Unhealthy = string(status) + ": " + reason
		}
	}
}

// detail returns the most important thing that an administrator has to know about the resource.
func (m *Machine) detail(snap *Resource, healthStatus health.Status, healthReason string) string {
	st := &m.observed.status
	switch {
	case m.killError != "":
		return "blocked: a human is needed: " + m.killError
	case m.observed.queryError != "":
		return m.observed.queryError
	case snap.StoppedManually && !st.Pending:
		if st.Ineligible != "" {
			return cluster.StoppedManuallyPrefix + st.Ineligible + "; then " + m.cfg.ResumeHint
		}
		return cluster.StoppedManuallyPrefix + m.cfg.ResumeHint
	case snap.Health != "" && healthStatus != health.Healthy && !m.hasFailed():
		return healthReason
	case snap.State == cluster.StateFrozen:
		return fmt.Sprintf("the lease expired; the service continues if the lease is renewed within %s (freeze_timeout), "+
			"and is killed otherwise", m.cfg.Policy.FreezeTimeout)
	case snap.State == cluster.StateFailed:
		return m.failure.reason
	}
	return st.Detail
}

// logReference returns the end of the detail of a failed or unhealthy resource: where its log is and what it says.
func (m *Machine) logReference(snap *Resource) string {
	failed := snap.State == cluster.StateFailed
	var text string
	if m.cfg.LogHint != "" && (failed || snap.Unhealthy != "") {
		text = "; its log there: " + m.cfg.LogHint
	}
	if failed && m.failure.logLines != "" {
		text += ", which says: " + m.failure.logLines
	}
	return text
}
