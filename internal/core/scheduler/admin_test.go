package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/reconcile"
)

func TestScheduledMoveToOwnerIgnoresMaintenance(t *testing.T) {
	s := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}}}
	s.Maintenance = cluster.Maintenances{{}}
	if there, away := CheckScheduledMove(s, "web", "n1"), CheckScheduledMove(s, "web", "n2"); there != nil || away == nil {
		t.Errorf("to its owner: %v; to another node: %v", there, away)
	}
}

func TestPlanMove(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(fx *fixture)
		to   string
		want string // a part of the command or of the refusal
	}{
		"to a named node":            {(*fixture).ownedByN1, "n3", "release n3 epoch 1"},
		"to whoever is best":         {(*fixture).ownedByN1, "", "release n2 epoch 1"},
		"to where it is":             {(*fixture).ownedByN1, "n1", ""},
		"of a group that is nowhere": {func(fx *fixture) {}, "n3", "assign n3 epoch 0"},
		"of an offline group": {func(fx *fixture) { fx.editGroup(func(g *cluster.GroupState) { g.Offline = true }) }, "n3",
			"move-group-offline"},
		"of a group that moves": {func(fx *fixture) { fx.releasing("n2") }, "n3", "move-in-progress(group=web owner=n1)"},
		"to a stranger":         {(*fixture).ownedByN1, "n9", "no-such-node(node=n9)"},
		"to a witness":          {(*fixture).ownedByN1, "w", "node-is-witness(node=w)"},
		"to a paused node": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editNode("n3", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
		}, "n3", "node-is-paused(node=n3)"},
		"to a silent node": {func(fx *fixture) { fx.ownedByN1(); fx.setSilent("n3", time.Minute) }, "n3",
			"node-is-unreachable(duration=1m0s node=n3)"},
		"to a standby that is not ready": {func(fx *fixture) { fx.ownedByN1(); fx.makeHot() }, "n3",
			"node-not-ready(node=n3)"},
		"to one that is starting": {func(fx *fixture) { fx.ownedByN1(); fx.makeHot(); fx.setStarting("n3") }, "n3",
			"node-resource-not-ready(node=n3 resource=tomcat state=online-pending)"},
		"to whoever is ready": {func(fx *fixture) { fx.ownedByN1(); fx.makeHot("n3"); fx.setStarting("n2") }, "", "release n3 epoch 1"},
		"from where it fails, to one that is starting": {func(fx *fixture) {
			fx.ownedByN1()
			fx.makeHot()
			fx.setStarting("n3")
			fx.report("n1", cluster.GroupReport{Holding: true,
				Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateFailed}}})
		}, "n3", "release n3 epoch 1"},
		"to a node that it was given up on": {func(fx *fixture) {
			fx.ownedByN1()
			fx.failedOn("n3", clustertest.Wall.Add(1))
		}, "n3", "release n3 epoch 1"},
		"to a silent node that it was given up on": {func(fx *fixture) {
			fx.ownedByN1()
			fx.setSilent("n3", time.Minute)
			fx.failedOn("n3", clustertest.Wall.Add(1))
		}, "n3", "node-is-unreachable(duration=1m0s node=n3)"},
		"to a node whose cable is out": {func(fx *fixture) {
			fx.ownedByN1()
			fx.report("n3", cluster.GroupReport{Ineligible: noCarrier})
		}, "n3", "node-cannot-start-resource(node=n3 resource=ip)"},
		"to whoever has a cable": {func(fx *fixture) {
			fx.ownedByN1()
			fx.report("n2", cluster.GroupReport{Ineligible: noCarrier})
		}, "", "release n3 epoch 1"},
		"to nobody, because there is no other": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "", "move-no-target"},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			c.set(fx)
			cmd, refusal := PlanMove(fx.state.Policy, fx.state, fx.view, fx.now, "web", c.to)
			got := ""
			switch {
			case refusal != nil:
				got = formatMessage(refusal.Why)
				if refusal.Why.Remedy(nil, nil) == "" {
					t.Error("a refusal without what to do")
				}
				if refusal.StandbyNotReady != (cmd.Command != nil) || refusal.StandbyNotReady != (refusal.Why.Code == catalog.MoveTargetNotReady) {
					t.Errorf("soon: %v, with %+v", refusal.StandbyNotReady, cmd)
				}
			case cmd.Command != nil:
				got = strings.Replace(formatCommand(cmd), " web", "", 1)
				if cmd.Reason.Rule != cluster.RuleMove {
					t.Errorf("rule %s", cmd.Reason.Rule)
				}
			}
			if c.want == "" && got != "" || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
	fx := newFixture(t)
	if _, refusal := PlanMove(fx.state.Policy, fx.state, fx.view, fx.now, "db", ""); refusal == nil ||
		refusal.Why.Code != catalog.NoSuchGroup {
		t.Errorf("got %v", refusal)
	}
}

