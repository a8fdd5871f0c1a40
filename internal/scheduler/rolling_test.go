package scheduler

import (
	"testing"

	"hacluster/internal/cluster"
)

func TestRollingRunKeepsTheStandbyOfAnUnhealthyOwner(t *testing.T) {
	for _, c := range []struct {
		owner, standby string
		wait           bool
	}{
		{cluster.HealthHealthy, cluster.HealthHealthy, false},
		{cluster.HealthUnknown, cluster.HealthUnknown, false}, // no probes
		{cluster.HealthHung, cluster.HealthHealthy, true},
		{cluster.HealthHung, cluster.HealthUnhealthy, true},
		{cluster.HealthFailing, cluster.HealthHealthy, true},
		{cluster.HealthUnhealthy, cluster.HealthHealthy, true},
		{cluster.HealthUnhealthy, cluster.HealthUnhealthy, false}, // the run may be deploying the fix
	} {
		fx := newFixture(t)
		fx.ownedByN1()
		for node, verdict := range map[string]string{"n1": c.owner, "n2": c.standby} {
			reports := map[string]cluster.ResourceReport{}
			for _, r := range fx.state.Policy.Groups[0].Resources {
				reports[r.Name] = cluster.ResourceReport{State: cluster.StateOnline, Health: verdict}
			}
			fx.report(node, cluster.GroupReport{Holding: node == "n1", Resources: reports})
		}
		if why := RollingBlockedReason(fx.state, fx.view, fx.now, "n2"); (!why.IsZero()) != c.wait {
			t.Errorf("owner %s, standby %s: reason %q, want waiting = %t", c.owner, c.standby, why, c.wait)
		}
	}
}
