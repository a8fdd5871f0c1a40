package health

import (
	"testing"
	"time"
)

func TestAdaptiveTimeout(t *testing.T) {
	const ms = time.Millisecond
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	at := func(d time.Duration) time.Time { return start.Add(d) }
	starting := adaptiveTimeout{floor: 100 * ms, ceiling: time.Second, maxShortTimeouts: 3}
	fresh := starting.withResult(Pass, at(0), at(0)).withResult(Pass, at(0), at(0))
	silent := fresh.withResult(Timeout, at(0), at(100*ms)).withResult(Timeout, at(100*ms), at(200*ms))
	for name, tc := range map[string]struct {
		p    adaptiveTimeout
		now  time.Duration
		want time.Duration
	}{
		"a new agent knows nothing: the ceiling":  {starting, 0, time.Second},
		"after a quick answer: the floor":         {starting.withResult(Pass, at(0), at(ms)), ms, 100 * ms},
		"not after a slow first one":              {starting.withResult(Pass, at(0), at(600*ms)), 600 * ms, time.Second},
		"a service that stays slow is waited for": {silent.withResult(Timeout, at(200*ms), at(300*ms)), 300 * ms, time.Second},
		"a wrong answer ends a pause, too": {
			silent.withResult(Wrong, at(200*ms), at(201*ms)).withResult(Pass, at(900*ms), at(901*ms)), 901 * ms, 100 * ms},
		"without a floor the ceiling": {
			adaptiveTimeout{ceiling: time.Second}.withResult(Pass, at(0), at(ms)), 0, time.Second},
		"a quick service: the floor": {fresh.withResult(Pass, at(0), at(2*ms)), 0, 100 * ms},
		"three times the slowest answer": {fresh.withResult(Pass, at(0), at(80*ms)).withResult(Pass, at(100*ms), at(101*ms)),
			101 * ms, 240 * ms},
		"never above the ceiling":            {fresh.withResult(Warn, at(0), at(900*ms)), 900 * ms, time.Second},
		"half forgotten after the half-life": {fresh.withResult(Pass, at(0), at(80*ms)), 80*ms + peakHalfLife, 120 * ms},
		"a pause that ended is learned as a whole": {
			fresh.withResult(Timeout, at(0), at(100*ms)).withResult(Timeout, at(100*ms), at(200*ms)).
				withResult(Pass, at(200*ms), at(220*ms)),
			220 * ms, 660 * ms},
		"a silence that ended in a refusal was no pause": {
			fresh.withResult(Timeout, at(0), at(100*ms)).withResult(Fail, at(100*ms), at(101*ms)).
				withResult(Pass, at(900*ms), at(901*ms)),
			901 * ms, 100 * ms},
		"a start is no pause": {starting.withResult(Timeout, at(0), at(100*ms)).withResult(Pass, at(5000*ms), at(5090*ms)).
			withResult(Pass, at(5100*ms), at(5101*ms)), 5101 * ms, 100 * ms},
		"nor is a restart, and what was learned before it stays": {
			fresh.withResult(Pass, at(0), at(80*ms)).withResult(Fail, at(80*ms), at(80*ms)).withResult(Timeout, at(80*ms), at(180*ms)).
				withResult(Pass, at(500*ms), at(590*ms)), 590 * ms, 240 * ms},
		"silence alone teaches nothing": {silent, 200 * ms, 100 * ms},
		"what could not be asked teaches nothing": {
			fresh.withResult(Timeout, at(0), at(100*ms)).withResult(Skip, at(100*ms), at(400*ms)).
				withResult(Pass, at(400*ms), at(410*ms)),
			410 * ms, time.Second},
		"a pause is never worth more than the ceiling": {
			fresh.withResult(Timeout, at(0), at(100*ms)).withResult(Pass, at(time.Hour), at(time.Hour+ms)),
			time.Hour + 2*peakHalfLife, 750 * ms},
		"forgotten at last": {fresh.withResult(Pass, at(0), at(900*ms)), 100 * time.Hour, 100 * ms},
	} {
		if got := tc.p.limit(at(tc.now)); got < tc.want-ms || got > tc.want+ms {
			t.Errorf("%s: waits %v, want %v", name, got, tc.want)
		}
	}
}
