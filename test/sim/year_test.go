package sim

import (
	"context"
	"testing"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// TestAvailabilityOverOneYear checks the year that scripts/sim prints for the default profile.
func TestAvailabilityOverOneYear(t *testing.T) {
	if testing.Short() {
		t.Skip("the long run has it")
	}
	y := &Year{Profile: lease.Standard, Standby: cluster.StandbyHot}
	y.Run(context.Background(), 1)
	served, own := y.Availability()
	t.Logf("%.4f %%, without what no node could have served %.5f %%; %d outages, the longest of those others %s", served,
		own, y.Outages, y.Longest)
	if y.Err != nil || y.Idle > 0 || own < 99.999 {
		t.Errorf("%s\na ready standby stood beside a dead address for %s; %v", y.Trace, y.Idle, y.Err)
	}
}
