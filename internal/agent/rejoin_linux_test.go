package agent

import (
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/pki"
)

// This follows the advice in the status: a removed node gets a rejoin token and joins with a new identity.
func TestRemovedNodeCanRejoin(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	_, err := d.backend.Joins.CreateToken(t.Context(), api.TokenRequest{Rejoin: "never"})
	wantRefusal(t, err, api.CodeNotFound, "node never is not a member", "run hactl token, without --rejoin")
	d.commit(cluster.Proposal{Command: cluster.RemoveNode{Node: "c"}})
	r, err := d.backend.Joins.CreateToken(t.Context(), api.TokenRequest{Rejoin: "c"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pki.ParseToken(r.Token); err != nil {
		t.Fatal(err)
	}
	for _, role := range []cluster.Role{cluster.RoleMember, cluster.RoleWitness} {
		if a, refusal := d.backend.Joins.Admit(d.raft.State(), api.JoinRequest{Token: r.Token, Name: "c", ID: "new",
			Role: role}); refusal != nil || a.Replaces != "" {
			t.Errorf("as a %s: %+v, %v", role, a, refusal)
		}
	}
	if _, refusal := d.backend.Joins.Admit(d.raft.State(), api.JoinRequest{Token: r.Token, Name: "x", ID: "new",
		Role: cluster.RoleMember}); refusal == nil {
		t.Error("another node came in with it")
	}
}

func TestRemovedWitnessCannotRejoinAsMember(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.commit(cluster.Proposal{
		Command: cluster.UpsertNode{Node: "v", Info: &cluster.NodeState{ID: "old", Role: cluster.RoleWitness}},
	})
	if _, err := d.backend.Write(t.Context(), api.RemoveNodeRequest{Node: "v", Force: true}); err != nil {
		t.Fatal(err)
	}
	r, err := d.backend.Joins.CreateToken(t.Context(), api.TokenRequest{Rejoin: "v"})
	if err != nil {
		t.Fatal(err)
	}
	for role, want := range map[cluster.Role]bool{cluster.RoleMember: false, cluster.RoleWitness: true} {
		_, refusal := d.backend.Joins.Admit(d.raft.State(), api.JoinRequest{Token: r.Token, Name: "v", ID: "new", Role: role})
		if (refusal == nil) != want {
			t.Errorf("as a %s: %v", role, refusal)
		}
	}
}
