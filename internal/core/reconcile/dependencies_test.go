package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A restarted agent learns the state of its address before the service manager reports the state of the
// service (L3).
func TestUnknownDependencyNeitherStopsNorStartsDependent(t *testing.T) {
	now := time.Unix(1000, 0)
	p := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{
		{Name: "service", RunOn: cluster.RunOnEveryNode},
		{Name: "vip", RunOn: cluster.RunOnOwner, Address: true, DependsOn: &cluster.Dependency{Name: "service"}},
	}}}}
	s := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 1, Phase: cluster.PhaseOwned}}}
	for _, c := range []struct {
		service, vip cluster.ResourceState
		want         ActionKind // the action for the virtual IP, if any
	}{
		{cluster.StateInitializing, cluster.StateOnline, ""},
		{cluster.StateUnknown, cluster.StateOnline, ""},
		{cluster.StateInitializing, cluster.StateOffline, ""},
		{cluster.StateOnline, cluster.StateOffline, ActStart},
		{cluster.StateOnline, cluster.StateOnline, ""},
		{cluster.StateOnlinePending, cluster.StateOnline, ActStop},
		{cluster.StateFailed, cluster.StateOnline, ActStop},
	} {
		l := Local{Node: "n1", Leased: map[string]time.Time{"web": now.Add(time.Second)},
			Resources: map[string]map[string]Resource{"web": {
				"service": {State: c.service, Running: true}, "vip": {State: c.vip, Running: c.vip == cluster.StateOnline},
			}}}
		got := ActionKind("")
		for _, a := range PlanGroups(p, s, l, now).Actions {
			if a.Resource == "vip" {
				got = a.Kind
			}
		}
		if got != c.want {
			t.Errorf("service %s, vip %s: action %q, want %q", c.service, c.vip, got, c.want)
		}
	}
}

func TestDependencyStopsAfterDependentInUnknownState(t *testing.T) {
	now := time.Unix(1000, 0)
	p := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{
		{Name: "disk", RunOn: cluster.RunOnOwner},
		{Name: "service", RunOn: cluster.RunOnOwner, DependsOn: &cluster.Dependency{Name: "disk"}},
	}}}}
	s := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 1, Phase: cluster.PhaseReleasing}}}
	for _, service := range []cluster.ResourceState{cluster.StateOnline, cluster.StateUnknown} {
		l := Local{Node: "n1", Leased: map[string]time.Time{"web": now.Add(time.Second)},
			Resources: map[string]map[string]Resource{"web": {
				"disk": {State: cluster.StateOnline, Running: true}, "service": {State: service, Running: true},
			}}}
		for _, a := range PlanGroups(p, s, l, now).Actions {
			if a.Resource != "service" || a.Kind != ActStop {
				t.Errorf("service %s: %s %s", service, a.Kind, a.Resource)
			}
		}
	}
}

func TestDependencyWaitsForAllPossibleUsers(t *testing.T) {
	now := time.Unix(1000, 0)
	p := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{
		{Name: "disk", RunOn: cluster.RunOnOwner},
		{Name: "db", RunOn: cluster.RunOnOwner, DependsOn: &cluster.Dependency{Name: "disk"}},
		{Name: "app", RunOn: cluster.RunOnOwner, DependsOn: &cluster.Dependency{Name: "db"}},
	}}}}
	s := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 1, Phase: cluster.PhaseReleasing}}}
	online, offline := Resource{State: cluster.StateOnline, Running: true}, Resource{State: cluster.StateOffline}
	for name, c := range map[string]struct {
		db, app Resource
		stops   bool
	}{
		"its user is not seen yet": {Resource{State: cluster.StateInitializing, Running: true}, offline, false},
		"the status of its user gives no answer": {
			Resource{State: cluster.StateInitializing, Running: true, Detail: catalog.Quote("status unknown")},
			offline, false},
		"its user has died, and the user of that runs": {Resource{State: cluster.StateFailed}, online, false},
		"both have ended": {Resource{State: cluster.StateFailed}, offline, true},
	} {
		l := Local{Node: "n1", Leased: map[string]time.Time{"web": now.Add(time.Second)},
			Resources: map[string]map[string]Resource{"web": {"disk": online, "db": c.db, "app": c.app}}}
		actions := PlanGroups(p, s, l, now).Actions
		if slices.ContainsFunc(actions, func(a Action) bool { return a.Resource == "disk" }) != c.stops {
			t.Errorf("%s: %+v", name, actions)
		}
	}
	// A failed disk is restarted without that wait, because clients are waiting and nothing is left to
	// protect.
	s.Groups["web"] = cluster.GroupState{Owner: "n1", Epoch: 1, Phase: cluster.PhaseOwned}
	p.Groups[0].Resources[0].RestartThreshold = 1
	for _, db := range []Resource{offline, {State: cluster.StateInitializing, Running: true}} {
		l := Local{Node: "n1", Leased: map[string]time.Time{"web": now.Add(time.Second)},
			Resources: map[string]map[string]Resource{"web": {"disk": {State: cluster.StateFailed}, "db": db, "app": online}}}
		if a := PlanGroups(p, s, l, now).Actions; len(a) == 0 || a[0].Resource != "disk" || a[0].Kind != ActStart {
			t.Errorf("with a db that is %s the disk is not repaired: %+v", db.State, a)
		}
	}
}

