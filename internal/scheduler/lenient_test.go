package scheduler

import (
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// A node on which the group has failed is better than no owner (L1).
func TestUnownedGroupFallsBackToFailedNode(t *testing.T) {
	now := time.Unix(2_000_000, 0)
	g := cluster.GroupPolicy{Name: "web", FailoverThreshold: 5, FailoverPeriod: time.Hour, FailbackFrom: -1,
		FailbackTo: -1,
		Resources:  []cluster.ResourcePolicy{{Name: "tomcat", RestartPeriod: time.Hour}}}
	p := cluster.Policy{SuspectAfter: time.Second, Groups: []cluster.GroupPolicy{g}}
	s := cluster.State{Policy: p,
		Nodes: map[string]cluster.NodeState{"a": {Role: cluster.RoleMember, Admin: cluster.AdminUp},
			"b": {Role: cluster.RoleMember, Admin: cluster.AdminUp}},
		Groups: map[string]cluster.GroupState{"web": {Phase: cluster.PhaseUnowned, Epoch: 3,
			FailedOn: map[string]time.Time{"a": now}}}}
	v := View{Self: "b", LeaderSince: now.Add(-time.Hour), Wall: now,
		Nodes: map[string]Node{"a": {LastSeen: now}, "b": {LastSeen: now}}}
	owner := func() string {
		for _, c := range Decide(p, s, v, now).Commands {
			if c.Kind() == cluster.CmdAssign {
				return c.Node()
			}
		}
		return ""
	}
	if got := owner(); got != "b" {
		t.Errorf("with both up it went to %q, want b", got)
	}
	s.Nodes["b"] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain}
	if got := owner(); got != "a" {
		t.Errorf("with only the given up node left it went to %q, want a", got)
	}
}
