package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func TestOwnerRanking(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(fx *fixture)
		want string
		why  string // why n1 was rejected
	}{
		"by name": {func(fx *fixture) {}, "n1", ""},
		"skips a witness": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"w", "n2"} })
		}, "n2", "node-not-possible-owner"},
		"skips a paused node": {func(fx *fixture) {
			fx.editNode("n1",
				func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
		}, "n2",
			"node-is-paused"},
		"skips a drained node": {func(fx *fixture) {
			fx.editNode("n1",
				func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		},
			"n2", "node-is-drained"},
		"skips an unreachable node": {func(fx *fixture) { fx.setSilent("n1", 600*time.Millisecond+1) }, "n2", "node-is-unreachable"},
		"reports silence from before the election": {func(fx *fixture) {
			fx.setSilent("n1", time.Minute)
			fx.view.LeaderSince = fx.now // just elected
		}, "n2", "node-is-unreachable"},
		"accepts a heartbeat at the limit": {func(fx *fixture) { fx.setSilent("n1", 600*time.Millisecond) }, "n1", ""},
		"skips a node that was never seen": {func(fx *fixture) { delete(fx.view.Nodes, "n1") }, "n2",
			"node-never-seen"},
		"skips a stopping agent": {func(fx *fixture) {
			v := fx.view.Nodes["n1"]
			v.Report.Leaving = true
			fx.view.Nodes["n1"] = v
		}, "n2", "node-is-stopping"},
		"avoids a recent failure": {func(fx *fixture) { fx.failedOn("n1", clustertest.Wall.Add(-14*time.Minute)) }, "n2",
			"rank-recent-failure"},
		"accepts a recent failure on the only node": {func(fx *fixture) {
			fx.failedOn("n1", clustertest.Wall)
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "n1", ""},
		"ignores a failure in the future": {
			func(fx *fixture) { fx.failedOn("n1", clustertest.Wall.Add(365*24*time.Hour)) }, "n1", ""},
		"ignores an old failure": {func(fx *fixture) { fx.failedOn("n1", clustertest.Wall.Add(-15*time.Minute)) }, "n1",
			""},
		"skips a node without the filter": {func(fx *fixture) { fx.requireFilter("n2") }, "n2",
			"node-lacks-filter"},
		"ignores the filter if it is not required": {
			func(fx *fixture) { fx.requireFilter("n2"); fx.state.Policy.NeedsFilter = false }, "n1", ""},
		"accepts a node whose leases do not need the filter": {func(fx *fixture) {
			fx.requireFilter("n2")
			v := fx.view.Nodes["n1"]
			v.Report.Bound = 2 * time.Second
			fx.view.Nodes["n1"] = v
		}, "n1", ""},
		"no node has the filter": {func(fx *fixture) { fx.requireFilter() }, "", ""},
		"skips a blocked node": {
			func(fx *fixture) { fx.report("n1", cluster.GroupReport{Blocked: obstacle("x", "stuck")}) },
			"n2", "node-has-blocked-resource"},
		"first preferred owner": {
			func(fx *fixture) {
				fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n3", "n2"} })
			},
			"n3", "rank-less-preferred"},
		"next preferred owner": {
			func(fx *fixture) {
				fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"w", "n9", "n2"} })
			}, "n2",
			"rank-less-preferred"},
		"readiness before preference": {
			func(fx *fixture) {
				fx.makeHot("n3")
				fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n1"} })
			}, "n3",
			"node-not-ready"},
		"avoids an initializing node": {func(fx *fixture) {
			fx.report(
				"n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
					"tomcat": {State: cluster.StateInitializing}}})
		}, "n2", "rank-initializing"},
		"readiness before anti-affinity": {func(fx *fixture) {
			fx.makeHot("n1")
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AntiAffinity = []string{"x"} })
			fx.addOtherGroup("n1", "x")
		}, "n1", ""},
		"anti-affinity among ready nodes": {func(fx *fixture) {
			fx.makeHot("n1")
			fx.makeHot("n2")
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AntiAffinity = []string{"x"} })
			fx.addOtherGroup("n1", "x")
		}, "n2", "rank-anti-affinity"},
		"recent failure outweighs anti-affinity": {func(fx *fixture) {
			fx.failedOn("n1", clustertest.Wall.Add(-time.Minute))
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AntiAffinity, g.PossibleOwners = []string{"x"}, []string{"n1", "n2"} })
			fx.addOtherGroup("n2", "x")
		}, "n2", "rank-recent-failure"},
		"oldest failure first": {func(fx *fixture) {
			fx.failedOn("n1", clustertest.Wall.Add(-time.Minute))
			fx.failedOn("n2", clustertest.Wall.Add(-2*time.Minute))
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
		}, "n2", "rank-recent-failure"},
		"soft anti-affinity on the only node": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AntiAffinity, g.PossibleOwners = []string{"x"}, []string{"n1"} })
			fx.addOtherGroup("n1", "x")
		}, "n1", ""},
		"enforced anti-affinity on the only node": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) {
				g.AntiAffinity, g.EnforceAntiAffinity, g.PossibleOwners = []string{"x"}, true, []string{"n1"}
			})
			fx.addOtherGroup("n1", "x")
		}, "", "node-anti-affinity"},
		"fewest groups": {func(fx *fixture) { fx.addOtherGroup("n1", "y") }, "n2", "rank-more-groups"},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			c.set(fx)
			d := fx.decide()
			got, rejected := "", []cluster.Rejected(nil)
			for _, cmd := range d.Commands {
				if cmd.Group() == "web" && cmd.Kind() != cluster.CmdNote {
					got, rejected = cmd.Node(), cmd.Reason.Rejected
				}
			}
			if got != c.want {
				t.Errorf("got %q, want %q; %v", got, c.want, d.Notes)
			}
			why := formatRejected(rejected) + formatNotes(d.Notes)
			if c.why != "" && !strings.Contains(why, "n1 ("+c.why+")") && !strings.Contains(why, c.why+"(node=n1)") {
				t.Errorf("says %q, want n1 (%s", why, c.why)
			}
			if len(rejected) > 0 && len(rejected) != 3 {
				t.Errorf("every other node is named: %v", rejected)
			}
			if to := Standbys(fx.state.Policy, fx.state, fx.view, fx.now)["web"]; len(to) > 0 && to[0].Why.IsZero() && to[0].Node != got {
				t.Errorf("people read that the group would go to %s", to[0].Node)
			}
		})
	}
}

