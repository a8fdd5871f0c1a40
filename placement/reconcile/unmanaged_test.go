package reconcile

import (
	"testing"
	"time"

	"hacluster/placement"
)

func TestUnmanagedInstanceBlocksOnlyAStandby(t *testing.T) {
	var service placement.ResourcePolicy
	service.Name, service.RunOn, service.Exclusive = "job", placement.RunOnOwner, true
	policy := placement.Policy{Groups: []placement.GroupPolicy{{Name: "g", PossibleOwners: []string{"owner", "standby"},
		Resources: []placement.ResourcePolicy{service}}}}
	var group placement.GroupState
	group.Owner, group.Phase, group.Epoch = "owner", placement.PhaseOwned, 3
	state := placement.State{Groups: map[string]placement.GroupState{"g": group}}
	found := map[string]map[string]Resource{"g": {"job": {State: placement.StateOffline, Unmanaged: "process 7"}}}

	for node, want := range map[string]bool{"owner": false, "standby": true, "other": false} {
		plan := Node(policy, state, Local{Node: node, Resources: found}, time.Unix(1, 0))
		report := plan.Report.Groups["g"]
		if blocked := report.Blocked != ""; blocked != want {
			t.Errorf("%s: blocked is %v, want %v", node, blocked, want)
		}
		if report.Holding || len(plan.Actions) > 0 {
			t.Errorf("%s: treats the instance as its own: %+v", node, plan)
		}
	}
}
