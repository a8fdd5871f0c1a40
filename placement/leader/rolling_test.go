package leader

import (
	"testing"

	"hacluster/placement"
)

func TestRollingRunKeepsTheStandbyOfAnUnhealthyOwner(t *testing.T) {
	for _, c := range []struct {
		owner, standby string
		wait           bool
	}{
		{placement.VerdictHealthy, placement.VerdictHealthy, false},
		{placement.VerdictUnknown, placement.VerdictUnknown, false}, // no probes
		{placement.VerdictHung, placement.VerdictHealthy, true},
		{placement.VerdictHung, placement.VerdictUnwell, true},
		{placement.VerdictFailing, placement.VerdictHealthy, true},
		{placement.VerdictUnwell, placement.VerdictHealthy, true},
		{placement.VerdictUnwell, placement.VerdictUnwell, false}, // the run may be deploying the fix
	} {
		sc := newScene(t)
		sc.ownedByN1()
		for node, verdict := range map[string]string{"n1": c.owner, "n2": c.standby} {
			reports := map[string]placement.ResourceReport{}
			for _, r := range sc.s.Policy.Groups[0].Resources {
				reports[r.Name] = placement.ResourceReport{State: placement.StateOnline, Verdict: verdict}
			}
			sc.report(node, placement.GroupReport{Holding: node == "n1", Resources: reports})
		}
		if why := Unfree(sc.s, sc.v, sc.now, "n2"); (why != "") != c.wait {
			t.Errorf("owner %s, standby %s: reason %q, want waiting = %t", c.owner, c.standby, why, c.wait)
		}
	}
}
