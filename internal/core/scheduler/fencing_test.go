package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/lease"
)

// fencingCase returns a healthy cluster of three voters in which n1 owns web and n3 leads.
func fencingCase() (cluster.Policy, cluster.State, View, time.Time) {
	tomcat := clustertest.Resource("tomcat")
	tomcat.Exclusive = true
	p := cluster.Policy{SuspectAfter: 600 * time.Millisecond,
		Groups: []cluster.GroupPolicy{clustertest.Group("web", tomcat)},
		Fencing: cluster.FencingPolicy{Action: cluster.FenceOff,
			Nodes: []string{"n1", "n2"}}}
	s := cluster.State{Policy: p, Voters: lease.Voters{Index: 1, Names: []string{"n1", "n2", "n3"}},
		Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember},
			"n3": {Role: cluster.RoleWitness}},
		Groups: map[string]cluster.GroupState{"web": {Phase: cluster.PhaseOwned, Owner: "n1", Epoch: 7}}}
	now := clustertest.Boot.Add(time.Hour)
	v := View{Self: "n3", LeaderSince: clustertest.Boot, Wall: clustertest.Wall, Nodes: map[string]Node{},
		Fenced: map[string]FenceStatus{}}
	for name := range s.Nodes {
		v.Nodes[name] = Node{LastSeen: now,
			Report: cluster.Report{Node: name, Groups: map[string]cluster.GroupReport{}}}
	}
	return p, s, v, now
}

func setLastSeen(v View, node string, since time.Time) {
	n := v.Nodes[node]
	n.LastSeen = since
	v.Nodes[node] = n
}

func setReport(v View, node string, r cluster.GroupReport) {
	n := v.Nodes[node]
	n.Report.Groups = map[string]cluster.GroupReport{"web": r}
	v.Nodes[node] = n
}

