package api

import (
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

func TestAssessHealth(t *testing.T) {
	open := func(code catalog.Code) func(*Status) {
		return func(st *Status) {
			st.Incidents = []incident.Description{incident.Incident{Condition: incident.Condition{Code: code}}.Describe(st.At, nil)}
		}
	}
	availability := func(a cluster.Availability) func(*Status) { return func(st *Status) { st.Groups[0].Availability = a } }
	nodes := func(count int, q Quorum) func(*Status) {
		return func(st *Status) { st.Nodes, st.Quorum = make([]NodeStatus, count), q }
	}
	for name, c := range map[string]struct {
		change func(*Status)
		want   Health
	}{
		"nothing is wrong":                 {func(*Status) {}, HealthOK},
		"no leader responds":               {func(st *Status) { st.Stale = true }, HealthDown},
		"too few voters are up":            {func(st *Status) { st.Quorum.Alive = 1 }, HealthDown},
		"a new node looks for the leader":  {func(st *Status) { st.Stale = true; open(catalog.AgentStarting)(st) }, HealthDegraded},
		"an outage is recorded":            {open(catalog.GroupDown), HealthDown},
		"a load balancer is down":          {open(catalog.BalancerDown), HealthDown},
		"another incident is critical":     {open(catalog.ResourceBlocked), HealthDegraded},
		"an incident is a warning":         {open(catalog.StandbyFailed), HealthDegraded},
		"an incident is informational":     {open(catalog.NodeQuarantined), HealthOK},
		"an outage is not recorded yet":    {availability(cluster.Down), HealthDown},
		"a group is starting":              {availability(cluster.Starting), HealthDegraded},
		"a group is impaired":              {availability(cluster.Impaired), HealthDegraded},
		"the state of a group is unknown":  {availability(cluster.Unknown), HealthDegraded},
		"the only group is offline":        {availability(cluster.Offline), HealthDegraded},
		"a down node is not recorded yet":  {func(st *Status) { st.Nodes[2].State = NodeDown }, HealthDegraded},
		"a blocked stop is not recorded":   {func(st *Status) { st.Groups[0].Blocked = []string{"b"} }, HealthDegraded},
		"the standby is not ready":         {func(st *Status) { st.Groups[0].Standbys[0].Ready = false }, HealthDegraded},
		"no other node may own the group":  {func(st *Status) { st.Groups[0].Standbys = nil }, HealthOK},
		"the cluster has a single node":    {nodes(1, Quorum{Voters: 1, Alive: 1, Needed: 1}), HealthOK},
		"the third node has no vote yet":   {nodes(3, Quorum{Voters: 2, Alive: 2, Needed: 2}), HealthDegraded},
		"the fourth node needs no vote":    {nodes(4, Quorum{Voters: 3, Alive: 3, Needed: 2}), HealthOK},
		"two members use a dynamic quorum": {nodes(2, Quorum{Voters: 1, Alive: 1, Needed: 1, Dynamic: true, OnlyVoter: "a"}), HealthOK},
	} {
		st := Status{Quorum: Quorum{Voters: 3, Alive: 3, Needed: 2}, Nodes: make([]NodeStatus, 3),
			Groups: []GroupStatus{{State: GroupOnline, Availability: cluster.Up, Standbys: []StandbyStatus{{Node: "b", Ready: true}}}}}
		c.change(&st)
		if got := st.AssessHealth(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
