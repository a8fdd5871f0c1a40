package api

import (
	"testing"
	"time"

	"hacluster/internal/cluster"
)

func TestGroupIsDown(t *testing.T) {
	now := time.Unix(1000, 0)
	on := func(kind string, state cluster.ResourceState) ResourceStatus {
		return ResourceStatus{Type: kind, Node: "n1", State: state}
	}
	pending := func(rule cluster.Rule, age time.Duration, rs ...ResourceStatus) GroupStatus {
		return GroupStatus{State: "pending", Phase: cluster.PhaseOwned, Epoch: 2, Since: now.Add(-age),
			Why: cluster.Reason{Rule: rule}, Resources: rs}
	}
	const online, starts, off = cluster.StateOnline, cluster.StateOnlinePending, cluster.StateOffline
	arrived := pending(cluster.RuleMove, time.Second, on("systemd", off), on("address", online))
	arrived.Move = &Move{Epoch: 2, Done: true}
	hung := on("systemd", online)
	hung.Health = cluster.HealthHung
	hangs := func(rs ...ResourceStatus) GroupStatus {
		return GroupStatus{State: "partial-online", Resources: append(rs, hung)}
	}
	elsewhere := hangs(on("address", online))
	elsewhere.Why.Everywhere, elsewhere.Standbys = true, []StandbyStatus{{Ready: true}}
	for name, c := range map[string]struct {
		g    GroupStatus
		want bool
	}{
		"online":                      {GroupStatus{State: "online"}, false},
		"in the middle of a move":     {pending(cluster.RuleMove, time.Second), false},
		"in the middle of a failover": {pending(cluster.RuleFailover, time.Second), true},
		"it has just been started": {pending(cluster.RuleStart, 10*time.Second, on("systemd", starts),
			on("address", off)), false},
		"its first start takes long": {pending(cluster.RuleStart, time.Minute, on("systemd", starts),
			on("address", off)), true},
		"its service ends soon after a move": {arrived, true},
		"only its address is online": {pending(cluster.RuleStay, 0, on("systemd", off),
			on("address", online)), true},
		"a part of it is online": {pending(cluster.RuleStay, 0, on("systemd", off),
			on("process", online), on("address", online)), false},
		"its service is online, with no address": {pending(cluster.RuleStay, 0, on("systemd", online),
			on("process", off)), false},
		"it is to be offline":                    {GroupStatus{State: "pending", Offline: true}, false},
		"nobody owns it":                         {GroupStatus{State: "offline"}, true},
		"its service does not answer":            {hangs(on("address", online)), true},
		"one of its services does":               {hangs(on("process", online), on("address", online)), false},
		"other nodes serve it as the owner does": {elsewhere, false},
		"a service was taken offline": {GroupStatus{State: "partial-online",
			Resources: []ResourceStatus{on("systemd", off), on("address", off)}}, false},
	} {
		c.g.Owner = "n1"
		if got := c.g.IsDown(now); got != c.want {
			t.Errorf("%s: down %v", name, got)
		}
	}
}

// Otherwise a failed log shipper would leave an external load balancer without any healthy node.
func TestGroupHealthIgnoresSideResources(t *testing.T) {
	for _, c := range []struct {
		side  bool
		state string
	}{{true, "partial-online"}, {true, "pending"}, {false, "partial-online"}, {false, "pending"}} {
		side := c.side
		st := Status{Groups: []GroupStatus{{Name: "web", Owner: "n1", State: c.state, Phase: cluster.PhaseOwned,
			Resources: []ResourceStatus{{Name: "tomcat", Node: "n1", State: cluster.StateOnline},
				{Name: "logs", Node: "n1", State: cluster.StateFailed, Optional: side}}}}}
		if h, err := st.GroupHealth("web", "n1"); err != nil || h.Available != side {
			t.Errorf("side %t: %+v, %v", side, h, err)
		}
	}
}
