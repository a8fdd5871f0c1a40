package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
)

// probeUnavailableDelay is how long a probe may be unavailable before administrators are notified.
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
	recorded   bool // the history has an entry about it
}

// isMonitored reports whether a failure of the resource would matter: it is running, or may be running on the owner.
func (m *Machine) isMonitored() bool { return m.IsRunning() || (!m.observed.known && m.step.leased) }

// trackProbeAvailability records once in the history that a probe stays unavailable. The entry is postponed until after
// maintenance mode, which would suppress its notification.
func (m *Machine) trackProbeAvailability(result health.Result) {
	if result.Outcome == health.Late {
		return // This is a follow-up to a check that has already been counted.
	}
	if result.Outcome != health.Skip && !result.Broken {
		delete(m.unavailableProbes, result.Probe)
		return
	}
	probe := m.unavailableProbes[result.Probe]
	probe.since = cmp.Or(probe.since, m.step.now)
	probe.reason = cmp.Or(result.Detail, "no reason is known")
	probe.broken = result.Broken
	probe.persistent = m.step.now.Sub(probe.since) >= probeUnavailableDelay
	if probe.persistent && !probe.recorded && m.outage.lastMaintenance.IsZero() {
		probe.recorded = true
		subject := "probe " + result.Probe
		if result.Probe == statusProbe {
			subject = "status"
		}
		m.record(cluster.Step{
			Kind: cluster.StepProbeUnavailable,
			Why:  fmt.Sprintf("its %s could not be asked for %s: %s", subject, probeUnavailableDelay, probe.reason),
		})
	}
	m.unavailableProbes[result.Probe] = probe
}

// Warnings returns a message with a remedy for each probe that is broken or persistently unavailable.
func (m *Machine) Warnings() []string {
	resource := m.cfg.Policy.Name
	var warnings []string
	for _, name := range slices.Sorted(maps.Keys(m.unavailableProbes)) {
		switch probe := m.unavailableProbes[name]; {
		case probe.broken:
			warnings = append(warnings, fmt.Sprintf("The probe %s of resource %s says nothing about the service: %s; "+
				"correct that", name, resource, probe.reason))
		case probe.persistent && name == statusProbe:
			warnings = append(warnings, fmt.Sprintf("The status of resource %s gives no answer, so it may be dead: %s; "+
				"look at the service, and at what asks it", resource, probe.reason))
		case probe.persistent:
			warnings = append(warnings, fmt.Sprintf("The probe %s of resource %s cannot be asked, so a failure may go "+
				"unnoticed: %s; fix that, or change the probe", name, resource, probe.reason))
		}
	}
	return warnings
}
