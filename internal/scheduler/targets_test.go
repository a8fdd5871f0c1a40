package scheduler

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

func TestAStandbyIsReadyOnlyWhereTheGroupWouldGo(t *testing.T) {
	sc := newScene(t)
	sc.ownedByN1()
	sc.hot("n1", "n3")
	sc.report(
		"n2", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateFailed,
			Health: "hung",
			Detail: "no answer for 3s"}}})
	want := []Target{{Node: "n3"}, {Node: "n2", Why: "tomcat is failed: no answer for 3s"}}
	if got := Targets(sc.s.Policy, sc.s, sc.v, sc.now)["web"]; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	sc.node("n3", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
	sc.silent("n2", time.Minute)
	want = []Target{{Node: "n2", Why: "silent for 1m0s"}, {Node: "n3", Why: "drained", LastResort: true}}
	if got := Targets(sc.s.Policy, sc.s, sc.v, sc.now)["web"]; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
