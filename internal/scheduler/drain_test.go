package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

// newDrainFixture returns a hot group on n1 whose connections n1 and n2 can forward.
func drainable(t *testing.T) *scene {
	t.Helper()
	sc := newScene(t)
	sc.ownedByN1()
	sc.hot("n1", "n2", "n3")
	sc.s.Policy.NeedsFilter = true
	sc.group(func(g *cluster.GroupPolicy) {
		g.Resources = append([]cluster.ResourcePolicy{{Name: "vip", Address: true, RunOn: cluster.RunOnOwner}},
			g.Resources...)
		for i := range g.Resources {
			if !g.Resources[i].Address {
				g.Resources[i].RunOn = cluster.RunOnEveryNode
			}
		}
	})
	for _, n := range []string{"n1", "n2"} {
		v := sc.v.Nodes[n]
		r := v.Report.Groups["web"]
		r.Links = map[string]string{}
		for _, res := range sc.s.Policy.Groups[0].Resources {
			if res.Address {
				r.Links[res.Name] = "how to reach " + n
			}
		}
		v.Report.HasFilter = true
		v.Report.Groups["web"] = r
		sc.v.Nodes[n] = v
	}
	return sc
}

func moveTo(to string) cluster.Proposal {
	return cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: 1, To: to}}
}

func TestPlanDrainSaysWhyNot(t *testing.T) {
	for name, c := range map[string]struct {
		set     func(*scene)
		to      string
		timeout time.Duration
		want    string
	}{
		"it can": {nil, "n2", time.Second, ""},
		"its return is not recorded yet": {func(sc *scene) { sc.node("n1", func(n *cluster.NodeState) { n.Lost = true }) },
			"n2", time.Second, "node n1 counts as lost"},
		"a cold standby": {func(sc *scene) { sc.group(func(g *cluster.GroupPolicy) { g.Standby = cluster.StandbyCold }) },
			"n2", time.Second, "cold standby"},
		"the address is the kernel lease": {func(sc *scene) { sc.s.Policy.NeedsFilter = false }, "n2",
			time.Second, "not the gate"},
		"a node that does not forward": {nil, "n3", time.Second, "node n3 does not forward connections of vip"},
		"a service on the owner only": {func(sc *scene) {
			sc.group(func(g *cluster.GroupPolicy) {
				g.Resources = append(g.Resources, cluster.ResourcePolicy{Name: "batch", RunOn: cluster.RunOnOwner})
			})
		}, "n2", time.Second, "its service batch runs on the owner only"},
	} {
		t.Run(name, func(t *testing.T) {
			sc := drainable(t)
			if c.set != nil {
				c.set(sc)
			}
			cmd := moveTo(c.to)
			why := PlanDrain(sc.s.Policy, sc.s, sc.v, &cmd, c.timeout)
			if !strings.Contains(why, c.want) || (why == "") != (c.want == "") || (cmd.Drain() != nil) != (c.want == "") {
				t.Errorf("%q, %+v, want %q", why, cmd.Drain(), c.want)
			}
		})
	}
	sc := drainable(t)
	cmd := moveTo("n2")
	if why := PlanDrain(sc.s.Policy, sc.s, sc.v, &cmd, 0); why != "" || cmd.Drain() != nil {
		t.Errorf("without a time: %q, %+v", why, cmd.Drain())
	}
}

// releaseWithDrain starts a switchover to n2 with a drain, then applies next.
func draining(t *testing.T, next cluster.Proposal) (*scene, cluster.Result) {
	t.Helper()
	sc := drainable(t)
	cmd := moveTo("n2")
	if why := PlanDrain(sc.s.Policy, sc.s, sc.v, &cmd, time.Second); why != "" {
		t.Fatal(why)
	}
	var res cluster.Result
	for _, c := range []cluster.Proposal{cmd, next} {
		c.At = clustertest.Wall
		sc.s.Index++
		before := sc.s
		sc.s, res = sc.s.Apply(c)
		if err := clustertest.CheckStep(before, sc.s); err != nil {
			t.Error(err)
		}
	}
	return sc, res
}

