package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// newDrainFixture returns a hot group on n1 whose connections n1 and n2 can forward.
func newDrainFixture(t *testing.T) *fixture {
	t.Helper()
	fx := newFixture(t)
	fx.ownedByN1()
	fx.makeHot("n1", "n2", "n3")
	fx.state.Policy.NeedsFilter = true
	fx.editPolicy(func(g *cluster.GroupPolicy) {
		g.Resources = append([]cluster.ResourcePolicy{{Name: "vip", Address: true, RunOn: cluster.RunOnOwner}},
			g.Resources...)
		for i := range g.Resources {
			if !g.Resources[i].Address {
				g.Resources[i].RunOn = cluster.RunOnEveryNode
			}
		}
	})
	for _, n := range []string{"n1", "n2"} {
		v := fx.view.Nodes[n]
		r := v.Report.Groups["web"]
		r.Links = map[string]string{}
		for _, res := range fx.state.Policy.Groups[0].Resources {
			if res.Address {
				r.Links[res.Name] = "how to reach " + n
			}
		}
		v.Report.Abilities = cluster.Abilities{{Name: cluster.AbilityFilter}}
		v.Report.Groups["web"] = r
		fx.view.Nodes[n] = v
	}
	return fx
}

func moveTo(to string) cluster.Proposal {
	return cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: 1, To: to}}
}

func TestDrainClosesIdleConnectionsOnlyIfSessionsAreLost(t *testing.T) {
	for _, c := range []struct {
		sessions        cluster.Sessions
		turnedOff, want bool
	}{{cluster.SessionsLost, false, true}, {cluster.SessionsLost, true, false}, {cluster.SessionsShared, false, false}, {"", false, false}} {
		fx := newDrainFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.KeepsIdleConnections = c.turnedOff })
		r := fx.view.Nodes["n1"].Report.Groups["web"]
		r.Sessions = c.sessions
		fx.report("n1", r)

		cmd := moveTo("n2")
		PlanDrain(fx.state.Policy, fx.state, fx.view, &cmd, time.Second)
		if cmd.Drain().CloseIdle != c.want {
			t.Errorf("%+v: %+v", c, cmd.Drain())
		}
	}
}

func TestPlanDrainRefusals(t *testing.T) {
	for name, c := range map[string]struct {
		set     func(*fixture)
		to      string
		timeout time.Duration
		want    string
	}{
		"it can": {nil, "n2", time.Second, ""},
		"its return is not recorded yet": {func(fx *fixture) { fx.editNode("n1", func(n *cluster.NodeState) { n.Lost = true }) },
			"n2", time.Second, "drain-owner-lost(node=n1)"},
		"a cold standby": {func(fx *fixture) { fx.editPolicy(func(g *cluster.GroupPolicy) { g.Standby = cluster.StandbyCold }) },
			"n2", time.Second, "drain-needs-hot-standby"},
		"the address is the kernel lease": {func(fx *fixture) { fx.state.Policy.NeedsFilter = false }, "n2",
			time.Second, "drain-needs-filter"},
		"a node that does not forward": {nil, "n3", time.Second, "drain-no-forwarding(node=n3 resource=vip)"},
		"a service on the owner only": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) {
				g.Resources = append(g.Resources, cluster.ResourcePolicy{Name: "batch", RunOn: cluster.RunOnOwner})
			})
		}, "n2", time.Second, "drain-service-moves(resource=batch)"},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newDrainFixture(t)
			if c.set != nil {
				c.set(fx)
			}
			cmd := moveTo(c.to)
			why := PlanDrain(fx.state.Policy, fx.state, fx.view, &cmd, c.timeout)
			if !strings.Contains(formatMessage(why), c.want) || why.IsZero() != (c.want == "") || (cmd.Drain() != nil) != (c.want == "") {
				t.Errorf("%q, %+v, want %q", why, cmd.Drain(), c.want)
			}
		})
	}
	fx := newDrainFixture(t)
	cmd := moveTo("n2")
	if why := PlanDrain(fx.state.Policy, fx.state, fx.view, &cmd, 0); !why.IsZero() || cmd.Drain() == nil {
		t.Errorf("without a time: %q, %+v, so the owner would wait for its requests", why, cmd.Drain())
	}
}

func TestEveryPlannedMoveOfHotGroupDrains(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(*fixture)
		want cluster.Drain
	}{
		"shutdown": {func(fx *fixture) {
			v := fx.view.Nodes["n1"]
			v.Report.Leaving = true
			fx.view.Nodes["n1"] = v
		}, cluster.Drain{Timeout: cluster.ShutdownDrainTime}},
		"failback": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) {
				g.PreferredOwners, g.AutoFailback, g.FailbackFrom, g.FailbackTo = []string{"n2", "n1"}, true, -1, -1
			})
		}, cluster.Drain{Timeout: automaticDrainTimeout, CloseIdle: true}},
		"excluded owner": {func(fx *fixture) { fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n2"} }) },
			cluster.Drain{Timeout: automaticDrainTimeout, CloseIdle: true}},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newDrainFixture(t)
			r := fx.view.Nodes["n1"].Report.Groups["web"]
			r.Sessions = cluster.SessionsLost
			fx.report("n1", r)
			c.set(fx)

			commands := fx.decide().Commands
			if len(commands) != 1 || commands[0].Drain() == nil {
				t.Fatalf("commands %+v, want one release with a drain", commands)
			}
			if got := commands[0].Drain(); got.Timeout != c.want.Timeout || got.CloseIdle != c.want.CloseIdle {
				t.Errorf("drain %+v, want %+v", got, c.want)
			}
		})
	}
}

