package admin

import (
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func TestSurvivableFailures(t *testing.T) {
	member := func(name, state string, voter bool) api.NodeStatus {
		return api.NodeStatus{Name: name, Role: cluster.RoleMember, State: state, Voter: voter}
	}
	witness := func(state string) api.NodeStatus {
		return api.NodeStatus{Name: "w", Role: cluster.RoleWitness, State: state, Voter: true}
	}
	check := func(want string, q api.Quorum, nodes ...api.NodeStatus) {
		t.Helper()
		if got := describeFaultTolerance(api.Status{Quorum: q, Nodes: nodes}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	a, b := member("a", api.NodeUp, true), member("b", api.NodeUp, true)
	check("Quorum survives a crash or shutdown of any one node.",
		api.Quorum{Voters: 3, Alive: 3, Needed: 2, Dynamic: true}, a, b, witness(api.NodeUp))
	check("Quorum survives a graceful shutdown of a or b, but not a crash.",
		api.Quorum{Voters: 3, Alive: 2, Needed: 2, Dynamic: true}, a, b, witness(api.NodeDown))
	check("Quorum does not survive a crash or shutdown of a or b.",
		api.Quorum{Voters: 3, Alive: 2, Needed: 2}, a, b, witness(api.NodeDown))
	one := api.Quorum{Voters: 1, Alive: 1, Needed: 1, Dynamic: true}
	check("Quorum survives a crash or shutdown of b. Quorum survives a graceful shutdown of a, but not a crash.",
		one, a, member("b", api.NodeUp, false))
	check("Quorum does not survive a crash or shutdown of a.", one, a, member("b", api.NodeDown, false))
}
