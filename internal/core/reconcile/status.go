package reconcile

import (
	"cmp"
	"fmt"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

// startTimeTolerance is how much two reports of the same start time may differ after conversion from systemd's clock.
const startTimeTolerance = 100 * time.Millisecond

// osStatus is what the operating system has reported about the resource, and what follows from the sequence of reports.
type osStatus struct {
	status resources.Status
	known  bool // status is valid

	lastQuery    uint64    // number of the latest query that was sent
	appliedQuery uint64    // replies up to this number are outdated
	queryError   string    // why the latest query failed
	failingSince time.Time // when the first of the consecutive failed queries ended
	keepsFailing bool      // the queries have failed for statusFailureTolerance

	pendingSince time.Time // start or latest progress of a start or stop that the agent did not initiate
	frozenSince  time.Time // start of the latest freeze

	expectRunning  bool // the resource was seen running and has not been stopped on purpose
	mayHaveClients bool // the current run has been online, or was not started by this Machine
	ignoreFailed   bool // the operating system still reports a failure that has been handled

	restartedExternally bool // see Resource.RestartedExternally
}

// acknowledgeFailed ignores the Failed flag until the operating system resets it.
func (o *osStatus) acknowledgeFailed() {
	o.status.Failed = false
	o.ignoreFailed = true
}

// mayBeRunning reports whether any part of the resource may exist, even if it handles no requests.
func (o *osStatus) mayBeRunning() bool {
	//safeguard:unknown-is-offline
	if !o.known {
		return true
	}
	return o.status.Running || o.status.Pending || o.status.Leftovers
}

// isDeploying reports whether the service is starting and shows progress, as Tomcat does while it deploys applications.
func (o *osStatus) isDeploying() bool { return o.status.Pending && !o.status.Progress.IsZero() }

// NextQuery returns the number for a status query that begins now. The number lets the Machine discard late replies.
func (m *Machine) NextQuery() uint64 {
	m.observed.lastQuery++
	return m.observed.lastQuery
}

func (m *Machine) handleStatus(reply StatusReceived) {
	if m.op.isFinishedBy(reply) {
		m.finishOperation(reply)
		return
	}
	switch {
	case reply.Err != nil:
		m.handleStatusError(reply.Err)
	//safeguard:old-status-believed
	case reply.Query > m.observed.appliedQuery:
		m.observed.appliedQuery = reply.Query
		m.observed.restartedExternally = m.observed.restartedExternally || m.showsExternalRestart(reply.Status)
		m.applyStatus(reply.Status)
		m.observed.queryError = ""
		m.observed.failingSince, m.observed.keepsFailing = time.Time{}, false
		delete(m.unavailableProbes, statusProbe)
	}
	m.detectFailure()
}

// showsExternalRestart reports whether a new status belongs to a restart that the agent did not initiate. A package
// upgrade may stop and start the service separately, and a quick stop may be over between two queries.
func (m *Machine) showsExternalRestart(st resources.Status) bool {
	previous := &m.observed.status
	switch {
	case !m.op.isIdle() || st.Failed:
		return false
	case st.ManualStop:
		return st.Restarting
	}
	isNewRun := previous.Running && !previous.Since.IsZero() && st.Since.Sub(previous.Since) > startTimeTolerance
	return (st.Running || st.Pending) && (previous.ManualStop || isNewRun)
}

// handleStatusError keeps the previous status, because a failed query says nothing about the resource.
func (m *Machine) handleStatusError(err error) {
	m.observed.queryError = fmt.Sprintf("failed to query the status: %v", err)
	if !m.op.isIdle() {
		return // The query may only have been blocked by the action.
	}
	m.observed.failingSince = cmp.Or(m.observed.failingSince, m.step.now)
	m.observed.keepsFailing = m.step.now.Sub(m.observed.failingSince) >= statusFailureTolerance
	// A service that was online under the previous agent is assumed to be running, if probes can show otherwise.
	neverObserved := m.observed.appliedQuery == 0 && !m.observed.known
	if neverObserved && m.needed && m.hasProbes() {
		m.applyStatus(resources.Status{Running: true})
		m.probes.tracker = m.probes.tracker.WithStartCompleted()
	}
	if m.isMonitored() {
		m.trackProbeAvailability(health.Result{Probe: statusProbe, Outcome: health.Skip, Detail: err.Error()})
	}
}

// applyStatus makes st the current status.
func (m *Machine) applyStatus(st resources.Status) {
	m.trackFreeze(st)
	previous := m.observed
	if !st.Failed || st.Leftovers {
		m.observed.ignoreFailed = false
	}
	if m.isOldFailure(st) {
		m.observed.ignoreFailed = true
	}
	if m.observed.ignoreFailed {
		st.Failed = false
	}
	if !st.ManualStop {
		m.manualStopOverridden = false
	}
	if st.Running && m.op.kind != ActStop {
		m.deployed = st.Deployed
	}
	m.observed.status = st
	m.observed.known = true
	m.trackPending(st)
	if m.op.isIdle() {
		m.handleExternalChanges(&previous, st)
	}
}

// isOldFailure reports whether st is the first status, and shows the end of a run on which no client of the cluster
// depended. For example, systemd keeps a Java service in the state "failed" long after an administrator has stopped it.
func (m *Machine) isOldFailure(st resources.Status) bool {
	isFirst := !m.observed.known && m.lastCall == 0
	isGone := !st.Running && !st.Pending && !st.Leftovers
	return isFirst && st.Failed && isGone && !m.needed
}

// trackPending maintains the time from which pending_timeout counts for a start or stop that the agent did not initiate.
func (m *Machine) trackPending(st resources.Status) {
	switch {
	case !st.Pending || !m.op.isIdle():
		m.observed.pendingSince = time.Time{}
	case m.observed.pendingSince.IsZero():
		m.observed.pendingSince = m.step.now
	case st.Progress.After(m.observed.pendingSince):
		m.observed.pendingSince = st.Progress
	}
}

// handleExternalChanges reacts to a new status that no action in progress explains.
func (m *Machine) handleExternalChanges(previous *osStatus, st resources.Status) {
	// Failures that were caused by an obstacle on this node stop counting when the obstacle is gone.
	if previous.status.Ineligible != "" && st.Ineligible == "" {
		m.failure.clearWithRestarts()
		m.observed.ignoreFailed = m.observed.ignoreFailed || st.Failed // An ignored failure is not in st.
		m.observed.status.Failed = false
	}
	// A manual stop is no failure. After an override, however, a failure comes from the agent's own start.
	if st.ManualStop && !m.manualStopOverridden {
		m.failure.reason = catalog.Message{}
	}
	//safeguard:adopted-without-grace
	if st.Running && st.Since.After(m.probes.tracker.StartedAt()) {
		m.adoptRun(st.Since)
	}
	// The probes were paused during the deployment. Their results are old, and their grace period may have run out.
	if st.Running && previous.isDeploying() {
		m.probes.tracker = m.probes.tracker.WithStart(m.step.now)
	}
}

// adoptRun takes over a run that an administrator or a previous agent has started. The start may still be in progress,
// so the probes get the rest of their grace period.
func (m *Machine) adoptRun(startedAt time.Time) {
	m.probes.tracker = m.probes.tracker.WithStart(startedAt)
	m.observed.mayHaveClients = true
	if startedAt.After(m.failure.at) {
		m.failure.reason = catalog.Message{}
	}
	if m.hasRunPassedProbes() {
		m.probes.tracker = m.probes.tracker.WithStartCompleted()
	}
}

// hasRunPassedProbes reports whether the current run has passed its probes, possibly under an earlier Machine or agent.
func (m *Machine) hasRunPassedProbes() bool {
	return m.observed.status.Since.Sub(m.readyStart).Abs() < startTimeTolerance
}