// releaseWithDrain starts a switchover to n2 with a drain, then applies next.
func releaseWithDrain(t *testing.T, next cluster.Proposal) (*fixture, cluster.Result) {
	t.Helper()
	fx := newDrainFixture(t)
	cmd := moveTo("n2")
	if why := PlanDrain(fx.state.Policy, fx.state, fx.view, &cmd, time.Second); !why.IsZero() {
		t.Fatal(why)
	}
	var res cluster.Result
	for _, c := range []cluster.Proposal{cmd, next} {
		c.At = clustertest.Wall
		fx.state.Index++
		before := fx.state
		fx.state, res = fx.state.Apply(c)
		if err := clustertest.CheckStep(before, fx.state); err != nil {
			t.Error(err)
		}
	}
	return fx, res
}

func TestDrainPlanAppliesOnlyToItsTarget(t *testing.T) {
	for name, c := range map[string]struct {
		next cluster.Proposal
		want bool
	}{
		"handed to its target": {cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n2"}}, true},
		"handed to another":    {cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n3"}}, false},
		"to nobody":            {cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1}}, false},
		"taken over":           {cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "n2"}}, false},
	} {
		fx, res := releaseWithDrain(t, c.next)
		if got := fx.state.Groups["web"].Drain != nil; got != c.want || !res.Applied {
			t.Errorf("%s: still draining %v, %+v", name, got, res)
		}
	}
}

func TestDrainResultIsRecorded(t *testing.T) {
	handed := cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n2"}}
	for name, c := range map[string]struct {
		set  func(*fixture)
		want string // part of the event's text; empty if no event is expected
	}{
		"they go on": {func(fx *fixture) { fx.drainReport(cluster.DrainReport{Epoch: 1, Remaining: 3, Total: 5}) }, ""},
		"they ended": {func(fx *fixture) { fx.drainReport(cluster.DrainReport{Epoch: 1, Total: 5, Cut: 2, Done: true}) },
			"connections-drained(finished=3 group=web node=n1 reset=2 total=5)[connections-interrupted]$"},
		"their service was stopped": {func(fx *fixture) {
			fx.drainReport(cluster.DrainReport{Epoch: 1, Total: 5, Done: true})
			r := fx.view.Nodes["n1"].Report.Groups["web"]
			r.Resources = map[string]cluster.ResourceReport{"vip": {State: cluster.StateOffline},
				"tomcat": {State: cluster.StateOfflinePending}}
			fx.report("n1", r)
		}, "(finished=5 group=web node=n1 reset=0 total=5)[connections-ended-by-stop(resource=tomcat)]"},
		"they go on, and the leader's clock was set": {func(fx *fixture) {
			fx.drainReport(cluster.DrainReport{Epoch: 1, Remaining: 3, Total: 5})
			fx.view.Wall = clustertest.Wall.AddDate(1, 0, 0)
		}, ""},
		"of a move before": {func(fx *fixture) { fx.drainReport(cluster.DrainReport{Epoch: 0, Total: 5, Done: true}) }, ""},
		"it failed": {func(fx *fixture) { fx.drainReport(cluster.DrainReport{Epoch: 1, Done: true, Failure: "no room"}) },
			"connections-not-kept(error=no room"},
		"the node is lost": {func(fx *fixture) { fx.editNode("n1", func(n *cluster.NodeState) { n.Lost = true }) },
			"connections-lost"},
		"nothing is said": {func(fx *fixture) { fx.view.Wall = clustertest.Wall.Add(time.Minute) }, "connections-unreported"},
		"set back a year": {func(fx *fixture) { fx.view.Wall = clustertest.Wall.AddDate(-1, 0, 0) }, "connections-unreported"},
	} {
		t.Run(name, func(t *testing.T) {
			fx, _ := releaseWithDrain(t, handed)
			c.set(fx)
			record := ""
			for _, cmd := range fx.decide().Commands {
				if cmd.Kind() != cluster.CmdDrained {
					continue
				}
				record = formatMessage(cmd.Reason.Message)
				next, res := fx.state.Apply(cmd)
				if !res.Applied || next.Groups["web"].Drain != nil || next.Groups["web"].Epoch != fx.state.Groups["web"].Epoch {
					t.Errorf("%+v, %+v", res, next.Groups["web"])
				}
				if last := next.Events[len(next.Events)-1]; formatMessage(last.Reason.Message) != record || last.Node != "n1" {
					t.Errorf("event %+v", last)
				}
				if _, again := next.Apply(cmd); !again.Stale {
					t.Errorf("a second time: %+v", again)
				}
			}
			if c.want == "" && record != "" || !strings.Contains(record+"$", c.want) {
				t.Errorf("record %q, want %q", record, c.want)
			}
		})
	}
}

func (fx *fixture) drainReport(r cluster.DrainReport) {
	g := fx.view.Nodes["n1"].Report.Groups["web"]
	g.Drain = &r
	fx.report("n1", g)
}
