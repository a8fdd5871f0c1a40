package scheduler

import (
	"reflect"
	"testing"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

func TestTargetsFollowRanking(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.makeHot("n1", "n3")
	fx.report(
		"n2", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateFailed,
			Health: "hung",
			Detail: catalog.Quote("no answer for 3s")}}})
	want := []Target{{Node: "n3"}, {Node: "n2", Why: catalog.New(catalog.NodeResourceNotReady,
		"node", "n2", "resource", "tomcat", "state", "failed").
		With(catalog.Quote("no answer for 3s"))}}
	if got := Targets(fx.state.Policy, fx.state, fx.view, fx.now)["web"]; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	fx.editNode("n3", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
	fx.setSilent("n2", time.Minute)
	want = []Target{{Node: "n2", Why: describeSilence("n2", time.Minute)},
		{Node: "n3", Why: catalog.New(catalog.NodeIsDrained, "node", "n3"), LastResort: true}}
	if got := Targets(fx.state.Policy, fx.state, fx.view, fx.now)["web"]; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
