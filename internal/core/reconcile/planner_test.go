package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// fixture holds the input of PlanGroups for node n1 and the group "web". The address "ip" depends on the
// exclusive service "tomcat", which depends on "disk". The service "log" runs on every node.
type fixture struct {
	policy cluster.Policy
	state  cluster.State
	local  Local
	now    time.Time
}

var online = Resource{State: cluster.StateOnline, Running: true, Ready: true}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	disk, tomcat, ip, log := clustertest.Resource("disk"), clustertest.Resource("tomcat"),
		clustertest.Resource("ip"), clustertest.Resource("log")
	tomcat.Exclusive, tomcat.DependsOn = true, &cluster.Dependency{Name: "disk"}
	ip.Address, ip.DependsOn = true, &cluster.Dependency{Name: "tomcat"}
	log.RunOn = cluster.RunOnEveryNode
	p := cluster.Policy{Groups: []cluster.GroupPolicy{clustertest.Group("web", ip, tomcat, disk, log)}}
	f := &fixture{policy: p, now: clustertest.Boot.Add(time.Hour)}
	for _, c := range []cluster.Proposal{
		{Command: cluster.InitCluster{ID: "id", Cluster: "c"}},
		{Command: cluster.UpsertNode{Node: "n1", Info: &cluster.NodeState{ID: "i1", Role: cluster.RoleMember}}},
		{Command: cluster.UpsertNode{Node: "n2", Info: &cluster.NodeState{ID: "i2", Role: cluster.RoleMember}}},
		{Command: cluster.ApplyConfig{Policy: &p}},
		{Command: cluster.Assign{Group: "web", To: "n1"}},
	} {
		f.state = clustertest.Apply(t, f.state, c)
	}
	f.local = Local{Node: "n1", Leased: map[string]time.Time{"web": f.now.Add(time.Second)}, Released: map[string]uint64{},
		Resources: map[string]map[string]Resource{"web": {}}}
	f.setOwnerOnly(Resource{State: cluster.StateOffline})
	f.set("log", online)
	return f
}

func (f *fixture) set(name string, snap Resource) { f.local.Resources["web"][name] = snap }

func (f *fixture) setOwnerOnly(snap Resource) {
	for _, n := range []string{"ip", "tomcat", "disk"} {
		f.set(n, snap)
	}
}

func (f *fixture) editGroup(edit func(g *cluster.GroupState)) {
	g := f.state.Groups["web"]
	edit(&g)
	f.state.Groups = map[string]cluster.GroupState{"web": g}
}

func (f *fixture) editResource(name string, edit func(r *cluster.ResourcePolicy)) {
	rs := slices.Clone(f.policy.Groups[0].Resources)
	for i := range rs {
		if rs[i].Name == name {
			edit(&rs[i])
		}
	}
	f.policy.Groups = slices.Clone(f.policy.Groups)
	f.policy.Groups[0].Resources = rs
}

func (f *fixture) dropLease() { f.local.Leased = nil }

func (f *fixture) expireLease() { f.local.Leased["web"] = f.now }

// takeOver marks the group as taken over by n1. The optional argument is how long ago the previous owner's
// lease is known to have expired.
func (f *fixture) takeOver(since ...time.Duration) {
	f.editGroup(func(g *cluster.GroupState) { g.TakeoverIndex = 7 })
	for _, ago := range since {
		f.local.Cleared = map[string]time.Time{"web": f.now.Add(-ago)}
	}
}

func (f *fixture) startRelease() {
	f.editGroup(func(g *cluster.GroupState) { g.Phase, g.MoveTo = cluster.PhaseReleasing, "n2" })
}

func (f *fixture) moveAway() {
	f.editGroup(func(g *cluster.GroupState) { g.Owner, g.Epoch = "n2", 2 })
	f.dropLease()
}

func (f *fixture) setFailed(name string, ago time.Duration, restarts ...time.Duration) {
	snap := Resource{State: cluster.StateFailed, Failure: catalog.Quote("process gone"), FailedAt: f.now.Add(-ago)}
	for _, r := range restarts {
		snap.Restarts = append(snap.Restarts, f.now.Add(-r))
	}
	f.set(name, snap)
}

