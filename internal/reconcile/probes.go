package reconcile

import (
	"slices"
	"time"

	"hacluster/health"
)

// A blocked service keeps one probe waiting but still responds to other requests. It may be waiting for a database,
// which neither a restart nor a failover repairs, so it gets much more time than hung_timeout.
const (
	minBlockedTimeout    = 5 * time.Minute
	blockedTimeoutFactor = 10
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
	m.probes.tracker = m.probes.tracker.Add(result)
	switch {
	case result.Outcome.Passed():
		m.probes.markProven(m.probes.fingerprints[result.Probe])
	case result.Outcome.Failed():
		m.failure.noteSymptom(result.At.Add(-result.Latency))
	}
	m.detectFailure()
}

// Health returns the combined status of all probes at now, and the reason for it.
func (m *Machine) Health(now time.Time) (status health.Status, reason string) {
	return m.probes.tracker.Status(now)
}

// IsStarting reports whether clients are waiting for the resource to pass its probes. A service that this Machine did
// not start is assumed to handle requests already, unless there is a symptom of a failure.
func (m *Machine) IsStarting(now time.Time) bool {
	status, _ := m.Health(now)
	assumedUp := m.observed.mayHaveClients && m.failure.firstSymptom.IsZero()
	return status == health.Starting && !assumedUp
}

// NextHealthChange returns when the start's grace period or a hang timeout expires, or zero if none is running.
func (m *Machine) NextHealthChange() time.Time {
	var earliest time.Time
	for _, deadline := range []time.Time{m.probes.tracker.GraceDeadline(), m.hangDeadline(), m.blockedDeadline()} {
		if !deadline.IsZero() && (earliest.IsZero() || deadline.Before(earliest)) {
			earliest = deadline
		}
	}
	return earliest
}

func (m *Machine) hangDeadline() time.Time { return m.probes.tracker.HangDeadline(m.cfg.HungTimeout) }

func (m *Machine) blockedDeadline() time.Time {
	return m.probes.tracker.BlockedDeadline(max(blockedTimeoutFactor*m.cfg.HungTimeout, minBlockedTimeout))
}

// hasHungTooLong reports whether the service has been hung or blocked for so long that it has to be restarted.
func (m *Machine) hasHungTooLong(status health.Status) bool {
	if status != health.Hung && status != health.Unhealthy {
		return false
	}
	if status == health.Hung && !m.step.now.Before(m.hangDeadline()) {
		return true
	}
	//safeguard:blocked-for-ever
	deadline := m.blockedDeadline()
	return !deadline.IsZero() && !m.step.now.Before(deadline)
}

// onlyUnprovenProbesFail reports whether a bad status is due only to probes that have never passed.
func (m *Machine) onlyUnprovenProbesFail(status health.Status) bool {
	return (status == health.Failing || status == health.Unhealthy) && m.probes.tracker.OnlyUnprovenProbesFail()
}

// isPassing reports whether all probes pass. A probe that only warns has passed.
func isPassing(status health.Status) bool {
	return status == health.Healthy || status == health.Degraded
}
