package agent

import (
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/runner"
	"hacluster/internal/clock"
	"hacluster/internal/lease"
)

// TestSuspendDropsLease in package heartbeat covers the effect on the lease.
func TestSuspendRemovesVIPs(t *testing.T) {
	b := newTestAddress(t)
	var slept time.Duration
	runners := runner.NewSet(runner.SetConfig{})
	a := newReconciler(&Node{clock: clock.Now, runners: runners,
		vips:     &vipSet{stack: b.Stack, runners: runners},
		deadline: newSupervisorDeadline(nil, b.Gate, clock.NewSuspendDetector(func() time.Duration { return slept }))})
	a.leases = heartbeat.New(heartbeat.Config{Name: "a", Clock: clock.Now, Suspend: clock.NewSuspendDetector(nil),
		Timing: func() lease.Timing { return lease.Timing{} }, LeaseFile: filepath.Join(t.TempDir(), "lease")})
	if err := b.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		slept   time.Duration
		stays   bool
		noticed bool
	}{{0, true, false}, {20 * time.Millisecond, false, true}, {20 * time.Millisecond, false, false}} {
		slept = c.slept
		if got := a.handleSuspend(); got != c.noticed {
			t.Errorf("after %v of suspend: noticed %v", c.slept, got)
		}
		if there, err := b.VIPs.Present(b.Spec); there != c.stays || err != nil {
			t.Errorf("after %v of suspend: %v, %v", c.slept, there, err)
		}
	}
}
