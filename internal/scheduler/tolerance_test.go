package scheduler

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

func TestAPausedOwnerIsNeitherFencedNorRecordedAsLost(t *testing.T) {
	for silence, want := range map[time.Duration]bool{10500 * time.Millisecond: false, 12 * time.Second: true} {
		sc := newScene(t)
		sc.ownedByN1()
		sc.s.Policy.PauseTolerance = 10 * time.Second
		sc.s.Policy.Fencing = cluster.FencingPolicy{When: cluster.FenceWhenUnsure, Nodes: []string{"n1"}}
		report := cluster.GroupReport{Holding: true}
		report.Blocked = "tomcat"
		sc.report("n1", report)
		sc.silent("n1", silence)
		d := Decide(sc.s.Policy, sc.s, sc.v, sc.now)
		lost := slices.ContainsFunc(d.Commands, func(c cluster.Proposal) bool { return c.Kind() == cluster.CmdNodeSeen })
		if fenced := len(d.Fences) > 0; fenced != want || lost != want {
			t.Errorf("after %v: fenced %v, recorded as lost %v, want %v", silence, fenced, lost, want)
		}
	}
}
