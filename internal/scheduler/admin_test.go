package scheduler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
	"hacluster/internal/reconcile"
)

func TestAMaintenanceHoldsBackNoGroupThatIsThereAlready(t *testing.T) {
	s := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}}}
	s.Maintenance = cluster.Maintenances{{}}
	if there, away := CheckScheduledMove(s, "web", "n1"), CheckScheduledMove(s, "web", "n2"); there != nil || away == nil {
		t.Errorf("to its owner: %v; to another node: %v", there, away)
	}
}

func TestPlanMove(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(sc *scene)
		to   string
		want string // a prefix of the command or of the refusal
	}{
		"to a named node":            {(*scene).ownedByN1, "n3", "release n3 epoch 1"},
		"to whoever is best":         {(*scene).ownedByN1, "", "release n2 epoch 1"},
		"to where it is":             {(*scene).ownedByN1, "n1", ""},
		"of a group that is nowhere": {func(sc *scene) {}, "n3", "assign n3 epoch 0"},
		"of an offline group": {func(sc *scene) { sc.state(func(g *cluster.GroupState) { g.Offline = true }) }, "n3",
			"group web is offline"},
		"of a group that moves": {func(sc *scene) { sc.releasing("n2") }, "n3", "group web is already leaving n1"},
		"to a stranger":         {(*scene).ownedByN1, "n9", "node n9 is not a member"},
		"to a witness":          {(*scene).ownedByN1, "w", "node w is a witness: it owns nothing"},
		"to a paused node": {func(sc *scene) {
			sc.ownedByN1()
			sc.node("n3", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
		}, "n3", "node n3 cannot take group web: paused"},
		"to a silent node": {func(sc *scene) { sc.ownedByN1(); sc.silent("n3", time.Minute) }, "n3",
			"node n3 cannot take group web: silent for 1m0s"},
		"to a standby that is not ready": {func(sc *scene) { sc.ownedByN1(); sc.hot() }, "n3",
			"group web stays on n1 for now: its standby on n3 is not ready"},
		"to one that is starting": {func(sc *scene) { sc.ownedByN1(); sc.hot(); sc.starts("n3") }, "n3",
			"group web stays on n1 for now: tomcat on n3 is online-pending (deploying)"},
		"to whoever is ready": {func(sc *scene) { sc.ownedByN1(); sc.hot("n3"); sc.starts("n2") }, "", "release n3 epoch 1"},
		"from where it fails, to one that is starting": {func(sc *scene) {
			sc.ownedByN1()
			sc.hot()
			sc.starts("n3")
			sc.report("n1", cluster.GroupReport{Holding: true,
				Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateFailed}}})
		}, "n3", "release n3 epoch 1"},
		"to a node that it was given up on": {func(sc *scene) {
			sc.ownedByN1()
			sc.state(func(g *cluster.GroupState) { g.FailedOn = map[string]time.Time{"n3": clustertest.Wall.Add(1)} })
		}, "n3", "release n3 epoch 1"},
		"to a silent node that it was given up on": {func(sc *scene) {
			sc.ownedByN1()
			sc.silent("n3", time.Minute)
			sc.state(func(g *cluster.GroupState) { g.FailedOn = map[string]time.Time{"n3": clustertest.Wall.Add(1)} })
		}, "n3", "node n3 cannot take group web: silent for 1m0s"},
		"to a node whose cable is out": {func(sc *scene) {
			sc.ownedByN1()
			sc.report("n3", cluster.GroupReport{Ineligible: noCable})
		}, "n3", "node n3 cannot take group web: " + noCable},
		"to whoever has a cable": {func(sc *scene) {
			sc.ownedByN1()
			sc.report("n2", cluster.GroupReport{Ineligible: noCable})
		}, "", "release n3 epoch 1"},
		"to nobody, because there is no other": {func(sc *scene) {
			sc.ownedByN1()
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "", "no other node can take group web"},
	} {
		t.Run(name, func(t *testing.T) {
			sc := newScene(t)
			c.set(sc)
			cmd, refusal := PlanMove(sc.s.Policy, sc.s, sc.v, sc.now, "web", c.to)
			got := ""
			switch {
			case refusal != nil:
				got = refusal.Error()
				if refusal.Hint == "" {
					t.Error("a refusal without what to do")
				}
				if refusal.StandbyNotReady != (cmd.Command != nil) || refusal.StandbyNotReady != strings.Contains(refusal.Why, "for now") {
					t.Errorf("soon: %v, with %+v", refusal.StandbyNotReady, cmd)
				}
			case cmd.Command != nil:
				got = strings.Replace(sayCommand(cmd), " web", "", 1)
				if cmd.Reason.Rule != cluster.RuleMove {
					t.Errorf("rule %s", cmd.Reason.Rule)
				}
			}
			if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
	sc := newScene(t)
	if _, refusal := PlanMove(sc.s.Policy, sc.s, sc.v, sc.now, "db", ""); refusal == nil ||
		refusal.Why != "group db does not exist" {
		t.Errorf("got %v", refusal)
	}
}

// setStarting makes a node report that its hot service is starting.
func (sc *scene) starts(node string) {
	sc.report(node,
		cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnlinePending,
			Detail: "deploying"}}})
}

