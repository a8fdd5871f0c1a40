package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// newStaleOwnerFixture returns a hot group that runs with old settings on n1. n2 is ready with the new ones.
func newStaleOwnerFixture(t *testing.T) *fixture {
	t.Helper()
	fx := newFixture(t)
	fx.ownedByN1()
	fx.makeHot("n2")
	fx.report("n1", cluster.GroupReport{Holding: true, StaleConfig: true})
	for _, n := range []string{"n1", "n2", "n3"} {
		v := fx.view.Nodes[n]
		v.Report.ConfigVersion = fx.state.ConfigVersion
		fx.view.Nodes[n] = v
	}
	return fx
}

// Settings that require a restart reach the owner only after they have worked on another node.
func TestNewSettingsReachTheOwnerLast(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(fx *fixture)
		want string // the command
		note string
	}{
		"the standby is ready with them": {func(*fixture) {}, "release n2 epoch 1 by reconfigure", ""},
		"the standby is starting": {func(fx *fixture) { fx.setStarting("n2"); fx.setStarting("n3") }, "",
			"wait-new-settings(group=web owner=n1)[node-resource-not-ready(node=n2"},
		"nor does it when the owner restarts": {func(fx *fixture) {
			fx.setStarting("n2")
			fx.setStarting("n3")
			fx.report("n1", cluster.GroupReport{Holding: true, StaleConfig: true,
				Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnlinePending}}})
		}, "", "node-resource-not-ready(node=n2"},
		"the standby has former ones too, while connections finish there": {func(fx *fixture) {
			r := fx.view.Nodes["n2"].Report.Groups["web"]
			r.StaleConfig = true
			fx.report("n2", r)
		}, "", "node-has-old-settings(node=n2)"},
		"the standby has not heard of them": {func(fx *fixture) {
			v := fx.view.Nodes["n2"]
			v.Report.ConfigVersion--
			fx.view.Nodes["n2"] = v
		}, "", "node-has-old-config(node=n2 version=1)"},
		"nor has one that is the only possible owner from now on": {func(fx *fixture) {
			fx.state.ConfigVersion++
			fx.view.Nodes["n2"].Report.Groups["web"] = cluster.GroupReport{Ready: true,
				Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnline}}}
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n2"} })
		}, "", "wait-impossible-owner(group=web owner=n1)[node-has-old-config(node=n2 version=2)]"},
		"there is none now": {func(fx *fixture) { fx.setSilent("n2", time.Minute); fx.setSilent("n3", time.Minute) }, "",
			"no-other-node"},
		"the group is pinned": {func(fx *fixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.PinnedUntil = fx.view.Wall.Add(time.Hour) })
		}, "", "[wait-pinned("},
		"the owner has them already": {func(fx *fixture) { fx.report("n1", cluster.GroupReport{Holding: true}) }, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newStaleOwnerFixture(t)
			c.set(fx)
			d := fx.decide()
			if got := formatCommands(d); got != c.want || !strings.Contains(formatNotes(d.Notes), c.note) {
				t.Errorf("got %q, notes %v", got, d.Notes)
			}
		})
	}
}

// Such a standby is ready now, but restarts its service when its connections have drained. A stopping agent
// would time out during that restart.
func TestOnlyStoppingAgentMovesToStaleStandby(t *testing.T) {
	for name, order := range map[string]func(fx *fixture){
		"a drain": func(fx *fixture) {
			fx.state.Nodes["n1"] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain}
		},
		"a stop of the agent": func(fx *fixture) {
			v := fx.view.Nodes["n1"]
			v.Report.Leaving, v.Report.WaitsForStandby = true, true
			fx.view.Nodes["n1"] = v
		},
	} {
		for _, former := range []bool{false, true} {
			fx := newStandbyFixture(t)
			for _, node := range []string{"n2", "n3"} {
				r := fx.view.Nodes[node].Report.Groups["web"]
				r.StaleConfig = former
				fx.report(node, r)
			}
			order(fx)
			fx.settle()
			if (fx.state.Groups["web"].MoveTo == "") != (former && name == "a drain") {
				t.Errorf("%s, former settings %v: %+v", name, former, fx.state.Groups["web"])
			}
		}
	}
}

