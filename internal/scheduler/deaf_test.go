package scheduler

import (
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// setStalled marks a node as stalled for the given time.
func (sc *scene) stuck(node string, long time.Duration) {
	v := sc.v.Nodes[node]
	v.StalledSince = sc.now.Add(-long)
	sc.v.Nodes[node] = v
}

func TestADeafStandbyGetsNoGroup(t *testing.T) {
	for long, want := range map[time.Duration]string{time.Second: "n2", stallTimeout: "n3"} {
		sc := standbyScene(t)
		sc.stuck("n2", long)
		sc.s.Nodes["n1"] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain}
		if sc.settle(); sc.s.Groups["web"].MoveTo != want {
			t.Errorf("after %s: %+v", long, sc.s.Groups["web"])
		}
	}
}

func TestAGroupIsTakenBackFromAnOwnerThatDoesNotKnowOfIt(t *testing.T) { // L1
	for name, c := range map[string]struct {
		long  time.Duration
		holds bool
		phase cluster.Phase
		want  string
	}{
		"its disk hangs":                {stalledOwnerTimeout, false, cluster.PhaseOwned, "n2"},
		"and an administrator moves it": {stalledOwnerTimeout, false, cluster.PhaseReleasing, "n2"},
		"its disk is slow":              {stalledOwnerTimeout - time.Second, false, cluster.PhaseOwned, "n1"},
		"it serves the group":           {time.Hour, true, cluster.PhaseOwned, "n1"},
	} {
		sc := standbyScene(t)
		sc.state(func(g *cluster.GroupState) { g.Phase = c.phase })
		sc.report("n1", cluster.GroupReport{Holding: c.holds, Ready: true})
		sc.stuck("n1", c.long)
		if sc.settle(); sc.s.Groups["web"].Owner != c.want {
			t.Errorf("%s: %+v", name, sc.s.Groups["web"])
		}
	}
}

func TestADrainToADeafNodeTakesNoGroupOffline(t *testing.T) { // L1
	for force, want := range map[bool]string{false: "n3", true: "n1"} {
		sc := newScene(t)
		sc.ownedByN1()
		sc.s.Events = append(sc.s.Events, cluster.Event{Kind: string(cluster.CmdReleased), Group: "web", From: "n3",
			To: "n1"})
		sc.s.Nodes["n2"] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain} // under maintenance
		sc.state(func(g *cluster.GroupState) { g.Why.Rule = cluster.RuleDrain })
		drained := cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain}
		drained.DrainForce = force
		sc.s.Nodes["n3"] = drained
		sc.report("n1", cluster.GroupReport{})
		sc.stuck("n1", stalledOwnerTimeout)
		if sc.settle(); sc.s.Groups["web"].Owner != want || sc.s.Groups["web"].Phase != cluster.PhaseOwned {
			t.Errorf("with --force %v: %+v", force, sc.s.Groups["web"])
		}
	}
}
