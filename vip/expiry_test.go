package vip

import (
	"testing"
	"time"

	"hacluster/internal/core/lease"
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
		"early": {ExpiryDelay{NeedsMeasurement: true, Measured: true, Max: 5 * time.Millisecond, Unreliable: true},
			lease.AssumedRemovalDelay, false},
		"too late": {ExpiryDelay{NeedsMeasurement: true, Measured: true, Max: 501 * time.Millisecond},
			lease.AssumedRemovalDelay, false},
	} {
		if late, counts := c.Slack(); late != c.late || counts != c.counts {
			t.Errorf("%s: %v, %t; want %v, %t", name, late, counts, c.late, c.counts)
		}
	}
}

func TestExpiryRangeKeepsEarlyRemovals(t *testing.T) {
	got := ExpiryRange{}.including(-400 * time.Millisecond).including(30 * time.Millisecond).including(-time.Millisecond)
	if want := (ExpiryRange{Early: 400 * time.Millisecond, Late: 30 * time.Millisecond}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