// formatActions lists the actions of a plan in order.
func formatActions(p Plan) string {
	var out []string
	for _, a := range p.Actions {
		text := string(a.Kind) + " " + a.Resource
		if a.Restart {
			text = "re" + text
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

func TestPlannedActions(t *testing.T) {
	pending := Resource{State: cluster.StateOnlinePending, Running: true, Action: ActStart}
	stopping := Resource{State: cluster.StateOfflinePending, Running: true, Action: ActStop}
	killing := Resource{State: cluster.StateOfflinePending, Running: true, Action: ActKill}
	offline := Resource{State: cluster.StateOffline}
	for name, c := range map[string]struct {
		set  func(f *fixture)
		want string
	}{
		"a dependency starts first":                        {func(f *fixture) {}, "start disk"},
		"a dependent starts when its dependency is online": {func(f *fixture) { f.set("disk", online) }, "start tomcat"},
		"a dependent waits for a starting dependency":      {func(f *fixture) { f.set("disk", pending) }, ""},
		"the end of the chain starts last": {func(f *fixture) { f.set("disk", online); f.set("tomcat", online) },
			"start ip"},
		"when all is online nothing is to be done":        {func(f *fixture) { f.setOwnerOnly(online) }, ""},
		"without a lease nothing starts":                  {func(f *fixture) { f.dropLease() }, ""},
		"at the end of the lease nothing starts":          {func(f *fixture) { f.expireLease() }, ""},
		"a takeover waits for the previous lease":         {func(f *fixture) { f.takeOver() }, ""},
		"a takeover proceeds after the previous lease":    {func(f *fixture) { f.takeOver(0) }, "start disk"},
		"an exclusive service waits for the kill timeout": {func(f *fixture) { f.takeOver(time.Second); f.set("disk", online) }, ""},
		"an exclusive service starts after the kill timeout": {func(f *fixture) { f.takeOver(time.Second + 10*time.Millisecond); f.set("disk", online) },
			"start tomcat"},
		"a process that just began starts nothing": {func(f *fixture) { f.dropLease(); f.local.InheritedLease = f.now.Add(1) }, ""},
		"a restarted agent adopts what runs": {
			func(f *fixture) { f.setOwnerOnly(online); f.dropLease(); f.local.InheritedLease = f.now.Add(1) }, ""},
		"the inherited lease expires": {func(f *fixture) { f.setOwnerOnly(online); f.dropLease(); f.local.InheritedLease = f.now },
			"kill ip, kill tomcat"},
		"nothing starts in a released epoch": {func(f *fixture) { f.local.Released["web"] = 1 }, ""},
		"the release of an older epoch is ignored": {
			func(f *fixture) {
				f.editGroup(func(g *cluster.GroupState) { g.Epoch = 2 })
				f.local.Released["web"] = 1
			}, "start disk"},
		"a resource that is wanted offline stays so": {func(f *fixture) {
			f.set("disk", online)
			f.editGroup(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"tomcat": true} })
		}, ""},
		"a group that is wanted offline stops gracefully": {
			func(f *fixture) {
				f.setOwnerOnly(online)
				f.editGroup(func(g *cluster.GroupState) { g.Offline = true })
			}, "stop ip, stop log"},
		"a running start is ended by a stop": {func(f *fixture) {
			f.set("disk", online)
			f.set("tomcat", pending)
			f.editGroup(func(g *cluster.GroupState) { g.Offline = true })
		}, "stop tomcat, stop log"},

		"at the end of the lease address and exclusive are killed": {func(f *fixture) { f.setOwnerOnly(online); f.expireLease() },
			"kill ip, kill tomcat"},
		"a stop under way becomes a kill": {
			func(f *fixture) {
				f.set("ip", offline)
				f.set("tomcat", stopping)
				f.set("disk", online)
				f.expireLease()
			},
			"kill tomcat"},
		"a start under way is killed": {func(f *fixture) { f.set("disk", online); f.set("tomcat", pending); f.expireLease() },
			"kill tomcat"},
		"a kill under way is not asked again": {
			func(f *fixture) {
				f.set("ip", killing)
				f.set("tomcat", killing)
				f.set("disk", online)
				f.expireLease()
			}, ""},
		"the rest stops gracefully when they are gone": {func(f *fixture) { f.set("disk", online); f.expireLease() }, "stop disk"},
		"a failed exclusive one that still runs is killed": {func(f *fixture) {
			f.set("disk", online)
			f.set("tomcat", Resource{State: cluster.StateFailed, Running: true})
			f.expireLease()
		}, "kill tomcat"},
		"what another node owns is killed": {func(f *fixture) { f.setOwnerOnly(online); f.moveAway() }, "kill ip, kill tomcat"},
		"what nobody owns is killed": {func(f *fixture) {
			f.setOwnerOnly(online)
			f.editGroup(func(g *cluster.GroupState) { g.Owner, g.Phase = "", cluster.PhaseUnowned })
			f.dropLease()
		}, "kill ip, kill tomcat"},

		"releasing stops gracefully": {func(f *fixture) { f.setOwnerOnly(online); f.startRelease() }, "stop ip"},
		"releasing, next":            {func(f *fixture) { f.setOwnerOnly(online); f.set("ip", offline); f.startRelease() }, "stop tomcat"},
		"releasing waits for what is being stopped": {
			func(f *fixture) { f.setOwnerOnly(online); f.set("ip", stopping); f.startRelease() }, ""},
		"releasing without a lease kills": {func(f *fixture) { f.setOwnerOnly(online); f.startRelease(); f.expireLease() },
			"kill ip, kill tomcat"},
		"releasing never starts anything": {func(f *fixture) { f.startRelease() }, ""},
		"releasing kills what failed and still runs": {
			func(f *fixture) {
				f.set("tomcat", Resource{State: cluster.StateFailed, Running: true})
				f.startRelease()
			},
			"kill tomcat"},

		"every-node resources run without a lease": {func(f *fixture) { f.set("log", offline); f.moveAway() },
			"start log"},
		"every-node resources are not killed with a lease": {func(f *fixture) { f.expireLease() }, ""},
		"every-node resources stop where the group cannot live": {func(f *fixture) {
			f.moveAway()
			f.policy.Groups = slices.Clone(f.policy.Groups)
			f.policy.Groups[0].PossibleOwners = []string{"n2"}
		}, "stop log"},
		"every-node resources do not run on a witness": {
			func(f *fixture) {
				f.moveAway()
				n := f.state.Nodes["n1"]
				n.Role = cluster.RoleWitness
				f.state.Nodes["n1"] = n
			},
			"stop log"},

		"a failed one that runs is terminated": {func(f *fixture) {
			f.setOwnerOnly(online)
			f.set("tomcat", Resource{State: cluster.StateFailed, Running: true})
		}, "stop ip, kill tomcat"},
		"a failed one that could not be killed is killed again": {func(f *fixture) {
			f.set("disk", online)
			f.set("tomcat", Resource{State: cluster.StateFailed, Running: true, Blocked: catalog.Quote("stuck")})
		}, "kill tomcat"},
		"dependents go down before a restart": {func(f *fixture) { f.setOwnerOnly(online); f.setFailed("tomcat", time.Minute) }, "stop ip"},
		"restart_delay is waited for": {
			func(f *fixture) { f.set("disk", online); f.setFailed("tomcat", 499*time.Millisecond) }, ""},
		"a restart follows restart_delay": {func(f *fixture) { f.set("disk", online); f.setFailed("tomcat", 500*time.Millisecond) },
			"restart tomcat"},
		"what runs on every node is restarted without end": {
			func(f *fixture) { f.setFailed("log", time.Second, time.Minute, 50*time.Second, 40*time.Second) },
			"start disk, restart log"},
		"repeated failures back off": {
			func(f *fixture) { f.setFailed("log", time.Second, 3*time.Second, 2*time.Second) }, "start disk"},
		"an ineligible resource is not restarted": {func(f *fixture) {
			f.set("disk", Resource{State: cluster.StateFailed,
				FailedAt:   f.now.Add(-500 * time.Millisecond),
				Ineligible: "no carrier"})
		}, ""},
		"restarts are counted": {func(f *fixture) {
			f.set("disk", online)
			f.setFailed("tomcat", time.Second, time.Minute)
		}, ""},
		"old restarts no longer count": {func(f *fixture) {
			f.set("disk", online)
			f.setFailed("tomcat", time.Second, 15*time.Minute)
		}, "restart tomcat"},
		"a threshold of three": {func(f *fixture) {
			f.editResource("tomcat", func(r *cluster.ResourcePolicy) { r.RestartThreshold = 3 })
			f.set("disk", online)
			f.setFailed("tomcat", time.Second, 2, 1)
		}, "restart tomcat"},
		"restart_action none never restarts": {func(f *fixture) {
			f.editResource("tomcat", func(r *cluster.ResourcePolicy) { r.RestartAction = cluster.RestartNone })
			f.set("disk", online)
			f.setFailed("tomcat", time.Second)
		}, ""},
		"a standby restarts its hot service": {func(f *fixture) {
			f.moveAway()
			f.setFailed("log", time.Second)
		}, "restart log"},
		"no restart while what it needs is down": {func(f *fixture) {
			f.setFailed("disk", time.Second, time.Minute)
			f.setFailed("tomcat", time.Second)
		}, ""},
		"a dependent stops when what it needs is gone": {func(f *fixture) {
			f.setOwnerOnly(online)
			f.set("disk", Resource{State: cluster.StateOfflinePending, Running: true, Action: ActStop})
		}, "stop ip"},
		"a chain goes down from its end": {func(f *fixture) { f.setOwnerOnly(online); f.setFailed("disk", time.Minute) }, "stop ip"},
		"a chain goes down, next": {func(f *fixture) { f.setOwnerOnly(online); f.set("ip", offline); f.setFailed("disk", time.Minute) },
			"stop tomcat"},
		"a chain goes down, and its root is restarted": {func(f *fixture) { f.setFailed("disk", time.Minute) }, "restart disk"},
		"what others need goes offline after them": {func(f *fixture) {
			f.setOwnerOnly(online)
			f.editGroup(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"tomcat": true} })
		}, "stop ip"},
		"nothing starts on what is about to go": {func(f *fixture) {
			f.set("disk", online)
			f.set("tomcat", online)
			f.editGroup(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"disk": true} })
		}, "stop tomcat"},
		"a dependency cycle terminates": {func(f *fixture) {
			f.editResource("disk", func(r *cluster.ResourcePolicy) { r.DependsOn = &cluster.Dependency{Name: "ip"} })
			f.setOwnerOnly(online)
		}, ""},
		"an address stays while its service is not known": {
			func(f *fixture) {
				f.setOwnerOnly(online)
				f.set("tomcat", Resource{State: cluster.StateInitializing, Running: true})
			}, ""},
		"no address is added while its service is unknown": {func(f *fixture) {
			f.setOwnerOnly(online)
			f.set("ip", offline)
			f.set("tomcat", Resource{State: cluster.StateInitializing, Running: true})
		}, ""},
		"an unknown state is not acted on": {func(f *fixture) {
			f.set("disk", Resource{State: cluster.StateInitializing, Running: true})
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			c.set(f)
			plan := PlanGroups(f.policy, f.state, f.local, f.now)
			if got := formatActions(plan); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			for _, a := range plan.Actions {
				if a.Group != "web" || a.Reason.IsZero() || a.Epoch != f.state.Groups["web"].Epoch {
					t.Errorf("unexplained: %+v", a)
				}
			}
		})
	}
}

