package admin

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

func TestMoveSaysThatItLogsUsersOut(t *testing.T) {
	member := cluster.NodeState{Role: cluster.RoleMember}
	st := cluster.State{Nodes: map[string]cluster.NodeState{"a": member, "b": member}, Groups: map[string]cluster.GroupState{"web": {Owner: "a"}},
		Policy: cluster.Policy{Groups: []cluster.GroupPolicy{clustertest.Group("web", clustertest.Resource("tomcat"))}}}
	for _, hasPartner := range []bool{true, false} {
		tomcat := cluster.ResourceReport{State: cluster.StateOnline, Replication: cluster.ReplicationReport{Port: 4000, HasPartner: hasPartner}}
		node := scheduler.Node{Report: cluster.Report{Groups: map[string]cluster.GroupReport{
			"web": {Resources: map[string]cluster.ResourceReport{"tomcat": tomcat}}}}}

		var reply api.Reply
		addMoveCost(&reply, &st, scheduler.View{Wall: time.Now(), Nodes: map[string]scheduler.Node{"a": node, "b": node}}, api.GroupStatus{Name: "web"}, "b")
		if strings.Contains(strings.Join(reply.Warnings, ""), "logs out all users") == hasPartner {
			t.Errorf("with a partner: %t: %q", hasPartner, reply.Warnings)
		}
	}
}