func TestFencing(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name     string
		change   func(p *cluster.Policy, s *cluster.State, v *View, now time.Time)
		fence    string       // the node that is fenced
		takeover cluster.Rule // rule of the takeover
		note     string
	}{
		{"reachable owner is not fenced", func(*cluster.Policy, *cluster.State, *View, time.Time) {}, "", "",
			""},
		{"no fencing while the lease lasts",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait+ms))
			}, "", "", ""},
		{"lost owner is fenced before the takeover",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
			}, "n1", "", ""},
		{"owner that is lost during a release is fenced",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseReleasing, Owner: "n1", Epoch: 7, MoveTo: "n2"}
			}, "n1", "", ""},
		{"no fencing without an exclusive service",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				p.Groups[0].Resources[0].Exclusive = false
			}, "", cluster.RuleNodeLost, ""},
		{"no fencing in the grace period",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				v.GraceUntil = now.Add(ms)
			}, "", "", "wait-quorum-grace"},
		{"no fencing in maintenance mode",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				s.Maintenance = []cluster.Maintenance{{}}
			}, "", "", "wait-maintenance"},
		{"no fencing if no node can take over",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				p.Groups[0].PossibleOwners = []string{"n1"}
			}, "", "", "wait-owner-lost"},
		{"interrupted release without a target keeps its owner",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseReleasing, Owner: "n1", Epoch: 7, MoveTo: "n2"}
				p.Groups[0].PossibleOwners = []string{"n1"}
			}, "", "", "fence-not-needed-yet"},
		{"offline group keeps its lost owner",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "n1", Epoch: 7, Offline: true}
			}, "", "", "fence-not-needed-yet"},
		{"failed device falls back to the lease",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				v.FenceWaits = map[string]time.Time{"n1": now.Add(-time.Second)}
				v.Fenced["n1"] = FenceStatus{Failures: 1, Ended: now.Add(-10 * ms)}
			}, "", cluster.RuleNodeLost, ""},
		{"hanging device falls back to the lease",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				v.FenceWaits = map[string]time.Time{"n1": now.Add(-maxFenceWait)}
				v.Fenced["n1"] = FenceStatus{Running: true}
			}, "", cluster.RuleNodeLost, ""},
		{"unsafe owner is fenced even in maintenance mode",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				v.Nodes["n1"] = Node{LastSeen: now.Add(-2 * maxFenceWait),
					Report: cluster.Report{Node: "n1", Abilities: cluster.Abilities{{Name: cluster.AbilitySupervisor, Error: "no supervisor"}}}}
				s.Maintenance = []cluster.Maintenance{{}}
			}, "n1", "", `wait-unsafe-takeover(group=web owner=n1)["no supervisor"]`},
		{"unsafe owner never falls back to the lease",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				v.Nodes["n1"] = Node{LastSeen: now.Add(-2 * maxFenceWait),
					Report: cluster.Report{Node: "n1", Abilities: cluster.Abilities{{Name: cluster.AbilitySupervisor, Error: "no supervisor"}}}}
				v.FenceWaits = map[string]time.Time{"n1": now.Add(-maxFenceWait)}
				v.Fenced["n1"] = FenceStatus{Failures: 1, Ended: now.Add(-10 * ms)}
			}, "", "", "wait-unsafe-takeover"},
		{"unsafe owner without a device is taken over",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				v.Nodes["n1"] = Node{LastSeen: now.Add(-2 * maxFenceWait),
					Report: cluster.Report{Node: "n1", Abilities: cluster.Abilities{{Name: cluster.AbilitySupervisor, Error: "no supervisor"}}}}
				p.Fencing.Nodes = nil
			}, "", cluster.RuleNodeLost, ""},
		{"confirmation allows an immediate takeover",
			func(_ *cluster.Policy, _ *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				// The operation is still running because it will power the node on again.
				v.Fenced["n1"] = FenceStatus{ConfirmedAt: now.Add(-10 * ms), Running: true,
					Why: catalog.Quote("confirmed by pdu")}
			}, "", cluster.RuleFenced, ""},
		{"later heartbeat voids a confirmation",
			func(_ *cluster.Policy, _ *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				v.Fenced["n1"] = FenceStatus{ConfirmedAt: now.Add(-testWait - ms), Ended: now.Add(-time.Hour)}
			}, "n1", "", ""},
		{"confirmation does not count while the node is reachable",
			func(_ *cluster.Policy, _ *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-500*ms))
				v.Fenced["n1"] = FenceStatus{ConfirmedAt: now.Add(-400 * ms), Ended: now}
			}, "", "", ""},
		{"attempt that failed before the wait is repeated",
			func(_ *cluster.Policy, _ *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				v.Fenced["n1"] = FenceStatus{Failures: 1, Ended: now.Add(-10 * ms), Why: catalog.Quote("pdu: exit code 1")}
			}, "", "", "[\"pdu: exit code 1\", fence-next-attempt(duration=5s)]"},
		{"running attempt is no proof", func(_ *cluster.Policy, _ *cluster.State, v *View, now time.Time) {
			setLastSeen(*v, "n1", now.Add(-testWait))
			v.Fenced["n1"] = FenceStatus{Running: true}
		}, "", "", "fence-in-progress(node=n1)"},
		{"one node at a time", func(_ *cluster.Policy, _ *cluster.State, v *View, now time.Time) {
			setLastSeen(*v, "n1", now.Add(-testWait))
			v.Fenced["n2"] = FenceStatus{Running: true}
		}, "", "", "fence-delayed(node=n1)[fence-other-running(node=n2)]"},
		{"new leader waits for the owner",
			func(_ *cluster.Policy, _ *cluster.State, v *View, now time.Time) {
				delete(v.Nodes, "n1")
				v.LeaderSince = now.Add(-1000 * ms)
			}, "", "", ""},
		{"new leader stops waiting for the owner", func(_ *cluster.Policy, _ *cluster.State, v *View, now time.Time) {
			delete(v.Nodes, "n1")
			v.LeaderSince = now.Add(-testWait)
		}, "n1", "", ""},
		{"no fencing that would lose quorum",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				v.Nodes["n1"] = Node{LastSeen: now.Add(-2 * maxFenceWait),
					Report: cluster.Report{Node: "n1", Abilities: cluster.Abilities{{Name: cluster.AbilitySupervisor, Error: "no supervisor"}}}}
				setLastSeen(*v, "n2", now.Add(-700*ms))
			}, "", "", "quorum-would-be-lost(needed=2 node=n1 remaining=1 voters=3)"},
		{"just fenced voter does not count toward quorum",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				v.Nodes["n1"] = Node{LastSeen: now.Add(-2 * maxFenceWait),
					Report: cluster.Report{Node: "n1", Abilities: cluster.Abilities{{Name: cluster.AbilitySupervisor, Error: "no supervisor"}}}}
				setLastSeen(*v, "n2", now.Add(-20*ms))
				v.Fenced["n2"] = FenceStatus{ConfirmedAt: now.Add(-10 * ms), Ended: now}
			}, "", "", "quorum-would-be-lost(needed=2 node=n1 remaining=1 voters=3)"},
		{"no fencing without known voters",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseReleasing, Owner: "n1", Epoch: 7, MoveTo: "n2"}
				setReport(*v, "n1", cluster.GroupReport{Blocked: obstacle("tomcat", "stuck")})
				s.Voters.Names = nil
			}, "", "", "quorum-would-be-lost(needed=1 node=n1 remaining=0 voters=0)"},
		{"no fencing without a device",
			func(p *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				setLastSeen(*v, "n1", now.Add(-testWait))
				p.Fencing.Nodes = []string{"n2"}
			}, "", cluster.RuleNodeLost, ""},
		{"no fencing after a reported release",
			func(_ *cluster.Policy, s *cluster.State, v *View, now time.Time) {
				s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseReleasing, Owner: "n1", Epoch: 7, MoveTo: "n2"}
				setReport(*v, "n1", cluster.GroupReport{Released: 7})
				setLastSeen(*v, "n1", now.Add(-testWait))
			}, "", "", ""},
		{"blocked release is fenced although the owner is reachable",
			func(p *cluster.Policy, s *cluster.State, v *View, _ time.Time) {
				s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseReleasing, Owner: "n1", Epoch: 7, MoveTo: "n2"}
				setReport(*v, "n1", cluster.GroupReport{Holding: true,
					Blocked: obstacle("tomcat", "process 12 is in state D")})
			}, "n1", "", ""},
		{"blocked release without fencing needs an administrator", func(p *cluster.Policy, s *cluster.State, v *View, _ time.Time) {
			p.Fencing.Nodes = nil
			s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseReleasing, Owner: "n1", Epoch: 7, MoveTo: "n2"}
			setReport(*v, "n1", cluster.GroupReport{Holding: true,
				Blocked: obstacle("tomcat", "process 12 is in state D")})
		}, "", "", "wait-blocked-stop"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, s, v, now := fencingCase()
			c.change(&p, &s, &v, now)
			fillExpired(&v, s, now)
			d := Decide(p, s, v, now)
			fence, takeover := "", cluster.Rule("")
			for _, o := range d.Fences {
				fence += o.Node
				if o.Epoch != 7 || !slices.Equal(o.Groups, []string{"web"}) || o.Why.Rule != cluster.RuleFence ||
					len(o.Why.Evidence) == 0 {
					t.Errorf("the order is not explained: %+v", o)
				}
			}
			for _, cmd := range d.Commands {
				if cmd.Kind() == cluster.CmdTakeover {
					takeover = cmd.Reason.Rule
				}
			}
			if fence != c.fence || takeover != c.takeover {
				t.Errorf("fences %q, takeover %q; want %q, %q", fence, takeover, c.fence, c.takeover)
			}
			if notes := formatNotes(d.Notes); !strings.Contains(notes, c.note) ||
				c.note == "" && strings.Contains(notes, "fence") {
				t.Errorf("notes %q, want %q", notes, c.note)
			}
		})
	}
}

