package cluster

import (
	"testing"
	"time"
)

// The third loss within an hour starts the quarantine. Losses within seconds of each other count as one.
func TestQuarantineAfterRepeatedLosses(t *testing.T) {
	start := time.Date(2026, 1, 1, 3, 0, 0, 0, time.UTC)
	for title, c := range map[string]struct {
		losses []time.Duration
		want   bool
	}{
		"two":                          {[]time.Duration{0, 10 * time.Minute}, false},
		"three":                        {[]time.Duration{0, 10 * time.Minute, 20 * time.Minute}, true},
		"three in two hours":           {[]time.Duration{0, 50 * time.Minute, 100 * time.Minute}, false},
		"a plug that is put in slowly": {[]time.Duration{0, time.Second, 2 * time.Second, 4 * time.Second}, false},
		"a loss every 20 s": {[]time.Duration{0, 20 * time.Second, 40 * time.Second, 60 * time.Second,
			80 * time.Second}, true},
		"a clock that was ahead": {[]time.Duration{9000 * time.Hour, 9001 * time.Hour, 0}, false},
	} {
		var f NodeState
		for _, after := range c.losses {
			f = f.WithLoss(start.Add(after))
		}
		last := start.Add(c.losses[len(c.losses)-1])
		if got := f.IsQuarantined(last); got != c.want {
			t.Errorf("%s: quarantine %v: %+v", title, got, f)
		}
		if f.IsQuarantined(last.Add(quarantineDuration)) {
			t.Errorf("%s: the quarantine does not end", title)
		}
	}
}
