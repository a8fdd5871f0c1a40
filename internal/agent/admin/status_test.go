package admin

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/explain"
	"hacluster/internal/gossip"
	"hacluster/internal/scheduler"
)

func TestDescribeMissingVoters(t *testing.T) {
	for _, c := range []struct {
		needed int
		others map[string]bool
		want   string
	}{
		{2, map[string]bool{"n2": false, "w": false}, "n2 or w must come back"},
		{2, map[string]bool{"n2": false}, "n2 must come back"},
		{3, map[string]bool{"n2": false, "n3": false, "n4": false, "n5": false}, "2 more of n2, n3, n4, n5 must come back"},
		{3, map[string]bool{"n2": true, "n3": false, "n4": false, "n5": false}, "n3 or n4 or n5 must come back"},
		{2, map[string]bool{"n2": true, "w": false}, "this node hears no leader; if this lasts, look at its network, and " +
			"see that TCP port 7401 is open between the nodes"},
	} {
		if got := describeMissingVoters(7401, c.needed, c.others); got != c.want {
			t.Errorf("%d, %v: got %q, want %q", c.needed, c.others, got, c.want)
		}
	}
}

func TestNoStandbyWarning(t *testing.T) {
	down, ready := api.StandbyStatus{Node: "n", Why: catalog.Quote("down")}, api.StandbyStatus{Node: "r", Ready: true}
	for _, c := range []struct {
		standbys []api.StandbyStatus
		want     string
	}{
		{nil, "group web has no node to fail over to"},
		{[]api.StandbyStatus{{Node: "b", Why: catalog.Quote("vip: interface eth0 has no carrier")}},
			"group web has no node to fail over to (b: vip: interface eth0 has no carrier)"},
		{[]api.StandbyStatus{down, down, down, down, down},
			"group web has no node to fail over to (n: down; n: down; n: down; and 2 more)"},
		{[]api.StandbyStatus{down, down, down, down, ready}, ""},
		{[]api.StandbyStatus{down, {Node: "p", Why: catalog.Quote("drained"), LastResort: true}},
			"group web can fail over only to a node that rests (n: down; p: drained)"},
	} {
		if got := noStandbyWarning(api.GroupStatus{Name: "web", Standbys: c.standbys}); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

// A drained Tomcat handles requests while the other one restarts, so there is no outage to alert on.
func TestGroupServedByDrainedNode(t *testing.T) {
	g := api.GroupStatus{Name: "web", State: "pending",
		Standbys: []api.StandbyStatus{{Node: "p", Why: catalog.Quote("drained"), LastResort: true}}}
	g.Why.Everywhere = true
	if got := noStandbyWarning(g); got != "group web is served only by a node that rests (p: drained)" {
		t.Error(got)
	}
	g.State, g.Owner = "online", "o"
	g.Resources = []api.ResourceStatus{{Node: "o", Health: cluster.HealthUnhealthy}}
	if got := noStandbyWarning(g); got != "group web is not well on o, and no other node is ready (p: drained)" {
		t.Errorf("beside one that gives wrong answers: %s", got)
	}
}

func TestGroupStateFollowsWantedResources(t *testing.T) {
	const online, off, failed = cluster.StateOnline, cluster.StateOffline, cluster.StateFailed
	g := cluster.GroupPolicy{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "tomcat",
		RunOn: cluster.RunOnOwner}, {Name: "vip", RunOn: cluster.RunOnOwner,
		DependsOn: &cluster.Dependency{Name: "tomcat"}},
		{Name: "logs", RunOn: cluster.RunOnOwner}}}
	owned := cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "a"}
	with := func(gs cluster.GroupState, f func(*cluster.GroupState)) cluster.GroupState { f(&gs); return gs }
	for name, c := range map[string]struct {
		gs                cluster.GroupState
		tomcat, vip, logs cluster.ResourceState
		verdict           string // health status of tomcat
		want              string
		health            api.Health
	}{
		"all are online":        {owned, online, online, online, "", "online", api.HealthOK},
		"one is about to start": {owned, online, off, online, "", "pending", api.HealthDegraded},
		"one has failed":        {owned, failed, off, online, "", "failed", api.HealthDown},
		"a round of tries has ended": {with(owned, func(g *cluster.GroupState) { g.Failed = true }), failed, off,
			online, "", "failed", api.HealthDown},
		"one was taken offline": {with(owned,
			func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"logs": true} }),
			online, online, off, "", "partial-online", api.HealthDegraded},
		"one, and what stands on it": {with(owned,
			func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"tomcat": true} }), off, off, online, "",
			"partial-online", api.HealthDegraded},
		"it is being stopped": {with(owned, func(g *cluster.GroupState) { g.Offline = true }), online, off, off,
			"", "pending", api.HealthDegraded},
		"it had failed, and was stopped": {cluster.GroupState{Phase: cluster.PhaseUnowned,
			Offline: true,
			Failed:  true},
			off, off, off, "", "offline", api.HealthOK},
		"it has priority 0 and was never started": {cluster.GroupState{Phase: cluster.PhaseUnowned,
			Offline: true,
			Why:     cluster.Reason{Rule: cluster.RuleConfig}}, off, off, off, "", "offline", api.HealthOK},
		"a start that nobody ordered": {owned, cluster.StateUnknown, online, online, "starting", "pending",
			api.HealthDegraded},
		"nothing is known":         {owned, cluster.StateUnknown, online, online, "", "unknown", api.HealthDown},
		"a probe has never passed": {owned, online, online, online, "unhealthy", "online", api.HealthDegraded},
		"no node can own it": {cluster.GroupState{Phase: cluster.PhaseUnowned}, off, off, off, "",
			"offline", api.HealthDown},
	} {
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": c.gs},
			Nodes: map[string]cluster.NodeState{"a": {Role: cluster.RoleMember}}}
		reports := map[string]cluster.Report{
			"a": {Groups: map[string]cluster.GroupReport{"web": {Resources: map[string]cluster.ResourceReport{
				"tomcat": {State: c.tomcat, Health: c.verdict}, "vip": {State: c.vip}, "logs": {State: c.logs}}}}}}
		got := groupStatus(g, st, config.Cluster{}, map[string]time.Duration{"a": 0}, reports, nil, time.Second)
		if remedy := "hactl group online web"; got.BackingOff && !got.Offline &&
			!strings.Contains(strings.Join(got.Notes, "\n"), remedy) {
			t.Errorf("%s: notes %q, want %q", name, got.Notes, remedy)
		}
		if health := overallHealth(api.Status{Groups: []api.GroupStatus{got}}); got.State != c.want || health != c.health {
			t.Errorf("%s: %s and %s, want %s and %s", name, got.State, health, c.want, c.health)
		}
	}
}

