package health

import (
	"cmp"
	"fmt"
	"time"

	"hacluster/internal/core/cluster"
)

const (
	// skipsUntilStale is the number of consecutive skips after which earlier results no longer count.
	skipsUntilStale = 3
	// defaultMaxLatency is half of the default timeout, so that an alert comes before the probe fails.
	defaultMaxLatency = 5 * time.Second
	// lateAnswerLimit is how long a user is assumed to wait for a page. A later response serves nobody.
	lateAnswerLimit = 2 * time.Minute
)

// A lateAnswer is what the late check of a probe has got.
type lateAnswer int

const (
	answerAwaited lateAnswer = iota // The first late check is still within lateAnswerLimit.
	answerCorrect
	answerWrong
	answerMissing // The latest late check has exceeded lateAnswerLimit.
)

// probeConfig is the part of a Spec that a Tracker needs.
type probeConfig struct {
	name        string
	kind        Kind
	application string // see applicationsOf
	path        string
	port        int
	alertOnly   bool

	fall, rise    int
	failureDelay  time.Duration
	maxLatency    time.Duration
	pendingPeriod time.Duration
	timeoutWeight int // see Spec.timeoutWeight
}

func newProbeConfig(s Spec, application string) *probeConfig {
	return &probeConfig{
		name: s.Name, kind: s.Kind, application: application, path: s.Path(), port: s.TargetPort(), alertOnly: s.AlertOnly,
		fall: max(s.Fall, 1), rise: max(s.Rise, 1), failureDelay: s.FailureDelay,
		maxLatency: cmp.Or(s.MaxLatency, defaultMaxLatency), pendingPeriod: s.PendingPeriod(), timeoutWeight: s.timeoutWeight(),
	}
}

// A series is a run of consecutive checks that have something in common.
type series struct {
	length int
	since  time.Time // when the first check began
}

func (s *series) add(r Result, weight int) {
	if s.length == 0 {
		s.since = r.startedAt()
	}
	s.length += weight
}

// probeState is what a Tracker knows about one probe.
type probeState struct {
	cfg *probeConfig
	// source is the Source of the probe's type, or FromOtherHost if the probe turns out to check a dependency.
	source        Source
	remote        bool // the latest check targeted another machine
	unproven      bool // the probe has never passed since it was configured
	everResponded bool // the service has responded to it, correctly or not

	last             Result // the latest check that passed or failed; the zero value if there is none
	passedSinceStart bool
	refutesReport    bool // the probe has passed although the log says that its application is not deployed
	givenUp          bool // the start no longer waits for the probe, although it has not passed

	// These fields show whether the probed page works.
	down         bool // the probe reached fall and has not reached rise since
	failures     series
	successes    int
	overdue      bool          // the running check takes clearly longer than usualLatency
	usualLatency time.Duration // of the latest successes
	warnings     series        // successes that were slow or had a warning
	plainPasses  int           // successes since then
	warning      cluster.Symptom

	// These fields show whether the server responds at all. Wrong responses and those to follow-up requests count.
	silent         bool      // it has not responded for too long
	silentSince    time.Time // when the oldest request since the latest response was sent, or zero
	unanswered     int       // failures since then
	silentStarts   int       // consecutive starts after which it did not respond
	respondsSince  time.Time // the first response since the port was last closed, or zero
	lastResponseAt time.Time
	reactionTime   time.Duration // how long it has recently needed for the simplest request
	isPageSlow     bool          // the latest check got its response after the follow-up request

	// These fields show whether requests wait in a queue. A prompt response is one to a check within its timeout, or one to a
	// follow-up request within pendingPeriod.
	promptAt  time.Time // the latest prompt response
	lateSince time.Time // when the oldest check began that has been pending since then, or zero

	// These fields describe the late checks since the latest check that did not time out.
	late           lateAnswer // of the latest one that has ended
	lateCheckSince time.Time  // when the one in progress began, or zero

	// These fields track checks that could not run.
	skips           int    // consecutive skips
	skipDetail      string // detail of the latest one
	broken          bool   // the check is broken, and the start is too long ago to explain it
	downBeforeSkips bool   // the probe was down when skips made its failures stale
}

