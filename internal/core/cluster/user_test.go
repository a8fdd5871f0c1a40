package cluster_test

import (
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func TestUsers(t *testing.T) {
	s := clustertest.State(t)
	try := func(c cluster.Proposal, want string) {
		t.Helper()
		next, res := s.Apply(c)
		if got := clustertest.FormatResult(res); got != want {
			t.Errorf("%s %+v: %q, want %q", c.Kind(), c.Command, got, want)
		}
		s = next
	}
	add := func(name, key string, role string) cluster.Proposal {
		return cluster.Proposal{Command: cluster.UpsertUser{Name: name, User: &cluster.User{ID: key, Role: role}}}
	}
	try(add("anna", "k1", "operator"), "applied")
	try(add("anna", "k2", "admin"), "refused: user-exists")
	const lacks = "refused: command-incomplete"
	try(add("", "k2", "admin"), lacks)
	try(add("ben", "", "admin"), lacks)
	try(add("ben", "k2", ""), lacks)
	if len(s.Users) != 1 || s.Users["anna"].ID != "k1" || s.Users["anna"].Role != "operator" {
		t.Errorf("%v", s.Users)
	}
	password := cluster.UpsertUser{Name: "anna", User: &cluster.User{ID: "k1", Role: "operator", Password: "hash"}}
	try(cluster.Proposal{Command: password}, "applied")
	if s.Users["anna"].Password != "hash" {
		t.Errorf("%v", s.Users)
	}
	password.Name = "ben" // This user does not exist, as after a concurrent removal.
	try(cluster.Proposal{Command: password}, "refused: no-such-user")
	renewal := cluster.UpsertUser{Name: "anna", User: &cluster.User{ID: "k3", Role: "operator"}, ReplacesKey: "k1"}
	try(cluster.Proposal{Command: renewal}, "applied")
	if s.Users.Role("k1") != "" || s.Users.Role("k3") != "operator" {
		t.Errorf("after a new key: %v", s.Users)
	}
	try(cluster.Proposal{Command: renewal}, "refused: user-exists")
	renewal.Name = "ben"
	try(cluster.Proposal{Command: renewal}, "refused: no-such-user")
	s.Tokens = map[string]cluster.Token{"hers": {Role: cluster.RoleMember}}
	before := s
	try(cluster.Proposal{Command: cluster.RemoveUser{Name: "anna"}}, "applied")
	if len(s.Tokens) > 0 {
		t.Errorf("she can still join a node: %v", s.Tokens)
	}
	try(cluster.Proposal{Command: cluster.RemoveUser{Name: "anna"}}, "refused: no-such-user")
	if len(s.Users) != 0 || len(before.Users) != 1 {
		t.Errorf("%v, before %v", s.Users, before.Users)
	}
}