// This test checks the invariants of fencing and takeovers on random views.
func TestFencingInvariants(t *testing.T) {
	orders, proofs := 0, 0
	rapid.Check(t, func(t *rapid.T) {
		for range 30 {
			o, p := drawFencing(t)
			orders, proofs = orders+o, proofs+p
		}
	})
	if orders == 0 || proofs == 0 {
		t.Errorf("%d orders, %d takeovers: nothing was tested", orders, proofs)
	}
}

// drawFencing checks the decision for one random view, and counts its fence requests and takeovers.
func drawFencing(t *rapid.T) (orders, proofs int) {
	p, s, v, now := fencingCase()
	names := []string{"n1", "n2", "n3"}
	ago := func(what string) time.Time {
		return now.Add(-time.Duration(rapid.SampledFrom([]int{0, 50, 100, 500, 601, 700, 1300, 1799, 1801, 3000,
			20000}).Draw(t, what)) * time.Millisecond)
	}
	p.Fencing.Nodes = names[:rapid.IntRange(0, 2).Draw(t, "devices")]
	v.Self = rapid.SampledFrom(names).Draw(t, "self")
	waitingSince := ago("waiting")
	v.FenceWaits = map[string]time.Time{"n1": waitingSince, "n2": waitingSince}
	v.ShuttingDown = map[string]bool{}
	gs := cluster.GroupState{Phase: rapid.SampledFrom([]cluster.Phase{cluster.PhaseOwned,
		cluster.PhaseReleasing}).Draw(t, "phase"),
		Owner: rapid.SampledFrom(names[:2]).Draw(t, "owner"), Epoch: 7}
	s.Groups["web"] = gs
	for _, name := range names {
		n := Node{LastSeen: ago("confirmed"), Report: cluster.Report{Node: name,
			Abilities: cluster.Abilities{{Name: cluster.AbilitySupervisor, Error: rapid.SampledFrom([]string{"", "no supervisor"}).Draw(t, "unsure")}}}}
		n.Report.Groups = map[string]cluster.GroupReport{"web": {
			Released: uint64(rapid.IntRange(6, 7).Draw(t, "released")),
			Blocked:  rapid.SampledFrom([]cluster.Obstacle{{}, obstacle("tomcat", "stuck")}).Draw(t, "blocked")}}
		v.Nodes[name] = n
		if rapid.IntRange(0, 2).Draw(t, "fenced before") == 0 {
			f := FenceStatus{Running: rapid.IntRange(0, 3).Draw(t, "running") == 0, Ended: ago("ended"),
				Failures: rapid.IntRange(0, 9).Draw(t, "failed")}
			if rapid.Bool().Draw(t, "confirmed by a device") {
				f.ConfirmedAt = ago("off")
			}
			v.Fenced[name] = f
		}
		if rapid.IntRange(0, 2).Draw(t, "ended in order") == 0 {
			v.ShuttingDown[name] = true
		}
	}
	fillExpired(&v, s, now)
	d := Decide(p, s, v, now)
	checkFenceRequests(t, p, s, v, now, d)
	orders += len(d.Fences)
	for _, c := range d.Commands {
		if c.Kind() != cluster.CmdTakeover {
			continue
		}
		n, f := v.Nodes[gs.Owner], v.Fenced[gs.Owner]
		silent := now.Sub(n.LastSeen)
		byDevice := !f.ConfirmedAt.IsZero() && !n.LastSeen.After(f.ConfirmedAt) && silent > p.SuspectAfter
		hasFailed := f.Failures > 0 && !f.Ended.Before(waitingSince)
		doubt := slices.Contains(p.Fencing.Nodes, gs.Owner) &&
			(!hasFailed || n.Report.Abilities.Lacks(cluster.AbilitySupervisor) || !n.Report.Groups["web"].Blocked.IsZero())
		if !byDevice && (len(v.Expired[gs.Owner]) < 2 || doubt) {
			t.Fatalf("takeover without proof: silent %s, doubt %v, %+v", silent, doubt, f)
		}
		proofs++
	}
	return orders, proofs
}

