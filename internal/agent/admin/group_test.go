package admin

import (
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

func TestDescribeOfflineImpact(t *testing.T) {
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}}}
	st.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "app"}}}}
	for _, c := range []struct {
		resource, node string
		said           int
	}{{"", "", 1}, {"app", "", 1}, {"app", "n1", 1}, {"app", "n2", 0}} {
		var req api.ResourceStateRequest
		req.Group, req.Resource, req.Node = "web", c.resource, c.node
		if got := describeOfflineImpact(st, req); len(got) != c.said {
			t.Errorf("%+v: %q", c, got)
		}
	}
	var req api.ResourceStateRequest
	req.Group, req.Resource, req.Node = "web", "app", "n1"
	promises := func() bool { return strings.Contains(describeOfflineImpact(st, req)[0], "hot standby") }
	cold := promises()
	st.Policy.Groups[0].Standby = cluster.StandbyHot
	hot := promises()
	if st.Maintenance = (cluster.Maintenances{{}}); cold || !hot || promises() {
		t.Errorf("a standby takes over: when cold %v, when hot %v, in a maintenance %v", cold, hot, promises())
	}
}

func TestOnlineWarnsAboutFencing(t *testing.T) {
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1",
		Offline: true}}}
	st.Policy.Fencing = cluster.FencingPolicy{Nodes: []string{"n1"}}
	for blocked, want := range map[string]int{"": 0, "app: it does not end": 1} {
		var r cluster.GroupReport
		if blocked != "" {
			r.Blocked = cluster.Obstacle{Resource: "tomcat", Why: catalog.Quote(blocked)}
		}
		n := scheduler.Node{Report: cluster.Report{Groups: map[string]cluster.GroupReport{"web": r}}}
		if got := warnOwnerWillBeFenced(st, scheduler.View{Nodes: map[string]scheduler.Node{"n1": n}},
			"web"); len(got) != want {
			t.Errorf("blocked by %q: %q", blocked, got)
		}
	}
}
