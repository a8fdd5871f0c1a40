package members

import (
	"context"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

// The hint must not suggest a token for the wrong role, because that join would be refused as well.
func TestRejoinInWrongRoleHintsAtRightRole(t *testing.T) {
	token := pki.NewToken(strings.Repeat("0", 64))
	st := cluster.State{Nodes: map[string]cluster.NodeState{"witness": {Role: cluster.RoleWitness}},
		Tokens: map[string]cluster.Token{token.ID: {Hash: token.Hash(),
			Role: cluster.RoleWitness, Rejoin: "witness", Created: time.Now(), Expires: time.Now().Add(time.Hour)}}}
	j := api.JoinRequest{Token: token.String(), Name: "witness", Role: cluster.RoleMember}
	if _, _, refusal := (&Registrar{}).checkToken(st, j); refusal == nil || refusal.Hint != "join with --role witness" {
		t.Errorf("got %+v", refusal)
	}
	j.Role = cluster.RoleWitness
	if _, _, refusal := (&Registrar{}).checkToken(st, j); refusal != nil {
		t.Errorf("with the right role: %v", refusal)
	}
}

// fixedState is a Raft whose state never changes.
type fixedState cluster.State

func (r fixedState) State() cluster.State                    { return cluster.State(r) }
func (r fixedState) MembershipState() cluster.State          { return cluster.State(r) }
func (fixedState) AddNonvoter(context.Context, string) error { return nil }

// A witness may request rejoin tokens for itself. A stolen one would do so repeatedly, even after its
// removal.
func TestWitnessTokensAreLimited(t *testing.T) {
	removed := cluster.State{RemovedNodes: map[string]cluster.Role{"w": cluster.RoleWitness}}
	many := cluster.State{Nodes: map[string]cluster.NodeState{"w": {Role: cluster.RoleWitness}},
		Tokens: map[string]cluster.Token{}}
	for range maxWitnessTokens {
		many.Tokens[pki.NewID()] = cluster.Token{Rejoin: "w", Created: time.Now(), Expires: time.Now().Add(time.Minute)}
	}
	for name, st := range map[string]cluster.State{"a removed one": removed, "one that has many": many} {
		_, err := (&Registrar{Raft: fixedState(st)}).CreateToken(t.Context(),
			api.TokenRequest{Rejoin: "w", Role: cluster.RoleWitness})
		if err == nil {
			t.Errorf("%s gets a token", name)
		}
	}
}

func TestRejoinKeepsAddressClaimedByWitness(t *testing.T) {
	st := cluster.State{Nodes: map[string]cluster.NodeState{"a": {Addresses: []string{"a:7400"}},
		"w": {Role: cluster.RoleWitness, Addresses: []string{"w:7400", "a:7400"}}}}
	for addr, refused := range map[string]bool{"a:7400": false, "w:7400": true} {
		if got := (&Registrar{}).checkName(st, api.JoinRequest{Name: "a", Addresses: []string{addr}},
			true); (got != nil) != refused {
			t.Errorf("at %s: %v", addr, got)
		}
	}
}

func TestTokenOfNamedNodeAdmitsNoOtherName(t *testing.T) {
	token := pki.NewToken(strings.Repeat("0", 64))
	st := cluster.State{Tokens: map[string]cluster.Token{
		token.ID: {Hash: token.Hash(), Role: cluster.RoleMember, Node: "n2", Expires: time.Now().Add(time.Hour)}}}
	for name, wantRefusal := range map[string]bool{"n2": false, "n3": true} {
		req := api.JoinRequest{Token: token.String(), Name: name, Role: cluster.RoleMember}
		if _, _, refusal := (&Registrar{}).checkToken(st, req); (refusal != nil) != wantRefusal {
			t.Errorf("as %s: %v", name, refusal)
		}
	}
}