func checkFenceRequests(t *rapid.T, p cluster.Policy, s cluster.State, v View, now time.Time, d Decision) {
	if len(d.Fences) > 1 {
		t.Fatalf("%d nodes at once", len(d.Fences))
	}
	for _, o := range d.Fences {
		gs := s.Groups["web"]
		up := 0
		for _, name := range s.Voters.Names {
			if v.Fenced[name].Running {
				t.Fatal("two nodes at once")
			}
			n, f := v.Nodes[name], v.Fenced[name]
			stopped := !f.ConfirmedAt.IsZero() && !n.LastSeen.After(f.ConfirmedAt)
			if name != o.Node && (name == v.Self || now.Sub(n.LastSeen) <= p.SuspectAfter && !stopped) {
				up++
			}
		}
		r := v.Nodes[o.Node].Report.Groups["web"]
		switch {
		case up*2 <= len(s.Voters.Names):
			t.Fatalf("only %d of %d voters would be up", up, len(s.Voters.Names))
		case o.Node == v.Self:
			t.Fatal("it fences itself")
		case o.Node != gs.Owner || !slices.Contains(p.Fencing.Nodes, o.Node):
			t.Fatalf("%s is fenced, the owner is %s", o.Node, gs.Owner)
		case len(v.Expired[o.Node]) < 2 && r.Blocked.IsZero():
			t.Fatal("its lease may still last")
		case gs.Phase == cluster.PhaseReleasing && r.Released >= gs.Epoch:
			t.Fatal("it has said that it let go")
		case len(d.Commands) > 0 && slices.ContainsFunc(d.Commands,
			func(c cluster.Proposal) bool { return c.Kind() == cluster.CmdTakeover }):
			t.Fatal("what it owned is taken already")
		}
	}
}

