package reconcile

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// This file decides when a service that does not respond in time is inspected, and when it is killed. silence.go judges
// the results of the inspections.

// resumeTimeout is how long a service may stay silent after the dependency for which it waited has returned. A restarted
// NFS server responds, but opens no file during its grace period of 90 seconds, and a client retries every 15 seconds.
// TCP also pauses for up to two minutes between retransmissions.
const resumeTimeout = 2 * time.Minute

const (
	// inspectionInterval is the time between two inspections of a silent service.
	inspectionInterval = 10 * time.Second
	// firstInspectionDelay precedes each of the first two inspections, which are needed to see a queue move. With the default
	// timeout, a busy service is then recognized before its probes fail.
	firstInspectionDelay = 5 * time.Second
	// sightingLifetime outlasts one inspection that fails, or that falls between two attempts to connect.
	sightingLifetime = 3 * inspectionInterval
	// queueObservationTime limits how long a JVM with a queue counts as busy before that queue is seen to move.
	queueObservationTime = 30 * time.Second
	// firstInspectionWait is how long a kill waits for the first inspection. It matters if the probes need all of
	// hung_timeout to report a hang.
	firstInspectionWait = 5 * time.Second
	// leaderHeadStart lets the leader take the step that it has announced for the end of failing_timeout.
	leaderHeadStart = 15 * time.Second
)

// hangDeadline returns when a hung service is killed, or zero if it responds, is busy or waits for an unreachable dependency.
func (m *Machine) hangDeadline() time.Time {
	if m.wait.hasEvidence || m.isBusy() || m.backends == BackendIsBusy {
		return time.Time{}
	}
	limit := m.cfg.HungTimeout

	// Tomcat holds the requests for an application that it reloads, and they can occupy all of its threads.
	if m.observed.status.Redeploying != "" {
		limit = max(limit, m.cfg.Policy.PendingTimeout)
	}

	// Each late response restarts the time of the probes, but not that of a service which is seen to be stuck.
	deadline, threads := m.probes.tracker.HangDeadline(limit), &m.wait.threads
	if m.isStuck(m.step.now) {
		deadline = slices.MaxFunc([]time.Time{threads.lateSince, threads.explainedUntil}, time.Time.Compare).Add(limit)
	}
	if deadline.IsZero() {
		return deadline
	}
	return slices.MaxFunc([]time.Time{deadline, m.wait.end(), threads.firstResultBy, m.longStartEnd()}, time.Time.Compare)
}

// isStuck reports whether the service has come up, and was recently seen to be unable to do its work.
func (m *Machine) isStuck(now time.Time) bool {
	return m.wait.threads.verdictAt(now) == verdictStuck && m.probes.tracker.HasComeUp()
}

// isBusy reports whether the service was recently seen to work through a queue of requests, or may yet be seen to.
func (m *Machine) isBusy() bool {
	return m.wait.threads.verdictAt(m.step.now) == verdictBusy || m.isQueueUndecided()
}

// isQueueUndecided reports whether it is too early to say that the queue of a running JVM stands still.
func (m *Machine) isQueueUndecided() bool { return m.step.now.Before(m.wait.threads.undecidedUntil) }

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

// threadSighting is what the inspections have shown since the service last responded in time.
type threadSighting struct {
	lateSince, lateUntil time.Time // the first and the latest time at which a response was missing

	pending       uint64 // the inspection in progress, or 0
	requestedAt   time.Time
	firstResultBy time.Time // set during the first inspection

	recent   []sighting
	isUnread map[string]bool // of the latest inspection
	verdict  verdict
	judgedAt time.Time
	// explainedUntil is when a verdict of busy or waiting was last in force. One long pause must not end a long crowd.
	explainedUntil time.Time
	undecidedUntil time.Time // see Machine.isQueueUndecided

	dependency string
	expires    time.Time
	since      time.Time // the first sighting, or when the dependency was last unreachable
}

func (s *threadSighting) verdictAt(now time.Time) verdict {
	if now.Sub(s.judgedAt) >= sightingLifetime {
		return verdictUnexplained
	}
	return s.verdict
}

