package vip

import (
	"testing"
	"time"

	"hacluster/internal/lease"
)

func TestExpiryDelaySlack(t *testing.T) {
	for name, c := range map[string]struct {
		ExpiryDelay
		late   time.Duration
		counts bool
	}{
		"Linux":          {ExpiryDelay{}, 0, true},
		"never measured": {ExpiryDelay{NeedsMeasurement: true}, lease.AssumedRemovalDelay, false},
		"of another Windows": {ExpiryDelay{NeedsMeasurement: true, Max: 20 * time.Millisecond},
			lease.AssumedRemovalDelay, false},
		"in time": {ExpiryDelay{NeedsMeasurement: true, Measured: true, Max: 20 * time.Millisecond},
			40 * time.Millisecond, true},
		"too late": {ExpiryDelay{NeedsMeasurement: true, Measured: true, Max: 501 * time.Millisecond},
			lease.AssumedRemovalDelay, false},
	} {
		if late, counts := c.Slack(); late != c.late || counts != c.counts {
			t.Errorf("%s: %v, %t; want %v, %t", name, late, counts, c.late, c.counts)
		}
	}
}
