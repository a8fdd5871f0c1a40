package health

import (
	"fmt"
	"time"
)

// standing is what is known about one probe.
type standing struct {
	fixed

	last   Result // the last outcome that was no Skip; Outcome "" before
	skip   string // detail of the last result if that was a Skip
	skips  int    // how many of the last results were a Skip
	broken bool   // and the check itself could not run, long after the start
	passed bool   // at least once since the start
	remote bool   // as Result.Remote
	doubt
	waiting
	blocked
	fails        int       // failures in the last series of failures
	timeouts     int       // how many of them were timeouts
	oks          int       // successes since that series
	failingSince time.Time // when the first check of that series began
	condemned    bool
	twice        bool // 2*fall failures in one series since it was condemned
}

// fixed is what the configuration says about the probe.
type fixed struct {
	name   string
	kind   Kind
	source Source // see attribute
	fall   int
	rise   int
	delay  time.Duration // as Spec.FailureDelay
	every  time.Duration // the next answer arrives no later than this after the last one
}

// waiting is how long the service has kept a probe waiting.
type waiting struct {
	silence time.Time // begin of the first check since the last answer of any kind; zero: the last check was answered
	heard   time.Time // time of the last answer of any kind
	vain    int       // consecutive starts that did not end a silence
	slow    Result    // the newest late answer; Outcome "": none
	asked   time.Time // since when the service owes such an answer (type late); zero: it owes none
}

// blocked is how long the checks of a probe have got no answer, whatever else the service answers.
type blocked struct {
	ill    time.Time // begin of the first of them; zero: the last one was answered
	lost   int       // how many they are
	missed int       // consecutive starts after which it did not pass
}

// after adds a failure. A wrong answer is an answer: however long those have lasted, the next pause is a new one.
func (b blocked) after(r Result) blocked {
	switch b.lost++; {
	case r.Outcome == Wrong:
		b.ill, b.lost = time.Time{}, 0
	case b.ill.IsZero():
		b.ill = r.At.Add(-r.Latency)
	}
	return b
}

// doubt is what shows whether the probe itself may be wrong.
type doubt struct {
	untried bool // it has never passed since it was configured
	reached bool // the service has answered it, if only as not wanted
	mute    int  // consecutive timeouts

	suspects bool // it condemned the resource until it could not be asked any more: other probes may see less
}

func (p standing) add(r Result, inGrace bool) standing {
	r.Detail = oneLine(r.Detail)
	if r.Outcome == Late {
		if !p.silence.IsZero() {
			p.silence, p.heard, p.vain, p.reached, p.asked = r.At, r.At, 0, true, time.Time{}
			//safeguard:slow-start-is-slow
			if p.passed || !inGrace { // while it starts, everything takes long
				p.slow = r
			}
		}
		return p
	}
	switch {
	case r.Outcome.answered():
		p.silence, p.heard, p.vain, p.reached = time.Time{}, r.At, 0, true
	case p.silence.IsZero() && (r.Outcome == Fail || r.Outcome == Timeout):
		p.silence = r.At.Add(-r.Latency)
	}
	switch r.Outcome {
	case Pass, Warn:
		p.oks++
		// The first success ends the start: earlier failures were those of a service that was not up yet.
		if p.oks >= p.rise || !p.passed && inGrace {
			p.condemned, p.twice = false, false
		}
		p.passed, p.untried, p.blocked = true, false, blocked{}
	case Wrong, Fail, Timeout:
		p.blocked = p.blocked.after(r)
		if p.oks > 0 || p.last.Outcome == "" {
			p.fails, p.timeouts, p.oks = 0, 0, 0
			p.failingSince = r.At.Add(-r.Latency)
		}
		p.fails++
		if r.Outcome == Timeout {
			p.timeouts++
		}
		//safeguard:probe-fails-in-a-pause
		if !p.mayBePause(r, inGrace) {
			p.condemned = p.condemned || p.fails >= p.fall
			p.twice = p.twice || p.fails >= 2*p.fall
		}
	default: // Skip, and anything unknown: no evidence
		p.skips, p.skip = p.skips+1, r.Detail
		if p.skips >= outdated && (p.failing() || p.condemned) {
			return p.forgiven(p.condemned && p.failing() && (p.passed || !inGrace))
		}
		return p
	}
	p.remote = r.Remote
	if p.mute++; r.Outcome != Timeout {
		p.mute = 0
	}
	if p.silence.IsZero() {
		p.asked = time.Time{}
	} else if p.asked.IsZero() { // also for a refusal: it is no answer either
		//safeguard:frozen-is-slow
		p.asked = r.At
	}
	p.last, p.skips, p.skip, p.suspects = r, 0, "", false
	return p
}

