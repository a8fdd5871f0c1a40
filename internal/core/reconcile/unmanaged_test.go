package reconcile

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestUnmanagedInstanceBlocksOnlyAStandby(t *testing.T) {
	var service cluster.ResourcePolicy
	service.Name, service.RunOn, service.Exclusive = "job", cluster.RunOnOwner, true
	policy := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "g", PossibleOwners: []string{"owner", "standby"},
		Resources: []cluster.ResourcePolicy{service}}}}
	var group cluster.GroupState
	group.Owner, group.Phase, group.Epoch = "owner", cluster.PhaseOwned, 3
	state := cluster.State{Groups: map[string]cluster.GroupState{"g": group}}
	found := map[string]map[string]Resource{"g": {"job": {State: cluster.StateOffline, Unmanaged: "process 7"}}}

	for node, want := range map[string]bool{"owner": false, "standby": true, "other": false} {
		plan := PlanGroups(policy, state, Local{Node: node, Resources: found}, time.Unix(1, 0))
		report := plan.Report.Groups["g"]
		if blocked := !report.Blocked.IsZero(); blocked != want {
			t.Errorf("%s: blocked is %v, want %v", node, blocked, want)
		}
		if report.Holding || len(plan.Actions) > 0 {
			t.Errorf("%s: treats the instance as its own: %+v", node, plan)
		}
	}
}

func TestProgramOnThePortOnlyKeepsAStandbyFromTakingOver(t *testing.T) {
	var service cluster.ResourcePolicy
	service.Name, service.RunOn, service.Exclusive = "job", cluster.RunOnOwner, true
	policy := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "g", Resources: []cluster.ResourcePolicy{service}}}}
	state := cluster.State{Groups: map[string]cluster.GroupState{"g": {Owner: "owner", Phase: cluster.PhaseOwned, Epoch: 3}}}
	found := map[string]map[string]Resource{"g": {"job": {State: cluster.StateOffline, PortTaken: catalog.New(catalog.CheckPortTaken)}}}

	for node, want := range map[string]bool{"owner": false, "standby": true} {
		report := PlanGroups(policy, state, Local{Node: node, Resources: found}, time.Unix(1, 0)).Report.Groups["g"]
		if report.HasLocalObstacle() != want || !report.Blocked.IsZero() {
			t.Errorf("%s reports %+v", node, report)
		}
	}
}
