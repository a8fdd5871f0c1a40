package reconcile

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/health"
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
	// leaderHeadStart lets the leader take the step that it has announced for the end of failing_timeout. Its time begins only
	// when the probes have failed.
	leaderHeadStart = 20 * time.Second
	// WaitWithoutFailingTimeout replaces a failing_timeout of "never" for a JVM that responds to nothing.
	WaitWithoutFailingTimeout = 5 * time.Minute
)

// silenceState is what is known about a service that does not respond in time, besides the results of its probes.
type silenceState struct {
	// These fields are as in the latest ClusterView.
	awaitsDependency, lacksDependency bool
	failingTimeout                    time.Duration

	resumeBy  time.Time // resumeTimeout after awaitsDependency last ended
	isDown    bool      // the service has been failing or dead since it last worked or was started
	hasAnswer bool      // see health.Assessment.HasAnswer

	run         time.Time // the start of the process to which threads refers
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

	// explainedUntil is when the service was last seen to live. One long pause must not end a long crowd.
	explainedUntil time.Time
	undecidedUntil time.Time // see Machine.isQueueUndecided
	waitingSince   time.Time // since when the threads have waited without an excuse
	dumpingSince   time.Time
}

func (s *threadSighting) isCurrent(now time.Time) bool { return now.Sub(s.judgedAt) < sightingLifetime }

func (s *threadSighting) verdictAt(now time.Time) verdict {
	if !s.isCurrent(now) {
		return verdictUnexplained
	}
	return s.verdict
}

// isQueueMoving reports whether the service was recently seen to take requests from its queue. The queue of one that is stuck
// moves too, so that does not count.
func (s *threadSighting) isQueueMoving(now time.Time) bool {
	return s.isCurrent(now) && s.verdict != verdictStuck && slices.ContainsFunc(s.recent, func(s sighting) bool { return s.hasQueueMoved })
}

// isAlive reports whether the service was recently seen to be able to continue by itself.
func (s *threadSighting) isAlive(now time.Time) bool {
	return s.verdictAt(now) == verdictWaiting || s.verdictAt(now) == verdictDumping || s.isQueueMoving(now)
}

// awaitedDependency returns the server for which the threads were recently seen to wait, or "".
func (s *threadSighting) awaitedDependency(now time.Time) string {
	if s.verdictAt(now) != verdictWaiting {
		return ""
	}
	return findAwaitedDependency(s.recent)
}

// hasOutsideCause reports whether something that the service needs is known to be unavailable. The node then sets no limit, and
// the leader's recovery rules apply.
func (s *silenceState) hasOutsideCause(now time.Time) bool {
	return s.awaitsDependency || s.lacksDependency && s.threads.verdictAt(now) == verdictWaiting
}

// explainSilence returns what it means if the service responds to nothing.
func (m *Machine) explainSilence() health.Silence {
	s, now := &m.silence, m.step.now
	isQueued := s.threads.isQueueMoving(now) || m.isQueueUndecided() || m.backends == BackendIsBusy
	switch {
	case isQueued && !s.isDown: // Only a correct response ends an outage.
		return health.SilenceIsQueue
	case isQueued, s.threads.isAlive(now), s.awaitsDependency, now.Before(s.resumeBy):
		return health.SilenceIsWait
	}
	return health.SilenceIsHang
}

// isQueueUndecided reports whether it is too early to say that the queue of a running JVM stands still.
func (m *Machine) isQueueUndecided() bool { return m.step.now.Before(m.silence.threads.undecidedUntil) }

// isStuck reports whether the service has come up, and was recently seen to be unable to do its work.
func (m *Machine) isStuck(now time.Time) bool {
	return m.silence.threads.verdictAt(now) == verdictStuck && m.probes.tracker.HasComeUp()
}

// hangDeadline returns when a service that does not respond in time is killed, or zero if nothing limits its silence.
func (m *Machine) hangDeadline() time.Time {
	s, threads, now := &m.silence, &m.silence.threads, m.step.now
	if s.hasOutsideCause(now) || m.backends == BackendIsBusy {
		return time.Time{}
	}

	// Tomcat holds the requests for an application that it reloads, and they can occupy all of its threads.
	limit := m.cfg.HungTimeout
	if m.observed.status.Redeploying != "" {
		limit = max(limit, m.cfg.Policy.PendingTimeout)
	}

	deadline := m.probes.tracker.HangDeadline(limit)
	switch {
	// Each late response restarts the time of the probes, but not that of a service which is seen to be stuck.
	case m.isStuck(now):
		deadline = latestOf(threads.lateSince, threads.explainedUntil).Add(limit)
	case threads.isAlive(now):
		end := m.waitEnd(limit)
		if end.IsZero() {
			return end
		}
		deadline = latestOf(deadline, end)
	case deadline.IsZero():
		return deadline
	}
	return latestOf(deadline, s.resumeBy, threads.firstResultBy, m.longStartEnd())
}

