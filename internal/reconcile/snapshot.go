package reconcile

import (
	"time"

	"hacluster/health"
	"hacluster/internal/catalog"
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
	m.restartOrdered = m.restartOrdered && snap.State == cluster.StateOnline && len(snap.FailedProbes) > 0
	snap.RestartOrdered = m.restartOrdered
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
		FirstSymptom:    m.failure.firstSymptom,
		HasWorked:       !m.failure.awaitsFirstSuccess,
	}
	// A resource is not started before its status is known, so its group must not move here. The exception is a
	// resource with dependencies: one of them may be the disk that holds its status script.
	if m.observed.queryError != "" && snap.State == cluster.StateInitializing && m.cfg.Policy.DependsOn == nil {
		snap.Ineligible = m.observed.queryError
	}
	m.addHealth(&snap, healthStatus, now)
	if m.hasFailed() && m.failure.injected {
		snap.Symptom = cluster.SymptomInjected
	}
	if m.observed.keepsFailing {
		snap.FailedCheck = catalog.New(catalog.CheckStatusFails, "error", m.observed.queryError)
	}
	snap.Detail = m.detail(&snap, healthStatus, healthReason)
	if !snap.Detail.IsZero() {
		snap.Detail = snap.Detail.With(m.logReferences(&snap)...)
	}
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
func (m *Machine) addHealth(snap *Resource, status health.Status, now time.Time) {
	tracker := &m.probes.tracker
	if m.observed.status.Running && m.hasProbes() && !m.isFrozen() {
		snap.FailedProbes, snap.SuspectProbes = tracker.FailedProbes()
		switch {
		case status == health.Unknown:
			snap.Health = cluster.HealthUnknown
		case status == health.Starting && !m.isStartFailing(status, now):
			snap.Health = cluster.HealthStarting
		case isPassing(status), status == health.Failing:
			snap.Health = cluster.HealthHealthy
		case m.onlyUnprovenProbesFail(status):
			snap.Health, snap.Symptom = cluster.HealthImpaired, cluster.SymptomUnproven
		case tracker.IsRecovering():
			snap.Health, snap.Symptom = cluster.HealthImpaired, cluster.SymptomRecovering
		case status == health.Hung, status == health.Dead:
			snap.Health, snap.Symptom = cluster.HealthDead, cluster.SymptomHung
		default:
			snap.Health, snap.Symptom = cluster.HealthFailing, cluster.SymptomErrors
		}
	}
	if snap.State != cluster.StateOnline {
		return
	}
	if !m.hasProbes() {
		status = health.Healthy
	}
	switch status {
	case health.Healthy:
		snap.Ready = true
	case health.Unknown:
		snap.Ready = m.probes.wasReady // While the probes cannot run, their last result is the best guess.
	case health.Degraded, health.Failing:
		snap.Ready = tracker.AllProbesHavePassed()
	}
}

// detail returns the most important thing that an administrator has to know about the resource.
func (m *Machine) detail(snap *Resource, healthStatus health.Status, healthReason string) catalog.Message {
	st := &m.observed.status
	switch {
	case !m.killError.IsZero():
		return m.killError
	case m.observed.queryError != "":
		return catalog.Quote(m.observed.queryError)
	case snap.StoppedManually && !st.Pending:
		return catalog.New(catalog.ManuallyStopped, "resource", m.cfg.Policy.Name, "obstacle", st.Ineligible,
			"command", m.cfg.StartCommand)
	case snap.Health != "" && healthStatus != health.Healthy && !m.hasFailed():
		if snap.Health.IsDown() && healthStatus == health.Starting {
			healthReason = m.probes.tracker.AwaitedProbes()
		}
		if st.Problem != "" {
			return catalog.Quote(healthReason).With(catalog.Quote(st.Problem))
		}
		return catalog.Quote(healthReason)
	case snap.State == cluster.StateFrozen:
		return catalog.New(catalog.Frozen, "timeout", m.cfg.Policy.FreezeTimeout)
	case snap.State == cluster.StateFailed:
		return m.failure.reason
	}
	return catalog.Quote(st.Detail)
}

// logReferences returns where the log of a failed or unhealthy resource is, and its last lines.
func (m *Machine) logReferences(snap *Resource) []catalog.Message {
	failed := snap.State == cluster.StateFailed
	var references []catalog.Message
	if m.cfg.LogHint != "" && (failed || snap.Health.IsDown()) {
		references = append(references, catalog.New(catalog.LogLocation, "location", m.cfg.LogHint))
	}
	if failed && m.failure.logLines != "" {
		references = append(references, catalog.New(catalog.LogLines, "lines", m.failure.logLines))
	}
	return references
}