// mayBePause reports whether a tolerated pause of the service or the network can explain the failures up to r. Counting
// checks is not enough, because a failing probe triggers extra checks of the other probes. A process that has exited
// and a closed local port are never caused by a pause.
func (p standing) mayBePause(r Result, inGrace bool) bool {
	starting := inGrace && !p.passed
	if p.delay == 0 || starting || p.source == FromSystem {
		return false
	}
	if r.Outcome == Fail && !r.Remote && !p.aside() {
		return false
	}
	return r.At.Sub(p.failingSince) < p.delay
}

// outdated is after how many skips in a row the results before them say nothing about the present.
const outdated = 3

// forgiven is the probe without its failures: no success could ever end them.
func (p standing) forgiven(suspects bool) standing {
	return standing{fixed: p.fixed, skip: p.skip, skips: p.skips, passed: p.passed, remote: p.remote,
		doubt:   doubt{untried: p.untried, reached: p.reached, suspects: suspects},
		waiting: waiting{heard: p.heard, vain: p.vain}}
}

func (p standing) skipped() bool { return p.skips > 0 }

func (p standing) failing() bool { return p.last.Outcome.Failed() }

// doubtful reports that the probe itself may be wrong. A wrong path is answered, for example with status 404. When such
// answers end, the service hangs, whatever the path.
func (p standing) doubtful() bool { return p.untried && !(p.reached && p.mute >= p.fall) }

// answers reports that the service responded to the last check, whatever the answer was, or still does so late.
func (p standing) answers() bool { return p.serves() || p.errs() || p.late() }

// errs reports that the failures of the probe are wrong answers. As after right ones, it takes fall checks without an
// answer to end that.
func (p standing) errs() bool { return p.failing() && p.lost < min(p.fails, p.fall) }

const (
	// slowKept is how long a service that was slow counts as slow again when it does not answer in time.
	slowKept = 5 * time.Minute
	// slowAgain bounds for how long, once it has answered in time that long after its last late answer. One long pause
	// must not excuse the next hang.
	slowAgain = 10 * time.Second
)

// late reports that the service does not hang, although this probe gets no answer in time: it answers other requests
// late, and has not kept the newest of them waiting for much longer than the one before. An answer from before a freeze
// proves nothing about it.
func (p standing) late() bool {
	borne := 2 * p.slow.Latency
	if p.heard.Sub(p.slow.At) >= slowAgain {
		borne = min(borne, slowAgain)
	}
	//safeguard:slow-is-hung 2 lines
	return p.slow.Outcome == Late && p.last.At.Sub(p.slow.At) <= slowKept &&
		(p.asked.IsZero() || p.last.At.Sub(p.asked) <= borne)
}

// aside reports that a failure of the probe does not show whether the service responds.
func (p standing) aside() bool { return p.source == FromCommand || p.source == FromElsewhere }

func (p standing) serves() bool { return p.last.Outcome.Passed() }

func detail(d string) string {
	if d == "" {
		return ""
	}
	return ": " + d
}

// why describes the last result of one probe.
func (p standing) why() string {
	switch {
	case p.skipped():
		return p.name + " could not be asked" + detail(p.skip)
	case p.last.Outcome == "":
		return p.name + " has not answered yet"
	case p.condemned && p.serves():
		return fmt.Sprintf("%s passed %d of the %d times that acquit after %d failures", p.name, p.oks, p.rise, p.fails)
	case p.untried && p.condemned && !p.doubtful():
		return fmt.Sprintf("%s did not answer, %d in a row (%d condemn); it answered before, but never as wanted%s", p.name,
			p.mute, p.fall, detail(p.last.Detail))
	case p.untried && p.condemned:
		return fmt.Sprintf("the probe %s%s: check its %s%s", p.name, NeverPassed, p.kind.Type().Target,
			detail(p.last.Detail))
	case p.last.Outcome == Timeout && p.late() && !p.errs():
		return fmt.Sprintf("%s did not answer in time, %d in a row (%d condemn); the service answers other requests, the "+
			"newest after %v", p.name, p.lost, p.fall, p.slow.Latency.Round(time.Millisecond))
	case p.last.Outcome == Timeout && !p.errs():
		return fmt.Sprintf("%s did not answer, %d in a row (%d condemn)%s", p.name, p.lost, p.fall, detail(p.last.Detail))
	case p.failing():
		return fmt.Sprintf("%s failed, %d in a row (%d condemn)%s", p.name, p.fails, p.fall, detail(p.last.Detail))
	case p.last.Outcome == Warn:
		return p.name + " warns" + detail(p.last.Detail)
	}
	return p.name + " passes" + detail(p.last.Detail)
}