// An agent that is replaying its log must not act on old decisions, but it still enforces the expiry of its
// lease.
func TestStaleStateOnlyEnforcesLeaseExpiry(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(f *fixture)
		want string
	}{
		"what runs on every node is to end": {func(f *fixture) {
			f.editGroup(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"log": true} })
		}, ""},
		"it is to start":      {func(f *fixture) { f.set("log", Resource{State: cluster.StateOffline}) }, ""},
		"the lease has ended": {(*fixture).expireLease, "kill ip, kill tomcat"},
		"there is none":       {(*fixture).dropLease, "kill ip, kill tomcat"},
	} {
		f := newFixture(t)
		f.setOwnerOnly(online)
		f.local.Stale = true
		c.set(f)
		var did []string
		for _, a := range PlanGroups(f.policy, f.state, f.local, f.now).Actions {
			did = append(did, string(a.Kind)+" "+a.Resource)
		}
		if got := strings.Join(did, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestEpochIsReleasedOnlyWhenAllResourcesAreOffline(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(f *fixture)
		want uint64
	}{
		"all offline":                            {func(f *fixture) {}, 1},
		"what runs on every node does not count": {func(f *fixture) { f.set("log", online) }, 1},
		"failed and gone is offline too":         {func(f *fixture) { f.setFailed("tomcat", 0) }, 1},
		"not while the address is there":         {func(f *fixture) { f.set("ip", online) }, 0},
		"not while something fails and runs": {func(f *fixture) {
			f.set("tomcat", Resource{State: cluster.StateFailed, Running: true})
		}, 0},
		"not while something is done": {func(f *fixture) {
			f.set("disk", Resource{State: cluster.StateOffline, Action: ActStart})
		}, 0},
		"not while a state is not known": {func(f *fixture) { f.set("disk", Resource{State: cluster.StateUnknown}) }, 0},
		"not before the OS has been asked": {func(f *fixture) {
			f.set("disk", Resource{State: cluster.StateInitializing, Running: true})
		}, 0},
		"not for a resource nobody has looked at": {func(f *fixture) { delete(f.local.Resources["web"], "disk") }, 0},
		"not while the OS says that it runs": {func(f *fixture) {
			f.set("disk", Resource{State: cluster.StateOffline, Running: true})
		}, 0},
		"also when the lease has ended": {func(f *fixture) { f.expireLease() }, 1},
		"not while it owns the group": {func(f *fixture) {
			f.editGroup(func(g *cluster.GroupState) { g.Phase, g.MoveTo = cluster.PhaseOwned, "" })
		}, 0},
		"not when another node releases": {func(f *fixture) { f.editGroup(func(g *cluster.GroupState) { g.Owner = "n2" }) }, 0},
		"once":                           {func(f *fixture) { f.local.Released["web"] = 1 }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.startRelease()
			c.set(f)
			plan := PlanGroups(f.policy, f.state, f.local, f.now)
			if got := plan.Released["web"]; got != c.want {
				t.Errorf("released epoch %d, want %d", got, c.want)
			}
			recorded := max(c.want, f.local.Released["web"])
			if got := plan.Report.Groups["web"].Released; got != recorded {
				t.Errorf("reports %d, want %d", got, recorded)
			}
			if c.want > 0 && plan.Report.Groups["web"].Holding {
				t.Error("the group is both released and held")
			}
		})
	}
}

