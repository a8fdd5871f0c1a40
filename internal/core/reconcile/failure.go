package reconcile

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// failureState describes the current failure of a resource and the history that its restart limits need.
type failureState struct {
	reason  catalog.Message // why the resource counts as failed; empty if it does not
	symptom cluster.Symptom // of the latest failure; it outlives the process
	// awaitsFirstSuccess is set from a start until the service passes its probes, or until it runs if it has none.
	awaitsFirstSuccess bool
	hasUsedLongStart   bool // see Resource.HasUsedLongStart

	at            time.Time   // when the latest failure was detected
	cutAt         time.Time   // see Resource.CutAt
	firstSymptom  time.Time   // the first hint of a possible failure; zero while the resource works
	restarts      []time.Time // oldest first
	lastInjection uint64      // event number of the latest request for a test failure
}

// noteSymptom records a hint of a possible failure, unless there is an earlier one.
func (f *failureState) noteSymptom(at time.Time) {
	if f.firstSymptom.IsZero() {
		f.firstSymptom = at
	}
}

// clearWithRestarts lets the resource start again as if it had never failed.
func (f *failureState) clearWithRestarts() {
	f.reason = catalog.Message{}
	f.restarts = nil
}

func (f *failureState) isInjected() bool { return f.symptom == cluster.SymptomInjected }

func (m *Machine) hasFailed() bool { return !m.failure.reason.IsZero() }

// detectFailure decides from the status and the probe results whether the resource has failed or has recovered.
func (m *Machine) detectFailure() {
	//safeguard:frozen-is-hung
	if m.isFrozen() {
		return
	}
	if !m.op.isIdle() {
		return
	}

	// A failure for which the service was not killed, as in maintenance mode, can end by itself.
	probes := m.Health(m.step.now)
	m.trackAnswers(probes)
	running := m.observed.status.Running
	if running && !m.failure.isInjected() && m.observed.status.UnmountedShare == "" {
		respondsAgain := (probes.Health == cluster.HealthFailing || probes.Symptom == cluster.SymptomSlow) && m.failure.symptom != ""
		if respondsAgain {
			m.failure.reason = catalog.Message{}
		}
		if probes.Serves && len(probes.SuspectProbes) == 0 {
			m.markRecovered()
		}
	}
	if !m.observed.known || m.hasFailed() {
		return
	}
	if probes.Health == cluster.HealthFailing && !running {
		// The service was still responding until now, so its exit is a new problem.
		m.failure.firstSymptom = m.step.now
	}

	statusFailure, failed := m.failureFromStatus()
	switch {
	case m.observed.status.ManualStop:
		m.observed.expectRunning = false
	case failed:
		m.markFailed(statusFailure)
	case running:
		m.detectProbeFailure(probes)
	case !m.observed.status.Pending:
		m.observed.expectRunning = false
	}
}

// failureFromStatus reports whether the operating system's status alone shows a failure.
func (m *Machine) failureFromStatus() (reason catalog.Message, failed bool) {
	st := &m.observed.status
	timeout := m.cfg.Policy.PendingTimeout
	stopped := !st.Running && !st.Pending
	switch {
	case st.Escaped:
		return catalog.New(catalog.ProcessesEscaped, "status", st.Detail), true
	case st.UnmountedShare != "":
		return catalog.New(catalog.RanWithoutShare, "directory", st.UnmountedShare), true
	case st.Failed:
		return catalog.New(catalog.ExitedUnexpectedly, "status", st.Detail), true
	case !m.observed.pendingSince.IsZero() && m.step.now.Sub(m.observed.pendingSince) >= timeout && !m.step.now.Before(m.longStartEnd()):
		return catalog.New(catalog.PendingTimedOut, "timeout", timeout, "status", st.Detail), true
	case stopped && m.observed.expectRunning && !m.cfg.Policy.Address: // A missing virtual IP is simply added again.
		return catalog.New(catalog.NoLongerRunning, "status", st.Detail), true
	}
	return catalog.Message{}, false
}

// detectProbeFailure marks a running service as failed if it is dead. A hung one gets hung_timeout to continue. A
// service that responds has not failed, because its database may be down. The leader decides when it is restarted.
func (m *Machine) detectProbeFailure(probes health.Assessment) {
	//safeguard:unhealthy-killed
	mayContinue := probes.Symptom == cluster.SymptomHung && m.step.now.Before(m.hangDeadline())
	if probes.Health == cluster.HealthDead && !mayContinue {
		m.markFailed(m.describeDeath(probes))
		m.failure.symptom = probes.Symptom
		return
	}

	// If the queue turns out to serve nobody, the outage has begun with the first timeout.
	isUnanswered := m.isQueueUndecided() || probes.Symptom == cluster.SymptomSlow && len(probes.FailedProbes) > 0 && !probes.HasAnswer

	m.observed.expectRunning = true
	if probes.Health.Works() && !probes.InDoubt && !isUnanswered || m.probes.tracker.HasNoWorkingProbe() {
		m.failure.firstSymptom = time.Time{}
		m.needed = m.needed || m.step.leased && !m.cfg.Policy.Address
	}
}