// waitEnd returns until when a service that lives may respond to nothing, or zero if only the leader may end the wait.
func (m *Machine) waitEnd(hungTimeout time.Duration) time.Time {
	s, threads, now := &m.silence, &m.silence.threads, m.step.now

	// A service that responds at all has rule 6. So has one that is not a JVM, and only shows a moving queue.
	_, isWhollyLate := m.probes.tracker.LateSince()
	if !isWhollyLate || s.hasAnswer || threads.verdict == verdictUnexplained {
		return time.Time{}
	}

	// The service can forge its thread dump and its files, so no finding extends the time again and again (L1).
	//safeguard:endless-database-wait
	end := threads.waitingSince.Add(max(hungTimeout, cmp.Or(s.failingTimeout, WaitWithoutFailingTimeout)))
	switch {
	case threads.verdict == verdictDumping:
		return slices.MinFunc([]time.Time{threads.dumpingSince, end}, time.Time.Compare).Add(m.cfg.Policy.PendingTimeout)
	case threads.awaitedDependency(now) == "":
		return end

	// A frozen database looks the same as connections that a database failover has left dead. The leader decides whether
	// the group moves, and the node only steps in if it does not.
	case s.failingTimeout > 0:
		return end.Add(leaderHeadStart)
	}
	return time.Time{}
}

func latestOf(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// addSilence fills in the fields of snap that describe a service which does not respond in time.
func (m *Machine) addSilence(snap *Resource, now time.Time) {
	threads := &m.silence.threads
	isSlow := snap.Symptom == cluster.SymptomSlow && len(snap.FailedProbes) > 0
	snap.IsBusy = isSlow || m.explainSilence() == health.SilenceIsQueue
	if !isSlow {
		snap.AwaitedDependency = threads.awaitedDependency(now)
	}
	if snap.Health == cluster.HealthFailing && threads.isAlive(now) && snap.AwaitedDependency == "" && !m.cfg.Policy.MonitorOnly {
		snap.WaitsUntil = m.hangDeadline()
	}
}

// handleSilenceView takes in what the node knows about the dependencies of the service.
func (m *Machine) handleSilenceView(view ClusterView) {
	s, now := &m.silence, m.step.now
	if s.hasOutsideCause(now) {
		s.threads.waitingSince = now
	}
	if s.awaitsDependency && !view.AwaitsDependency {
		s.resumeBy = now.Add(resumeTimeout)
	}
	s.awaitsDependency, s.lacksDependency, s.failingTimeout = view.AwaitsDependency, view.LacksDependency, view.FailingTimeout

	// A new agent continues the outage of the previous one.
	if !m.hasView {
		s.isDown = s.isDown || view.InOutage
	}
	m.requestInspection()
}

// trackAnswers notes what the probes show about the users who wait.
func (m *Machine) trackAnswers(probes health.Assessment) {
	s := &m.silence
	s.hasAnswer = probes.HasAnswer
	if probes.Health != cluster.HealthUnknown {
		s.isDown = probes.Health.IsDown()
	}
	if probes.HasAnswer || probes.Symptom == cluster.SymptomSlow && !m.isQueueUndecided() {
		s.threads.waitingSince = m.step.now
	}
}

// requestInspection has a service inspected regularly while it responds to nothing in time.
func (m *Machine) requestInspection() {
	w, now := &m.silence, m.step.now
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
		threads.lateSince, threads.waitingSince = lateSince, latestOf(lateSince, threads.waitingSince)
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
	threads, now := &m.silence.threads, m.step.now
	if result.Inspection != threads.pending {
		return // The service has recovered or restarted since.
	}
	threads.pending, threads.firstResultBy = 0, time.Time{}
	hasWorkedSoFar := m.Health(now).Health.Works()

	// A start has its own limit. Only request threads show that the JVM has got past it.
	if result.Threads == ThreadsHidden && !m.probes.tracker.HasComeUp() {
		result.Threads = ""
	}

	// A pool that cannot connect looks like one that has leaked.
	result.HasLeakedPool = result.HasLeakedPool && !m.silence.lacksDependency

	// One inspection cannot show a leak or a heap that thrashes, so the first verdict excuses nothing.
	if threads.isAlive(now) && len(threads.recent) > 1 {
		threads.explainedUntil = now
	}

	latest := sighting{ThreadsInspected: result, at: now, hasQueueMoved: hasQueueMoved(threads.isUnread, result.IsUnread)}
	if len(threads.recent) > 0 {
		latest.hasWrittenDump = hasWrittenDump(threads.recent[len(threads.recent)-1], latest)
	}
	if threads.verdict != verdictDumping {
		threads.dumpingSince = now
	}
	threads.isUnread, latest.IsUnread = result.IsUnread, nil
	threads.recent = slices.DeleteFunc(append(threads.recent, latest), func(s sighting) bool {
		return now.Sub(s.at) >= max(m.cfg.HungTimeout, sightingLifetime)
	})
	threads.verdict, threads.judgedAt = judgeSilence(threads.recent), now

	// If a crowd takes all threads at once, the queue stands still for as long as the page takes. A failover to a hot standby
	// would reset all waiting requests, so a JVM that shows no fault gets time to prove that it is only busy.
	threads.undecidedUntil = time.Time{}
	hasQueue := slices.Contains(slices.Collect(maps.Values(result.IsUnread)), true)
	showsNoFault := threads.verdict == verdictWaiting && result.Threads != ThreadsHalted && threads.awaitedDependency(now) == ""
	if showsNoFault && hasQueue && hasWorkedSoFar && !threads.isQueueMoving(now) {
		threads.undecidedUntil = threads.lateSince.Add(min(m.cfg.HungTimeout, queueObservationTime))
	}
}
