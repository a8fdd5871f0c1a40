package health

import (
	"fmt"
	"time"
)

// probeState is what is known about one probe.
type probeState struct {
	probeConfig

	last             Result // the last outcome that was no Skip; Outcome "" before
	skipDetail       string // detail of the last result if that was a Skip
	skips            int    // how many of the last results were a Skip
	broken           bool   // and the check itself could not run, long after the start
	passedSinceStart bool   // at least once since the start
	remote           bool   // as Result.Remote
	doubt
	waiting
	blocked
	failures          int       // failures in the last series of failures
	timeouts          int       // how many of them were timeouts
	successes         int       // successes since that series
	failingSince      time.Time // when the first check of that series began
	down              bool
	reachedDoubleFall bool // 2*fall failures in one series since it was condemned
}

// probeConfig is what the configuration says about the probe.
type probeConfig struct {
	name             string
	kind             Kind
	source           Source // see attribute
	fall             int
	rise             int
	failureDelay     time.Duration // as Spec.FailureDelay
	responseInterval time.Duration // the next answer arrives no later than this after the last one
}

// waiting is how long the service has kept a probe waiting.
type waiting struct {
	silentSince    time.Time // begin of the first check since the last answer of any kind; zero: the last check was answered
	lastResponseAt time.Time // time of the last answer of any kind
	silentStarts   int       // consecutive starts that did not end a silence
	lateResponse   Result    // the newest late answer; Outcome "": none
	followUpSince  time.Time // since when the service owes such an answer (type late); zero: it owes none
}

// blocked is how long the checks of a probe have got no answer, whatever else the service answers.
type blocked struct {
	blockedSince  time.Time // begin of the first of them; zero: the last one was answered
	unanswered    int       // how many they are
	blockedStarts int       // consecutive starts after which it did not pass
}

// after adds a failure. A wrong answer is an answer: however long those have lasted, the next pause is a new one.
func (b blocked) after(r Result) blocked {
	switch b.unanswered++; {
	case r.Outcome == Wrong:
		b.blockedSince, b.unanswered = time.Time{}, 0
	case b.blockedSince.IsZero():
		b.blockedSince = r.At.Add(-r.Latency)
	}
	return b
}

// doubt is what shows whether the probe itself may be wrong.
type doubt struct {
	unproven            bool // it has never passed since it was configured
	everResponded       bool // the service has answered it, if only as not wanted
	consecutiveTimeouts int  // consecutive timeouts

	downBeforeSkips bool // it condemned the resource until it could not be asked any more: other probes may see less
}

func (p probeState) add(r Result, inGrace bool) probeState {
	r.Detail = oneLine(r.Detail)
	if r.Outcome == Late {
		if !p.silentSince.IsZero() {
			p.silentSince, p.lastResponseAt, p.silentStarts, p.everResponded, p.followUpSince = r.At, r.At, 0, true, time.Time{}
			//safeguard:slow-start-is-slow
			if p.passedSinceStart || !inGrace { // while it starts, everything takes long
				p.lateResponse = r
			}
		}
		return p
	}
	switch {
	case r.Outcome.isResponse():
		p.silentSince, p.lastResponseAt, p.silentStarts, p.everResponded = time.Time{}, r.At, 0, true
	case p.silentSince.IsZero() && (r.Outcome == Fail || r.Outcome == Timeout):
		p.silentSince = r.At.Add(-r.Latency)
	}
	switch r.Outcome {
	case Pass, Warn:
		p.successes++
		// The first success ends the start: earlier failures were those of a service that was not up yet.
		if p.successes >= p.rise || !p.passedSinceStart && inGrace {
			p.down, p.reachedDoubleFall = false, false
		}
		p.passedSinceStart, p.unproven, p.blocked = true, false, blocked{}
	case Wrong, Fail, Timeout:
		p.blocked = p.blocked.after(r)
		if p.successes > 0 || p.last.Outcome == "" {
			p.failures, p.timeouts, p.successes = 0, 0, 0
			p.failingSince = r.At.Add(-r.Latency)
		}
		p.failures++
		if r.Outcome == Timeout {
			p.timeouts++
		}
		//safeguard:probe-fails-in-a-pause
		if !p.mayBePause(r, inGrace) {
			p.down = p.down || p.failures >= p.fall
			p.reachedDoubleFall = p.reachedDoubleFall || p.failures >= 2*p.fall
		}
	default: // Skip, and anything unknown: no evidence
		p.skips, p.skipDetail = p.skips+1, r.Detail
		if p.skips >= skipsUntilStale && (p.lastFailed() || p.down) {
			return p.forgiven(p.down && p.lastFailed() && (p.passedSinceStart || !inGrace))
		}
		return p
	}
	p.remote = r.Remote
	if p.consecutiveTimeouts++; r.Outcome != Timeout {
		p.consecutiveTimeouts = 0
	}
	if p.silentSince.IsZero() {
		p.followUpSince = time.Time{}
	} else if p.followUpSince.IsZero() { // also for a refusal: it is no answer either
		//safeguard:frozen-is-slow
		p.followUpSince = r.At
	}
	p.last, p.skips, p.skipDetail, p.downBeforeSkips = r, 0, "", false
	return p
}

