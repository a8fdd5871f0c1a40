package admin

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

func TestMoveStatesItsCost(t *testing.T) {
	differs := incident.New(catalog.FilesDiffer, incident.Subject{Group: "web"}, "owner", "n1", "files", "webapps/idm.war")
	view := scheduler.View{Nodes: map[string]scheduler.Node{"n2": {Report: cluster.Report{Conditions: []incident.Condition{differs}}}}}
	member := cluster.NodeState{Role: cluster.RoleMember}
	for _, c := range []struct {
		runOn           cluster.RunOn
		sessions        cluster.Sessions
		state, to, want string
	}{
		{cluster.RunOnOwner, cluster.SessionsLost, api.GroupOnline, "n2", "took 40s. Users must log in again"},
		{cluster.RunOnOwner, cluster.SessionsMoved, api.GroupOnline, "n3", "took 40s. Saved sessions move with the group"},
		{cluster.RunOnOwner, "", api.GroupOnline, "", "took 40s"},
		{cluster.RunOnOwner, "", api.GroupFailed, "n2", ""},
		{cluster.RunOnEveryNode, "", api.GroupOnline, "n2", ""},
	} {
		st := cluster.State{
			Policy: cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web",
				Resources: []cluster.ResourcePolicy{{Name: "tomcat", RunOn: c.runOn}}}}},
			Nodes:  map[string]cluster.NodeState{"n1": member, "n2": member, "n3": member},
			Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}},
			Events: []cluster.Event{{Group: "web", Took: cluster.MoveDurations{Start: 40 * time.Second}}},
		}
		var reply api.Reply
		addMoveCost(&reply, &st, view, api.GroupStatus{Name: "web", State: c.state, Sessions: c.sessions}, c.to)

		namesWAR := strings.Contains(strings.Join(reply.Warnings, ""), "idm.war")
		if reply.Outage != (c.want != "") || !strings.HasSuffix(strings.Join(reply.Effects, ""), c.want) || namesWAR != (c.to != "n3") {
			t.Errorf("%+v: got %+v", c, reply)
		}
	}
}

func TestMoveSaysWhetherClientsWait(t *testing.T) {
	able := cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter}, {Name: cluster.AbilityHold}}}
	unable := cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter}, {Name: cluster.AbilityHold, Error: "no tproxy"}}}
	older := cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter}}}
	member := cluster.NodeState{Role: cluster.RoleMember}
	policy := cluster.GroupPolicy{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "tomcat", RunOn: cluster.RunOnOwner}}}
	c := config.Cluster{Groups: []config.Group{{GroupPolicy: policy, Resources: []config.Resource{{HeldPorts: []uint16{80}}, {StaysWithGroup: true}}}}}

	for _, row := range []struct {
		to           string
		start        time.Duration
		waits, warns bool
	}{
		{"n2", 40 * time.Second, true, false},
		{"n2", time.Minute, true, true},
		{"n3", time.Minute, false, false},
		{"n4", time.Minute, false, false},
		{"", time.Minute, false, false},
	} {
		st := cluster.State{
			Policy: cluster.Policy{NeedsFilter: true, Groups: []cluster.GroupPolicy{policy}},
			Nodes:  map[string]cluster.NodeState{"n1": member, "n2": member, "n3": member, "n4": member},
			Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}},
			Events: []cluster.Event{{Group: "web", Took: cluster.MoveDurations{Start: row.start}}},
		}
		hold := holdStatus(policy, &st, c, map[string]cluster.Report{"n1": able, "n2": able, "n3": unable, "n4": older})
		var reply api.Reply
		addMoveCost(&reply, &st, scheduler.View{}, api.GroupStatus{Name: "web", State: api.GroupOnline, Hold: hold}, row.to)
		if strings.Contains(reply.Effects[0], "Clients wait") != row.waits || (len(reply.Warnings) > 0) != row.warns {
			t.Errorf("%+v: got %+v", row, reply)
		}
	}
}