func TestPlanAndPinAreShownUntilExpiry(t *testing.T) {
	for after, want := range map[time.Duration]bool{time.Hour: true, -time.Hour: false} {
		plan := &cluster.Plan{To: "b"}
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Plan: plan,
			PinnedUntil: time.Now().Add(after)}}}
		got := groupStatus(cluster.GroupPolicy{Name: "web"}, st, config.Cluster{}, nil, nil, nil, time.Second)
		if got.Plan != plan || got.Pinned.IsZero() == want {
			t.Errorf("%s from now: %+v", after, got)
		}
	}
}

func TestBudgetNoteAppearsAfterFailover(t *testing.T) {
	until := time.Date(2026, 3, 1, 14, 10, 0, 0, time.UTC)
	if got := budgetNote(scheduler.FailoverBudget{Limit: 2}); got != "" {
		t.Error(got)
	}
	want := "1 of 2 failovers are left until 2026-03-01T14:10:00Z"
	if got := budgetNote(scheduler.FailoverBudget{Used: 1, Limit: 2, Until: until}); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The status must remind an administrator who took a node out of rotation and forgot about it.
func TestNodeOutOfRotationHasRemedy(t *testing.T) {
	for out, want := range map[bool]string{true: "`hactl balancer activate n1`", false: ""} {
		n := api.NodeStatus{Name: "n1", State: "up", Flags: nodeFlags(cluster.NodeState{}, cluster.Report{}, false, out)}
		if got := n.Remedy(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%v: %q", out, got)
		}
	}
}

func TestRemovedNodeShowsRejoinAdvice(t *testing.T) {
	st := api.Status{Node: "n1", Stale: true, Nodes: []api.NodeStatus{{Name: "n1", State: "up"},
		{Name: "n2", State: "unknown"}}, Warnings: []string{"cluster force-quorum"}}
	markRefused(&st, "n2")
	v := explain.Validate(st, nil)
	if len(v.Checks) != 1 || v.Result != explain.Error || v.Checks[0].Subject != "n1" ||
		!strings.Contains(v.Checks[0].Detail, "says n2") ||
		!strings.Contains(v.Checks[0].Detail, "`hactl token --rejoin n1` on a member") {
		t.Errorf("%+v", v)
	}
}

func TestChangedAddressWarnings(t *testing.T) {
	s := api.Status{Node: "n1", Stale: true, Nodes: []api.NodeStatus{{Name: "n1", Addresses: []string{"10.0.0.1:7400"}},
		{Name: "n2", Addresses: []string{"10.0.0.2:7400"}}}}
	led := s
	led.Leader = "n2"
	for name, c := range map[string]struct {
		s    api.Status
		own  string // current address of n1
		want bool
	}{
		"it moved":                  {s, "10.1.0.1:7400", true},
		"it is where it was":        {s, "10.0.0.1:7400", false},
		"it moved, and found a way": {led, "10.1.0.1:7400", false},
	} {
		got := strings.Join(changedAddressWarnings(c.s, []gossip.Member{{Name: "n1", Addresses: []string{c.own}},
			{Name: "n2", Addresses: []string{"10.1.0.2:7400"}}}), "\n")
		if refusal := strings.Contains(got, "(10.0.0.1:7400)") &&
			strings.Contains(got, "former address"); refusal != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestIsolationIsReportedFirst(t *testing.T) {
	lone, heard := map[string]bool{"n2": false, "w": false}, map[string]bool{"n2": true, "w": false}
	for _, c := range []struct {
		down   string
		others map[string]bool
		want   string
	}{
		{"eth0 has no carrier", heard, "this node is cut off: eth0 has no carrier; the others probably continue"},
		{"", lone, "this node hears no other node: it may be cut off while they continue; otherwise n2 must come back"},
		{"", heard, "n2 must come back"},
		{"", nil, "n2 must come back"},
	} {
		if got := describeNoQuorum(describeIsolation(c.down, c.others), "n2 must come back"); got != "no quorum: "+c.want {
			t.Errorf("%q, %v: %s", c.down, c.others, got)
		}
	}
}

func TestWorkingInterfaceIsNoNetworkProblem(t *testing.T) {
	if down := localNetworkProblem([]netip.Addr{netip.MustParseAddr("127.0.0.1"),
		netip.MustParseAddr("192.0.2.1")}); down != "" {
		t.Errorf("%s is said to be down", down)
	}
}

// This happens when DHCP assigns the machine another address.
func TestMissingNodeAddressIsReported(t *testing.T) {
	if got := localNetworkProblem([]netip.Addr{netip.MustParseAddr("192.0.2.1")}); got != "no interface has 192.0.2.1" {
		t.Errorf("%q", got)
	}
	if got := localNetworkProblem([]netip.Addr{netip.MustParseAddr("127.0.42.1")}); got != "" {
		t.Errorf("%q", got)
	}
}

func TestDownNodeKeepsDiskFullWarning(t *testing.T) {
	st := api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: "down"}, {Name: "n2", State: "up"}}}
	reports := map[string]cluster.Report{"n1": {Warnings: []string{cluster.DiskFull + ": free some space",
		"a unit is enabled"}},
		"n2": {Warnings: []string{cluster.DiskFull}}}
	want := []string{"n1: before it went down: the disk is almost full: free some space",
		"n2: the disk is almost full"}
	if got := clusterWarnings(st, reports); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestNeverSeenWarningListsPorts(t *testing.T) {
	s := api.Status{At: time.Now(), Nodes: []api.NodeStatus{{Name: "n1", State: "up"}, {Name: "n2", State: "joining"}}}
	st := cluster.State{Nodes: map[string]cluster.NodeState{"n2": {Joined: s.At.Add(-time.Minute),
		Addresses: []string{"10.0.0.12:7400"}, Gossip: []string{"10.0.0.12:7401"}}}}
	if got := neverSeenWarnings(s, st); got != nil {
		t.Errorf("after a minute: %q", got)
	}
	s.At = s.At.Add(2 * time.Minute)
	if got := neverSeenWarnings(s, st); len(got) != 1 ||
		!strings.Contains(got[0], "(inbound) TCP 10.0.0.12:7400, and TCP and UDP "+
			"10.0.0.12:7401") {
		t.Errorf("after three minutes: %q", got)
	}
}

// Scripts that work on one node at a time wait for a healthy status before they continue.
func TestDegradedWithoutSpareVoter(t *testing.T) {
	nodes := make([]api.NodeStatus, 4)
	for n, want := range []api.Health{1: api.HealthOK, 3: api.HealthDegraded, 4: api.HealthOK} {
		voters := max(n-1, 1) // The last node has just joined, or is the fourth.
		if got := overallHealth(api.Status{Nodes: nodes[:n], Quorum: api.Quorum{Voters: voters, Alive: voters,
			Needed: voters/2 + 1}}); want != "" && got != want {
			t.Errorf("%d nodes, %d voters: %s, want %s", n, voters, got, want)
		}
	}
}

func TestUnhealthyWhenOperatorIsNeeded(t *testing.T) {
	g := api.GroupStatus{State: "online", Notes: []string{api.BlockedOn + "n3: a human is needed: process 7"}}
	if got := overallHealth(api.Status{Groups: []api.GroupStatus{g}}); got != api.HealthDegraded {
		t.Error(got)
	}
}

func TestOptionalOrOfflineResourcesAreNoOutage(t *testing.T) {
	const online, off, failed = cluster.StateOnline, cluster.StateOffline, cluster.StateFailed
	g := cluster.GroupPolicy{Name: "web", Resources: []cluster.ResourcePolicy{
		{Name: "tomcat", RunOn: cluster.RunOnOwner}, {Name: "logs", RunOn: cluster.RunOnOwner}}}
	g.Resources[1].RestartAction = cluster.RestartNone
	for name, c := range map[string]struct {
		tomcat, logs cluster.ResourceState
		ordered      bool // whether both were taken offline
		want         string
	}{
		"the side resource has failed": {online, failed, false, "partial-online degraded, whole true, 1 notes"},
		"the service has failed":       {failed, online, false, "failed down, whole false, 0 notes"},
		"only the side resource runs":  {off, online, false, "pending down, whole false, 0 notes"},
		"each one was taken offline":   {off, off, true, "offline degraded, whole true, 2 notes"},
	} {
		gs := cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "a"}
		gs.OfflineResources = map[string]bool{"tomcat": c.ordered, "logs": c.ordered}
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": gs}}
		reports := map[string]cluster.Report{"a": {Groups: map[string]cluster.GroupReport{"web": {
			Resources: map[string]cluster.ResourceReport{"tomcat": {State: c.tomcat}, "logs": {State: c.logs}}}}}}
		s := groupStatus(g, st, config.Cluster{}, map[string]time.Duration{"a": 0}, reports, nil, time.Second)
		if got := fmt.Sprintf("%s %s, whole %t, %d notes", s.State, overallHealth(api.Status{Groups: []api.GroupStatus{s}}),
			s.IsComplete(), len(s.Notes)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestFailedStandbyNotes(t *testing.T) {
	moved := func(from, to string, rule cluster.Rule) cluster.Event {
		return cluster.Event{Kind: string(cluster.CmdReleased), Group: "web", From: from, To: to,
			Reason: cluster.Reason{Rule: rule}}
	}
	failed := moved("b", "a", cluster.RuleFailover)
	gs := api.GroupStatus{State: api.GroupOnline, Standbys: []api.StandbyStatus{{Node: "b", Ready: true}}}
	for name, c := range map[string]struct {
		standby cluster.Standby
		events  []cluster.Event
		notes   int
	}{
		"it has failed there": {cluster.StandbyCold, []cluster.Event{failed}, 1},
		"it runs there":       {cluster.StandbyHot, []cluster.Event{failed}, 0},
		"it has run there since": {cluster.StandbyCold,
			[]cluster.Event{failed, moved("a", "b", cluster.RuleMove), moved("b", "a", cluster.RuleMove)}, 0},
	} {
		g := cluster.GroupPolicy{Name: "web", Standby: c.standby}
		if got := failedStandbyNotes(g, gs, latestDepartures(cluster.State{Events: c.events})); len(got) != c.notes {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// A validation rule that an upgrade introduces must not stop running groups, but must not go unnoticed
// either.
func TestOutdatedConfigCausesWarning(t *testing.T) {
	for agent, want := range map[string]int{"heartbeat:pgsql": 0, "/usr/lib/ocf/resource.d/heartbeat/IPaddr2": 1} {
		var st cluster.State
		st.ConfigText = "name = \"idm\"\n[[group]]\nname = \"db\"\n[[group.resource]]\nname = \"db\"\ntype = \"ocf\"\n" +
			"agent = \"" + agent + "\"\n"
		if p := (&StatusReader{}).currentConfig(st); len(p.config.Groups) != 1 || len(p.warnings) != want {
			t.Errorf("%s: %d groups, %q", agent, len(p.config.Groups), p.warnings)
		}
	}
}