// The group has moved after the lease expired, and an exclusive service may still run on the old owner.
func TestInterruptedFenceIsRecorded(t *testing.T) {
	p, s, v, now := fencingCase()
	s = clustertest.Apply(t, s, cluster.Proposal{
		Command: cluster.RecordFence{Node: "n2", Stage: cluster.FenceStarted},
		By:      "n1",
		Reason:  cluster.Reason{Rule: cluster.RuleFence, Message: catalog.Quote("node n2 is to be fenced")},
	})
	s.Events = nil
	failed := func() []cluster.Proposal {
		return slices.DeleteFunc(Decide(p, s, v, now).Commands, func(c cluster.Proposal) bool {
			return c.Reason.Rule != cluster.RuleFenceFailed
		})
	}
	v.Fenced["n2"] = (FenceStatus{Running: true})
	if len(failed()) > 0 {
		t.Errorf("while this leader is at it: %+v", failed())
	}
	clear(v.Fenced)
	v.LeaderSince = now.Add(-2 * p.SuspectAfter)
	if len(failed()) > 0 {
		t.Errorf("before this leader could order it anew: %+v", failed())
	}
	v.LeaderSince = v.LeaderSince.Add(-time.Millisecond)
	got := failed()
	if len(got) != 1 || got[0].Node() != "n2" {
		t.Fatalf("%+v", got)
	}
	s = clustertest.Apply(t, s, got[0])
	if _, res := s.Apply(got[0]); !res.Stale || len(failed()) > 0 {
		t.Errorf("it is recorded again: %+v, %+v", res, failed())
	}
}

func TestFenceTargetIsDeterministic(t *testing.T) {
	p, s, v, now := fencingCase()
	p.Groups = append(p.Groups, clustertest.Group("extra", p.Groups[0].Resources[0]))
	s.Groups["extra"] = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "n2", Epoch: 3}
	s.Nodes["n4"], s.Nodes["n5"] = cluster.NodeState{Role: cluster.RoleMember},
		cluster.NodeState{Role: cluster.RoleWitness}
	s.Voters.Names = append(s.Voters.Names, "n4", "n5")
	for _, name := range []string{"n4", "n5"} {
		v.Nodes[name] = Node{LastSeen: now}
	}
	setLastSeen(v, "n1", now.Add(-testWait))
	setLastSeen(v, "n2", now.Add(-2*testWait))
	fillExpired(&v, s, now)
	for range 50 {
		d := Decide(p, s, v, now)
		if len(d.Fences) != 1 || d.Fences[0].Node != "n2" { // The group "extra" sorts first.
			t.Fatalf("%+v", d.Fences)
		}
	}
}

func TestCeilToMillisecond(t *testing.T) {
	const wait = 964500 * time.Microsecond
	for _, silent := range []time.Duration{wait, wait + 1, wait + 100*time.Microsecond, wait + 3*time.Millisecond} {
		if got := ceilToMillisecond(silent); got < silent || got-silent >= time.Millisecond || got%time.Millisecond != 0 {
			t.Errorf("%s is told as %s", silent, got)
		}
	}
}