func TestGroupReport(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(f *fixture)
		want func(r cluster.GroupReport) bool
	}{
		"a standby that is ready": {func(f *fixture) {},
			func(r cluster.GroupReport) bool { return r.Ready && !r.Holding }},
		"the failed check of a service with a dependency": {func(f *fixture) {
			f.set("tomcat", Resource{State: cluster.StateOffline, FailedCheck: catalog.New(catalog.CheckJavaMissing)})
		}, func(r cluster.GroupReport) bool { return r.FailedCheck.Resource == "tomcat" }},
		"a standby that is not ready": {func(f *fixture) {
			f.set("log",
				Resource{State: cluster.StateOnline, Running: true})
		},
			func(r cluster.GroupReport) bool { return !r.Ready }},
		"a standby of which nothing is wanted lacks nothing": {func(f *fixture) {
			f.set("log", Resource{State: cluster.StateOffline})
			f.editGroup(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"log": true} })
		}, func(r cluster.GroupReport) bool { return r.Ready }},
		"what it holds":                {func(f *fixture) { f.set("disk", online) }, func(r cluster.GroupReport) bool { return r.Holding }},
		"a failure with restarts left": {func(f *fixture) { f.setFailed("tomcat", 0) }, restartIs("tomcat", cluster.RestartPending)},
		"a failure without restarts left": {func(f *fixture) { f.setFailed("tomcat", 0, time.Minute) },
			restartIs("tomcat", cluster.RestartExhausted)},
		"the carrier is gone": {func(f *fixture) { f.set("disk", Resource{State: cluster.StateFailed, Ineligible: "no carrier"}) },
			restartIs("disk", cluster.RestartIneligible)},
		"a failure in maintenance mode": {func(f *fixture) { f.setFailed("tomcat", 0); f.state.Maintenance = cluster.Maintenances{{}} },
			restartIs("tomcat", cluster.RestartSuppressed)},
		"a failure that was a test says so": {func(f *fixture) {
			f.set("disk", Resource{State: cluster.StateFailed, Symptom: cluster.SymptomInjected})
		}, func(r cluster.GroupReport) bool { return r.Resources["disk"].Symptom == cluster.SymptomInjected }},
		"the cable is out at a standby": {func(f *fixture) { f.moveAway(); f.set("disk", Resource{Ineligible: "no carrier"}) },
			func(r cluster.GroupReport) bool { return r.Ineligible.String() == "disk: no carrier" }},
		"what runs on every node is not kept from it": {func(f *fixture) { f.set("log", Resource{Ineligible: "no carrier"}) },
			func(r cluster.GroupReport) bool { return r.Ineligible.IsZero() }},
		"why a hot standby does not start": {func(f *fixture) {
			f.moveAway()
			f.set("log", Resource{State: cluster.StateOffline, Ineligible: "masked"})
		}, func(r cluster.GroupReport) bool { return r.Resources["log"].Ineligible == "masked" }},
		"an address that it never held": {func(f *fixture) {}, func(r cluster.GroupReport) bool { return r.VIPNotHeld }},
		"an address that it held a moment ago": {func(f *fixture) {
			f.set("ip", Resource{State: cluster.StateOffline, LastHeld: f.now.Add(-RecentlyHeldPeriod)})
		}, func(r cluster.GroupReport) bool { return !r.VIPNotHeld }},
		"an address that it held a moment ago, and another machine has": {func(f *fixture) {
			f.set("ip", Resource{State: cluster.StateFailed, LastHeld: f.now.Add(-time.Second), AddressConflict: true})
		}, func(r cluster.GroupReport) bool { return r.VIPNotHeld }},
		"an address that it held long ago": {func(f *fixture) {
			f.set("ip", Resource{State: cluster.StateFailed, LastHeld: f.now.Add(-RecentlyHeldPeriod - 1)})
		}, func(r cluster.GroupReport) bool { return r.VIPNotHeld }},
		"an address that it holds": {func(f *fixture) { f.set("ip", online) },
			func(r cluster.GroupReport) bool { return !r.VIPNotHeld }},
		"an address of which nothing is known yet": {func(f *fixture) {
			f.set("ip",
				Resource{State: cluster.StateInitializing})
		},
			func(r cluster.GroupReport) bool { return !r.VIPNotHeld }},
		"an address that somebody else is to hold": {func(f *fixture) { f.moveAway() },
			func(r cluster.GroupReport) bool { return !r.VIPNotHeld }},
		"no failure of what it does not own": {func(f *fixture) { f.setFailed("tomcat", 0, time.Minute); f.moveAway() },
			restartIs("tomcat", "")},
		"what runs on every node and cannot be killed": {func(f *fixture) {
			f.set("log", Resource{State: cluster.StateFailed, Running: true,
				Blocked: catalog.Quote("process 12 is in state D")})
		}, func(r cluster.GroupReport) bool {
			return r.Blocked.Resource == "log" && r.Resources["log"].MayStillRun
		}},
		"a failure of what is wanted offline does not count": {func(f *fixture) {
			f.setFailed("tomcat", 0)
			f.editGroup(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"tomcat": true} })
		}, restartIs("tomcat", "")},
		"what is blocked": {func(f *fixture) {
			f.set("disk", Resource{State: cluster.StateFailed, Running: true, Blocked: catalog.Quote("cannot unmount")})
		}, func(r cluster.GroupReport) bool { return r.Blocked.String() == "disk: cannot unmount" && r.Holding }},
		"what was blocked and has ended blocks nothing any more": {func(f *fixture) {
			f.moveAway()
			f.set("disk", Resource{State: cluster.StateOffline, Blocked: catalog.Quote("cannot unmount")})
		}, func(r cluster.GroupReport) bool { return r.Blocked.IsZero() }},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			c.set(f)
			f.local.Leaving = true
			plan := PlanGroups(f.policy, f.state, f.local, f.now)
			if got := plan.Report.Groups["web"]; !c.want(got) {
				t.Errorf("got %+v", got)
			}
			if r := plan.Report; r.Node != "n1" || r.ID != "i1" || !r.Leaving ||
				len(r.Groups["web"].Resources) != 4 {
				t.Errorf("report %+v", r)
			}
		})
	}
}

