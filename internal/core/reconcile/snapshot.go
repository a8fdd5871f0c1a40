package reconcile

import (
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// TakeSnapshot returns the state of the resource at now. The Machine remembers what it has reported, because later
// snapshots depend on that: since when the state has been the same, and whether the resource was online or ready.
func (m *Machine) TakeSnapshot(now time.Time) Resource {
	probes := m.Health(now)
	snap := m.buildSnapshot(probes, now)
	if snap.State != m.reportedState {
		m.reportedState = snap.State
		m.reportedSince = now
	}
	snap.Since = m.reportedSince
	snap.Checks = m.checks
	if snap.State == cluster.StateOnline {
		m.observed.mayHaveClients = true
	}
	m.probes.wasReady = snap.Ready
	m.restartOrdered = m.restartOrdered && snap.State == cluster.StateOnline && len(snap.FailedProbes) > 0
	snap.RestartOrdered = m.restartOrdered

	isStarting := snap.State == cluster.StateOnlinePending || snap.State == cluster.StateUnknown
	isRestarting := m.op.isIdle() && (snap.Restarting || isStarting && !snap.StoppedManually)
	m.observed.restartedExternally = m.observed.restartedExternally && isRestarting
	snap.RestartedExternally = m.observed.restartedExternally

	m.timeStart(&snap, probes, now)
	m.addLongStart(&snap, now)
	snap.Detail = m.detail(&snap, probes)
	if !snap.Detail.IsZero() {
		snap.Detail = snap.Detail.With(m.logReferences(&snap)...)
	}
	return snap
}

func (m *Machine) buildSnapshot(probes health.Assessment, now time.Time) Resource {
	st := &m.observed.status
	snap := Resource{
		State:           m.state(probes.Health),
		Action:          m.op.kind,
		Running:         m.observed.mayBeRunning(),
		Changing:        st.Pending || st.Leftovers,
		Freeze:          m.freezeState(),
		StoppedManually: st.ManualStop && !m.manualStopOverridden && m.op.isIdle(),
		Restarting:      st.Restarting,
		Deploying:       st.Deploying,
		Blocked:         m.killError,
		Ineligible:      st.Ineligible,
		Unmanaged:       st.Unmanaged,
		PortTaken:       st.PortTaken,
		Proven:          m.probes.proven,
		Deployed:        m.deployed,
		Failure:         m.failure.reason,
		FailedAt:        m.failure.at,
		Restarts:        m.failure.restarts,
		FirstSymptom:    m.failure.firstSymptom,
		IsCutting:       m.op.isCutting,
		CutAt:           m.failure.cutAt,
		HasWorked:       !m.failure.awaitsFirstSuccess,

		StopsWithoutSuccess: m.op.withoutSuccess,
	}
	// A resource is not started before its status is known, so its group must not move here. The exception is a
	// resource with dependencies: one of them may be the disk that holds its status script.
	if m.observed.queryError != "" && snap.State == cluster.StateInitializing && m.cfg.Policy.DependsOn == nil {
		snap.Ineligible = m.observed.queryError
	}
	m.addHealth(&snap, probes)
	if snap.State == cluster.StateOnline {
		snap.FailedParts, snap.UnconfirmedProbes = m.failedParts(), m.probes.tracker.UnconfirmedProbes()
		snap.LostApplications = m.lostApplications()
		m.addSilence(&snap, now)

		// An application that was removed on purpose neither explains nor excuses the failure of another one.
		isUnrelated := st.ApplicationMissing && m.probes.tracker.FailsOnlyElsewhere(resources.WithoutVersion(st.Redeploying))
		if !isUnrelated {
			snap.Redeploying, snap.ApplicationMissing = catalog.ValidText(st.Redeploying), st.ApplicationMissing
		}
		snap.SessionError, snap.FailsToDecrypt = catalog.ValidText(st.SessionError), st.FailsToDecrypt
	}
	if m.observed.keepsFailing {
		snap.FailedCheck = catalog.New(catalog.CheckStatusFails, "error", m.observed.queryError)
	}
	return snap
}

// state combines the action in progress, the operating system's status and the health status.
func (m *Machine) state(probed cluster.Health) cluster.ResourceState {
	starting := m.observed.status.Running && probed == cluster.HealthStarting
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
func (m *Machine) addHealth(snap *Resource, probes health.Assessment) {
	// During a start, the results are still those of the previous run.
	if m.IsRunning() && m.hasProbes() && m.op.kind != ActStart {
		snap.Health, snap.Symptom, snap.Doubt = probes.Health, probes.Symptom, probes.Doubt
		snap.FailedProbes, snap.SuspectProbes = probes.FailedProbes, probes.SuspectProbes
		snap.FailsSinceStart = !m.probes.tracker.HaveAllPassed(probes.FailedProbes)
	}

	// A service that had clients, and is starting although this agent did not start it, must have crashed.
	if snap.Health == cluster.HealthStarting && m.needed && m.observed.mayHaveClients && len(snap.FailedProbes) > 0 {
		snap.Health, snap.Symptom = cluster.HealthFailing, cluster.SymptomErrors
	}
	if m.hasFailed() {
		snap.Symptom, snap.Doubt = m.failure.symptom, ""
	}

	// While the probes cannot run, their last result is the best guess.
	staysReady := probes.Health == cluster.HealthUnknown && m.probes.wasReady && !probes.InDoubt
	snap.Ready = snap.State == cluster.StateOnline && (probes.Serves || staysReady || !m.hasProbes())
}

// detail returns the most important thing that an administrator has to know about the resource.
func (m *Machine) detail(snap *Resource, probes health.Assessment) catalog.Message {
	st := &m.observed.status
	switch {
	case !m.killError.IsZero():
		return m.killError
	case m.observed.queryError != "":
		return catalog.Quote(m.observed.queryError)
	case snap.StoppedManually && !st.Pending:
		return catalog.New(catalog.ManuallyStopped, "resource", m.cfg.Policy.Name, "obstacle", st.Ineligible,
			"command", m.cfg.StartCommand)
	case snap.Health != "" && !probes.AllPass() && !m.hasFailed():
		if (snap.Health.IsDown() || snap.OverdueAfter > 0) && probes.Health == cluster.HealthStarting {
			probes.Reason = m.probes.tracker.AwaitedProbes()
		}
		if len(st.FailedDeployments)+len(st.FailedConnectors) > 0 {
			return m.describeLoggedFailures().With(catalog.Quote(probes.Reason))
		}
		return catalog.Quote(probes.Reason)
	case snap.State == cluster.StateFrozen:
		return catalog.New(catalog.Frozen, "timeout", m.cfg.Policy.FreezeTimeout)
	case snap.State == cluster.StateFailed:
		return m.failure.reason
	}
	return catalog.Quote(st.Detail)
}

// logReferences returns where the log of a failed or unhealthy resource is, and what it says.
func (m *Machine) logReferences(snap *Resource) []catalog.Message {
	failed, isOverdue := snap.State == cluster.StateFailed, snap.OverdueAfter > 0
	var references []catalog.Message
	if len(snap.FailedProbes)+len(snap.UnconfirmedProbes) > 0 && !failed || isOverdue {
		references = append(references, m.quoteException(snap.Symptom))
	}
	if m.cfg.LogHint != "" && (failed || isOverdue || snap.Health.IsDown()) {
		references = append(references, catalog.New(catalog.LogLocation, "location", m.cfg.LogHint))
	}
	return references
}