// When the node returns, its agent stops everything that runs without a lease.
func TestNodeReturnResolvesUnfinishedFence(t *testing.T) {
	p, s, v, now := fencingCase()
	for _, c := range []cluster.Proposal{
		{Command: cluster.RecordFence{Node: "n2", Stage: cluster.FenceStarted}, By: "n1"},
		{Command: cluster.SetNodeLost{Node: "n2", Lost: true}},
		{Command: cluster.SetNodeLost{Node: "n2"}, Reason: cluster.Reason{Cause: cluster.CauseReady}},
	} {
		s = clustertest.Apply(t, s, c)
	}
	for _, c := range Decide(p, s, v, now).Commands {
		if c.Reason.Rule == cluster.RuleFenceFailed {
			t.Error(c.Reason.Message.String())
		}
	}
}

func TestNodeBeingFencedIsNoMoveTarget(t *testing.T) {
	p, s, v, now := fencingCase()
	v.Fenced["n2"] = FenceStatus{Running: true}
	for _, to := range []string{"n2", ""} {
		if c, refusal := PlanMove(p, s, v, now, "web", to); refusal == nil || c.Command != nil {
			t.Errorf("a move to %q is planned: %+v", to, c)
		}
	}
	fx := newStandbyFixture(t)
	fx.view.Fenced = v.Fenced
	fx.state.Nodes["n1"] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain}
	fx.settle()
	if fx.state.Groups["web"].MoveTo != "n3" {
		t.Errorf("a drain: %+v", fx.state.Groups["web"])
	}
}

func TestReleaseAvoidsTargetBeingFenced(t *testing.T) {
	fx := newFixture(t)
	fx.releasing("n2")
	fx.editNode("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
	fx.setSilent("n3", time.Minute)
	fx.report("n1", cluster.GroupReport{Released: 1})
	fx.view.Fenced = map[string]FenceStatus{"n2": {Running: true}}
	if c := fx.decide().Commands[0]; c.Kind() != cluster.CmdReleased || c.Node() != "n1" {
		t.Errorf("%+v", c)
	}
}

// A hanging device takes minutes, and the group must not wait for it (L1).
func TestNodeBeingFencedIsLastResort(t *testing.T) {
	for _, fault := range []string{"power n2 off", "broken n2 web tomcat\nfail n2 web tomcat\nrun 20s"} {
		w := newFakeCluster(t)
		w.play(`nodes n1 n2 w:witness
group web preferred=n1
resource web tomcat exclusive
resource web ip address after=tomcat
fencing reboot n1
config
run 1s
power n1 off
run 64s
power n1 on
run 3s`)
		if owner := w.state.Groups["web"].Owner; owner != "n2" || !w.fenced["n1"].Running {
			t.Fatalf("%s owns the group, and the fencing of n1 is %+v", owner, w.fenced["n1"])
		}
		w.play(fault + "\nrun 8s")
		if owner := w.state.Groups["web"].Owner; owner != "n1" {
			t.Errorf("%s: %q owns the group, and n1 idles", fault, owner)
		}
	}
}

// A node that was just switched off still has a recent heartbeat (L1).
func TestJustFencedNodeIsNoMoveTarget(t *testing.T) {
	for heard, moves := range map[time.Duration]bool{-100 * time.Millisecond: false, 500 * time.Millisecond: false,
		700 * time.Millisecond: true} {
		p, s, v, now := fencingCase()
		s.Nodes["n1"] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain}
		v.Fenced["n2"] = FenceStatus{Ended: now.Add(-200*time.Millisecond - heard), Failures: 1}
		setLastSeen(v, "n2", now.Add(-200*time.Millisecond))
		v.IsPreview = true
		d := Decide(p, s, v, now)
		release := func(c cluster.Proposal) bool { return c.Kind() == cluster.CmdRelease }
		if slices.ContainsFunc(d.Commands, release) != moves {
			t.Errorf("n2 was heard %v after its fencing: %+v", heard, d.Commands)
		}
	}
}