func TestPlanWakeTime(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(f *fixture)
		want time.Duration
	}{
		"when its lease ends":                   {func(f *fixture) {}, time.Second},
		"when its lease ends while it releases": {func(f *fixture) { f.startRelease() }, time.Second},
		"when its predecessor's lease ends": {func(f *fixture) { f.dropLease(); f.local.InheritedLease = f.now.Add(time.Minute) },
			time.Minute},
		"when the restart is due": {func(f *fixture) {
			f.set("disk", online)
			f.setFailed("tomcat", 400*time.Millisecond)
		}, 100 * time.Millisecond},
		"when a restart falls out of restart_period": {func(f *fixture) {
			f.local.Leased["web"] = f.now.Add(time.Hour)
			f.set("disk", online)
			f.setFailed("tomcat", time.Second, 14*time.Minute)
		}, time.Minute},
	} {
		f := newFixture(t)
		c.set(f)
		if got := PlanGroups(f.policy, f.state, f.local, f.now).Wake.Sub(f.now); got != c.want {
			t.Errorf("%s: wakes after %v, want %v", name, got, c.want)
		}
	}
	f := newFixture(t)
	f.moveAway()
	if got := PlanGroups(f.policy, f.state, f.local, f.now).Wake; !got.IsZero() {
		t.Errorf("with nothing due it wakes at %v", got)
	}
}