// mayBePause reports whether a tolerated pause of the service or the network can explain the failures up to r. Counting
// checks is not enough, because a failing probe triggers extra checks of the other probes. A process that has exited
// and a closed local port are never caused by a pause.
func (p probeState) mayBePause(r Result, inGrace bool) bool {
	starting := inGrace && !p.passedSinceStart
	if p.failureDelay == 0 || starting || p.source == FromSystem {
		return false
	}
	if r.Outcome == Fail && !r.Remote && !p.isIndirect() {
		return false
	}
	return r.At.Sub(p.failingSince) < p.failureDelay
}

// skipsUntilStale is after how many skips in a row the results before them say nothing about the present.
const skipsUntilStale = 3

// forgiven is the probe without its failures: no success could ever end them.
func (p probeState) forgiven(suspects bool) probeState {
	return probeState{probeConfig: p.probeConfig, skipDetail: p.skipDetail, skips: p.skips, passedSinceStart: p.passedSinceStart, remote: p.remote,
		doubt:   doubt{unproven: p.unproven, everResponded: p.everResponded, downBeforeSkips: suspects},
		waiting: waiting{lastResponseAt: p.lastResponseAt, silentStarts: p.silentStarts}}
}

func (p probeState) lastSkipped() bool { return p.skips > 0 }

func (p probeState) lastFailed() bool { return p.last.Outcome.Failed() }

// mayBeMisconfigured reports that the probe itself may be wrong. A wrong path is answered, for example with status 404. When such
// answers end, the service hangs, whatever the path.
func (p probeState) mayBeMisconfigured() bool {
	return p.unproven && !(p.everResponded && p.consecutiveTimeouts >= p.fall)
}

// isResponding reports that the service responded to the last check, whatever the answer was, or still does so late.
func (p probeState) isResponding() bool {
	return p.lastPassed() || p.isRespondingWrongly() || p.isRespondingLate()
}

// isRespondingWrongly reports that the failures of the probe are wrong answers. As after right ones, it takes fall checks without an
// answer to end that.
func (p probeState) isRespondingWrongly() bool {
	return p.lastFailed() && p.unanswered < min(p.failures, p.fall)
}

const (
	// lateResponseTTL is how long a service that was slow counts as slow again when it does not answer in time.
	lateResponseTTL = 5 * time.Minute
	// slowRecoveryPeriod bounds for how long, once it has answered in time that long after its last late answer. One long pause
	// must not excuse the next hang.
	slowRecoveryPeriod = 10 * time.Second
)

// isRespondingLate reports that the service does not hang, although this probe gets no answer in time: it answers other requests
// late, and has not kept the newest of them waiting for much longer than the one before. An answer from before a freeze
// proves nothing about it.
func (p probeState) isRespondingLate() bool {
	borne := 2 * p.lateResponse.Latency
	if p.lastResponseAt.Sub(p.lateResponse.At) >= slowRecoveryPeriod {
		borne = min(borne, slowRecoveryPeriod)
	}
	//safeguard:slow-is-hung 2 lines
	return p.lateResponse.Outcome == Late && p.last.At.Sub(p.lateResponse.At) <= lateResponseTTL &&
		(p.followUpSince.IsZero() || p.last.At.Sub(p.followUpSince) <= borne)
}

// isIndirect reports that a failure of the probe does not show whether the service responds.
func (p probeState) isIndirect() bool { return p.source == FromCommand || p.source == FromOtherHost }

func (p probeState) lastPassed() bool { return p.last.Outcome.Passed() }

func detailSuffix(d string) string {
	if d == "" {
		return ""
	}
	return ": " + d
}

// describe describes the last result of one probe.
func (p probeState) describe() string {
	switch {
	case p.lastSkipped():
		return p.name + " could not be asked" + detailSuffix(p.skipDetail)
	case p.last.Outcome == "":
		return p.name + " has not answered yet"
	case p.down && p.lastPassed():
		return fmt.Sprintf("%s passed %d of the %d times that acquit after %d failures", p.name, p.successes, p.rise, p.failures)
	case p.unproven && p.down && !p.mayBeMisconfigured():
		return fmt.Sprintf("%s did not answer, %d in a row (%d condemn); it answered before, but never as wanted%s", p.name,
			p.consecutiveTimeouts, p.fall, detailSuffix(p.last.Detail))
	case p.unproven && p.down:
		return fmt.Sprintf("the probe %s%s: check its %s%s", p.name, NeverPassed, p.kind.Type().SettingsHint,
			detailSuffix(p.last.Detail))
	case p.last.Outcome == Timeout && p.isRespondingLate() && !p.isRespondingWrongly():
		return fmt.Sprintf("%s did not answer in time, %d in a row (%d condemn); the service answers other requests, the "+
			"newest after %v", p.name, p.unanswered, p.fall, p.lateResponse.Latency.Round(time.Millisecond))
	case p.last.Outcome == Timeout && !p.isRespondingWrongly():
		return fmt.Sprintf("%s did not answer, %d in a row (%d condemn)%s", p.name, p.unanswered, p.fall, detailSuffix(p.last.Detail))
	case p.lastFailed():
		return fmt.Sprintf("%s failed, %d in a row (%d condemn)%s", p.name, p.failures, p.fall, detailSuffix(p.last.Detail))
	case p.last.Outcome == Warn:
		return p.name + " warns" + detailSuffix(p.last.Detail)
	}
	return p.name + " passes" + detailSuffix(p.last.Detail)
}
