package reconcile

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// probeUnavailableDelay is how long a probe may be unavailable before it is reported.
const probeUnavailableDelay = 30 * time.Second

// statusProbe is the name under which failing status queries are tracked. No real probe has an empty name.
const statusProbe = ""

// unavailableProbes holds, by name, the probes whose latest check said nothing about the service, for example because
// a host name does not resolve, a CA file is missing or a login is refused. That causes no failover, but it can hide a
// failure, so an administrator has to know.
type unavailableProbes map[string]unavailableProbe

type unavailableProbe struct {
	since      time.Time
	reason     string
	broken     bool // the probe itself is at fault, so waiting will not help
	persistent bool // the probe has been unavailable for probeUnavailableDelay
}

func (p unavailableProbe) isReported() bool { return p.broken || p.persistent }

// isMonitored reports whether a failure of the resource would matter: it is running, or may be running on the owner.
func (m *Machine) isMonitored() bool { return m.IsRunning() || (!m.observed.known && m.step.leased) }

// trackProbeAvailability records whether a probe could be run.
func (m *Machine) trackProbeAvailability(result health.Result) {
	if !result.Outcome.EndsCheck() {
		return
	}
	if result.Outcome != health.Skip && !result.Broken {
		delete(m.unavailableProbes, result.Probe)
		return
	}
	probe := m.unavailableProbes[result.Probe]
	probe.since = cmp.Or(probe.since, m.step.now)
	if !probe.isReported() { // The detail may differ in each check, and each change of a condition is a Raft write.
		probe.reason = result.Detail
	}
	probe.broken = result.Broken
	probe.persistent = m.step.now.Sub(probe.since) >= probeUnavailableDelay
	m.unavailableProbes[result.Probe] = probe
}

// Conditions returns a condition for each probe that is broken or persistently unavailable. The caller completes the
// subjects with the node, group and resource.
func (m *Machine) Conditions() []incident.Condition {
	var conditions []incident.Condition
	for _, name := range slices.Sorted(maps.Keys(m.unavailableProbes)) {
		probe := m.unavailableProbes[name]
		if !probe.isReported() {
			continue
		}
		code := catalog.ProbeUnavailable
		if name == statusProbe {
			code = catalog.StatusUnavailable
		}
		conditions = append(conditions, incident.New(code, incident.Subject{Name: name}, "error", probe.reason))
	}
	return conditions
}