// The address is already gone, and the switchover would otherwise neither finish nor raise an alert (L1).
func TestOwnerStopsResourceWithoutStatus(t *testing.T) {
	now := time.Unix(1000, 0)
	p := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{
		{Name: "disk", RunOn: cluster.RunOnOwner},
		{Name: "app", RunOn: cluster.RunOnOwner, DependsOn: &cluster.Dependency{Name: "disk"}}}}}}
	for name, c := range map[string]struct {
		owner string
		phase cluster.Phase
		disk  cluster.ResourceState
		want  string
	}{
		"in a move":                     {"n1", cluster.PhaseReleasing, cluster.StateOnline, "stop app"},
		"not while it keeps the group":  {"n1", cluster.PhaseOwned, cluster.StateOnline, ""},
		"its disk may bring the answer": {"n1", cluster.PhaseOwned, cluster.StateFailed, "start disk"},
		"not on a standby":              {"n2", cluster.PhaseOwned, cluster.StateOffline, ""},
	} {
		s := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}},
			Groups: map[string]cluster.GroupState{"web": {Owner: c.owner, Epoch: 5, Phase: c.phase}}}
		p.Groups[0].Resources[0].RestartThreshold = 1
		l := Local{Node: "n1", Leased: map[string]time.Time{"web": now.Add(time.Second)},
			Resources: map[string]map[string]Resource{"web": {"disk": {State: c.disk},
				"app": {State: cluster.StateInitializing, Running: true, Detail: catalog.Quote("status unknown")}}}}
		got := ""
		for _, a := range PlanGroups(p, s, l, now).Actions {
			got += string(a.Kind) + " " + a.Resource
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// A busy system may not report a service's status during the whole lease of a restarted agent. The supervisor
// may be paused, so the agent has to kill the service without a status (S2). A node that never had a lease
// leaves it alone.
func TestExclusiveServiceWithoutStatusIsKilledWhenLeaseExpires(t *testing.T) {
	now := time.Unix(1000, 0)
	p := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{
		{Name: "service", RunOn: cluster.RunOnOwner, Exclusive: true}}}}}
	for name, c := range map[string]struct {
		change func(*Local)
		want   int // number of actions
	}{
		"its lease holds": {func(l *Local) {
			l.Leased = map[string]time.Time{"web": now.Add(time.Second)}
		}, 0},
		"its lease has ended":              {func(l *Local) { l.Leased = map[string]time.Time{"web": now} }, 1},
		"and it has another owner already": {func(*Local) {}, 1},
		"the lease of the previous process holds": {func(l *Local) {
			l.Tenures, l.InheritedLease = nil, now.Add(time.Second)
		}, 0},
		"that one has ended":                              {func(l *Local) { l.Tenures, l.InheritedLease = nil, now }, 1},
		"it never had one to begin":                       {func(l *Local) { l.Tenures = nil }, 0},
		"and it is being taken from the previous process": {func(l *Local) { l.Tenures = nil }, 1},
		"and it is being taken from another node":         {func(l *Local) { l.Tenures = nil }, 0},
	} {
		gs := cluster.GroupState{Owner: "n1", Epoch: 7, Phase: cluster.PhaseOwned}
		if strings.HasPrefix(name, "and") {
			gs.Owner = "n2"
		}
		node := cluster.NodeState{Role: cluster.RoleMember}
		if strings.Contains(name, "taken") {
			gs.TakeoverIndex = 20
		}
		if strings.Contains(name, "taken from the previous process") {
			node.TakeoverIndex = 20
		}
		s := cluster.State{Nodes: map[string]cluster.NodeState{"n1": node},
			Groups: map[string]cluster.GroupState{"web": gs}}
		l := Local{Node: "n1", Tenures: map[string]Tenure{"web": {Epoch: 6}}, Resources: map[string]map[string]Resource{
			"web": {"service": {State: cluster.StateInitializing, Running: true}}}}
		c.change(&l)
		got := PlanGroups(p, s, l, now).Actions
		if len(got) != c.want || c.want == 1 && got[0].Kind != ActKill {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// systemd-networkd removes addresses that it does not know. A Tomcat that depends on the address must survive
// that.
func TestDependentKeepsRunningWhileVIPIsRestored(t *testing.T) {
	now := time.Unix(1000, 0)
	p := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{
		{Name: "vip", RunOn: cluster.RunOnOwner, Address: true},
		{Name: "tomcat", RunOn: cluster.RunOnOwner, DependsOn: &cluster.Dependency{Name: "vip"}}}}}}
	s := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 1, Phase: cluster.PhaseOwned}}}
	for away, want := range map[time.Duration]string{10 * time.Millisecond: "start vip",
		time.Minute: "start vip, stop tomcat"} {
		plan := PlanGroups(p, s, Local{Node: "n1", Leased: map[string]time.Time{"web": now.Add(time.Hour)},
			Resources: map[string]map[string]Resource{"web": {"vip": {State: cluster.StateOffline, LastHeld: now.Add(-away)},
				"tomcat": {State: cluster.StateOnline, Running: true}}}}, now)
		var got []string
		for _, a := range plan.Actions {
			got = append(got, string(a.Kind)+" "+a.Resource)
		}
		if strings.Join(got, ", ") != want || away < time.Second && !plan.Wake.Equal(now.Add(time.Second-away)) {
			t.Errorf("away for %v: %q, and looks again at %v", away, got, plan.Wake)
		}
	}
}