// The lease machine uses OwnsUnavailable to give up a useless lease when the leader cannot move the group.
func TestOwnsUnavailable(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for name, c := range map[string]struct {
		owner   string
		offline bool
		state   cluster.ResourceState
		health  cluster.Health
		want    bool
	}{
		"it serves":                {owner: "n1", state: cluster.StateOnline},
		"it hangs":                 {owner: "n1", state: cluster.StateOnline, health: cluster.HealthDead, want: true},
		"it is restarted":          {owner: "n1", state: cluster.StateOnlinePending, want: true},
		"it failed":                {owner: "n1", state: cluster.StateFailed, want: true},
		"it failed on the standby": {owner: "n2", state: cluster.StateFailed},
		"nobody wants it":          {owner: "n1", offline: true, state: cluster.StateOffline},
	} {
		p := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web",
			Resources: []cluster.ResourcePolicy{{Name: "app"}}}}}
		s := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {}, "n2": {}},
			Groups: map[string]cluster.GroupState{"web": {Phase: cluster.PhaseOwned, Epoch: 1}}}
		gs := s.Groups["web"]
		gs.Owner, gs.Offline = c.owner, c.offline
		s.Groups["web"] = gs
		l := Local{Node: "n1", Resources: map[string]map[string]Resource{
			"web": {"app": {State: c.state, Health: c.health}}}}
		if got := PlanGroups(p, s, l, now).OwnsUnavailable; got != c.want {
			t.Errorf("%s: OwnsUnavailable is %v, want %v", name, got, c.want)
		}
	}
}

