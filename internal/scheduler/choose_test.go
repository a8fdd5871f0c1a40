package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

func TestChoice(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(sc *scene)
		want string
		why  string // why n1 was rejected
	}{
		"by name": {func(sc *scene) {}, "n1", ""},
		"not a witness": {func(sc *scene) {
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"w", "n2"} })
		}, "n2", "not a possible owner"},
		"not who is paused": {func(sc *scene) {
			sc.node("n1",
				func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
		}, "n2",
			"paused"},
		"not who is drained": {func(sc *scene) {
			sc.node("n1",
				func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		},
			"n2", "drained"},
		"not who is silent": {func(sc *scene) { sc.silent("n1", 600*time.Millisecond+1) }, "n2", "silent for"},
		"a silence is as long as it is": {func(sc *scene) {
			sc.silent("n1", time.Minute)
			sc.v.LeaderSince = sc.now // just elected
		}, "n2", "silent for 1m0s"},
		"who was heard just in time": {func(sc *scene) { sc.silent("n1", 600*time.Millisecond) }, "n1", ""},
		"not who was never seen": {func(sc *scene) { delete(sc.v.Nodes, "n1") }, "n2",
			"not seen since this leader was elected"},
		"not who leaves": {func(sc *scene) {
			v := sc.v.Nodes["n1"]
			v.Report.Leaving = true
			sc.v.Nodes["n1"] = v
		}, "n2", "its agent is stopping"},
		"where it failed lately last": {func(sc *scene) { sc.failedOn("n1", clustertest.Wall.Add(-14*time.Minute)) }, "n2",
			"the group failed there lately"},
		"but before nowhere": {func(sc *scene) {
			sc.failedOn("n1", clustertest.Wall)
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "n1", ""},
		"no matter when a wrong clock says that it failed": {
			func(sc *scene) { sc.failedOn("n1", clustertest.Wall.Add(365*24*time.Hour)) }, "n1", ""},
		"where it failed long ago": {func(sc *scene) { sc.failedOn("n1", clustertest.Wall.Add(-15*time.Minute)) }, "n1",
			""},
		"not whose kernel has no gate": {func(sc *scene) { sc.gates("n2") }, "n2",
			"its kernel does not carry the gate: no nf_tables"},
		"the gate is no matter where the address lifetime is in force": {
			func(sc *scene) { sc.gates("n2"); sc.s.Policy.NeedsFilter = false }, "n1", ""},
		"whose own leases are long enough without it": {func(sc *scene) {
			sc.gates("n2")
			v := sc.v.Nodes["n1"]
			v.Report.Bound = 2 * time.Second
			sc.v.Nodes["n1"] = v
		}, "n1", ""},
		"nobody whose kernel has no gate": {func(sc *scene) { sc.gates() }, "", ""},
		"not who is blocked": {
			func(sc *scene) { sc.report("n1", cluster.GroupReport{Blocked: "x"}) },
			"n2", "blocked: x"},
		"the preferred one": {
			func(sc *scene) { sc.group(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n3", "n2"} }) },
			"n3", "n3 is preferred"},
		"the next preferred one": {
			func(sc *scene) {
				sc.group(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"w", "n9", "n2"} })
			}, "n2",
			"n2 is preferred"},
		"a ready standby before preference": {
			func(sc *scene) {
				sc.hot("n3")
				sc.group(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n1"} })
			}, "n3",
			"its standby is not ready"},
		"not who does not say what runs there": {func(sc *scene) {
			sc.report(
				"n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
					"tomcat": {State: cluster.StateInitializing}}})
		}, "n2", "it does not say what runs there"},
		"a ready standby before room": {func(sc *scene) {
			sc.hot("n1")
			sc.group(func(g *cluster.GroupPolicy) { g.AntiAffinity = []string{"x"} })
			sc.other("n1", "x")
		}, "n1", ""},
		"room where all are ready": {func(sc *scene) {
			sc.hot("n1")
			sc.hot("n2")
			sc.group(func(g *cluster.GroupPolicy) { g.AntiAffinity = []string{"x"} })
			sc.other("n1", "x")
		}, "n2", "hosts a group of the same anti-affinity class"},
		"room before where it failed lately": {func(sc *scene) {
			sc.failedOn("n1", clustertest.Wall.Add(-time.Minute))
			sc.group(func(g *cluster.GroupPolicy) { g.AntiAffinity, g.PossibleOwners = []string{"x"}, []string{"n1", "n2"} })
			sc.other("n2", "x")
		}, "n2", "the group failed there lately"},
		"of two where it failed the one where that is longest ago": {func(sc *scene) {
			sc.s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseUnowned,
				FailedOn: map[string]time.Time{"n1": clustertest.Wall.Add(-time.Minute),
					"n2": clustertest.Wall.Add(-2 * time.Minute)}}
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
		}, "n2", "the group failed there lately"},
		"an anti-affine host if no other": {func(sc *scene) {
			sc.group(func(g *cluster.GroupPolicy) { g.AntiAffinity, g.PossibleOwners = []string{"x"}, []string{"n1"} })
			sc.other("n1", "x")
		}, "n1", ""},
		"not even then where it is enforced": {func(sc *scene) {
			sc.group(func(g *cluster.GroupPolicy) {
				g.AntiAffinity, g.EnforceAntiAffinity, g.PossibleOwners = []string{"x"}, true, []string{"n1"}
			})
			sc.other("n1", "x")
		}, "", "hosts a group of the same anti-affinity class"},
		"who owns least": {func(sc *scene) { sc.other("n1", "y") }, "n2", "owns 1 groups, n2 0"},
	} {
		t.Run(name, func(t *testing.T) {
			sc := newScene(t)
			c.set(sc)
			d := sc.decide()
			got, rejected := "", []cluster.Rejected(nil)
			for _, cmd := range d.Commands {
				if cmd.Group() == "web" {
					got, rejected = cmd.Node(), cmd.Reason.Rejected
				}
			}
			if got != c.want {
				t.Errorf("got %q, want %q; %q", got, c.want, d.Notes)
			}
			why := formatRejected(rejected) + strings.Join(d.Notes, "")
			if c.why != "" && !strings.Contains(why, "n1 ("+c.why) {
				t.Errorf("says %q, want n1 (%s", why, c.why)
			}
			if len(rejected) > 0 && len(rejected) != 3 {
				t.Errorf("every other node is named: %v", rejected)
			}
			if to := Targets(sc.s.Policy, sc.s, sc.v, sc.now)["web"]; len(to) > 0 && to[0].Why == "" && to[0].Node != got {
				t.Errorf("people read that the group would go to %s", to[0].Node)
			}
		})
	}
}