// withoutResults keeps only what is known about the probe itself, and how many starts have not helped.
func (p *probeState) withoutResults() *probeState {
	return &probeState{cfg: p.cfg, source: p.source, remote: p.remote, unproven: p.unproven, everResponded: p.everResponded,
		silentStarts: p.silentStarts}
}

// record updates the state with r. inGrace says whether r falls into the grace period of a start.
func (p *probeState) record(r Result, inGrace bool) {
	r.Detail = oneLine(r.Detail)
	starting := inGrace && !p.passedSinceStart
	switch r.Outcome {
	case Pass, Warn:
		p.recordResponse(r, starting)
		p.recordSuccess(r, starting)
	case Wrong:
		p.recordResponse(r, starting)
		p.recordFailure(r, starting)
	case Fail, Timeout:
		p.recordFailure(r, starting)
	case Alive:
		p.recordResponse(r, starting)
	case Pending:
		p.recordPending(r, starting)
	case LatePass, LateFailure:
	default:
		p.recordSkip(r, starting)
	}
	p.recordLateness(r)

	if r.Outcome.IsVerdict() {
		p.last, p.remote = r, r.Remote
		p.overdue, p.skips, p.downBeforeSkips = false, 0, false
	}
}

// recordLateness updates the fields that show whether requests wait in a queue.
func (p *probeState) recordLateness(r Result) {
	switch {
	case r.Outcome == LatePass, r.Outcome == LateFailure:
		p.late, p.lateCheckSince = answerWrong, time.Time{}
		if r.Latency >= lateAnswerLimit {
			p.late = answerMissing
		} else if r.Outcome == LatePass {
			p.late = answerCorrect
		}
	case r.Outcome == Pending, r.Outcome == Timeout:
		if p.source == FromService && r.Outcome == Timeout {
			p.lateCheckSince = cmp.Or(p.lateCheckSince, r.At)
		}
		if p.source == FromService && !p.promptAt.After(r.startedAt()) {
			p.lateSince = cmp.Or(p.lateSince, r.startedAt())
		}
	case r.Outcome == Alive:
		if r.Latency <= p.cfg.pendingPeriod {
			p.promptAt, p.lateSince = r.At, time.Time{}
		}
	case r.Outcome.isResponse():
		p.promptAt = r.At
		fallthrough
	default:
		p.lateSince, p.late, p.lateCheckSince = time.Time{}, answerAwaited, time.Time{}
	}
}

// recordResponse records a sign of life.
func (p *probeState) recordResponse(r Result, starting bool) {
	// Every server is slow while it starts, which must not excuse a later hang.
	wasOvertaken := p.lastResponseAt.After(r.startedAt())
	if !starting && !wasOvertaken {
		p.reactionTime = max(r.Latency, p.reactionTime/2)
	}
	if r.Outcome != Alive {
		p.isPageSlow = wasOvertaken && !starting
	}
	p.everResponded, p.lastResponseAt, p.respondsSince = true, r.At, cmp.Or(p.respondsSince, r.At)
	p.silent, p.silentSince, p.unanswered, p.silentStarts = false, time.Time{}, 0, 0
}

func (p *probeState) recordSuccess(r Result, starting bool) {
	p.passedSinceStart, p.unproven = true, false
	p.usualLatency = max(r.Latency, p.usualLatency/2)

	// One success is enough during a start, because the earlier failures only showed that the service was not up yet.
	p.failures = series{}
	p.successes++
	if p.successes >= p.cfg.rise || starting {
		p.down = false
	}

	// A warning must last as long as a failure, so that a pause causes no alert. A broken probe has its own alert.
	var symptom cluster.Symptom
	switch {
	case r.Outcome == Warn && !r.Broken:
		symptom = cluster.SymptomWarning
	case p.source == FromService && r.Latency > p.cfg.maxLatency:
		symptom = cluster.SymptomSlow
	default:
		p.warnings = series{}
		p.plainPasses++
		if p.plainPasses >= p.cfg.rise {
			p.warning = ""
		}
		return
	}
	p.plainPasses = 0
	p.warnings.add(r, 1)
	if p.warnings.length >= p.cfg.fall && r.At.Sub(p.warnings.since) >= p.cfg.failureDelay {
		p.warning = symptom
	}
}

