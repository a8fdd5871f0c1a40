package cluster_test

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func TestReplaceNodeRevokesOldIdentity(t *testing.T) { // S4
	at := time.Unix(100, 0)
	good := cluster.ReplaceNode{
		Node:  "n2",
		OldID: "id2",
		Info:  &cluster.NodeState{ID: "id2b", Role: cluster.RoleMember},
	}
	for _, tc := range []struct {
		name, owner, why string
		change           func(*cluster.ReplaceNode)
	}{
		{"as it should be", "n1", "", func(*cluster.ReplaceNode) {}},
		{"while it owns a group", "n2", "node-owns-group", func(*cluster.ReplaceNode) {}},
		{"an identity that was replaced before", "", "identity-changed",
			func(c *cluster.ReplaceNode) { c.OldID = "id2old" }},
		{"with the old identity", "", "identity-unchanged",
			func(c *cluster.ReplaceNode) { c.Info = &cluster.NodeState{ID: "id2", Role: cluster.RoleMember} }},
		{"with a revoked identity", "", "identity-revoked",
			func(c *cluster.ReplaceNode) { c.Info = &cluster.NodeState{ID: "gone", Role: cluster.RoleMember} }},
		{"in another role", "", "role-change-refused",
			func(c *cluster.ReplaceNode) { c.Info = &cluster.NodeState{ID: "id2b", Role: cluster.RoleWitness} }},
		{"a stranger", "", "no-such-node", func(c *cluster.ReplaceNode) { c.Node = "n9" }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := clustertest.ThreeNodes(tc.owner)
			s.Revoked = map[string]time.Time{"gone": at}
			c := good
			tc.change(&c)
			next, res := s.Apply(cluster.Proposal{Command: c, At: at})
			if tc.why != "" {
				if res.Applied || string(res.Why.Code) != tc.why || next.Seq != s.Seq {
					t.Fatalf("got %+v, want %q", res, tc.why)
				}
				return
			}
			n := next.Nodes["n2"]
			if _, revoked := next.Revoked["id2"]; !res.Applied || !revoked || n.ID != "id2b" ||
				n.Admin != cluster.AdminPaused ||
				!n.Joined.Equal(at) || s.Nodes["n2"].ID != "id2" {
				t.Fatalf("%+v %+v %v", res, n, next.Revoked)
			}
			if err := next.Check(); err != nil {
				t.Fatal(err)
			}
		})
	}
}