// requireFilter makes the cluster rely on the filter, which only the given nodes have.
func (fx *fixture) requireFilter(nodes ...string) {
	fx.state.Policy.NeedsFilter = true
	for name, v := range fx.view.Nodes {
		v.Report.Abilities = cluster.Abilities{{Name: cluster.AbilityFilter}}
		if !slices.Contains(nodes, name) {
			v.Report.Abilities[0].Error = "no nf_tables"
		}
		fx.view.Nodes[name] = v
	}
}

// The first heartbeats of an agent carry an empty report.
func TestStartingAgentIsNotSaidToLackTheFilter(t *testing.T) {
	fx := newFixture(t)
	fx.state.Policy.NeedsFilter = true
	if why := fx.whyNotReady("n2"); why != catalog.NodeIsInitializing {
		t.Errorf("got %s", why)
	}
}

// addOtherGroup places another group of an anti-affinity class on a node.
func (fx *fixture) addOtherGroup(node, class string) {
	g := clustertest.Group("zzz", clustertest.Resource("x"))
	g.AntiAffinity = []string{class}
	fx.state.Policy.Groups = append(slices.Clone(fx.state.Policy.Groups), g)
	fx.state.Groups["zzz"] = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: node, Epoch: 1}
}

func TestGroupsArePlacedByPriority(t *testing.T) {
	fx := newFixture(t)
	for _, name := range []string{"aaa", "high"} {
		g := clustertest.Group(name, clustertest.Resource("x"))
		if name == "high" {
			g.Priority = 3000
		}
		fx.state.Policy.Groups = append(slices.Clone(fx.state.Policy.Groups), g)
		fx.state.Groups[name] = cluster.GroupState{Phase: cluster.PhaseUnowned}
	}
	var order []string
	for _, c := range fx.decide().Commands {
		order = append(order, c.Group()+" on "+c.Node())
	}
	if want := []string{"high on n1", "aaa on n2", "web on n3"}; !slices.Equal(order, want) {
		t.Errorf("got %v, want %v: by priority, then name, spread by number", order, want)
	}
}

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
			Recovery: cluster.Recovery{}.WithFailure("a", cluster.Failure{At: now})}}}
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

// newPairFixture returns the members n1 and n2, of which n2 is the only voter.
func newPairFixture(t *testing.T) *fixture {
	fx := newFixture(t)
	for _, name := range []string{"n3", "w"} {
		delete(fx.state.Nodes, name)
		delete(fx.view.Nodes, name)
	}
	fx.view.Self, fx.state.Voters.Names = "n2", []string{"n2"}
	return fx
}

func TestGroupsStartOnTheOnlyVoter(t *testing.T) {
	prefer := func(fx *fixture, node string) {
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{node} })
	}
	for name, c := range map[string]struct {
		set  func(fx *fixture)
		want string
	}{
		"the first group":              {func(*fixture) {}, "n2"},
		"a second group":               {func(fx *fixture) { fx.addOtherGroup("n2", "y") }, "n2"},
		"the vote is about to move":    {func(fx *fixture) { fx.addOtherGroup("n1", "y") }, "n1"},
		"preferred_owners comes first": {func(fx *fixture) { fx.addOtherGroup("n2", "y"); prefer(fx, "n1") }, "n1"},
	} {
		fx := newPairFixture(t)
		c.set(fx)
		isWanted := func(p cluster.Proposal) bool {
			return p.Kind() == cluster.CmdAssign && p.Group() == "web" && p.Node() == c.want
		}
		if !slices.ContainsFunc(fx.decide().Commands, isWanted) {
			t.Errorf("%s: the group is not assigned to %s", name, c.want)
		}
	}
}

func TestStoppingOwnerDoesNotWaitForStandbyThatIsOff(t *testing.T) {
	for name, c := range map[string]struct{ lost, exited, left, waits bool }{
		"paused":         {waits: true},
		"agent restarts": {lost: true, exited: true, waits: true},
		"just shut down": {exited: true, left: true},
		"shut down":      {lost: true, exited: true, left: true},
		"down":           {lost: true},
	} {
		fx := newPairFixture(t)
		fx.editNode("n1", func(n *cluster.NodeState) { n.Lost = c.lost })
		fx.view.Nodes["n1"] = Node{LastSeen: fx.now.Add(-5 * time.Second), Report: cluster.Report{Leaving: c.left}}
		fx.view.ShuttingDown = map[string]bool{"n1": c.exited}
		snap := newSnapshot(fx.state.Policy, fx.state, fx.view, fx.now)
		if got := snap.mayGetAnotherOwner(fx.state.Policy.Groups[0], "n2"); got != c.waits {
			t.Errorf("%s: waits = %t", name, got)
		}
	}
}
