package cluster

import (
	"testing"

	"hacluster/internal/core/lease"
)

func TestWitnessStoreDoesNotChangeWhileQuorumNeedsIt(t *testing.T) {
	current := WitnessStore{ID: "s1", Location: WitnessLocation{Path: "/mnt/one"}}
	next := WitnessStore{ID: "s2", Location: WitnessLocation{Path: "/mnt/two"}}
	st := State{WitnessStore: &current, Nodes: map[string]NodeState{"a": {Role: RoleMember}, "b": {Role: RoleMember}}}
	for _, c := range []struct {
		voters []string
		want   bool
	}{{[]string{"a", "b", current.Voter()}, true}, {[]string{"a", current.Voter()}, false}, {[]string{"a"}, true}} {
		st.Voters = lease.Voters{Names: c.voters}
		for _, store := range []*WitnessStore{nil, &next} {
			if _, res := st.Apply(Proposal{Command: SetWitnessStore{Store: store}}); res.Applied != c.want {
				t.Errorf("with the voters %v, the change to %v is applied: %v", c.voters, store, res.Applied)
			}
		}
	}
}

func TestThirdNodeCannotJoinWithWitnessStore(t *testing.T) {
	st := State{WitnessStore: &WitnessStore{ID: "s1"}, Nodes: map[string]NodeState{"a": {Role: RoleMember}}}
	join := func(name string, role Role) bool {
		next, res := st.Apply(Proposal{Command: UpsertNode{Node: name, Info: &NodeState{ID: name, Role: role}}})
		st = next
		return res.Applied
	}
	if witness, second, third := join("w", RoleWitness), join("b", RoleMember), join("c", RoleMember); witness || !second || third {
		t.Errorf("admitted a witness node: %v, a second member: %v, a third member: %v", witness, second, third)
	}
}