// setStarting makes a node report that its hot service is starting.
func (fx *fixture) setStarting(node string) {
	fx.report(node,
		cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnlinePending,
			Detail: catalog.Quote("deploying")}}})
}

// A group leaves a drained node only when another node is ready, unless the drain is forced.
func TestDrain(t *testing.T) {
	for name, c := range map[string]struct {
		set   func(fx *fixture)
		force bool
		want  string // the command
		note  string
	}{
		"to a ready standby": {func(fx *fixture) { fx.makeHot("n3"); fx.setStarting("n2") }, false, "release n3 epoch 1 by drain", ""},
		"not to a starting one": {func(fx *fixture) { fx.makeHot(); fx.setStarting("n2"); fx.setStarting("n3") }, false, "",
			"wait-drain-standby(group=web owner=n1)[node-resource-not-ready(node=n2"},
		"to a starting one, with force": {func(fx *fixture) { fx.makeHot(); fx.setStarting("n2"); fx.setStarting("n3") }, true,
			"release n2 epoch 1 by drain", ""},
		"to a starting one, from where nothing is served": {func(fx *fixture) {
			fx.makeHot()
			fx.setStarting("n1")
			fx.setStarting("n2")
		}, false, "", "wait-drain-standby(group=web owner=n1)[node-resource-not-ready(node=n2"},
		"of a cold group": {func(*fixture) {}, false, "release n2 epoch 1 by drain", ""},
		"nobody can take it": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, false, "", "wait-drain-no-target"},
		"nobody can take it, with force": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, true, "release epoch 1 by drain", ""},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			fx.ownedByN1()
			c.set(fx)
			fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
				Command: cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminDrain, Force: c.force},
			})
			d := fx.decide()
			if got := formatCommands(d); got != c.want || !strings.Contains(formatNotes(d.Notes), c.note) {
				t.Errorf("got %q, notes %v", got, d.Notes)
			}
		})
	}
}

// Removing the owner from possible_owners must cost no more than a switchover.
func TestRemovedPossibleOwnerWaitsForStandby(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.makeHot()
	fx.setStarting("n2")
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n2"} })
	if d := fx.decide(); formatCommands(d) != "" || len(d.Notes) != 1 ||
		!d.Notes[0].Message.Contains(catalog.NodeResourceNotReady) {
		t.Errorf("while n2 starts: %q, notes %v", formatCommands(d), d.Notes)
	}
	l := reconcile.Local{Node: "n1", Leased: map[string]time.Time{"web": fx.now.Add(time.Second)},
		Resources: map[string]map[string]reconcile.Resource{"web": {
			"tomcat": {State: cluster.StateOnline, Running: true}, "ip": {State: cluster.StateOnline, Running: true}}}}
	if plan := reconcile.PlanGroups(fx.state.Policy, fx.state, l, fx.now); len(plan.Actions) > 0 {
		t.Errorf("n1 does %+v", plan.Actions)
	}
	fx.makeHot("n2")
	if got := formatCommands(fx.decide()); got != "release n2 epoch 1 by not-possible-owner" {
		t.Errorf("when n2 is ready: %q", got)
	}
}

func TestNodeDrainPlansConnectionDrain(t *testing.T) {
	fx := newDrainFixture(t)
	fx.view.Nodes["n2"].Report.Groups["web"] = func(r cluster.GroupReport) cluster.GroupReport {
		r.Ready = true
		return r
	}(
		fx.view.Nodes["n2"].Report.Groups["web"])
	fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{Command: cluster.SetNodeAdmin{
		Node:  "n1",
		Admin: cluster.AdminDrain,
		Drain: cluster.DrainOptions{Timeout: 20 * time.Second},
	}})
	cmds := fx.decide().Commands
	if len(cmds) != 1 || cmds[0].Drain() == nil || cmds[0].Drain().Timeout != 20*time.Second || cmds[0].Drain().Epoch != 1 {
		t.Errorf("got %+v", cmds)
	}
}