// A group leaves a drained node only when another node is ready, unless the drain is forced.
func TestDrain(t *testing.T) {
	for name, c := range map[string]struct {
		set   func(sc *scene)
		force bool
		want  string // the command
		note  string
	}{
		"to a ready standby": {func(sc *scene) { sc.hot("n3"); sc.starts("n2") }, false, "release n3 epoch 1 by drain", ""},
		"not to a starting one": {func(sc *scene) { sc.hot(); sc.starts("n2"); sc.starts("n3") }, false, "",
			"leaves n1 as soon as a standby is ready: tomcat on n2 is online-pending (deploying)"},
		"to a starting one, with force": {func(sc *scene) { sc.hot(); sc.starts("n2"); sc.starts("n3") }, true,
			"release n2 epoch 1 by drain", ""},
		"to a starting one, from where nothing is served": {func(sc *scene) {
			sc.hot()
			sc.starts("n1")
			sc.starts("n2")
		}, false, "", "leaves n1 as soon as a standby is ready: tomcat on n2 is online-pending (deploying)"},
		"of a cold group": {func(*scene) {}, false, "release n2 epoch 1 by drain", ""},
		"nobody can take it": {func(sc *scene) {
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, false, "", "hactl node drain n1 --force takes it offline"},
		"nobody can take it, with force": {func(sc *scene) {
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, true, "release epoch 1 by drain", ""},
	} {
		t.Run(name, func(t *testing.T) {
			sc := newScene(t)
			sc.ownedByN1()
			c.set(sc)
			sc.s = clustertest.Apply(t, sc.s, cluster.Proposal{
				Command: cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminDrain, Force: c.force},
			})
			d := sc.decide()
			if got := said(d); got != c.want || !strings.Contains(strings.Join(d.Notes, "\n"), c.note) {
				t.Errorf("got %q, notes %q", got, d.Notes)
			}
		})
	}
}

// Removing the owner from possible_owners must cost no more than a switchover.
func TestAnOwnerThatMayBeItNoLongerServesUntilAStandbyIsReady(t *testing.T) {
	sc := newScene(t)
	sc.ownedByN1()
	sc.hot()
	sc.starts("n2")
	sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n2"} })
	if d := sc.decide(); said(d) != "" || len(d.Notes) != 1 ||
		!strings.Contains(d.Notes[0], "tomcat on n2 is online-pending") {
		t.Errorf("while n2 starts: %q, notes %q", said(d), d.Notes)
	}
	l := reconcile.Local{Node: "n1", Leased: map[string]time.Time{"web": sc.now.Add(time.Second)},
		Resources: map[string]map[string]reconcile.Resource{"web": {
			"tomcat": {State: cluster.StateOnline, Running: true}, "ip": {State: cluster.StateOnline, Running: true}}}}
	if plan := reconcile.PlanGroups(sc.s.Policy, sc.s, l, sc.now); len(plan.Actions) > 0 {
		t.Errorf("n1 does %+v", plan.Actions)
	}
	sc.hot("n2")
	if got := said(sc.decide()); got != "release n2 epoch 1 by not-possible" {
		t.Errorf("when n2 is ready: %q", got)
	}
}

func TestConnectionsFinishWhereANodeIsDrained(t *testing.T) {
	sc := drainable(t)
	sc.v.Nodes["n2"].Report.Groups["web"] = func(r cluster.GroupReport) cluster.GroupReport {
		r.Ready = true
		return r
	}(
		sc.v.Nodes["n2"].Report.Groups["web"])
	sc.s = clustertest.Apply(t, sc.s, cluster.Proposal{Command: cluster.SetNodeAdmin{
		Node:  "n1",
		Admin: cluster.AdminDrain,
		Drain: cluster.DrainOptions{Timeout: 20 * time.Second},
	}})
	cmds := sc.decide().Commands
	if len(cmds) != 1 || cmds[0].Drain() == nil || cmds[0].Drain().Timeout != 20*time.Second || cmds[0].Drain().Epoch != 1 {
		t.Errorf("got %+v", cmds)
	}
}

func TestADrainSaysWhatItWillDo(t *testing.T) {
	sc := newScene(t)
	sc.ownedByN1()
	drain := cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminDrain}}
	disk := func(node string, out bool) {
		n := sc.v.Nodes[node]
		n.Report.DiskFailing = out
		sc.v.Nodes[node] = n
	}
	for _, c := range []struct {
		set   func()
		force bool
		want  string
	}{
		{func() {}, false, "group web moves to n2, and clients wait for its start there"},
		{func() { disk("n2", true) }, false, "group web moves to n3, and clients wait for its start there"},
		{func() { disk("n3", true) }, false, "group web leaves n1 as soon as a standby is ready: n2: its disk does not " +
			"work; hactl node drain n1 --force does not wait"},
		{func() { disk("n2", false); disk("n3", false); sc.hot(); sc.starts("n2") }, false,
			"group web leaves n1 as soon as a standby is ready: tomcat on n2 is online-pending (deploying); " +
				"hactl node drain n1 --force does not wait"},
		{func() { sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} }) }, true,
			"group web goes offline: no other node can take it"},
	} {
		c.set()
		drain.Command = cluster.SetNodeAdmin{Node: drain.Node(), Admin: cluster.AdminDrain, Force: c.force}
		if got := strings.Join(PreviewNodeCommand(sc.s, sc.v, sc.now, drain), "\n"); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

// The group is still available after an optional service has failed, so a switchover still waits for the
// standby.
func TestAFailedSideServiceDoesNotHurryAMove(t *testing.T) {
	w := newFakeWorld(t)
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

func TestTheFailbackAfterAResumeIsForeseen(t *testing.T) {
	sc := newScene(t)
	sc.group(func(g *cluster.GroupPolicy) { g.PreferredOwners, g.AutoFailback = []string{"n2"}, true })
	sc.ownedByN1()
	sc.node("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
	resume := cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "n2", Admin: cluster.AdminUp}}
	if got := fmt.Sprint(PreviewNodeCommand(sc.s, sc.v, sc.now, resume)); got !=
		"[group web moves to n2, and clients wait for its start there]" {
		t.Error(got)
	}
}