func TestADrainLastsForTheMoveItWasPlannedFor(t *testing.T) {
	for name, c := range map[string]struct {
		next cluster.Proposal
		want bool
	}{
		"handed to its target": {cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n2"}}, true},
		"handed to another":    {cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n3"}}, false},
		"to nobody":            {cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1}}, false},
		"taken over":           {cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: 1, To: "n2"}}, false},
	} {
		sc, res := draining(t, c.next)
		if got := sc.s.Groups["web"].Drain != nil; got != c.want || !res.Applied {
			t.Errorf("%s: still draining %v, %+v", name, got, res)
		}
	}
}

func TestTheRecordSaysWhatBecameOfConnections(t *testing.T) {
	handed := cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n2"}}
	for name, c := range map[string]struct {
		set  func(*scene)
		want string // part of the event's text; empty if no event is expected
	}{
		"they go on": {func(sc *scene) { sc.drainReport(cluster.DrainReport{Epoch: 1, Remaining: 3, Total: 5}) }, ""},
		"they ended": {func(sc *scene) { sc.drainReport(cluster.DrainReport{Epoch: 1, Total: 5, Cut: 2, Done: true}) },
			"of 5 connections of group web that were open on n1, 3 finished and 2 were cut$"},
		"their service was stopped": {func(sc *scene) {
			sc.drainReport(cluster.DrainReport{Epoch: 1, Total: 5, Done: true})
			r := sc.v.Nodes["n1"].Report.Groups["web"]
			r.Resources = map[string]cluster.ResourceReport{"vip": {State: cluster.StateOffline},
				"tomcat": {State: cluster.StateOfflinePending}}
			sc.report("n1", r)
		}, "5 ended and 0 were cut; tomcat does not run there now: its stop may have ended them early"},
		"they go on, and the leader's clock was set": {func(sc *scene) {
			sc.drainReport(cluster.DrainReport{Epoch: 1, Remaining: 3, Total: 5})
			sc.v.Wall = clustertest.Wall.AddDate(1, 0, 0)
		}, ""},
		"of a move before": {func(sc *scene) { sc.drainReport(cluster.DrainReport{Epoch: 0, Total: 5, Done: true}) }, ""},
		"it failed": {func(sc *scene) { sc.drainReport(cluster.DrainReport{Epoch: 1, Done: true, Failure: "no room"}) },
			"could not go on at n1: no room"},
		"the node is lost": {func(sc *scene) { sc.node("n1", func(n *cluster.NodeState) { n.Lost = true }) },
			"node n1 was lost with the connections"},
		"nothing is said": {func(sc *scene) { sc.v.Wall = clustertest.Wall.Add(time.Minute) }, "node n1 has not said"},
		"set back a year": {func(sc *scene) { sc.v.Wall = clustertest.Wall.AddDate(-1, 0, 0) }, "node n1 has not said"},
	} {
		t.Run(name, func(t *testing.T) {
			sc, _ := draining(t, handed)
			c.set(sc)
			record := ""
			for _, cmd := range sc.decide().Commands {
				if cmd.Kind() != cluster.CmdDrained {
					continue
				}
				record = cmd.Reason.Text
				next, res := sc.s.Apply(cmd)
				if !res.Applied || next.Groups["web"].Drain != nil || next.Groups["web"].Epoch != sc.s.Groups["web"].Epoch {
					t.Errorf("%+v, %+v", res, next.Groups["web"])
				}
				if last := next.Events[len(next.Events)-1]; last.Reason.Text != record || last.Node != "n1" {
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

func (sc *scene) drainReport(r cluster.DrainReport) {
	g := sc.v.Nodes["n1"].Report.Groups["web"]
	g.Drain = &r
	sc.report("n1", g)
}
