package admin

import (
	"testing"

	"hacluster/internal/cluster"
)

// If a group has moved since an outage, the status shows the move instead.
func TestOutageIsShownUntilGroupMoves(t *testing.T) {
	outage := cluster.Reason{Rule: cluster.RuleNoQuorum, Cause: cluster.CauseOutage}
	st := cluster.State{Events: []cluster.Event{
		{Seq: 1, Kind: string(cluster.CmdServed), Group: "web", Reason: outage},
		{Seq: 2, Kind: string(cluster.CmdServed), Group: "shop", Reason: outage},
		{Seq: 3, Kind: string(cluster.CmdTakeover), Group: "shop"},
		{Seq: 4, Kind: string(cluster.CmdNote), Group: "web", Reason: cluster.Reason{Cause: cluster.CauseDown}},
		{Seq: 5, Kind: string(cluster.CmdNote), Group: "web", Reason: cluster.Reason{Cause: cluster.CauseServed}},
		{Seq: 6, Kind: string(cluster.CmdNote), Group: "shop", Reason: cluster.Reason{Cause: cluster.CauseServed}},
	}}
	got := latestOutages(st)
	if len(got) != 1 || got["web"] == nil || got["web"].Seq != 5 {
		t.Errorf("%+v", got)
	}
}

// A late report from a previous owner must not hide why the group left that node (E1).
func TestLateOutageOfPreviousOwnerIsIgnored(t *testing.T) {
	note := func(seq uint64, group, node string, cause cluster.Cause) cluster.Event {
		return cluster.Event{Seq: seq, Kind: string(cluster.CmdNote), Group: group, Node: node,
			Reason: cluster.Reason{Cause: cause, Everywhere: group == "apps"}}
	}
	st := cluster.State{
		Groups: map[string]cluster.GroupState{"web": {Owner: "n2"}, "shop": {Owner: "n2"}, "apps": {Owner: "n2"}},
		Events: []cluster.Event{
			{Seq: 1, Kind: string(cluster.CmdTakeover), Group: "web", From: "n1", To: "n2"},
			note(2, "web", "n1", cluster.CauseOutage),
			note(3, "web", "n1", cluster.CauseDown),
			note(4, "web", "n2", cluster.CauseServed),
			note(5, "shop", "n2", cluster.CauseOutage),
			note(6, "apps", "n1", cluster.CauseOutage), // This group runs on every node.
		}}
	got := latestOutages(st)
	if got["web"] != nil || got["shop"] == nil || got["apps"] == nil {
		t.Errorf("web: %+v, want none; shop: %+v and apps: %+v, want one each", got["web"], got["shop"], got["apps"])
	}
}

// Behind a load balancer, the owner makes no difference to clients.
func TestOutageOfEveryNodeGroupSurvivesMove(t *testing.T) {
	st := cluster.State{Events: []cluster.Event{
		{Seq: 1, Kind: string(cluster.CmdNote), Group: "apps", Reason: cluster.Reason{Cause: cluster.CauseDown}},
		{Seq: 2, Kind: string(cluster.CmdReleased), Group: "apps"},
		{Seq: 3, Kind: string(cluster.CmdNote), Group: "apps", Reason: cluster.Reason{Cause: cluster.CauseServed}},
		{Seq: 4, Kind: string(cluster.CmdReleased), Group: "apps"},
	}}
	for i := range st.Events {
		st.Events[i].Reason.Everywhere = true
	}
	if got := latestOutages(st)["apps"]; got == nil || got.Seq != 3 {
		t.Errorf("%+v", got)
	}
}