func (w *dependencyWait) explainsHang(now time.Time) bool {
	return w.hasEvidence || now.Before(w.end())
}

// end returns until when the service may stay silent although its dependencies accept connections.
func (w *dependencyWait) end() time.Time {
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
func (w *dependencyWait) awaitedDependency(now time.Time) string {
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

// requestInspection has a service inspected regularly while it responds to nothing in time.
func (m *Machine) requestInspection() {
	w, now := &m.wait, m.step.now
	threads := &w.threads
	lateSince, _ := m.probes.tracker.LateSince()

	// One response in time does not end the problem, because even a JVM that thrashes lets a request through now and then.
	isOver := lateSince.IsZero() && now.Sub(threads.lateUntil) >= sightingLifetime
	if run := m.probes.tracker.StartedAt(); !run.Equal(w.run) || isOver {
		w.run, w.threads = run, threadSighting{}
	}
	if lateSince.IsZero() || !m.IsRunning() || !m.op.isIdle() || m.hasFailed() {
		return
	}

	// A service that has been silent since its start is killed as soon as its time to start ends, so the evidence must
	// be there by then.
	tracker, judgedAt := m.currentTracker(), now
	if end := tracker.GraceDeadline(); end.After(now) && end.Sub(now) <= 2*inspectionInterval {
		judgedAt = end
	}
	probes := tracker.Assess(judgedAt)
	isSuspected := probes.Health != cluster.HealthStarting && now.Sub(lateSince) >= firstInspectionDelay
	if !isSuspected && probes.Symptom != cluster.SymptomHung {
		return
	}
	if threads.lateUntil = now; threads.lateSince.IsZero() {
		threads.lateSince = lateSince
	}

	interval := inspectionInterval
	if len(threads.recent) < 2 {
		interval = firstInspectionDelay
	}
	if threads.pending != 0 || now.Sub(threads.requestedAt) < interval {
		return
	}
	if threads.requestedAt.IsZero() && !m.failure.awaitsFirstSuccess {
		threads.firstResultBy = now.Add(firstInspectionWait)
	}
	w.inspections++
	threads.pending, threads.requestedAt = w.inspections, now
	m.step.effects.InspectThreads = w.inspections
}

func (m *Machine) handleInspection(result ThreadsInspected) {
	threads, now := &m.wait.threads, m.step.now
	if result.Inspection != threads.pending {
		return // The service has recovered or restarted since.
	}
	threads.pending, threads.firstResultBy = 0, time.Time{}
	hasWorkedSoFar := m.Health(now).Health.Works()

	latest := sighting{ThreadsInspected: result, at: now, hasQueueMoved: hasQueueMoved(threads.isUnread, result.IsUnread)}
	threads.isUnread, latest.IsUnread = result.IsUnread, nil
	threads.recent = slices.DeleteFunc(append(threads.recent, latest), func(s sighting) bool {
		return now.Sub(s.at) >= max(m.cfg.HungTimeout, sightingLifetime)
	})
	if v := threads.verdictAt(now); v == verdictBusy || v == verdictWaiting {
		threads.explainedUntil = now
	}
	threads.verdict, threads.judgedAt = judgeSilence(threads.recent), now

	// If a crowd takes all threads at once, the queue stands still for as long as the page takes. A failover to a hot standby
	// would reset all waiting requests, so a JVM that shows no fault gets time to prove that it is only busy.
	threads.undecidedUntil = time.Time{}
	hasQueue := slices.Contains(slices.Collect(maps.Values(result.IsUnread)), true)
	if threads.verdict == verdictUnexplained && result.HasDump && hasQueue && hasWorkedSoFar {
		threads.undecidedUntil = threads.lateSince.Add(min(m.cfg.HungTimeout, queueObservationTime))
	}

	switch {
	case threads.verdict != verdictWaiting:
		threads.expires = time.Time{}
	case result.AwaitedDependency != "":
		if threads.dependency == "" {
			threads.since = now
		}
		threads.dependency, threads.expires = result.AwaitedDependency, now.Add(sightingLifetime)
	}
	if threads.verdict == verdictBusy {
		threads.dependency = "" // A later wait gets its own time.
	}
}