// The owner's agent has restarted. Its lease expired meanwhile, and its first heartbeat has no report (S2).
func TestBlockedStopPreventsTakeoverAfterAgentRestart(t *testing.T) {
	for epoch, taken := range map[uint64]bool{7: false, 8: true} {
		p, s, v, now := fencingCase()
		s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseReleasing, Owner: "n1", Epoch: 7, MoveTo: "n2"}
		setReport(v, "n1", cluster.GroupReport{Holding: true, Blocked: obstacle("tomcat", "stuck")})
		for _, c := range Decide(p, s, v, now).Commands {
			s, _ = s.Apply(c)
		}

		gs := s.Groups["web"]
		gs.Epoch = epoch
		s.Groups["web"], s.Events = gs, nil
		setReport(v, "n1", cluster.GroupReport{})
		v.FenceWaits = map[string]time.Time{"n1": now.Add(-maxFenceWait)}
		v.Expired = map[string][]string{"n1": {"n2", "n3"}}
		d := Decide(p, s, v, now)
		takeover := func(c cluster.Proposal) bool { return c.Kind() == cluster.CmdTakeover }
		if slices.ContainsFunc(d.Commands, takeover) != taken {
			t.Errorf("in epoch %d: %+v", epoch, d.Commands)
		}
	}
}

// The owner may be the last node that serves another group.
func TestOfflineGroupCausesNoFencing(t *testing.T) {
	w := newFakeCluster(t)
	fenced := func() bool { return strings.Contains(strings.Join(w.out, "\n"), "off node n1") }
	w.play("nodes n1 n2 w:witness\ngroup web\nresource web tomcat exclusive\nfencing off n1 n2\nconfig\n" +
		"run 1s\nslow n1 web tomcat\noffline web\nrun 500ms\nstuck n1 web tomcat\nrun 10s")
	if fenced() {
		t.Error("fenced for a group that is wanted offline")
	}
	w.play("power n1 off\nrun 10s")
	if fenced() {
		t.Error("fenced for that group when it fell silent")
	}
	w.play("online web\nrun 1s")
	if !fenced() {
		t.Errorf("not fenced when it is wanted online:\n%s", strings.Join(w.out, "\n"))
	}
}

func TestToleratedPauseCausesNoFencingOrLoss(t *testing.T) {
	for silence, want := range map[time.Duration]bool{10500 * time.Millisecond: false, 12 * time.Second: true} {
		fx := newFixture(t)
		fx.ownedByN1()
		fx.state.Policy.PauseTolerance = 10 * time.Second
		fx.state.Policy.Fencing = cluster.FencingPolicy{Nodes: []string{"n1"}}
		report := cluster.GroupReport{Holding: true}
		report.Blocked = obstacle("tomcat", "stuck")
		fx.report("n1", report)
		fx.setSilent("n1", silence)
		if want {
			fillExpired(&fx.view, fx.state, fx.now)
		}
		d := Decide(fx.state.Policy, fx.state, fx.view, fx.now)
		lost := slices.ContainsFunc(d.Commands, func(c cluster.Proposal) bool { return c.Kind() == cluster.CmdNodeSeen })
		if fenced := len(d.Fences) > 0; fenced != want || lost != want {
			t.Errorf("after %v: fenced %v, recorded as lost %v, want %v", silence, fenced, lost, want)
		}
	}
}

// An owner with a failed disk lets its lease expire only briefly. A device that hangs must not restart the wait each time.
func TestFenceWaitSurvivesHeartbeatsOfStalledOwner(t *testing.T) { // L1
	for _, diskFailing := range []bool{false, true} {
		p, s, v, now := fencingCase()
		owner := v.Nodes["n1"]
		owner.LastSeen, owner.Report.DiskFailing = now, diskFailing
		v.Nodes["n1"], v.Expired = owner, nil
		v.FenceWaits = map[string]time.Time{"n1": now.Add(-time.Second)}
		if _, kept := Decide(p, s, v, now).FenceWaits["n1"]; kept != diskFailing {
			t.Errorf("disk failing: %v, wait kept: %v", diskFailing, kept)
		}
	}
}
