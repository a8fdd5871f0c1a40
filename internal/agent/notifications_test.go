package agent

import (
	"slices"
	"testing"

	"hacluster/internal/core/cluster"
)

func TestAssessOwnGroups(t *testing.T) {
	online := cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"r": {State: cluster.StateOnline}}}
	stopped := cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"r": {State: cluster.StateOffline}}}
	for _, c := range []struct {
		name               string
		state              cluster.GroupState
		everywhere         bool
		report             cluster.GroupReport
		owned, unavailable bool
	}{
		{name: "online here", state: cluster.GroupState{Owner: "a"}, report: online, owned: true},
		{name: "stopped here", state: cluster.GroupState{Owner: "a"}, report: stopped, owned: true, unavailable: true},
		{name: "owned elsewhere", state: cluster.GroupState{Owner: "b"}, report: stopped},
		{name: "without an owner", report: stopped, unavailable: true},
		{name: "taken offline", state: cluster.GroupState{Owner: "a", Offline: true}, report: stopped},
		{name: "runs on every node", state: cluster.GroupState{Owner: "a"}, everywhere: true, report: online},
	} {
		resource := cluster.ResourcePolicy{Name: "r"}
		if c.everywhere {
			resource.RunOn = cluster.RunOnEveryNode
		}
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": c.state}}
		st.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{resource}}}
		owned, unavailable := assessOwnGroups(st, "a", cluster.Report{Groups: map[string]cluster.GroupReport{"web": c.report}})
		if slices.Contains(owned, "web") != c.owned || slices.Contains(unavailable, "web") != c.unavailable {
			t.Errorf("%s: owned %v, unavailable %v", c.name, owned, unavailable)
		}
	}
}
