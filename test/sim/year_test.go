//go:build release

package sim

import (
	"context"
	"testing"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// TestAvailabilityOverOneYear checks the year that scripts/sim prints for the default profile.
func TestAvailabilityOverOneYear(t *testing.T) {
	y := &Year{Profile: lease.Standard, Standby: cluster.StandbyHot}
	y.Run(context.Background(), 1)
	served, own := y.Availability()
	t.Logf("%.4f %% available, %.5f %% without unavoidable downtime; %d outages, longest avoidable %s", served,
		own, y.Outages, y.Longest)
	if y.Err != nil || y.Idle > 0 || own < 99.999 {
		t.Errorf("%s\nexcess downtime with a ready standby: %s; %v", y.Trace, y.Idle, y.Err)
	}
}