func (p *probeState) recordFailure(r Result, starting bool) {
	weight := 1
	if r.Outcome == Timeout {
		weight = p.cfg.timeoutWeight
	}
	p.successes = 0
	p.failures.add(r, weight)

	if r.Outcome == Fail {
		p.respondsSince = time.Time{}
	}
	switch {
	case r.Outcome == Wrong:
	case p.lastResponseAt.After(r.startedAt()): // Only the next follow-up request can show that the server is silent.
		p.silentSince = cmp.Or(p.silentSince, r.At)
	default:
		p.silentSince = cmp.Or(p.silentSince, r.startedAt())
		p.unanswered += weight
	}
	p.applyThresholds(r, 0, starting)
}

// recordPending records that a check is still waiting for its response.
func (p *probeState) recordPending(r Result, starting bool) {
	p.overdue = r.Latency > p.usualLatency*5/4+p.cfg.pendingPeriod/2

	// A long timeout has used up the patience, so the next check only has to confirm it.
	if p.last.Outcome == Timeout && p.cfg.timeoutWeight > 1 {
		p.applyThresholds(r, 1, starting)
	}
}

// applyThresholds marks the probe as down or silent if the failures up to r are too many, and too long for a tolerated
// pause. Counting is not enough, because a failing probe triggers extra checks of the others. running is 1 if a check that
// has not ended counts too.
func (p *probeState) applyThresholds(r Result, running int, starting bool) {
	downAfter, silentAfter := p.cfg.failureDelay, p.cfg.failureDelay
	silentFall := p.cfg.fall
	switch {
	// A pause neither ends a process nor closes a local port. An overloaded server may reset connections, however.
	case p.source == FromSystem, r.Outcome == Fail && !r.Remote && p.source.usesServicePort():
		downAfter, silentAfter = 0, 2*p.reactionTime

	// A pause can begin just before a slow page is complete, and the next check needs the same time again.
	case r.Outcome == Timeout, r.Outcome == Pending:
		if downAfter > 0 {
			downAfter += 2 * p.usualLatency
		}
		silentAfter = p.reactionTime + max(silentAfter, p.reactionTime)
		if p.isPageSlow {
			silentAfter += p.cfg.pendingPeriod // No response was due before the follow-up request was sent.
		}
		if p.lastResponseAt.After(p.failures.since) {
			silentFall = max(silentFall, 2) // The follow-up request must get its chance again.
		}
	}

	//safeguard:probe-fails-in-a-pause
	outlastsPause := r.At.Sub(p.failures.since) >= downAfter
	mayStillPass := r.Outcome == Pending && !p.overdue
	if p.failures.length+running >= p.cfg.fall && !mayStillPass && (outlastsPause || starting) {
		p.down = true
	}
	if p.unanswered+running >= silentFall && r.At.Sub(p.silentSince) >= silentAfter {
		p.down, p.silent = true, true
	}
}

// recordSkip records a check that could not run. After skipsUntilStale of them it discards the earlier failures, because
// no success could ever clear them.
func (p *probeState) recordSkip(r Result, starting bool) {
	skips := p.skips + 1
	if skips >= skipsUntilStale && (p.lastFailed() || p.down) {
		next := p.withoutResults()
		next.passedSinceStart, next.givenUp = p.passedSinceStart, p.givenUp
		next.downBeforeSkips = p.isFailed() && (!starting || p.givenUp)
		*p = *next
	}
	p.skips, p.skipDetail, p.overdue = skips, r.Detail, false
}

