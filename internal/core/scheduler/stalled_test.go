package scheduler

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// setStalled marks a node as stalled for the given time.
func (fx *fixture) setStalled(node string, long time.Duration) {
	v := fx.view.Nodes[node]
	v.StalledSince = fx.now.Add(-long)
	fx.view.Nodes[node] = v
}

func TestStalledStandbyIsIneligible(t *testing.T) {
	for long, want := range map[time.Duration]string{time.Second: "n2", stallTimeout: "n3"} {
		fx := newStandbyFixture(t)
		fx.setStalled("n2", long)
		fx.state.Nodes["n1"] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain}
		fx.settle()
		if fx.state.Groups["web"].MoveTo != want {
			t.Errorf("after %s: %+v", long, fx.state.Groups["web"])
		}
	}
}

func TestGroupIsTakenFromStalledOwner(t *testing.T) { // L1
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
		fx := newStandbyFixture(t)
		fx.editGroup(func(g *cluster.GroupState) { g.Phase = c.phase })
		fx.report("n1", cluster.GroupReport{Holding: c.holds, Ready: true})
		fx.setStalled("n1", c.long)
		fx.settle()
		if fx.state.Groups["web"].Owner != c.want {
			t.Errorf("%s: %+v", name, fx.state.Groups["web"])
		}
	}
}

func TestDrainToStalledNodeIsRolledBack(t *testing.T) { // L1
	for force, want := range map[bool]string{false: "n3", true: "n1"} {
		fx := newFixture(t)
		fx.ownedByN1()
		fx.state.Nodes["n2"] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain} // under maintenance
		fx.editGroup(func(g *cluster.GroupState) { g.Trigger, g.LastOwner = cluster.TriggerDrain, "n3" })
		drained := cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminDrain}
		drained.DrainForce = force
		fx.state.Nodes["n3"] = drained
		fx.report("n1", cluster.GroupReport{})
		fx.setStalled("n1", stalledOwnerTimeout)
		fx.settle()
		if fx.state.Groups["web"].Owner != want || fx.state.Groups["web"].Phase != cluster.PhaseOwned {
			t.Errorf("with --force %v: %+v", force, fx.state.Groups["web"])
		}
	}
}

// newStandbyFixture returns a hot group on n1 whose standbys n2 and n3 are ready.
func newStandbyFixture(t *testing.T) *fixture {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.makeHot("n2", "n3")
	fx.report("n1", cluster.GroupReport{Holding: true, Ready: true})
	return fx
}

// settle decides and applies the commands three times, and returns the new events.
func (fx *fixture) settle() []cluster.Event {
	before := len(fx.state.Events)
	for range 3 {
		for _, c := range fx.decide().Commands {
			fx.state, _ = fx.state.Apply(c)
		}
	}
	return fx.state.Events[before:]
}