// requireFilter makes the cluster rely on the filter, which only the given nodes have.
func (sc *scene) gates(nodes ...string) {
	sc.s.Policy.NeedsFilter = true
	for name, v := range sc.v.Nodes {
		v.Report.HasFilter, v.Report.NoFilterReason = slices.Contains(nodes, name), "no nf_tables"
		sc.v.Nodes[name] = v
	}
}

// addOtherGroup places another group of an anti-affinity class on a node.
func (sc *scene) other(node, class string) {
	g := clustertest.Group("zzz", clustertest.Resource("x"))
	g.AntiAffinity = []string{class}
	sc.s.Policy.Groups = append(slices.Clone(sc.s.Policy.Groups), g)
	sc.s.Groups["zzz"] = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: node, Epoch: 1}
}

func TestGroupsArePlacedByPriority(t *testing.T) {
	sc := newScene(t)
	for _, name := range []string{"aaa", "high"} {
		g := clustertest.Group(name, clustertest.Resource("x"))
		if name == "high" {
			g.Priority = 3000
		}
		sc.s.Policy.Groups = append(slices.Clone(sc.s.Policy.Groups), g)
		sc.s.Groups[name] = cluster.GroupState{Phase: cluster.PhaseUnowned}
	}
	var order []string
	for _, c := range sc.decide().Commands {
		order = append(order, c.Group()+" on "+c.Node())
	}
	if want := []string{"high on n1", "aaa on n2", "web on n3"}; !slices.Equal(order, want) {
		t.Errorf("got %v, want %v: by priority, then name, spread by number", order, want)
	}
}