func (p *probeState) hasResult() bool   { return p.last.Outcome != "" }
func (p *probeState) lastPassed() bool  { return p.last.Outcome.Passed() }
func (p *probeState) lastFailed() bool  { return p.last.Outcome.Failed() }
func (p *probeState) lastSkipped() bool { return p.skips > 0 }
func (p *probeState) isRefused() bool   { return p.last.Outcome == Fail }
func (p *probeState) isFailed() bool    { return p.down && p.lastFailed() }
func (p *probeState) isSuspect() bool   { return !p.isFailed() && (p.lastFailed() || p.overdue) }
func (p *probeState) isUp() bool        { return p.passedSinceStart && !p.down && p.canRun() }
func (p *probeState) isPastStart() bool { return p.passedSinceStart || p.givenUp }

// answerAt returns what a user gets who waits for the page of a failed probe.
func (p *probeState) answerAt(now time.Time) lateAnswer {
	switch {
	case p.last.Outcome != Timeout:
		return answerWrong
	case !p.lateCheckSince.IsZero() && now.Sub(p.lateCheckSince) >= lateAnswerLimit:
		return answerMissing
	}
	return p.late
}

// isTrusted reports whether a failure of the probe may cause more than an alert.
func (p *probeState) isTrusted() bool { return !p.unproven && !p.cfg.alertOnly }

// canRun reports whether the probe has a recent result, or can be expected to get one.
func (p *probeState) canRun() bool { return p.skips == 0 || p.hasResult() && p.skips < skipsUntilStale }

// isPortOpen reports whether the probe has reached the service, and has not been refused since.
func (p *probeState) isPortOpen() bool {
	return p.source.usesServicePort() && p.canRun() && !p.respondsSince.IsZero()
}

func (p *probeState) checksApplication() bool {
	return p.cfg.application != "" && p.source != FromOtherHost
}

// exercisesService reports whether the probe needs more than a running process to pass, and concerns the service
// rather than another host.
func (p *probeState) exercisesService() bool {
	return p.source != FromSystem && p.source != FromOtherHost
}

// describe explains the state of the probe for Assessment.Reason.
func (p *probeState) describe() string {
	detail := detailSuffix(p.last.Detail)
	switch {
	case p.lastSkipped():
		return p.label() + " could not be run" + detailSuffix(p.skipDetail)
	case !p.hasResult():
		return p.label() + " has no result yet"
	case p.down && p.lastPassed():
		return fmt.Sprintf("%s is recovering: %d of %d required checks passed", p.label(), p.successes, p.cfg.rise)
	case p.unproven && p.silent && p.everResponded && !p.isRefused():
		return p.label() + " timed out; it received responses earlier, but never the expected one" + detail
	case p.unproven && p.down:
		return fmt.Sprintf("%s has never passed since it was configured; check the probe's %s%s",
			p.label(), p.cfg.kind.Type().SettingsHint, detail)
	case p.last.Outcome == Timeout && !p.silent && p.lastResponseAt.After(p.failures.since):
		return p.label() + " timed out, but the service still responds to other requests"
	case p.last.Outcome == Timeout && p.cfg.timeoutWeight > 1:
		return p.label() + " timed out" + detail
	case p.last.Outcome == Timeout:
		return fmt.Sprintf("%s timed out %s (threshold: %d)%s", p.label(), timesInARow(p.unanswered), p.cfg.fall, detail)
	case p.down && p.last.Outcome == Wrong: // The response says more than the counters, and its error page may follow.
		return p.label() + " failed" + detail
	case p.lastFailed():
		return fmt.Sprintf("%s failed %s (threshold: %d)%s", p.label(), timesInARow(p.failures.length), p.cfg.fall, detail)
	case p.warning == cluster.SymptomSlow:
		return fmt.Sprintf("%s passes, but takes longer than max_latency (%v)", p.label(), p.cfg.maxLatency)
	case p.overdue:
		return p.label() + " is waiting longer than usual for a response"
	case p.last.Outcome == Warn:
		return p.label() + " reports a warning" + detail
	}
	return p.label() + " passed" + detail
}

// label names the probe in a message.
func (p *probeState) label() string { return fmt.Sprintf("probe %q", p.cfg.name) }

// timesInARow describes the length of a series of checks.
func timesInARow(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times in a row", n)
}

// detailSuffix returns ": " followed by detail, or "" if detail is empty.
func detailSuffix(detail string) string {
	if detail == "" {
		return ""
	}
	return ": " + detail
}
