package health

import "time"

const (
	// latencyFactor is how many times the slowest recent answer a check waits. So a garbage collection that is longer
	// than any before is not taken for a hang at once, and a service that is always fast is not waited for long.
	latencyFactor = 3
	// peakHalfLife is how fast a slow answer loses its weight: half of it in this time.
	peakHalfLife = 5 * time.Minute
)

// adaptiveTimeout determines how long one check waits for an answer: a multiple of the time that the service needed
// recently, between a floor and a ceiling. With a floor of zero it is always the ceiling. It is a value and reads no
// clock.
type adaptiveTimeout struct {
	floor, ceiling   time.Duration
	maxShortTimeouts int // timeouts in a row after which the verdict stands, and there is no more hurry

	timeouts    int           // timeouts in a row
	peak        time.Duration // the slowest recent answer, as of noted
	peakAt      time.Time
	up          bool      // the service has passed a check since it last refused one
	silentSince time.Time // begin of the first of consecutive timeouts; zero: the newest check was answered
}

// limit returns how long a check that begins now waits. Only an answer teaches what the service needs. So it is the
// ceiling until there is one, and in a silence that goes on: else a service that stays slow would never be heard.
func (p adaptiveTimeout) limit(now time.Time) time.Duration {
	if p.floor == 0 || p.peakAt.IsZero() || p.timeouts >= p.maxShortTimeouts {
		return p.ceiling
	}
	return min(max((latencyFactor*p.decayedPeak(now)).Round(time.Millisecond), p.floor), p.ceiling)
}

// decayedPeak returns what is left of the peak: halved at each full half-life, linear in between.
func (p adaptiveTimeout) decayedPeak(now time.Time) time.Duration {
	peak, age := p.peak, now.Sub(p.peakAt)
	for ; age >= peakHalfLife && peak > 0; age -= peakHalfLife {
		peak /= 2
	}
	return peak - time.Duration(float64(peak)/2*float64(max(age, 0))/float64(peakHalfLife))
}

// withResult returns the patience after a check from begin to end. An answer that ends a silence shows how long the
// service was paused, which no single check has measured. That time counts too, so that a second pause of this length
// does not come close to a verdict. A refused connection counts for nothing: the process that was silent before is
// gone. Neither does the first answer of a process: Tomcat opens its ports before it deploys its applications.
func (p adaptiveTimeout) withResult(o Outcome, begin, end time.Time) adaptiveTimeout {
	if o.Passed() && p.peakAt.IsZero() && latencyFactor*end.Sub(begin) <= p.floor {
		p.peakAt = end // the floor is enough for it
	}
	switch o {
	case Timeout:
		if p.timeouts++; p.silentSince.IsZero() {
			p.silentSince = begin
		}
	case Pass, Warn:
		took := end.Sub(begin)
		if !p.silentSince.IsZero() {
			took = min(end.Sub(p.silentSince), p.ceiling)
		}
		if p.up && took >= p.decayedPeak(end) {
			p.peak, p.peakAt = took, end
		}
		p.silentSince, p.timeouts, p.up = time.Time{}, 0, true
	case Wrong:
		p.silentSince = time.Time{}
	case Fail:
		p.silentSince, p.timeouts, p.up = time.Time{}, 0, false
	}
	return p
}
