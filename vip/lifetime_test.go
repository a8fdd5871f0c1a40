package vip

import (
	"testing"
	"time"

	"hacluster/internal/lease"
)

func TestWhatAMeasurementIsWorth(t *testing.T) {
	for name, c := range map[string]struct {
		Lateness
		late   time.Duration
		counts bool
	}{
		"Linux":          {Lateness{}, 0, true},
		"never measured": {Lateness{Own: true}, lease.Unmeasured, false},
		"of another Windows": {Lateness{Own: true, Most: 20 * time.Millisecond},
			lease.Unmeasured, false},
		"in time":  {Lateness{Own: true, Measured: true, Most: 20 * time.Millisecond}, 40 * time.Millisecond, true},
		"too late": {Lateness{Own: true, Measured: true, Most: 501 * time.Millisecond}, lease.Unmeasured, false},
	} {
		if late, counts := c.Slack(); late != c.late || counts != c.counts {
			t.Errorf("%s: %v, %t; want %v, %t", name, late, counts, c.late, c.counts)
		}
	}
}
