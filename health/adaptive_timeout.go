package health

import "time"

const (
	// latencyFactor is the ratio of the timeout to the highest recent latency. It leaves room for a garbage
	// collection pause that is longer than any before, while a hang of a fast service is still detected
	// quickly.
	latencyFactor = 3
	// peakHalfLife is the time in which the highest recent latency decays to half.
	peakHalfLife = 5 * time.Minute
)

// adaptiveTimeout computes the timeout of a check as a multiple of the highest recent latency, limited by
// floor and ceiling. With a floor of zero the timeout is always the ceiling. It is an immutable value and
// never reads a clock.
type adaptiveTimeout struct {
	floor, ceiling   time.Duration
	maxShortTimeouts int // consecutive timeouts after which the probe is down anyway and can afford to wait

	timeouts    int           // consecutive timeouts
	peak        time.Duration // highest recent latency, as of peakAt
	peakAt      time.Time
	up          bool      // the service has passed a check since it last refused a connection
	silentSince time.Time // when the first of the consecutive timeouts began, or zero
}

// limit returns the timeout for a check that begins at now. Latency can only be learned from responses, so
// limit returns the ceiling until there is a measurement, and after many timeouts. Otherwise a service that
// has become permanently slower would never pass again.
func (t adaptiveTimeout) limit(now time.Time) time.Duration {
	if t.floor == 0 || t.peakAt.IsZero() || t.timeouts >= t.maxShortTimeouts {
		return t.ceiling
	}
	timeout := (latencyFactor * t.decayedPeak(now)).Round(time.Millisecond)
	return min(max(timeout, t.floor), t.ceiling)
}

// decayedPeak returns the peak latency, halved for each full half-life and interpolated linearly in between.
func (t adaptiveTimeout) decayedPeak(now time.Time) time.Duration {
	peak, age := t.peak, now.Sub(t.peakAt)
	for ; age >= peakHalfLife && peak > 0; age -= peakHalfLife {
		peak /= 2
	}
	return peak - time.Duration(float64(peak)/2*float64(max(age, 0))/float64(peakHalfLife))
}

// withResult records a check that ran from begin to end.
//
// A pass after timeouts shows how long the service was paused, which no single check has measured. The whole
// pause counts as latency, so that another pause of that length is tolerated. Timeouts that end in a refused
// connection do not count, because that process is gone. Nor does the first response of a process, because
// Tomcat opens its ports before it deploys its applications.
func (t adaptiveTimeout) withResult(o Outcome, begin, end time.Time) adaptiveTimeout {
	if o.Passed() && t.peakAt.IsZero() && latencyFactor*end.Sub(begin) <= t.floor {
		t.peakAt = end // The first response was fast enough to start using the floor.
	}
	switch o {
	case Timeout:
		t.timeouts++
		if t.silentSince.IsZero() {
			t.silentSince = begin
		}
	case Pass, Warn:
		took := end.Sub(begin)
		if !t.silentSince.IsZero() {
			took = min(end.Sub(t.silentSince), t.ceiling)
		}
		if t.up && took >= t.decayedPeak(end) {
			t.peak, t.peakAt = took, end
		}
		t.silentSince = time.Time{}
		t.timeouts = 0
		t.up = true
	case Wrong:
		t.silentSince = time.Time{}
	case Fail:
		t.silentSince = time.Time{}
		t.timeouts = 0
		t.up = false
	}
	return t
}
