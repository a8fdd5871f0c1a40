package cluster_test

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// A leader may decide to carry out a plan just before it is canceled, replaced or carried out.
func TestPlanIsCarriedOutOnce(t *testing.T) {
	plan := func(to string) *cluster.Plan { return &cluster.Plan{At: clustertest.Wall, To: to} }
	planned := clustertest.Apply(t, clustertest.State(t), cluster.Proposal{
		Command: cluster.SetPlan{Group: "web", Plan: plan("n2")},
	})
	for name, c := range map[string]struct {
		then *cluster.Proposal
		want string
	}{
		"as planned": {nil, "applied"},
		"cancelled": {&cluster.Proposal{Command: cluster.SetPlan{Group: "web"}},
			"stale: plan-changed"},
		"replaced": {&cluster.Proposal{Command: cluster.SetPlan{Group: "web", Plan: plan("n1")}},
			"stale: plan-changed"},
		"given up": {&cluster.Proposal{Command: cluster.ResolvePlan{Group: "web", Plan: plan("n2")}},
			"stale: plan-changed"},
	} {
		s := planned
		if c.then != nil {
			s = clustertest.Apply(t, s, *c.then)
		}
		next, res := s.Apply(cluster.Proposal{
			Command: cluster.Assign{Group: "web", To: "n2", Plan: plan("n2")},
			Reason:  cluster.Reason{Rule: cluster.RuleMove},
		})
		if got := clustertest.FormatResult(res); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if res.Applied && next.Groups["web"].Plan != nil {
			t.Errorf("%s: it is still planned", name)
		}
	}
}

func TestPinRequiresOwner(t *testing.T) {
	pin := cluster.Proposal{Command: cluster.ResolvePlan{
		Group: "web",
		Node:  "n1",
		Plan:  &cluster.Plan{PinUntil: clustertest.Wall.Add(time.Hour)},
	}}
	s := clustertest.State(t)
	if _, res := s.Apply(pin); !res.Stale {
		t.Errorf("a group that nobody owns is pinned: %+v", res)
	}
	s = clustertest.Apply(t, s, cluster.Proposal{Command: cluster.Assign{Group: "web", To: "n1"}})
	if s = clustertest.Apply(t, s, pin); !s.Groups["web"].PinnedUntil.Equal(pin.Plan().PinUntil) {
		t.Errorf("pinned until %s", s.Groups["web"].PinnedUntil)
	}
}
