package reconcile

import (
	"cmp"
	"time"

	"hacluster/health"
)

// startErrorsTolerance is how long a starting service may respond with errors before it counts as down. Tomcat does
// that briefly while it deploys an application.
const startErrorsTolerance = 8 * time.Second

// trackStartup follows a running service until its probes pass. It runs after each check for a failure.
func (m *Machine) trackStartup() {
	now := m.step.now
	status, _ := m.Health(now)
	running := m.IsSettled() && m.observed.status.Running && !m.isFrozen() && !m.hasFailed()
	if running && status == health.Starting && m.probes.tracker.HasWrongResponse() {
		m.startErrorsSince = cmp.Or(m.startErrorsSince, now)
	} else {
		m.startErrorsSince = time.Time{}
	}
	works := isPassing(status) || m.onlyUnprovenProbesFail(status)
	hasClients := running && m.step.leased && !m.cfg.Policy.Address
	if hasClients && (works || m.probes.tracker.HasNoWorkingProbe()) {
		m.needed = true
	}
}

// isStartFailing reports whether the probes show that a service does not work, although it is still within the time
// that it has to start.
func (m *Machine) isStartFailing(status health.Status, now time.Time) bool {
	if status != health.Starting || !m.observed.status.Running {
		return false
	}
	if since := m.startErrorsSince; !since.IsZero() && now.Sub(since) >= startErrorsTolerance {
		return true
	}
	// A service that had clients under the previous agent must have crashed, unless the probe may be misconfigured.
	tracker := &m.probes.tracker
	return m.needed && m.observed.mayHaveClients && tracker.HasFailedSinceStart() && !tracker.OnlyUnprovenProbesFail()
}