func TestPreviewOfNodeDrain(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	drain := cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminDrain}}
	disk := func(node string, out bool) {
		n := fx.view.Nodes[node]
		n.Report.DiskFailing = out
		fx.view.Nodes[node] = n
	}
	for _, c := range []struct {
		set   func()
		force bool
		want  string
	}{
		{func() {}, false, "preview-cold-move(group=web to=n2)"},
		{func() { disk("n2", true) }, false, "preview-cold-move(group=web to=n3)"},
		{func() { disk("n3", true) }, false, "wait-drain-standby(group=web owner=n1)[node-disk-not-writable(node=n2)]"},
		{func() { disk("n2", false); disk("n3", false); fx.makeHot(); fx.setStarting("n2") }, false,
			"wait-drain-standby(group=web owner=n1)[node-resource-not-ready(node=n2 resource=tomcat " +
				"state=online-pending)[\"deploying\"]]"},
		{func() { fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} }) }, true,
			"preview-offline(group=web)"},
	} {
		c.set()
		drain.Command = cluster.SetNodeAdmin{Node: drain.Node(), Admin: cluster.AdminDrain, Force: c.force}
		if got := formatMessages(PreviewNodeCommand(fx.state, fx.view, fx.now, drain)); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

// The group is still available after an optional service has failed, so a switchover still waits for the
// standby.
func TestMoveWaitsDespiteFailedOptionalService(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2
group web hot preferred=n1
resource web app every-node on-failure=failover-first
resource web side exclusive on-failure=none
resource web ip address
config
run 2s
fail n1 web side
broken n2 web app
fail n2 web app
run 100ms`)
	if _, refusal := PlanMove(w.policy, w.state, w.view(), w.clock(), "web", "n2"); refusal == nil || !refusal.StandbyNotReady {
		t.Errorf("got %v, want a move that waits for the standby", refusal)
	}
}

func TestPreviewOfResumeShowsFailback(t *testing.T) {
	fx := newFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners, g.AutoFailback = []string{"n2"}, true })
	fx.ownedByN1()
	fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
	resume := cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "n2", Admin: cluster.AdminUp}}
	if got := formatMessages(PreviewNodeCommand(fx.state, fx.view, fx.now, resume)); got !=
		"preview-cold-move(group=web to=n2)" {
		t.Error(got)
	}
}

// An injected failure causes a real failover, but must not affect how the next failure is handled.
func TestInjectedFailureIsNotCounted(t *testing.T) {
	for name, symptom := range map[string]cluster.Symptom{"a failure": "", "a test": cluster.SymptomInjected} {
		w := newFakeCluster(t)
		w.play("nodes n1 n2 w:witness\ngroup web preferred=n1\nresource web app exclusive")
		w.policy.Groups[0].Resources[0].RestartThreshold = 0
		w.play("config\nrun 1s\nfail n1 web app")
		lr := w.nodes["n1"].local["web"]["app"]
		lr.Symptom = symptom
		w.nodes["n1"].local["web"]["app"] = lr
		w.play("run 1s")
		gs, counted := w.state.Groups["web"], symptom == ""
		if gs.Owner != "n2" || len(gs.Failovers) > 0 != counted || len(gs.Recovery.Failures) > 0 != counted ||
			strings.Contains(gs.Why.Message.String(), "in a test") == counted {
			t.Errorf("%s: on %s, failovers %v, failed on %v: %s", name, gs.Owner, gs.Failovers, gs.Recovery.Failures, gs.Why.Message.String())
		}
	}
}

func TestPlanInjectedFailureRefusals(t *testing.T) {
	for name, c := range map[string]struct{ before, resource, node, want string }{
		"on the owner":          {"", "app", "", ""},
		"on a standby":          {"", "app", "n2", ""},
		"of an address there":   {"", "ip", "n2", "test-resource-not-online(node=n2 resource=ip state=offline)"},
		"of nothing":            {"", "x", "", "no-such-resource"},
		"in a maintenance":      {"maintenance on node:n1", "app", "", "test-in-maintenance(scope=node n1)"},
		"beside a maintenance":  {"maintenance on node:n2", "app", "", ""},
		"of what stays down":    {"", "side", "", "test-no-restart-action"},
		"without an owner":      {"offline web\nrun 2s", "app", "", "test-group-unowned"},
		"of a node that is off": {"power n2 off\nrun 2s", "app", "n2", "test-resource-not-online(node=n2 resource=app state=unknown)"},
	} {
		w := newFakeCluster(t)
		w.play(`nodes n1 n2 w:witness
group web hot preferred=n1
resource web app every-node
resource web ip address after=app
resource web side on-failure=none
config
run 2s
` + c.before)
		cmd, refusal := PlanInjectedFailure(w.state, w.view(), w.clock(), "web", c.resource, c.node)
		switch {
		case refusal == nil && c.want != "", refusal != nil && (c.want == "" || !strings.HasPrefix(formatMessage(refusal.Why), c.want)):
			t.Errorf("%s: %+v, want %q", name, refusal, c.want)
		case refusal == nil:
			w.mustApply(cmd)
		}
	}
}
