package address

import (
	"net/netip"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/lease"
)

func TestNeedsRenewal(t *testing.T) {
	armed := time.Unix(100, 0)
	for name, tc := range map[string]struct {
		until time.Duration // relative to the current end
		want  bool
	}{
		"nothing to gain":           {20 * time.Millisecond, false},
		"enough to gain":            {minRenewalGain, true},
		"rounding to whole seconds": {-900 * time.Millisecond, false},
		// A VIP that was added since would expire during its lease.
		"leases have become shorter":      {-time.Second, true},
		"much shorter":                    {-6 * time.Second, true},
		"the same lease, looked at again": {0, false},
	} {
		if got := needsRenewal(armed, armed.Add(tc.until), minRenewalGain); got != tc.want {
			t.Errorf("%s: armed again: %v, want %v", name, got, tc.want)
		}
	}
	if !needsRenewal(time.Time{}, armed, MinBackupRenewalGain) {
		t.Error("what was never armed is not armed")
	}
}

// extendedTiming is a TimingSource with a fixed LifetimeExtension.
type extendedTiming time.Duration

func (extendedTiming) Local() lease.Timing                { return lease.Timing{} }
func (t extendedTiming) LifetimeExtension() time.Duration { return time.Duration(t) }

func TestLifetimeWithoutFilterEndsAfterTheExtension(t *testing.T) {
	expiry := clock.Now().Add(time.Second)
	for _, extension := range []time.Duration{0, 5 * time.Second} {
		f := &Filter{cfg: FilterConfig{Clock: clock.Now, Timing: extendedTiming(extension)}}
		if end, _ := f.LifetimeEnd(expiry, netip.MustParseAddr("198.18.0.100")); end.Sub(expiry) != extension {
			t.Errorf("the lifetime ends %v after the lease, want %v", end.Sub(expiry), extension)
		}
	}
}
