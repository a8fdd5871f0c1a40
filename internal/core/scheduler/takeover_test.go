package scheduler

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/lease"
)

// After a forced quorum, a lost node keeps its groups until the remaining voter's promise has expired.
func TestForcedQuorumWaitsForLeaseExpiry(t *testing.T) { // S1, S2
	s := clustertest.ThreeNodes("n2")
	next, res := s.Apply(cluster.Proposal{
		Command: cluster.ForceQuorum{Node: "n1", Incarnation: "inc1"},
		At:      time.Unix(100, 0),
		Reason:  cluster.Reason{Rule: cluster.RuleQuorumForce, Message: catalog.Quote("forced")},
	})
	if !res.Applied || next.Incarnation != "inc1" || next.Groups["web"].Owner != "n2" || next.Groups["web"].Epoch != 4 {
		t.Fatalf("%+v %+v", res, next.Groups)
	}
	for name, n := range next.Nodes {
		if _, revoked := next.Revoked[n.ID]; revoked == (name == "n1") {
			t.Errorf("%s: revoked %v", name, revoked)
		}
	}
	if e := next.Events[len(next.Events)-1]; e.Reason.Rule != cluster.RuleQuorumForce {
		t.Errorf("event %+v", e)
	}
	if err := next.Check(); err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1000, 0)
	next = next.SetVoters(lease.Voters{Index: 1, Names: []string{"n1"}})
	v := View{Self: "n1", LeaderSince: now,
		Nodes: map[string]Node{"n1": {LastSeen: now, Report: cluster.Report{Node: "n1"}}}}
	for _, c := range Decide(next.Policy, next, v, now.Add(900*time.Millisecond)).Commands {
		if c.Kind() != cluster.CmdIncident {
			t.Errorf("decided %s before the lease has expired", c.Kind())
		}
	}
	v.Nodes["n1"] = Node{LastSeen: now.Add(time.Second), Report: cluster.Report{Node: "n1"}}
	v.Expired = map[string][]string{"n2": {"n1"}}
	d := Decide(next.Policy, next, v, now.Add(1100*time.Millisecond))
	d.Commands = slices.DeleteFunc(d.Commands, func(c cluster.Proposal) bool { return c.Kind() == cluster.CmdIncident })
	if len(d.Commands) != 1 || d.Commands[0].Kind() != cluster.CmdTakeover || d.Commands[0].Node() != "n1" {
		t.Errorf("after the wait: %+v", d)
	}
	for _, bad := range []cluster.Proposal{{Command: cluster.ForceQuorum{Node: "n9", Incarnation: "x"}},
		{Command: cluster.ForceQuorum{Node: "n1"}},
		{Command: cluster.ForceQuorum{Node: "n1", Incarnation: "inc1"}}} {
		if _, res := next.Apply(bad); res.Applied {
			t.Errorf("applied %+v", bad)
		}
	}
}
