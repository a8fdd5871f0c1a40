package admin

import (
	"cmp"
	"net/netip"
	"slices"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/gossip"
)

func codesOf(messages []catalog.Message) (codes []catalog.Code) {
	for _, m := range messages {
		codes = append(codes, m.Code)
	}
	return codes
}

// groupFixture is a group on its owner a: a service, a virtual IP that depends on it, and a log shipper.
type groupFixture struct {
	policy cluster.GroupPolicy
	state  cluster.GroupState
	onA    map[string]cluster.ResourceReport
	onB    map[string]cluster.ResourceReport
	ageOfA time.Duration
	notes  []scheduler.Note
}

func (f *groupFixture) status() api.GroupStatus {
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": f.state},
		Nodes: map[string]cluster.NodeState{"a": {Role: cluster.RoleMember}, "b": {Role: cluster.RoleMember}}}
	reports := map[string]cluster.Report{
		"a": {Groups: map[string]cluster.GroupReport{"web": {Resources: f.onA}}},
		"b": {Groups: map[string]cluster.GroupReport{"web": {Resources: f.onB}}},
	}
	return groupStatus(f.policy, st, config.Cluster{}, map[string]time.Duration{"a": f.ageOfA, "b": 0}, reports, f.notes, time.Second)
}

// The status, its exit code, `--wait` and the health port must agree about each situation.
func TestGroupStatusFollowsAssessment(t *testing.T) {
	type change func(*groupFixture)
	type report = cluster.ResourceReport
	const online = cluster.StateOnline
	set := func(name string, r report) change { return func(f *groupFixture) { f.onA[name] = r } }
	stopped := func(name string) change { return set(name, report{State: cluster.StateOffline}) }
	failed := func(name string) change { return set(name, report{State: cluster.StateFailed}) }
	takenOffline := func(names ...string) change {
		return func(f *groupFixture) {
			f.state.OfflineResources = map[string]bool{}
			for _, name := range names {
				f.state.OfflineResources[name] = true
				stopped(name)(f)
			}
		}
	}
	optionalLogs := func(f *groupFixture) { f.policy.Resources[2].RestartAction = cluster.RestartNone }
	unowned := func(f *groupFixture) { f.state.Phase, f.state.Owner = cluster.PhaseUnowned, "" }
	wantedOffline := func(f *groupFixture) { f.state.Offline = true }
	backingOff := func(f *groupFixture) { f.state.Recovery.Retries = 2 }
	releasing := func(f *groupFixture) { f.state.Phase = cluster.PhaseReleasing }
	ownerUnreachable := func(f *groupFixture) { f.ageOfA = time.Minute }
	everywhere := func(f *groupFixture) {
		f.policy.Resources = []cluster.ResourcePolicy{{Name: "tomcat", RunOn: cluster.RunOnEveryNode}}
		f.onB = map[string]report{"tomcat": {State: online}}
	}
	hung := set("tomcat", report{State: online, Health: cluster.HealthDead, Symptom: cluster.SymptomHung})

	const ok, degraded, down = api.HealthOK, api.HealthDegraded, api.HealthDown
	for name, c := range map[string]struct {
		changes          []change
		state            string
		availability     cluster.Availability
		health           api.Health
		complete, serves bool
	}{
		"all resources are online": {nil, "online", cluster.Up, ok, true, true},
		"the service is starting": {[]change{set("tomcat", report{State: cluster.StateOnlinePending}), stopped("vip")},
			"pending", cluster.Starting, degraded, false, false},
		"only the virtual IP is online": {[]change{stopped("tomcat")}, "pending", cluster.Starting, degraded, false, false},
		"a switchover has begun":        {[]change{releasing}, "pending", cluster.Up, degraded, false, false},
		"the service has failed":        {[]change{failed("tomcat"), stopped("vip")}, "failed", cluster.Down, down, false, false},
		"the group waits for a retry":   {[]change{backingOff, failed("tomcat")}, "failed", cluster.Down, down, false, false},
		"the service is hung":           {[]change{hung}, "partial-online", cluster.Down, down, false, false},
		"the service responds with errors": {[]change{set("tomcat", report{State: online, Health: cluster.HealthFailing, Symptom: cluster.SymptomErrors})},
			"online", cluster.Down, down, false, false},
		"the service is slow": {[]change{set("tomcat", report{State: online, Health: cluster.HealthImpaired, Symptom: cluster.SymptomSlow})},
			"online", cluster.Impaired, degraded, true, true},
		"a probe has never passed": {[]change{set("tomcat", report{State: online, Health: cluster.HealthImpaired, Symptom: cluster.SymptomUnproven})},
			"online", cluster.Impaired, degraded, true, true},
		"another process started the service": {[]change{set("tomcat", report{State: cluster.StateUnknown, Health: cluster.HealthStarting})},
			"pending", cluster.Unknown, degraded, false, false},
		"the agent has just restarted":       {[]change{set("tomcat", report{State: cluster.StateUnknown})}, "unknown", cluster.Unknown, degraded, false, false},
		"the owner is unreachable":           {[]change{ownerUnreachable}, "unknown", cluster.Unknown, degraded, false, false},
		"no node can own the group":          {[]change{unowned}, "offline", cluster.Down, down, false, false},
		"the group is being stopped":         {[]change{wantedOffline}, "pending", cluster.Offline, degraded, false, false},
		"the group was taken offline":        {[]change{unowned, wantedOffline}, "offline", cluster.Offline, degraded, false, false},
		"it was taken offline after failing": {[]change{unowned, wantedOffline, backingOff}, "offline", cluster.Offline, degraded, false, false},
		"the service was taken offline":      {[]change{takenOffline("tomcat"), stopped("vip")}, "partial-online", cluster.Impaired, degraded, true, false},
		"each resource was taken offline":    {[]change{takenOffline("tomcat", "vip", "logs")}, "offline", cluster.Offline, degraded, true, false},
		"an optional resource has failed":    {[]change{optionalLogs, failed("logs")}, "partial-online", cluster.Up, degraded, true, true},
		"an optional resource is starting":   {[]change{optionalLogs, set("logs", report{State: cluster.StateOnlinePending})}, "pending", cluster.Up, degraded, true, true},
		"only the optional resource runs":    {[]change{optionalLogs, failed("tomcat"), stopped("vip")}, "failed", cluster.Down, down, false, false},
		"another node handles the requests":  {[]change{everywhere, hung}, "partial-online", cluster.Up, degraded, false, false},
		"it does so after a failure":         {[]change{everywhere, failed("tomcat")}, "partial-online", cluster.Up, degraded, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := &groupFixture{
				policy: cluster.GroupPolicy{Name: "web", Resources: []cluster.ResourcePolicy{
					{Name: "tomcat", RunOn: cluster.RunOnOwner},
					{Name: "vip", RunOn: cluster.RunOnOwner, DependsOn: &cluster.Dependency{Name: "tomcat"}},
					{Name: "logs", RunOn: cluster.RunOnOwner}}},
				state: cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "a"},
				onA:   map[string]report{"tomcat": {State: online}, "vip": {State: online}, "logs": {State: online}},
			}
			for _, apply := range c.changes {
				apply(f)
			}
			g := f.status()
			st := api.Status{Groups: []api.GroupStatus{g}}
			if g.State != c.state || g.Availability != c.availability || st.AssessHealth() != c.health {
				t.Errorf("got %s, %s, %s; want %s, %s, %s", g.State, g.Availability, st.AssessHealth(), c.state, c.availability, c.health)
			}
			if check, _ := st.GroupHealth("web", "a"); g.IsComplete() != c.complete || check.Available != c.serves {
				t.Errorf("complete %t, health check %+v; want %t, %t", g.IsComplete(), check, c.complete, c.serves)
			}
		})
	}
}

