package reconcile

import (
	"cmp"
	"fmt"
	"time"

	"hacluster/health"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// The code in this file only decides which outages appear in the cluster's history (E1). It causes no action.

const (
	// MinRecordedOutage is the shortest outage that is recorded. An outage that involved a failure is always recorded.
	MinRecordedOutage = time.Second

	// shortOutageInterval limits how often outages that end on their own are recorded. The others are only counted, so
	// that a probe which fails occasionally does not fill the history.
	shortOutageInterval = 10 * time.Minute
	// longOutageThreshold is the duration from which an outage is exempt from that limit.
	longOutageThreshold = 10 * time.Second

	// ongoingOutageDelay is how long an outage lasts before it is recorded as ongoing. It is shorter than the time that
	// package notify waits for a group to start, so a notification about downtime is always followed by its resolution.
	ongoingOutageDelay = 8 * time.Second
)

// Outage tracks the periods in which a service is unavailable and then recovers on the same node. An outage that ends
// with a change of owner has an event of its own.
type Outage struct {
	// ReadyStart is the start time of the latest run that has passed its probes, or zero. That run gets no further grace
	// period when its probes change or the agent restarts.
	ReadyStart time.Time

	// These fields describe the current outage.
	since        time.Time // the first symptom; zero if there is no outage
	reason       string
	failed       bool // the resource was marked as failed or was stopped manually
	recorded     bool // the history says that the outage is ongoing
	initialStart bool // the outage is the first start after the group came to this node

	ownedSince      time.Time // downtime before this instant did not affect this node's clients
	lastAvailable   time.Time // when the service last worked here, even as a standby
	lastMaintenance time.Time // when maintenance mode was last seen; zero if that was not recently
	awaitsRestart   bool      // the resource is about to start with new settings
	quorumLost      bool      // the whole group is down after a loss of quorum

	lastShortRecorded time.Time // when an outage that ended on its own was last recorded
	suppressed        int       // how many such outages have been omitted since

	wrongResponses   conditionTimer // the service gives wrong responses while it starts
	unprovenFailing  conditionTimer // only probes that have never passed are failing
	unprovenRecorded bool
}

func (o *Outage) isOngoing() bool { return !o.since.IsZero() }

// markDown starts an outage at the given time, unless one is ongoing. In both cases it updates the reason.
func (o *Outage) markDown(since time.Time, reason string) {
	if !o.isOngoing() {
		o.since = since
	}
	o.reason = reason
}

// reset forgets the current outage without recording its end.
func (o *Outage) reset() {
	o.since = time.Time{}
	o.failed = false
	o.recorded = false
	o.initialStart = false
}

// recordAgain causes an ongoing problem to be recorded once more, because its notification was suppressed or a later
// event has declared it resolved.
func (o *Outage) recordAgain() {
	o.recorded = false
	o.unprovenRecorded = false
}

// applyView notes the start and the end of maintenance mode and of a loss of quorum.
func (o *Outage) applyView(view ClusterView, now time.Time) {
	switch {
	case view.InMaintenance:
		o.lastMaintenance = now
	case !o.lastMaintenance.IsZero() && now.Sub(o.lastMaintenance) >= ongoingOutageDelay:
		o.lastMaintenance = time.Time{}
		o.recordAgain()
	}
	if o.quorumLost && !view.QuorumOutage {
		o.recordAgain() // The event about the restored quorum has declared the group available.
	}
	o.quorumLost = view.QuorumOutage
}

// conditionTimer measures how long a condition has held without interruption.
type conditionTimer struct{ since time.Time }

// update notes whether the condition holds at now, and returns true if it has held for ongoingOutageDelay.
func (t *conditionTimer) update(holds bool, now time.Time) bool {
	if !holds {
		t.since = time.Time{}
		return false
	}
	t.since = cmp.Or(t.since, now)
	return now.Sub(t.since) >= ongoingOutageDelay
}

// trackOutage starts or ends an outage. It runs after each check for a failure.
func (m *Machine) trackOutage() {
	defer m.recordOngoingOutage()
	o, now := &m.outage, m.step.now
	status, reason := m.Health(now)
	m.trackUnprovenProbes(status, reason)
	startsWithErrors := m.isRunningIdle() && status == health.Starting && m.probes.tracker.HasWrongResponse()
	errorsPersist := o.wrongResponses.update(startsWithErrors, now)
	isInitialStart := m.isStartingForClients(status) && o.lastAvailable.Before(o.ownedSince)

	switch {
	case m.hasFailed():
		o.markDown(cmp.Or(m.failure.firstSymptom, now), m.failure.reason.String())
		o.failed = true
	case m.isFrozen():
		o.markDown(now, "it was frozen because the lease had expired")
	case isInitialStart && errorsPersist:
		o.markDown(o.ownedSince, reason)
		o.initialStart = true
	case isInitialStart && m.failedOver: // After a switchover, a start that is merely slow is no outage.
		o.markDown(o.ownedSince, cluster.HadToStart)
		o.initialStart = true
	case o.quorumLost && m.isStartingForClients(status):
		o.markDown(now, "it started again after a time without a majority")
		o.initialStart = true
	case m.isUnplannedStart(status):
		o.markDown(now, "it started again: by hand, or after a time without a lease or an agent")
	case !m.IsSettled():
	case m.observed.status.ManualStop && (!m.manualStopOverridden || o.isOngoing()):
		o.markDown(now, "it was stopped by hand")
		o.failed = true
	case m.observed.status.Running:
		m.trackOutageWhileRunning(status, reason)
	case m.observed.status.Pending:
		if m.observed.expectRunning && !m.cfg.Policy.Address && !m.observed.isDeploying() {
			o.markDown(now, "it does not run: "+m.observed.status.Detail)
		}
	case !o.awaitsRestart:
		o.reset() // The resource was stopped on purpose.
	}
}

// trackOutageWhileRunning starts or ends an outage according to the health status.
func (m *Machine) trackOutageWhileRunning(status health.Status, reason string) {
	now := m.step.now
	switch {
	case m.probes.tracker.HasNoWorkingProbe():
		m.endOutageWithoutProbes()
	case isPassing(status) || m.onlyUnprovenProbesFail(status):
		if m.lastStart.duration == 0 && !m.lastStart.at.IsZero() {
			m.lastStart.duration = max(time.Nanosecond, now.Sub(m.lastStart.at))
		}
		m.endOutage(now)
	case (status == health.Unhealthy || status == health.Hung) && m.probes.tracker.IsRecovering():
		// Keep the reason of the last failed check.
	case status != health.Starting && status != health.Unknown:
		m.outage.markDown(cmp.Or(m.failure.firstSymptom, now), reason)
	}
}

// endOutageWithoutProbes ends the outage of a running resource whose probes are missing or broken.
func (m *Machine) endOutageWithoutProbes() {
	startedAt := m.probes.tracker.StartedAt()
	switch {
	case m.outage.recorded && m.hasProbes() && m.probes.tracker.HasComeUp():
		// The probes broke during the outage, which is no sign of a recovery.
	case m.cfg.Policy.Address || startedAt.Before(m.outage.since):
		m.endOutage(m.step.now)
	case m.step.now.Sub(startedAt) < cluster.SteadyAfter:
		// The new process may still exit, for example because its port is in use.
	case m.hasProbes():
		m.endOutage(m.step.now) // The dependents have waited for the broken probes until now.
	default:
		m.endOutage(startedAt)
	}
}

// trackUnprovenProbes records once that probes which have never passed keep failing. That is no outage, because the
// probes may be misconfigured.
func (m *Machine) trackUnprovenProbes(status health.Status, reason string) {
	runsOnOwner := m.step.leased && m.isRunningIdle() && !m.hasFailed()
	persists := m.outage.unprovenFailing.update(runsOnOwner && m.onlyUnprovenProbesFail(status), m.step.now)
	if persists && !m.outage.unprovenRecorded {
		m.record(cluster.Step{Kind: cluster.StepProbeNeverPassed, Why: catalog.Quote(reason), For: ongoingOutageDelay})
	}
	m.outage.unprovenRecorded = persists
}

// isRunningIdle reports whether the resource runs with no action in progress, so that probe results describe this run.
func (m *Machine) isRunningIdle() bool { return m.observed.status.Running && m.op.isIdle() }

// isStartingForClients reports whether a service is starting on the owner and no outage covers that yet.
func (m *Machine) isStartingForClients(status health.Status) bool {
	if !m.step.leased || m.cfg.Policy.Address || m.outage.isOngoing() {
		return false
	}
	awaitsProbes := m.observed.known && m.isRunningIdle() && status == health.Starting
	return m.op.kind == ActStart || awaitsProbes
}

// isUnplannedStart reports whether a service that clients were using is starting again although no failure was seen.
// That happens after a temporary loss of the lease, or if the service exited while no agent was running.
func (m *Machine) isUnplannedStart(status health.Status) bool {
	if !m.needed {
		return false
	}
	if m.observed.isDeploying() && m.step.leased && !m.outage.isOngoing() {
		return true
	}
	// An adopted service may have been available all along, so it counts only if a proven probe fails.
	startedByAgent := m.op.kind == ActStart || !m.observed.mayHaveClients
	failsProvenProbe := m.probes.tracker.HasFailedSinceStart() && !m.probes.tracker.OnlyUnprovenProbesFail()
	return m.isStartingForClients(status) && (startedByAgent || failsProvenProbe)
}

// isPresumedAvailable reports whether a service without working probes is running, or was until its current stop.
func (m *Machine) isPresumedAvailable() bool {
	ran := m.observed.status.Running || m.op.kind == ActStop
	return ran && !m.hasFailed() && m.probes.tracker.HasNoWorkingProbe()
}

// recordOngoingOutage records once that an outage persists. Otherwise the history would show nothing until its end.
func (m *Machine) recordOngoingOutage() {
	o, now := &m.outage, m.step.now
	if !o.isOngoing() || o.recorded {
		return
	}
	if !m.step.leased || m.isPresumedAvailable() {
		return
	}
	// With a long probe interval, only another failed check shows that the problem still exists.
	if status, _ := m.Health(now); status == health.Failing && !o.failed && !m.step.probeFailed {
		return
	}
	duration := now.Sub(m.UnavailableSince())
	//safeguard:outage-open
	if duration < ongoingOutageDelay {
		return
	}
	o.recorded = true
	reason := o.reason
	if startedAt, ok := m.restartDuringOutage(); ok {
		reason += fmt.Sprintf("; it was started again %s ago, and is not ready yet", timefmt.Duration(now.Sub(startedAt)))
	}
	m.record(cluster.Step{Kind: cluster.StepDown, Why: catalog.Quote(reason), For: duration})
}

// restartDuringOutage returns the start time of the current run, and whether that run began during the outage.
func (m *Machine) restartDuringOutage() (startedAt time.Time, ok bool) {
	// The tracker's time is only a fallback, because it is reset when a deployment finishes.
	startedAt = cmp.Or(m.lastStart.at, m.probes.tracker.StartedAt())
	return startedAt, m.isRunningIdle() && !m.hasFailed() && startedAt.After(m.outage.since)
}

// endOutage notes that the service has been available since end, and records the outage before that if it matters.
func (m *Machine) endOutage(end time.Time) {
	if m.outage.isOngoing() && m.step.leased && !m.outage.quorumLost {
		m.recordRecovery(end)
	}
	m.outage.reset()
	m.outage.lastAvailable = m.step.now
	if m.step.leased && !m.cfg.Policy.Address {
		m.needed = true
	}
}

// recordRecovery records the current outage with its duration, unless it is too short or is rate limited.
func (m *Machine) recordRecovery(end time.Time) {
	o := &m.outage
	reason := o.reason
	if o.since.Before(o.ownedSince) {
		reason = "it had failed before this node had a lease for the group: " + reason
	}
	if startedAt, ok := m.restartDuringOutage(); ok && end.Sub(startedAt) >= MinRecordedOutage {
		reason += fmt.Sprintf("; its last start took %s", timefmt.Duration(end.Sub(startedAt)))
	}
	duration := end.Sub(m.UnavailableSince())
	switch {
	case duration < 0:
		return
	case o.failed, o.recorded, o.initialStart && duration >= ongoingOutageDelay:
		// Administrators may have been notified of the outage, so they must learn of its end.
	case o.initialStart:
		return // The event about the failover covers a quick start.
	case duration < MinRecordedOutage:
		return
	case duration < longOutageThreshold && m.step.now.Sub(o.lastShortRecorded) < shortOutageInterval:
		o.suppressed++
		return
	default:
		if o.suppressed > 0 {
			reason += fmt.Sprintf("; %d more since the last one told", o.suppressed)
		}
		o.lastShortRecorded = m.step.now
		o.suppressed = 0
	}
	m.record(cluster.Step{Kind: cluster.StepRecovered, Why: catalog.Quote(reason), For: duration})
}

// UnavailableSince returns since when this node's clients have been without the service, across all restarts. It
// returns zero if there is no outage.
func (m *Machine) UnavailableSince() time.Time {
	if m.outage.isOngoing() && m.outage.since.Before(m.outage.ownedSince) {
		return m.outage.ownedSince
	}
	return m.outage.since
}

// outageIfRestarted returns the record for a successor Machine if the resource is stopped at now for new settings.
func (m *Machine) outageIfRestarted(now time.Time) Outage {
	o := m.outage
	if m.isPresumedAvailable() && !o.recorded {
		o.reset()
	}
	if !o.isOngoing() && m.observed.status.Running && !m.cfg.Policy.Address {
		o.markDown(now, "it was started anew with other settings")
	}
	o.awaitsRestart = true
	return o
}

// outageIfAdopted returns the record for a successor Machine that takes over the running resource. It drops an outage
// that only the probes have reported, because the new settings may correct a wrong probe.
func (m *Machine) outageIfAdopted() Outage {
	o := m.outage
	if !o.failed {
		o.reset()
	}
	o.unprovenFailing = conditionTimer{}
	o.unprovenRecorded = false
	return o
}
