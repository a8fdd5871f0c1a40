package scheduler

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

func TestToleratedPauseCausesNoFencingOrLoss(t *testing.T) {
	for silence, want := range map[time.Duration]bool{10500 * time.Millisecond: false, 12 * time.Second: true} {
		fx := newFixture(t)
		fx.ownedByN1()
		fx.state.Policy.PauseTolerance = 10 * time.Second
		fx.state.Policy.Fencing = cluster.FencingPolicy{When: cluster.FenceWhenUnsure, Nodes: []string{"n1"}}
		report := cluster.GroupReport{Holding: true}
		report.Blocked = "tomcat"
		fx.report("n1", report)
		fx.setSilent("n1", silence)
		d := Decide(fx.state.Policy, fx.state, fx.view, fx.now)
		lost := slices.ContainsFunc(d.Commands, func(c cluster.Proposal) bool { return c.Kind() == cluster.CmdNodeSeen })
		if fenced := len(d.Fences) > 0; fenced != want || lost != want {
			t.Errorf("after %v: fenced %v, recorded as lost %v, want %v", silence, fenced, lost, want)
		}
	}
}