func TestPlanAndPinAreShownUntilExpiry(t *testing.T) {
	for after, want := range map[time.Duration]bool{time.Hour: true, -time.Hour: false} {
		f := groupFixture{policy: cluster.GroupPolicy{Name: "web"},
			state: cluster.GroupState{Plan: &cluster.Plan{To: "b"}, PinnedUntil: time.Now().Add(after)}}
		if got := f.status(); got.Plan != f.state.Plan || got.Pinned.IsZero() == want {
			t.Errorf("%s from now: %+v", after, got)
		}
	}
}

func TestBudgetNoteAppearsOnlyWhileTheLimitDelaysAFailover(t *testing.T) {
	for name, c := range map[string]struct {
		used      int
		retryOn   string
		isDelayed bool
	}{
		"the group works after a failover": {used: 1},
		"a restart on the owner waits":     {used: 1, retryOn: "n1"},
		"the limit is not reached":         {retryOn: "n2"},
		"a failover waits":                 {used: 1, retryOn: "n2", isDelayed: true},
	} {
		g := api.GroupStatus{Name: "web", Owner: "n1"}
		if c.retryOn != "" {
			g.Notes = []catalog.Message{catalog.New(catalog.WaitRetry, "to", c.retryOn)}
		}
		if got := budgetNotes(g, scheduler.FailoverBudget{Used: c.used, Limit: 1}); (got != nil) != c.isDelayed {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestFailedStandbyNotes(t *testing.T) {
	failed := cluster.Recovery{}.WithFailure("b", cluster.Failure{Kind: cluster.FailedStopped})
	gs := api.GroupStatus{Availability: cluster.Up, Standbys: []api.StandbyStatus{{Node: "b", Ready: true}}}
	for name, c := range map[string]struct {
		runOn    cluster.RunOn
		recovery cluster.Recovery
		notes    int
	}{
		"it has failed there":    {cluster.RunOnOwner, failed, 1},
		"it runs there":          {cluster.RunOnEveryNode, failed, 0},
		"it has run there since": {cluster.RunOnOwner, cluster.Recovery{}, 0},
	} {
		g := cluster.GroupPolicy{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "tomcat", RunOn: c.runOn}}}
		if got := failedStandbyNotes(g, gs, c.recovery); len(got) != c.notes {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// `--wait` gives up on a group that is backing off.
func TestBackingOff(t *testing.T) {
	for name, c := range map[string]struct {
		state   cluster.ResourceState
		retries int
		note    catalog.Code
		want    bool
	}{
		"the second node still restarts it": {cluster.StateFailed, 1, "", false},
		"it has failed on both nodes":       {cluster.StateFailed, 2, "", true},
		"the next attempt is delayed":       {cluster.StateFailed, 1, catalog.WaitRetry, true},
		"there is no next attempt":          {cluster.StateFailed, 1, catalog.WaitTurnedOff, true},
		"the latest attempt has succeeded":  {cluster.StateOnline, 3, "", false},
	} {
		f := groupFixture{
			policy: cluster.GroupPolicy{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "tomcat", RunOn: cluster.RunOnOwner}}},
			state:  cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "a", Recovery: cluster.Recovery{Retries: c.retries}},
			onA:    map[string]cluster.ResourceReport{"tomcat": {State: c.state}},
			notes:  []scheduler.Note{{Group: "web", Message: catalog.Message{Code: c.note}}},
		}
		if got := f.status().BackingOff; got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestNodeNotes(t *testing.T) {
	nodeDown := []incident.Description{{Code: catalog.NodeDown, Subject: incident.Subject{Node: "a"}}}
	for name, c := range map[string]struct {
		state     string
		flags     []string
		incidents []incident.Description
		want      []catalog.Code
	}{
		"up":                    {state: api.NodeUp},
		"paused":                {api.NodePaused, nil, nil, []catalog.Code{catalog.NodeIsPaused}},
		"drained":               {api.NodePaused, []string{api.FlagDrained}, nil, []catalog.Code{catalog.NodeIsDrained}},
		"out of rotation":       {api.NodeUp, []string{api.FlagNoRequests}, nil, []catalog.Code{catalog.NoteOutOfRotation}},
		"joining":               {api.NodeJoining, nil, nil, []catalog.Code{catalog.NoteJoining}},
		"down but not recorded": {api.NodeDown, nil, nil, []catalog.Code{catalog.NodeIsUnreachable}},
		"recorded as down":      {state: api.NodeDown, incidents: nodeDown},
		"excluded by force":     {api.NodeDown, []string{api.FlagMustRejoin}, nodeDown, []catalog.Code{catalog.NoteMustRejoin}},
	} {
		s := api.Status{Nodes: []api.NodeStatus{{Name: "a", State: c.state, Flags: c.flags}}, Incidents: c.incidents}
		addNodeNotes(&s, cluster.State{})
		if got := codesOf(s.Nodes[0].Notes); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// A node that may be cut off must say so first, because forcing quorum there would create a second cluster.
func TestCauseOfLostQuorum(t *testing.T) {
	noCarrier := []catalog.Message{catalog.New(catalog.InterfaceHasNoCarrier, "interface", "eth0")}
	gossips := func(node, address string) []gossip.Member {
		return []gossip.Member{{Name: node, Addresses: []string{address}}}
	}
	nobody := map[string]bool{"b": false, "w": false}
	foreignRecord := []incident.Condition{{Code: catalog.WitnessStoreUnavailable, Cause: catalog.New(catalog.WitnessRecordForeign, "node", "a")}}
	for name, c := range map[string]struct {
		network    connectivity
		onlyVoter  string
		needed     int
		want       catalog.Code
		arg, value string
	}{
		"the cable is out": {network: connectivity{networkProblems: noCarrier, otherVoters: nobody}, want: catalog.QuorumNodeDisconnected},
		"the own address is gone": {network: connectivity{otherVoters: nobody,
			networkProblems: []catalog.Message{catalog.New(catalog.AddressNotConfigured, "address", "10.0.0.1")}},
			want: catalog.QuorumAddressGone, arg: "previous", value: "10.0.0.1"},
		"no other node responds": {network: connectivity{otherVoters: nobody}, want: catalog.QuorumNodeAlone, arg: "missing", value: "b, w"},
		"enough voters respond": {network: connectivity{port: 7401, otherVoters: map[string]bool{"b": true, "w": false}},
			want: catalog.QuorumNoLeader, arg: "port", value: "7401"},
		"too few voters respond": {network: connectivity{otherVoters: map[string]bool{"b": true, "c": false, "d": false, "w": false}},
			needed: 3, want: catalog.QuorumVotersMissing, arg: "count", value: "1"},
		"the only voter is missing": {network: connectivity{otherVoters: map[string]bool{"b": false}}, onlyVoter: "b", needed: 1,
			want: catalog.QuorumOnlyVoterMissing, arg: "survivor", value: "a"},
		"quorum was forced on the other member": {network: connectivity{otherVoters: nobody, witnessRefusal: witnessRefusal(foreignRecord)},
			want: catalog.WitnessRecordForeign},
		"the own address has changed": {network: connectivity{otherVoters: nobody, peers: gossips("a", "10.1.0.1:7400")},
			want: catalog.QuorumAddressChanged, arg: "previous", value: "10.0.0.1:7400"},
		"the own address is the same": {network: connectivity{otherVoters: nobody, peers: gossips("a", "10.0.0.1:7400")}, want: catalog.QuorumNodeAlone},
		"another address has changed": {network: connectivity{otherVoters: nobody, peers: gossips("b", "10.1.0.2:7400")}, want: catalog.QuorumNodeAlone},
	} {
		s := api.Status{Node: "a", Quorum: api.Quorum{Needed: cmp.Or(c.needed, 2), OnlyVoter: c.onlyVoter},
			Nodes:  []api.NodeStatus{{Name: "a", Role: cluster.RoleMember, Voter: c.onlyVoter == "", Addresses: []string{"10.0.0.1:7400"}}},
			Groups: []api.GroupStatus{{Name: "web", Owner: "a", Availability: cluster.Down}, {Name: "shop", Owner: "b"}}}
		got := quorumLostCondition(s, c.network)
		if got.Code != catalog.QuorumLost || got.Args["groups"] != "web" || got.Cause.Code != c.want || got.Cause.Args[c.arg] != c.value {
			t.Errorf("%s: got %+v, want the cause %s with %s=%q", name, got, c.want, c.arg, c.value)
		}
	}
}

// The wait for the witness vote is a step of every failover, so it is critical only if it cannot succeed or takes too long.
func TestWaitForWitnessVoteIsNotCritical(t *testing.T) {
	timing, err := lease.Derive(lease.Standard, lease.Filter, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	usable := []string{"a"}
	for name, c := range map[string]struct {
		witness api.WitnessStatus
		waited  time.Duration
		group   api.GroupStatus
		want    catalog.Code
		health  api.Health
	}{
		"the vote is free": {witness: api.WitnessStatus{UsableBy: usable}, waited: timing.Longest,
			want: catalog.WitnessVotePending, health: api.HealthDegraded},
		"the other member holds the vote": {witness: api.WitnessStatus{Holder: "b"}, want: catalog.QuorumLost, health: api.HealthDown},
		"the store is unreachable":        {want: catalog.QuorumLost, health: api.HealthDown},
		"the wait takes too long": {witness: api.WitnessStatus{UsableBy: usable}, waited: time.Minute,
			want: catalog.QuorumLost, health: api.HealthDown},
		"a group has stopped": {witness: api.WitnessStatus{UsableBy: usable}, group: api.GroupStatus{Owner: "a", Availability: cluster.Down},
			want: catalog.QuorumLost, health: api.HealthDown},
	} {
		c.witness.Voter = true
		s := api.Status{Node: "a", Stale: true, At: time.Now(), Timing: timing, Groups: []api.GroupStatus{c.group},
			Nodes: []api.NodeStatus{{Name: "a", Voter: true}, {Name: "b", Voter: true}}}
		s.Quorum = api.Quorum{Needed: 2, Witness: &c.witness, LeaderlessSince: s.At.Add(-c.waited)}
		got := quorumLostCondition(s, connectivity{otherVoters: map[string]bool{"b": false}})
		s.Incidents = describeIncidents(s, incident.Log{}, got)
		if got.Code != c.want || s.AssessHealth() != c.health {
			t.Errorf("%s: got %s and %s, want %s and %s", name, got.Code, s.AssessHealth(), c.want, c.health)
		}
	}
}

func TestLocalNetworkProblems(t *testing.T) {
	for name, c := range map[string]struct {
		own  []string
		want []catalog.Code
	}{
		"one of two addresses works":   {own: []string{"127.0.0.1", "192.0.2.1"}},
		"DHCP has changed the address": {[]string{"192.0.2.1"}, []catalog.Code{catalog.AddressNotConfigured}},
		"any loopback address works":   {own: []string{"127.0.42.1"}},
	} {
		var own []netip.Addr
		for _, address := range c.own {
			own = append(own, netip.MustParseAddr(address))
		}
		if got := codesOf(localNetworkProblems(own)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestUnrecordedConditionsJoinIncidents(t *testing.T) {
	disk := incident.New(catalog.DiskAlmostFull, incident.Subject{Node: "a"})
	quorum := incident.New(catalog.QuorumLost, incident.Subject{Node: "a"})
	log := incident.Log{Open: []incident.Incident{{ID: 7, Condition: disk}}}
	got := describeIncidents(api.Status{}, log, disk, quorum, quorum)
	if len(got) != 2 || got[0].Code != catalog.QuorumLost || got[1].ID != 7 {
		t.Errorf("got %+v, want the lost quorum and then incident 7", got)
	}
}

func TestLastOutageHasEnded(t *testing.T) {
	outage := func(id uint64, group string, ended bool) incident.Incident {
		in := incident.Incident{ID: id, Condition: incident.New(catalog.GroupDown, incident.Subject{Group: group})}
		if ended {
			in.End = time.Now()
		}
		return in
	}
	got := lastOutages(cluster.State{Incidents: incident.Log{
		Recent: []incident.Incident{outage(1, "web", true), outage(2, "web", true), outage(3, "shop", true)},
		Open:   []incident.Incident{outage(4, "web", false), outage(5, "shop", true)},
	}})
	if got["web"].ID != 2 || got["shop"].ID != 5 {
		t.Errorf("got %+v, want 2 for web and 5 for shop", got)
	}
}

// A witness cannot force quorum, so its advice must name the other member.
func TestSurvivingMemberIsNamed(t *testing.T) {
	nodes := []api.NodeStatus{{Name: "a", Role: cluster.RoleMember}, {Name: "b", Role: cluster.RoleMember}, {Name: "w", Role: cluster.RoleWitness}}
	for _, responder := range []string{"b", "w"} {
		if got := survivingMember(api.Status{Node: responder, Nodes: nodes, Quorum: api.Quorum{OnlyVoter: "a"}}); got != "b" {
			t.Errorf("on %s: got %q, want b", responder, got)
		}
	}
}

// An incident stays open for 10 seconds after an outage, so the next outage can join it.
func TestOutagesOfOneIncidentAreShownSeparately(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2027, 1, 5, 3, 0, second, 0, time.UTC) }
	crash, lost := catalog.New(catalog.CauseResourceFailed), catalog.New(catalog.CauseOwnerLost, "node", "b")
	first := incident.Period{From: at(0), To: at(20)}
	in := incident.Incident{ID: 1, Condition: incident.New(catalog.GroupDown, incident.Subject{Group: "web"})}
	in.Since, in.Cause, in.Downtime.Periods = at(0), lost, []incident.Period{first, {From: at(25)}}
	st := cluster.State{Incidents: incident.Log{Open: []incident.Incident{in}}, Groups: map[string]cluster.GroupState{
		"web": {History: incident.History{Outages: []incident.ListedOutage{{Period: first, Cause: crash}}}}}}
	check := func(what string, got incident.Description, start int, downtime time.Duration, cause catalog.Message) {
		t.Helper()
		if !got.Start.Equal(at(start)) || got.Downtime != downtime || got.CauseCode != cause.Code {
			t.Errorf("%s: began at %v, lasted %v, and has the cause %q", what, got.Start, got.Downtime, got.CauseCode)
		}
	}

	check("the ongoing outage", describeIncidents(api.Status{At: at(28)}, st.Incidents)[0], 25, 3*time.Second, lost)
	check("the outage before it", lastOutages(st)["web"].Describe(at(28), nil), 0, 20*time.Second, crash)

	// The leader and the owner have each measured a part of the second outage.
	in.End, in.Downtime.Periods = at(31), []incident.Period{first, {From: at(25), To: at(30)}, {From: at(30), To: at(31)}}
	st.Incidents.Open[0] = in
	check("the second outage", lastOutages(st)["web"].Describe(at(35), nil), 25, 6*time.Second, lost)
}

func TestPreviousOwnerOfAGroupThatWasHotHasRunIt(t *testing.T) {
	gs := cluster.GroupState{Owner: "b", LastOwner: "a", Since: time.Unix(1e9, 0)}
	if findLastRun(gs, "a").IsZero() || !findLastRun(gs, "c").IsZero() {
		t.Errorf("it ran on a at %v, and on c at %v", findLastRun(gs, "a"), findLastRun(gs, "c"))
	}
	gs.Recovery = gs.Recovery.WithFailure("a", cluster.Failure{Kind: cluster.FailedToStart})
	if at := findLastRun(gs, "a"); !at.IsZero() {
		t.Errorf("a failed start counts as a run at %v", at)
	}
}
