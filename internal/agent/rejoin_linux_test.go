//go:build integration

package agent

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

// This follows the advice in the status: a removed node gets a rejoin token and joins with a new identity.
func TestRemovedNodeCanRejoin(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	_, err := d.backend.Registrar.CreateToken(t.Context(), api.TokenRequest{Rejoin: "never"})
	wantRefusal(t, err, api.CodeNotFound, "node never is not a member", "run `hactl token` without --rejoin")
	d.commit(cluster.Proposal{Command: cluster.RemoveNode{Node: "c"}})
	r, err := d.backend.Registrar.CreateToken(t.Context(), api.TokenRequest{Rejoin: "c"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pki.ParseToken(r.Token); err != nil {
		t.Fatal(err)
	}
	for _, role := range []cluster.Role{cluster.RoleMember, cluster.RoleWitness} {
		if a, refusal := d.backend.Registrar.Admit(d.raft.State(), api.JoinRequest{Token: r.Token, Name: "c", ID: "new",
			Role: role}); refusal != nil || a.Replaces != "" {
			t.Errorf("as a %s: %+v, %v", role, a, refusal)
		}
	}
	if _, refusal := d.backend.Registrar.Admit(d.raft.State(), api.JoinRequest{Token: r.Token, Name: "x", ID: "new",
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
	r, err := d.backend.Registrar.CreateToken(t.Context(), api.TokenRequest{Rejoin: "v"})
	if err != nil {
		t.Fatal(err)
	}
	for role, want := range map[cluster.Role]bool{cluster.RoleMember: false, cluster.RoleWitness: true} {
		_, refusal := d.backend.Registrar.Admit(d.raft.State(),
			api.JoinRequest{Token: r.Token, Name: "v", ID: "new", Role: role})
		if (refusal == nil) != want {
			t.Errorf("as a %s: %v", role, refusal)
		}
	}
}

// A machine that has lost its disk rejoins with a new identity. Unless the old identity is known to be gone,
// two nodes could have the same name (S1, S4).
func TestRejoinWaitsUntilOldIdentityIsGone(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.assignToB()
	limit := 2 * d.reconciler.timing.Current().Suspect
	tokens := map[string]string{}
	for _, node := range []string{"b", "c"} {
		r, err := d.backend.Registrar.CreateToken(t.Context(), api.TokenRequest{Rejoin: node})
		if err != nil {
			t.Fatal(err)
		}
		tokens[node] = r.Token
	}
	refused := func(when, node, want string) {
		t.Helper()
		got := ""
		if _, e := d.backend.Registrar.Admit(d.raft.State(), api.JoinRequest{Token: tokens[node], Name: node, ID: "new",
			Role: cluster.RoleMember}); e != nil {
			got = e.Message
		}
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s, %s: %q, want %q", when, node, got, want)
		}
	}
	d.advance(time.Second)
	d.sendHeartbeat("c")
	refused("while it sends heartbeats", "c", "may still be running with its previous identity")
	d.advance(limit - 1)
	refused("a moment too early", "c", "may still be running with its previous identity")
	d.advance(1)
	refused("when it has been silent", "c", "")
	refused("while it owns something", "b", "still owns group web")
	// A time that cannot be encoded makes the proposal fail with an unknown outcome, so the controller stops
	// acting as leader.
	never := time.Date(100_000, 1, 1, 0, 0, 0, 0, time.UTC)
	if _, err := d.controller.Propose(t.Context(),
		cluster.Proposal{Command: cluster.RecordEvent{}, At: never}); err == nil {
		t.Fatal("the proposal was to fail")
	}
	refused("without a leader", "c", "has only just been elected")
	d.controller.RunOnce(t.Context())
	if !d.isLeader() {
		t.Fatal("it does not lead again")
	}
	refused("by a leader that has just been elected", "c", "to confirm that c is down")
	d.advance(limit)
	refused("by a leader that has waited for it", "c", "")
}
