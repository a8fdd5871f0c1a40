package cluster_test

import (
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

// A leader may have decided on a plan just before it was cancelled, replaced or carried out.
func TestAPlanIsCarriedOutOnce(t *testing.T) {
	plan := func(to string) *cluster.Plan { return &cluster.Plan{At: clustertest.Wall, To: to} }
	planned := clustertest.Apply(t, clustertest.State(t), cluster.Command{Kind: cluster.CmdPlan, Group: "web",
		Order: cluster.Order{Plan: plan("n2")}})
	for name, c := range map[string]struct {
		then *cluster.Command
		want string
	}{
		"as planned": {nil, "applied"},
		"cancelled": {&cluster.Command{Kind: cluster.CmdPlan, Group: "web"},
			"stale: this is no longer planned for group web"},
		"replaced": {&cluster.Command{Kind: cluster.CmdPlan, Group: "web", Order: cluster.Order{Plan: plan("n1")}},
			"stale: this is no longer planned for group web"},
		"given up": {&cluster.Command{Kind: cluster.CmdPlanned, Group: "web", Order: cluster.Order{Plan: plan("n2")}},
			"stale: this is no longer planned for group web"},
	} {
		s := planned
		if c.then != nil {
			s = clustertest.Apply(t, s, *c.then)
		}
		next, res := s.Apply(cluster.Command{Kind: cluster.CmdAssign, Group: "web", Node: "n2",
			Order: cluster.Order{Plan: plan("n2")}, Reason: cluster.Reason{Rule: cluster.RuleMove}})
		if got := clustertest.Say(res); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if res.Applied && next.Groups["web"].Plan != nil {
			t.Errorf("%s: it is still planned", name)
		}
	}
}

func TestAPinNamesANode(t *testing.T) {
	pin := cluster.Command{Kind: cluster.CmdPlanned, Group: "web", Node: "n1",
		Order: cluster.Order{Plan: &cluster.Plan{Pin: clustertest.Wall.Add(time.Hour)}}}
	s := clustertest.State(t)
	if _, res := s.Apply(pin); !res.Stale {
		t.Errorf("a group that nobody owns is pinned: %+v", res)
	}
	s = clustertest.Apply(t, s, cluster.Command{Kind: cluster.CmdAssign, Group: "web", Node: "n1"})
	if s = clustertest.Apply(t, s, pin); !s.Groups["web"].Pinned.Equal(pin.Plan.Pin) {
		t.Errorf("pinned until %s", s.Groups["web"].Pinned)
	}
}