// describeDeath explains why a service whose process exists is dead.
func (m *Machine) describeDeath(probes health.Assessment) catalog.Message {
	code := catalog.ProbesDead
	switch probes.Symptom {
	case cluster.SymptomNotDeployed:
		return m.describeLoggedFailures()
	case cluster.SymptomHung:
		code = catalog.ProbesHung
	}
	failure := catalog.New(code, "probes", probes.Reason)
	if len(m.observed.status.FailedConnectors) > 0 && m.hasNeverWorked() {
		return m.describeLoggedFailures().With(failure)
	}
	if timeout := m.cfg.Policy.PendingTimeout; timeout > 0 && !m.probes.tracker.HasComeUp() {
		failure = failure.With(catalog.New(catalog.NeverBecameReady, "timeout", timeout))
	}
	return failure.With(m.quoteException(probes.Symptom))
}

// hasNeverWorked reports whether the current run has not passed its probes yet, whoever has started it.
func (m *Machine) hasNeverWorked() bool {
	return m.failure.awaitsFirstSuccess || !m.hasRunPassedProbes()
}

// quoteException returns the latest exception in the service's log, or the zero Message if it is older than the current
// problem.
func (m *Machine) quoteException(symptom cluster.Symptom) catalog.Message {
	// A user may meet an error before a probe does. A hang affects both at the same time.
	lead := time.Minute
	if symptom == cluster.SymptomHung {
		lead = 10 * time.Second
	}

	st := &m.observed.status
	if st.Exception.Text == "" {
		return catalog.Message{}
	}

	// There is no first symptom while another application works.
	isRecent := st.Exception.At.After(cmp.Or(m.failure.firstSymptom, m.step.now).Add(-lead))
	if !isRecent && !m.hasNeverWorked() {
		return catalog.Message{}
	}
	return catalog.New(catalog.LoggedException, "exception", st.Exception.Text)
}

// describeLoggedFailures names the first few applications and connectors that have failed to start, with their exceptions.
func (m *Machine) describeLoggedFailures() catalog.Message {
	const limit = 3
	var texts []string
	for _, f := range m.observed.status.FailedDeployments {
		texts = append(texts, f.String())
	}
	for _, f := range m.observed.status.FailedConnectors {
		texts = append(texts, f.String())
	}
	return catalog.Quote(strings.Join(texts[:min(len(texts), limit)], "; "))
}

// failedParts returns cluster.ResourceReport.FailedParts. The service writes the log, so their number is limited.
func (m *Machine) failedParts() map[string]string {
	const limit = 8
	applications, connectors := m.observed.status.FailedDeployments, m.observed.status.FailedConnectors
	if len(applications)+len(connectors) == 0 {
		return nil
	}

	parts := map[string]string{}
	for _, f := range applications[:min(len(applications), limit)] {
		parts[catalog.ValidText(f.Application)] = catalog.ValidText(f.String())
	}
	for _, f := range connectors[:min(len(connectors), limit)] {
		parts[":"+strconv.Itoa(f.Port)] = catalog.ValidText(f.String())
	}
	return parts
}

// lostApplications returns cluster.ResourceReport.LostApplications.
func (m *Machine) lostApplications() (names []string) {
	for _, f := range m.observed.status.FailedDeployments {
		if name := resources.WithoutVersion(f.Application); m.probes.tracker.IsLost(name) {
			names = append(names, catalog.ValidText(name))
		}
	}
	return names
}

// markRecovered notes that the current run serves clients.
func (m *Machine) markRecovered() {
	if lateSince, _ := m.probes.tracker.LateSince(); lateSince.IsZero() {
		m.silence.threads = threadSighting{}
	}
	m.failure.awaitsFirstSuccess = false
	m.failure.reason = catalog.Message{}
	if !m.hasRunPassedProbes() {
		m.readyStart = m.observed.status.Since
		m.step.effects.ReadyStart = m.observed.status.Since
	}
}

func (m *Machine) markFailed(reason catalog.Message) {
	longStartEnd := m.longStartEnd()
	m.failure.hasUsedLongStart = !longStartEnd.IsZero() && !m.step.now.Before(longStartEnd)
	m.failure.reason = reason
	m.failure.at = m.step.now
	if m.observed.mayHaveClients {
		m.failure.cutAt = m.step.now
	}
	m.failure.symptom = ""
	m.failure.noteSymptom(m.step.now) // The status may arrive before the StatusChanged event.
	m.observed.expectRunning = false
	m.step.effects.Failure = reason
}

// injectFailure marks a running resource as failed if an administrator has newly requested that as a test.
func (m *Machine) injectFailure(request cluster.InjectedFailure) {
	if request.Event <= m.failure.lastInjection {
		return
	}
	m.failure.lastInjection = request.Event
	if !m.hasView {
		return // The previous agent may already have carried out a request that is in the first view.
	}
	if m.IsSettled() && m.observed.status.Running && !m.hasFailed() {
		m.markFailed(request.Why)
		m.failure.symptom = cluster.SymptomInjected
	}
}

// clearFailureIfStopped forgets a failure, unless something is left that still has to be killed.
func (m *Machine) clearFailureIfStopped() {
	if m.hasFailed() && m.IsSettled() && !m.observed.mayBeRunning() {
		m.failure.reason = catalog.Message{}
		m.observed.acknowledgeFailed()
	}
}
