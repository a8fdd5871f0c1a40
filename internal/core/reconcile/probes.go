package reconcile

import (
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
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
	probes := m.currentTracker().Assess(now)

	// Waiting is not hanging. The service continues with its sessions when the dependency returns.
	if probes.Symptom == cluster.SymptomHung && m.wait.explainsHang(now) {
		probes.Health, probes.Symptom = cluster.HealthFailing, cluster.SymptomErrors
	}
	return probes
}

// currentTracker returns the tracker with the failed deployments and connectors of the latest status.
func (m *Machine) currentTracker() health.Tracker {
	var notDeployed []string
	for _, f := range m.observed.status.FailedDeployments {
		notDeployed = append(notDeployed, f.Application)
	}
	var ports []int
	for _, f := range m.observed.status.FailedConnectors {
		ports = append(ports, f.Port)
	}
	return m.probes.tracker.WithFailedDeployments(notDeployed).WithFailedPorts(ports)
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
	for _, deadline := range []time.Time{m.probes.tracker.GraceDeadline(), m.hangDeadline()} {
		if !deadline.IsZero() && (earliest.IsZero() || deadline.Before(earliest)) {
			earliest = deadline
		}
	}
	return earliest
}

// hangDeadline returns when a service that responds to nothing is killed, or zero if it responds or waits for an
// unreachable dependency.
func (m *Machine) hangDeadline() time.Time {
	if m.wait.hasEvidence {
		return time.Time{}
	}
	limit := m.cfg.HungTimeout

	// Tomcat holds the requests for an application that it reloads, and they can occupy all of its threads.
	if m.observed.status.Redeploying != "" {
		limit = max(limit, m.cfg.Policy.PendingTimeout)
	}
	deadline := m.probes.tracker.HangDeadline(limit)
	if deadline.IsZero() {
		return deadline
	}
	return slices.MaxFunc([]time.Time{deadline, m.wait.end(), m.wait.threads.firstResultBy}, time.Time.Compare)
}

// resumeTimeout is how long a service may stay silent after the dependency for which it waited has returned. A restarted
// NFS server responds, but opens no file during its grace period of 90 seconds, and a client retries every 15 seconds.
// TCP also pauses for up to two minutes between retransmissions.
const resumeTimeout = 2 * time.Minute

const (
	// inspectionInterval is the time between two inspections of the threads of a silent service.
	inspectionInterval = 10 * time.Second
	// sightingLifetime outlasts one inspection that fails, or that falls between two attempts to connect.
	sightingLifetime = 3 * inspectionInterval
	// firstInspectionWait is how long a kill waits for the first inspection. It matters if the probes need all of
	// hung_timeout to report a hang.
	firstInspectionWait = 5 * time.Second
	// leaderHeadStart lets the leader take the step that it has announced for the end of failing_timeout.
	leaderHeadStart = 15 * time.Second
)

// dependencyWait says whether an external dependency explains why a service responds to nothing. Such a service is
// failing and not dead, so the node does not kill it, and the leader's recovery rules apply.
type dependencyWait struct {
	hasEvidence bool      // see ClusterView.AwaitsDependency
	resumeBy    time.Time // resumeTimeout after the evidence last ended

	limit       time.Duration // see ClusterView.FailingTimeout
	run         time.Time     // the start of the process to which threads refers
	threads     threadSighting
	inspections uint64 // the number of the latest request
}

// threadSighting is what the inspections have shown since the service last worked.
type threadSighting struct {
	pending       uint64 // the inspection in progress, or 0
	requestedAt   time.Time
	firstResultBy time.Time // set during the first inspection

	dependency string
	expires    time.Time
	since      time.Time // the first sighting, or when the dependency was last unreachable
}

func (w dependencyWait) explainsHang(now time.Time) bool {
	return w.hasEvidence || now.Before(w.end())
}

// end returns until when the service may stay silent although its dependencies accept connections.
func (w dependencyWait) end() time.Time {
	// A frozen database looks the same as connections that a database failover has left dead, and only a restart repairs
	// those. The service can also forge its thread dump (L1).
	end, latest := w.threads.expires, w.threads.since.Add(w.limit+leaderHeadStart)
	//safeguard:endless-database-wait
	if w.limit > 0 && end.After(latest) {
		end = latest
	}
	if end.Before(w.resumeBy) {
		return w.resumeBy
	}
	return end
}

// awaitedDependency returns the dependency for which the threads were recently seen to wait, or "".
func (w dependencyWait) awaitedDependency(now time.Time) string {
	if now.Before(w.threads.expires) {
		return w.threads.dependency
	}
	return ""
}

func (m *Machine) trackDependencyWait(view ClusterView) {
	w, now := &m.wait, m.step.now
	if w.hasEvidence && !view.AwaitsDependency {
		w.resumeBy = now.Add(resumeTimeout)
	}
	if w.hasEvidence && w.threads.dependency != "" {
		w.threads.since = now
	}
	w.hasEvidence, w.limit = view.AwaitsDependency, view.FailingTimeout
	m.requestInspection()
}

// requestInspection has the threads inspected regularly while a service with external dependencies responds to nothing.
func (m *Machine) requestInspection() {
	if len(m.cfg.Policy.ExternalDependencies) == 0 {
		return
	}
	w, now := &m.wait, m.step.now
	if run := m.probes.tracker.StartedAt(); !run.Equal(w.run) {
		w.run, w.threads = run, threadSighting{}
	}

	isDue := w.threads.pending == 0 && now.Sub(w.threads.requestedAt) >= inspectionInterval
	mayBeSpared := m.IsRunning() && m.op.isIdle() && !m.hasFailed()
	if !isDue || !mayBeSpared {
		return
	}

	// A service that has been silent since its start is killed as soon as its time to start ends, so the evidence must
	// be there by then.
	judgedAt := now
	if end := m.probes.tracker.GraceDeadline(); end.After(now) && end.Sub(now) <= 2*inspectionInterval {
		judgedAt = end
	}
	if m.currentTracker().Assess(judgedAt).Symptom == cluster.SymptomHung {
		if w.threads.requestedAt.IsZero() && !m.failure.awaitsFirstSuccess {
			w.threads.firstResultBy = now.Add(firstInspectionWait)
		}
		w.inspections++
		w.threads.pending, w.threads.requestedAt = w.inspections, now
		m.step.effects.InspectThreads = w.inspections
	}
}

func (m *Machine) handleInspection(result ThreadsInspected) {
	threads := &m.wait.threads
	if result.Inspection != threads.pending {
		return // The service has recovered or restarted since.
	}
	threads.pending, threads.firstResultBy = 0, time.Time{}
	if result.AwaitedDependency == "" {
		return
	}

	if threads.dependency == "" {
		threads.since = m.step.now
	}
	threads.dependency, threads.expires = result.AwaitedDependency, m.step.now.Add(sightingLifetime)
}