func TestWhichNodesDeferRestart(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(fx *fixture)
		node string
		want bool
	}{
		"the owner":     {func(*fixture) {}, "n1", true},
		"not a standby": {func(*fixture) {}, "n2", false},
		"not the only node that may own it": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "w"} })
		}, "n1", false},
		"not who owns it no longer": {func(fx *fixture) { fx.editGroup(func(g *cluster.GroupState) { g.Owner = "n2" }) }, "n1",
			false},
		"where the group is going": {func(fx *fixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.Phase, g.MoveTo = cluster.PhaseReleasing, "n2" })
		}, "n2", true},
		"not where it is not going": {func(fx *fixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.Phase, g.MoveTo = cluster.PhaseReleasing, "n3" })
		}, "n2", false},
		"where its connections still finish": {func(fx *fixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.Owner, g.Drain = "n2", &cluster.Drain{Node: "n1"} })
		}, "n1", true},
	} {
		fx := newStaleOwnerFixture(t)
		c.set(fx)
		if got := fx.state.DefersRestart("web", c.node); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestPlanRestarts(t *testing.T) {
	hot, cold, vip := cluster.Restart{Group: "web", Resource: "tomcat", RunOn: cluster.RunOnEveryNode},
		cluster.Restart{Group: "web", Resource: "batch", RunOn: cluster.RunOnOwner},
		cluster.Restart{Group: "web", Resource: "ip", Address: true}
	for name, c := range map[string]struct {
		set      func(fx *fixture)
		restarts []cluster.Restart
		want     string
	}{
		"nothing":       {func(*fixture) {}, nil, ""},
		"a hot service": {func(*fixture) {}, []cluster.Restart{hot}, "preview-restart-rolling(group=web owner=n1 resources=tomcat to=n2)"},
		"a hot service of a pinned group": {func(fx *fixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.PinnedUntil = fx.view.Wall.Add(time.Hour) })
		}, []cluster.Restart{hot}, "preview-restart-pinned(group=web owner=n1 resources=tomcat until=2026-05-04T13:00:00Z)"},
		"a hot service without a standby": {func(fx *fixture) { fx.setSilent("n2", time.Minute); fx.setSilent("n3", time.Minute) },
			[]cluster.Restart{hot}, "preview-restart-deferred(group=web owner=n1 resources=tomcat)[node-is-unreachable(duration=1m0s node=n2), " +
				"node-is-unreachable(duration=1m0s node=n3)]"},
		"a service of the owner and its address": {func(*fixture) {}, []cluster.Restart{cold, vip},
			"preview-restart(group=web owner=n1 resources=batch)\n" +
				"preview-address-change(group=web owner=n1 resources=ip)"},
		"a service whose last start was measured": {func(fx *fixture) {
			fx.state.Events = append(fx.state.Events, cluster.Event{Group: "web", Kind: string(cluster.CmdAssign), To: "n1",
				Took: cluster.MoveDurations{Start: 4200 * time.Millisecond}})
		}, []cluster.Restart{cold}, "preview-restart(duration=4.2s group=web owner=n1 resources=batch)"},
		"of a group that is offline": {func(fx *fixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.Owner, g.Phase = "", cluster.PhaseUnowned })
		}, []cluster.Restart{hot, cold}, ""},
	} {
		fx := newStaleOwnerFixture(t)
		c.set(fx)
		lines, outage := PlanRestarts(fx.state, fx.view, fx.now, c.restarts)
		if outage != strings.Contains(c.want, "preview-restart(") {
			t.Errorf("an outage: %v, for %s", outage, c.want)
		}
		if got := formatMessages(lines); got != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestRestartOfMovingGroupIsOutage(t *testing.T) {
	outage := func(fx *fixture, r cluster.Restart) bool {
		_, outage := PlanRestarts(fx.state, fx.view, fx.now, []cluster.Restart{r})
		return outage
	}
	service, vip := cluster.Restart{Group: "web", Resource: "batch"},
		cluster.Restart{Group: "web", Resource: "ip", Address: true}
	moves, starts := newStaleOwnerFixture(t), newStaleOwnerFixture(t)
	moves.editGroup(func(g *cluster.GroupState) { g.Phase = cluster.PhaseReleasing })
	starts.report("n1", cluster.GroupReport{Holding: true,
		Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnlinePending}}})
	got := []bool{outage(moves, service), outage(moves, vip), outage(starts, service), outage(starts, vip)}
	if want := []bool{true, true, false, true}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A renamed group keeps its owner and its administrative state (L1).
func TestRenamedGroupKeepsOwner(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2\ngroup web hot\nresource web tomcat every-node\nresource web ip address after=tomcat\nconfig\n" +
		"run 1s\nmove web n2\nrun 1s\noffline web tomcat")
	before := w.state.Groups["web"]
	p := w.policy
	g := p.Groups[0]
	g.Name, g.Resources = "www", []cluster.ResourcePolicy{g.Resources[0], g.Resources[1]}
	g.Resources[0].Name = "app"
	p.Groups = []cluster.GroupPolicy{g}
	w.mustApply(cluster.Proposal{Command: cluster.ApplyConfig{
		Policy:      &p,
		BaseVersion: w.state.ConfigVersion,
		Renames: []cluster.Rename{{Group: "web", To: "www"},
			{Group: "www", Resource: "tomcat", To: "app"}},
	}})
	after := w.state.Groups["www"]
	if after.Owner != "n2" || after.Phase != cluster.PhaseOwned || after.Epoch != before.Epoch {
		t.Errorf("was %+v, is %+v", before, after)
	}
	if !after.OfflineResources["app"] || after.OfflineResources["tomcat"] {
		t.Errorf("what an administrator took offline: %v", after.OfflineResources)
	}
}

func TestRenamedGroupDoesNotReuseEpochs(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2\ngroup web\nresource web ip address\nconfig\nrun 1s")
	w.state.RetiredEpochs = map[string]uint64{"www": 7}
	p := w.policy
	g := p.Groups[0]
	g.Name = "www"
	p.Groups = []cluster.GroupPolicy{g}
	w.mustApply(cluster.Proposal{Command: cluster.ApplyConfig{
		Policy:      &p,
		BaseVersion: w.state.ConfigVersion,
		Renames:     []cluster.Rename{{Group: "web", To: "www"}},
	}})
	if g := w.state.Groups["www"]; g.Epoch != 8 || g.Owner != "n1" {
		t.Errorf("%+v", g)
	}
}