// After a restart, the state may be from before the group had an owner. A running service was then started
// either under the previous agent's lease or before the cluster existed. Only the first must be killed when
// that lease expires (S2).
func TestServiceOfPreviousAgentIsKilledWhenItsLeaseExpires(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	p := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web",
		Resources: []cluster.ResourcePolicy{{Name: "app", Exclusive: true, RunOn: cluster.RunOnOwner}}}}}
	s := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {}},
		Groups: map[string]cluster.GroupState{"web": {Phase: cluster.PhaseUnowned}}}
	for name, c := range map[string]struct {
		inherited time.Time
		kills     int
	}{
		"there was a lease":          {now.Add(-time.Millisecond), 1},
		"the lease lasts":            {now.Add(time.Second), 0},
		"no process had a lease yet": {time.Time{}, 0},
	} {
		l := Local{Node: "n1", Stale: true, InheritedLease: c.inherited, Resources: map[string]map[string]Resource{
			"web": {"app": {State: cluster.StateOnline, Running: true}}}}
		kills := 0
		got := PlanGroups(p, s, l, now).Actions
		for _, a := range got {
			if a.Kind == ActKill {
				kills++
			}
		}
		if kills != c.kills {
			t.Errorf("%s: %+v, want %d kills", name, got, c.kills)
		}
	}
}

func restartIs(resource string, want cluster.RestartStatus) func(cluster.GroupReport) bool {
	return func(r cluster.GroupReport) bool { return r.Resources[resource].Restart == want }
}
