package reconcile

import (
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// probeState holds the probe results of a resource. A probe is proven once it has passed on any node. Until then, a
// failure may only mean that the probe is misconfigured.
type probeState struct {
	tracker      health.Tracker
	fingerprints map[string]string // by probe name
	proven       []string          // sorted fingerprints; copied on write because snapshots share the slice
	merged       bool              // mergeProven has been called
	wasReady     bool              // Resource.Ready in the latest snapshot
}

func newProbeState(probes []health.Spec, startGrace time.Duration) probeState {
	fingerprints := make(map[string]string, len(probes))
	for _, probe := range probes {
		fingerprints[probe.Name] = probe.Fingerprint()
	}
	return probeState{tracker: health.NewTracker(probes, startGrace), fingerprints: fingerprints}
}

// mergeProven adds the probes that the cluster knows to be proven, and marks the rest as unproven in the tracker.
func (p *probeState) mergeProven(provenInCluster []string) {
	if p.merged && len(p.proven) == len(p.fingerprints) {
		return
	}
	p.merged = true
	// order-free: markProven keeps the list sorted.
	for _, fingerprint := range p.fingerprints {
		if slices.Contains(provenInCluster, fingerprint) {
			p.markProven(fingerprint)
		}
	}
	p.tracker = p.tracker.WithUnproven(func(probe string) bool { return !slices.Contains(p.proven, p.fingerprints[probe]) })
}

func (p *probeState) markProven(fingerprint string) {
	if i, found := slices.BinarySearch(p.proven, fingerprint); !found {
		p.proven = slices.Insert(slices.Clone(p.proven), i, fingerprint)
	}
}

func (m *Machine) hasProbes() bool { return len(m.cfg.Probes) > 0 }

func (m *Machine) handleProbeResult(result health.Result) {
	if m.isFrozen() {
		return // The result only reflects the freeze.
	}
	m.trackProbeAvailability(result)
	m.probes.tracker = m.currentTracker().Add(result)
	switch {
	case result.Outcome.Passed():
		m.probes.markProven(m.probes.fingerprints[result.Probe])
	case result.Outcome.Failed():
		m.failure.noteSymptom(result.At.Add(-result.Latency))
	}
	m.requestInspection()
	m.detectFailure()
}

// Health returns what the probes show at now. It is only meaningful while the resource is running.
func (m *Machine) Health(now time.Time) health.Assessment {
	tracker := m.currentTracker()
	probes := tracker.Assess(now)
	if _, isLate := tracker.LateSince(); probes.Health != cluster.HealthFailing || !isLate {
		return probes
	}

	// A late response does not refute the evidence of a hang. A service that lives counts as hung when its time is over.
	isStuck := m.isStuck(now) && m.explainSilence() == health.SilenceIsHang
	deadline := m.hangDeadline()
	hasWaitedInVain := m.silence.threads.isAlive(now) && !deadline.IsZero() && !now.Before(deadline)
	if isStuck || hasWaitedInVain {
		probes.Health, probes.Symptom, probes.Doubt = cluster.HealthDead, cluster.SymptomHung, ""
	}
	return probes
}

// currentTracker returns the tracker with what is known besides the results of the probes.
func (m *Machine) currentTracker() health.Tracker {
	var notDeployed []string
	for _, f := range m.observed.status.FailedDeployments {
		notDeployed = append(notDeployed, resources.WithoutVersion(f.Application))
	}
	var ports []int
	for _, f := range m.observed.status.FailedConnectors {
		ports = append(ports, f.Port)
	}
	return m.probes.tracker.WithFailedDeployments(notDeployed).WithFailedPorts(ports).WithGraceUntil(m.longStartEnd()).
		WithSilence(m.explainSilence()).WithWorkingBackends(m.backends == BackendsHealthy)
}

// IsStarting reports whether clients are waiting for the resource to pass its probes. A service that this Machine did
// not start is assumed to handle requests already, unless there is a symptom of a failure.
func (m *Machine) IsStarting(now time.Time) bool {
	assumedUp := m.observed.mayHaveClients && m.failure.firstSymptom.IsZero()
	return !assumedUp && m.Health(now).Health == cluster.HealthStarting
}

// NextHealthChange returns when the start's grace period or a hang timeout expires, or zero if none is running.
func (m *Machine) NextHealthChange() time.Time {
	var earliest time.Time
	deadlines := []time.Time{m.currentTracker().GraceDeadline(), m.hangDeadline()}
	if m.isQueueUndecided() {
		deadlines = append(deadlines, m.silence.threads.undecidedUntil)
	}
	for _, deadline := range deadlines {
		if !deadline.IsZero() && (earliest.IsZero() || deadline.Before(earliest)) {
			earliest = deadline
		}
	}
	return earliest
}
