package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

// bench is one call of Reconcile on node n1, for the group web: address ip, which needs the exclusive service tomcat,
// which needs the mount disk; and log, which runs on every node.
type bench struct {
	p   cluster.Policy
	s   cluster.State
	l   Local
	now time.Time
}

var online = Resource{State: cluster.StateOnline, Running: true, Healthy: true, Ready: true}

func newBench(t *testing.T) *bench {
	t.Helper()
	disk, tomcat, ip, log := clustertest.Resource("disk"), clustertest.Resource("tomcat"),
		clustertest.Resource("ip"), clustertest.Resource("log")
	tomcat.Exclusive, tomcat.DependsOn = true, &cluster.Dependency{Name: "disk"}
	ip.Address, ip.DependsOn = true, &cluster.Dependency{Name: "tomcat"}
	log.RunOn = cluster.RunOnEveryNode
	p := cluster.Policy{Groups: []cluster.GroupPolicy{clustertest.Group("web", ip, tomcat, disk, log)}}
	b := &bench{p: p, now: clustertest.Boot.Add(time.Hour)}
	for _, c := range []cluster.Proposal{
		{Command: cluster.InitCluster{ID: "id", Cluster: "c"}},
		{Command: cluster.UpsertNode{Node: "n1", Info: &cluster.NodeState{ID: "i1", Role: cluster.RoleMember}}},
		{Command: cluster.UpsertNode{Node: "n2", Info: &cluster.NodeState{ID: "i2", Role: cluster.RoleMember}}},
		{Command: cluster.ApplyConfig{Policy: &p}},
		{Command: cluster.Assign{Group: "web", To: "n1"}},
	} {
		b.s = clustertest.Apply(t, b.s, c)
	}
	b.l = Local{Node: "n1", Leased: map[string]time.Time{"web": b.now.Add(time.Second)}, Released: map[string]uint64{},
		Resources: map[string]map[string]Resource{"web": {}}}
	b.all(Resource{State: cluster.StateOffline})
	b.set("log", online)
	return b
}

func (b *bench) set(name string, lr Resource) { b.l.Resources["web"][name] = lr }

func (b *bench) all(lr Resource) {
	for _, n := range []string{"ip", "tomcat", "disk"} {
		b.set(n, lr)
	}
}

func (b *bench) group(f func(g *cluster.GroupState)) {
	g := b.s.Groups["web"]
	f(&g)
	b.s.Groups = map[string]cluster.GroupState{"web": g}
}

func (b *bench) resource(name string, f func(r *cluster.ResourcePolicy)) {
	rs := slices.Clone(b.p.Groups[0].Resources)
	for i := range rs {
		if rs[i].Name == name {
			f(&rs[i])
		}
	}
	b.p.Groups = slices.Clone(b.p.Groups)
	b.p.Groups[0].Resources = rs
}

func (b *bench) noLease() { b.l.Leased = nil }

func (b *bench) expired() { b.l.Leased["web"] = b.now }

// taken gives the group to n1 without the word of its owner before, whose lease is known to be over since then.
func (b *bench) taken(since ...time.Duration) {
	b.group(func(g *cluster.GroupState) { g.TakeoverIndex = 7 })
	for _, ago := range since {
		b.l.Cleared = map[string]time.Time{"web": b.now.Add(-ago)}
	}
}

func (b *bench) releasing() {
	b.group(func(g *cluster.GroupState) { g.Phase, g.MoveTo = cluster.PhaseReleasing, "n2" })
}

func (b *bench) elsewhere() {
	b.group(func(g *cluster.GroupState) { g.Owner, g.Epoch = "n2", 2 })
	b.noLease()
}

func (b *bench) failed(name string, ago time.Duration, restarts ...time.Duration) {
	lr := Resource{State: cluster.StateFailed, Failure: "process gone", FailedAt: b.now.Add(-ago)}
	for _, r := range restarts {
		lr.Restarts = append(lr.Restarts, b.now.Add(-r))
	}
	b.set(name, lr)
}

// asked is what Reconcile wants done, in order.
func asked(p Plan) string {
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

// TestReconcile has every rule of the node as a sentence.
func TestReconcile(t *testing.T) {
	pending := Resource{State: cluster.StateOnlinePending, Running: true, Action: ActStart}
	stopping := Resource{State: cluster.StateOfflinePending, Running: true, Action: ActStop}
	killing := Resource{State: cluster.StateOfflinePending, Running: true, Action: ActKill}
	offline := Resource{State: cluster.StateOffline}
	for name, c := range map[string]struct {
		set  func(b *bench)
		want string
	}{
		"what others need comes first":  {func(b *bench) {}, "start disk"},
		"then what needs it":            {func(b *bench) { b.set("disk", online) }, "start tomcat"},
		"not while it is only starting": {func(b *bench) { b.set("disk", pending) }, ""},
		"then the next": {func(b *bench) { b.set("disk", online); b.set("tomcat", online) },
			"start ip"},
		"when all is online nothing is to be done":  {func(b *bench) { b.all(online) }, ""},
		"without a lease nothing starts":            {func(b *bench) { b.noLease() }, ""},
		"at the end of the lease nothing starts":    {func(b *bench) { b.expired() }, ""},
		"nor while a former owner holds a lease":    {func(b *bench) { b.taken() }, ""},
		"then it does":                              {func(b *bench) { b.taken(0) }, "start disk"},
		"but not what the former owner has to kill": {func(b *bench) { b.taken(time.Second); b.set("disk", online) }, ""},
		"until that is certainly done": {func(b *bench) { b.taken(time.Second + 10*time.Millisecond); b.set("disk", online) },
			"start tomcat"},
		"a process that just began starts nothing": {func(b *bench) { b.noLease(); b.l.InheritedLease = b.now.Add(1) }, ""},
		"a restarted agent adopts what runs": {
			func(b *bench) { b.all(online); b.noLease(); b.l.InheritedLease = b.now.Add(1) }, ""},
		"and no longer than its predecessor's lease": {func(b *bench) { b.all(online); b.noLease(); b.l.InheritedLease = b.now },
			"kill ip, kill tomcat"},
		"a promise is kept": {func(b *bench) { b.l.Released["web"] = 1 }, ""},
		"a promise of an older epoch does not bind": {
			func(b *bench) { b.group(func(g *cluster.GroupState) { g.Epoch = 2 }); b.l.Released["web"] = 1 }, "start disk"},
		"a resource that is wanted offline stays so": {func(b *bench) {
			b.set("disk", online)
			b.group(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"tomcat": true} })
		}, ""},
		"a group that is wanted offline stops in order": {
			func(b *bench) { b.all(online); b.group(func(g *cluster.GroupState) { g.Offline = true }) }, "stop ip, stop log"},
		"a running start is ended by a stop": {func(b *bench) {
			b.set("disk", online)
			b.set("tomcat", pending)
			b.group(func(g *cluster.GroupState) { g.Offline = true })
		}, "stop tomcat, stop log"},

		"at the end of the lease address and exclusive are killed": {func(b *bench) { b.all(online); b.expired() },
			"kill ip, kill tomcat"},
		"a stop under way becomes a kill": {
			func(b *bench) { b.set("ip", offline); b.set("tomcat", stopping); b.set("disk", online); b.expired() },
			"kill tomcat"},
		"a start under way is killed": {func(b *bench) { b.set("disk", online); b.set("tomcat", pending); b.expired() },
			"kill tomcat"},
		"a kill under way is not asked again": {
			func(b *bench) { b.set("ip", killing); b.set("tomcat", killing); b.set("disk", online); b.expired() }, ""},
		"the rest stops in order when they are gone": {func(b *bench) { b.set("disk", online); b.expired() }, "stop disk"},
		"a failed exclusive one that still runs is killed": {func(b *bench) {
			b.set("disk", online)
			b.set("tomcat", Resource{State: cluster.StateFailed, Running: true})
			b.expired()
		}, "kill tomcat"},
		"what another node owns is killed": {func(b *bench) { b.all(online); b.elsewhere() }, "kill ip, kill tomcat"},
		"what nobody owns is killed": {func(b *bench) {
			b.all(online)
			b.group(func(g *cluster.GroupState) { g.Owner, g.Phase = "", cluster.PhaseUnowned })
			b.noLease()
		}, "kill ip, kill tomcat"},

		"releasing stops in order": {func(b *bench) { b.all(online); b.releasing() }, "stop ip"},
		"releasing, next":          {func(b *bench) { b.all(online); b.set("ip", offline); b.releasing() }, "stop tomcat"},
		"releasing waits for what is being stopped": {
			func(b *bench) { b.all(online); b.set("ip", stopping); b.releasing() }, ""},
		"releasing without a lease kills": {func(b *bench) { b.all(online); b.releasing(); b.expired() },
			"kill ip, kill tomcat"},
		"releasing never starts anything": {func(b *bench) { b.releasing() }, ""},
		"releasing kills what failed and still runs": {
			func(b *bench) { b.set("tomcat", Resource{State: cluster.StateFailed, Running: true}); b.releasing() },
			"kill tomcat"},

		"every-node resources run without a lease": {func(b *bench) { b.set("log", offline); b.elsewhere() },
			"start log"},
		"every-node resources are not killed with a lease": {func(b *bench) { b.expired() }, ""},
		"every-node resources stop where the group cannot live": {func(b *bench) {
			b.elsewhere()
			b.p.Groups = slices.Clone(b.p.Groups)
			b.p.Groups[0].PossibleOwners = []string{"n2"}
		}, "stop log"},
		"every-node resources do not run on a witness": {
			func(b *bench) {
				b.elsewhere()
				n := b.s.Nodes["n1"]
				n.Role = cluster.RoleWitness
				b.s.Nodes["n1"] = n
			},
			"stop log"},

		"a failed one that runs is terminated": {func(b *bench) {
			b.all(online)
			b.set("tomcat", Resource{State: cluster.StateFailed, Running: true})
		}, "stop ip, kill tomcat"},
		"a failed one that could not be killed is killed again": {func(b *bench) {
			b.set("disk", online)
			b.set("tomcat", Resource{State: cluster.StateFailed, Running: true, Blocked: "stuck"})
		}, "kill tomcat"},
		"dependents go down before a restart": {func(b *bench) { b.all(online); b.failed("tomcat", time.Minute) }, "stop ip"},
		"restart_delay is waited for": {
			func(b *bench) { b.set("disk", online); b.failed("tomcat", 499*time.Millisecond) }, ""},
		"then it is restarted": {func(b *bench) { b.set("disk", online); b.failed("tomcat", 500*time.Millisecond) },
			"restart tomcat"},
		"what runs on every node is restarted without end": {
			func(b *bench) { b.failed("log", time.Second, time.Minute, 50*time.Second, 40*time.Second) },
			"start disk, restart log"},
		"but it rests longer while it does not stay up": {
			func(b *bench) { b.failed("log", time.Second, 3*time.Second, 2*time.Second) }, "start disk"},
		"not where it would fail of the same": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateFailed,
				FailedAt: b.now.Add(-500 * time.Millisecond), Cause: cluster.CauseIneligible,
				Ineligible: "no carrier"})
		}, ""},
		"restarts are counted": {func(b *bench) {
			b.set("disk", online)
			b.failed("tomcat", time.Second, time.Minute)
		}, ""},
		"old restarts no longer count": {func(b *bench) {
			b.set("disk", online)
			b.failed("tomcat", time.Second, 15*time.Minute)
		}, "restart tomcat"},
		"a threshold of three": {func(b *bench) {
			b.resource("tomcat", func(r *cluster.ResourcePolicy) { r.RestartThreshold = 3 })
			b.set("disk", online)
			b.failed("tomcat", time.Second, 2, 1)
		}, "restart tomcat"},
		"restart_action none never restarts": {func(b *bench) {
			b.resource("tomcat", func(r *cluster.ResourcePolicy) { r.RestartAction = cluster.RestartNone })
			b.set("disk", online)
			b.failed("tomcat", time.Second)
		}, ""},
		"a group that was given up for one does not keep the others from a restart": {func(b *bench) {
			b.group(func(g *cluster.GroupState) { g.Failed = true })
			b.set("disk", online)
			b.failed("tomcat", time.Second)
		}, "restart tomcat"},
		"what has no restarts left waits for the next round": {func(b *bench) {
			b.group(func(g *cluster.GroupState) { g.Failed = true })
			b.set("disk", online)
			b.failed("tomcat", time.Second, time.Minute)
		}, ""},
		"a standby restarts whatever became of the group": {func(b *bench) {
			b.elsewhere()
			b.group(func(g *cluster.GroupState) { g.Failed = true })
			b.failed("log", time.Second)
		}, "restart log"},
		"no restart while what it needs is down": {func(b *bench) {
			b.failed("disk", time.Second, time.Minute)
			b.failed("tomcat", time.Second)
		}, ""},
		"a dependent stops when what it needs is gone": {func(b *bench) {
			b.all(online)
			b.set("disk", Resource{State: cluster.StateOfflinePending, Running: true, Action: ActStop})
		}, "stop ip"},
		"a chain goes down from its end": {func(b *bench) { b.all(online); b.failed("disk", time.Minute) }, "stop ip"},
		"a chain goes down, next": {func(b *bench) { b.all(online); b.set("ip", offline); b.failed("disk", time.Minute) },
			"stop tomcat"},
		"a chain goes down, and its root is restarted": {func(b *bench) { b.failed("disk", time.Minute) }, "restart disk"},
		"what others need goes offline after them": {func(b *bench) {
			b.all(online)
			b.group(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"tomcat": true} })
		}, "stop ip"},
		"nothing starts on what is about to go": {func(b *bench) {
			b.set("disk", online)
			b.set("tomcat", online)
			b.group(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"disk": true} })
		}, "stop tomcat"},
		"a circle of dependencies ends": {func(b *bench) {
			b.resource("disk", func(r *cluster.ResourcePolicy) { r.DependsOn = &cluster.Dependency{Name: "ip"} })
			b.all(online)
		}, ""},
		"an address stays while its service is not known": {
			func(b *bench) {
				b.all(online)
				b.set("tomcat", Resource{State: cluster.StateInitializing, Running: true})
			}, ""},
		"no address is added while its service is unknown": {func(b *bench) {
			b.all(online)
			b.set("ip", offline)
			b.set("tomcat", Resource{State: cluster.StateInitializing, Running: true})
		}, ""},
		"an unknown state is not acted on": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateInitializing, Running: true})
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			c.set(b)
			plan := PlanGroups(b.p, b.s, b.l, b.now)
			if got := asked(plan); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			for _, a := range plan.Actions {
				if a.Group != "web" || a.Reason == "" || a.Epoch != b.s.Groups["web"].Epoch {
					t.Errorf("unexplained: %+v", a)
				}
			}
		})
	}
}

// TestAPromiseIsMadeWhenAllIsProvenOffline: S1 and S2 hang on this.
// While an agent replays its log it follows no configuration and no word of before. The end of a lease counts as ever.
func TestAReplayEndsOnlyWhatHasNoLease(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(b *bench)
		want string
	}{
		"what runs on every node is to end": {func(b *bench) {
			b.group(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"log": true} })
		}, ""},
		"it is to start":      {func(b *bench) { b.set("log", Resource{State: cluster.StateOffline}) }, ""},
		"the lease has ended": {(*bench).expired, "kill ip, kill tomcat"},
		"there is none":       {(*bench).noLease, "kill ip, kill tomcat"},
	} {
		b := newBench(t)
		b.all(online)
		b.l.Stale = true
		c.set(b)
		var did []string
		for _, a := range PlanGroups(b.p, b.s, b.l, b.now).Actions {
			did = append(did, string(a.Kind)+" "+a.Resource)
		}
		if got := strings.Join(did, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAPromiseIsMadeWhenAllIsProvenOffline(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(b *bench)
		want uint64
	}{
		"all offline":                            {func(b *bench) {}, 1},
		"what runs on every node does not count": {func(b *bench) { b.set("log", online) }, 1},
		"failed and gone is offline too":         {func(b *bench) { b.failed("tomcat", 0) }, 1},
		"not while the address is there":         {func(b *bench) { b.set("ip", online) }, 0},
		"not while something fails and runs": {func(b *bench) {
			b.set("tomcat", Resource{State: cluster.StateFailed, Running: true})
		}, 0},
		"not while something is done": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateOffline, Action: ActStart})
		}, 0},
		"not while a state is not known": {func(b *bench) { b.set("disk", Resource{State: cluster.StateUnknown}) }, 0},
		"not before the OS has been asked": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateInitializing, Running: true})
		}, 0},
		"not for a resource nobody has looked at": {func(b *bench) { delete(b.l.Resources["web"], "disk") }, 0},
		"not while the OS says that it runs": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateOffline, Running: true})
		}, 0},
		"also when the lease has ended": {func(b *bench) { b.expired() }, 1},
		"not while it owns the group": {func(b *bench) {
			b.group(func(g *cluster.GroupState) { g.Phase, g.MoveTo = cluster.PhaseOwned, "" })
		}, 0},
		"not when another node releases": {func(b *bench) { b.group(func(g *cluster.GroupState) { g.Owner = "n2" }) }, 0},
		"once":                           {func(b *bench) { b.l.Released["web"] = 1 }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.releasing()
			c.set(b)
			plan := PlanGroups(b.p, b.s, b.l, b.now)
			if got := plan.Released["web"]; got != c.want {
				t.Errorf("promises %d, want %d", got, c.want)
			}
			told := max(c.want, b.l.Released["web"])
			if got := plan.Report.Groups["web"].Released; got != told {
				t.Errorf("reports %d, want %d", got, told)
			}
			if c.want > 0 && plan.Report.Groups["web"].Holding {
				t.Error("promises and holds")
			}
		})
	}
}

func TestTheNodeReports(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(b *bench)
		want func(r cluster.GroupReport) bool
	}{
		"a standby that is ready": {func(b *bench) {},
			func(r cluster.GroupReport) bool { return r.Ready && !r.Holding && r.Fault == "" }},
		"a standby that is not ready": {func(b *bench) {
			b.set("log",
				Resource{State: cluster.StateOnline, Running: true})
		},
			func(r cluster.GroupReport) bool { return !r.Ready }},
		"a standby of which nothing is wanted lacks nothing": {func(b *bench) {
			b.set("log", Resource{State: cluster.StateOffline})
			b.group(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"log": true} })
		}, func(r cluster.GroupReport) bool { return r.Ready }},
		"what it holds": {func(b *bench) { b.set("disk", online) }, func(r cluster.GroupReport) bool { return r.Holding }},
		"a failure with restarts left": {func(b *bench) { b.failed("tomcat", 0) }, func(r cluster.GroupReport) bool {
			return r.Fault == cluster.FaultFailing && r.Resource == "tomcat" && len(r.Evidence) == 1
		}},
		"a failure without restarts left": {func(b *bench) { b.failed("tomcat", 0, time.Minute) },
			func(r cluster.GroupReport) bool { return r.Fault == cluster.FaultGivenUp }},
		"the worse of two failures": {func(b *bench) { b.failed("tomcat", 0); b.failed("disk", 0, time.Minute) },
			func(r cluster.GroupReport) bool {
				return r.Fault == cluster.FaultGivenUp && r.Resource == "disk"
			}},
		"the carrier is gone": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateFailed,
				Failure: "no carrier", Cause: cluster.CauseIneligible})
		}, func(r cluster.GroupReport) bool { return r.Fault != "" && r.Cause == cluster.CauseIneligible }},
		"a failure that was a test says so": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateFailed,
				Failure: "a test", Cause: cluster.CauseTest})
		}, func(r cluster.GroupReport) bool { return r.Fault != "" && r.Cause == cluster.CauseTest }},
		"the carrier is gone, and something else failed": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateFailed,
				Failure: "no carrier", Cause: cluster.CauseIneligible})
			b.failed("tomcat", 0)
		}, func(r cluster.GroupReport) bool { return r.Fault != "" && r.Cause == cluster.CauseOther }},
		"the cable is out at a standby": {func(b *bench) { b.elsewhere(); b.set("disk", Resource{Ineligible: "no carrier"}) },
			func(r cluster.GroupReport) bool { return r.Ineligible == "disk: no carrier" && r.Fault == "" }},
		"what runs on every node is not kept from it": {func(b *bench) { b.set("log", Resource{Ineligible: "no carrier"}) },
			func(r cluster.GroupReport) bool { return r.Ineligible == "" }},
		"why a hot standby does not start": {func(b *bench) {
			b.elsewhere()
			b.set("log", Resource{State: cluster.StateOffline, Ineligible: "masked"})
		}, func(r cluster.GroupReport) bool { return r.Resources["log"].Ineligible == "masked" }},
		"an address that it never held": {func(b *bench) {}, func(r cluster.GroupReport) bool { return r.VIPNotHeld }},
		"an address that it held a moment ago": {func(b *bench) {
			b.set("ip", Resource{State: cluster.StateOffline, LastHeld: b.now.Add(-RecentlyHeldPeriod)})
		}, func(r cluster.GroupReport) bool { return !r.VIPNotHeld }},
		"an address that it held a moment ago, and another machine has": {func(b *bench) {
			b.set("ip", Resource{State: cluster.StateFailed, LastHeld: b.now.Add(-time.Second), AddressConflict: true})
		}, func(r cluster.GroupReport) bool { return r.VIPNotHeld }},
		"an address that it held long ago": {func(b *bench) {
			b.set("ip", Resource{State: cluster.StateFailed, LastHeld: b.now.Add(-RecentlyHeldPeriod - 1)})
		}, func(r cluster.GroupReport) bool { return r.VIPNotHeld }},
		"an address that it holds": {func(b *bench) { b.set("ip", online) },
			func(r cluster.GroupReport) bool { return !r.VIPNotHeld }},
		"an address of which nothing is known yet": {func(b *bench) {
			b.set("ip",
				Resource{State: cluster.StateInitializing})
		},
			func(r cluster.GroupReport) bool { return !r.VIPNotHeld }},
		"an address that somebody else is to hold": {func(b *bench) { b.elsewhere() },
			func(r cluster.GroupReport) bool { return !r.VIPNotHeld }},
		"no failure of what it does not own": {func(b *bench) { b.failed("tomcat", 0, time.Minute); b.elsewhere() },
			func(r cluster.GroupReport) bool { return r.Fault == "" }},
		"a failure in a group that was given up for another": {func(b *bench) {
			b.failed("tomcat", 0)
			b.failed("disk", 0, time.Minute)
			b.group(func(g *cluster.GroupState) { g.Failed, g.FailedResources = true, []string{"disk"} })
		}, func(r cluster.GroupReport) bool {
			return r.Fault == cluster.FaultGivenUp && r.Resource == "disk"
		}},
		"what was given up since comes first": {func(b *bench) {
			b.failed("tomcat", 0, time.Minute)
			b.failed("disk", 0, time.Minute)
			b.group(func(g *cluster.GroupState) { g.Failed, g.FailedResources = true, []string{"tomcat"} })
		}, func(r cluster.GroupReport) bool {
			return r.Fault == cluster.FaultGivenUp && r.Resource == "disk"
		}},
		"what runs on every node and cannot be killed": {func(b *bench) {
			b.set("log", Resource{State: cluster.StateFailed, Running: true, Blocked: "process 12 is in state D"})
		}, func(r cluster.GroupReport) bool {
			return r.Fault == cluster.FaultGivenUp && r.Resource == "log"
		}},
		"what is unwell hides no failure": {func(b *bench) {
			b.set("log", Resource{State: cluster.StateOnline, Running: true, Unhealthy: "http: status 503"})
			b.resource("tomcat", func(r *cluster.ResourcePolicy) { r.RestartAction = cluster.RestartOnly })
			b.failed("tomcat", 0, time.Minute)
		}, func(r cluster.GroupReport) bool {
			return r.Fault == cluster.FaultGivenUp && r.Resource == "tomcat"
		}},
		"a failure of what is wanted offline does not count": {func(b *bench) {
			b.failed("tomcat", 0)
			b.group(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"tomcat": true} })
		}, func(r cluster.GroupReport) bool { return r.Fault == "" }},
		"what is blocked": {func(b *bench) {
			b.set("disk", Resource{State: cluster.StateFailed, Running: true, Blocked: "cannot unmount"})
		}, func(r cluster.GroupReport) bool { return r.Blocked == "disk: cannot unmount" && r.Holding }},
		"what was blocked and has ended blocks nothing any more": {func(b *bench) {
			b.elsewhere()
			b.set("disk", Resource{State: cluster.StateOffline, Blocked: "cannot unmount"})
		}, func(r cluster.GroupReport) bool { return r.Blocked == "" }},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			c.set(b)
			b.l.Leaving = true
			plan := PlanGroups(b.p, b.s, b.l, b.now)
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

func TestTheNodeWakesWhenSomethingIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(b *bench)
		want time.Duration
	}{
		"when its lease ends":                   {func(b *bench) {}, time.Second},
		"when its lease ends while it releases": {func(b *bench) { b.releasing() }, time.Second},
		"when its predecessor's lease ends": {func(b *bench) { b.noLease(); b.l.InheritedLease = b.now.Add(time.Minute) },
			time.Minute},
		"when the restart is due": {func(b *bench) {
			b.set("disk", online)
			b.failed("tomcat", 400*time.Millisecond)
		}, 100 * time.Millisecond},
		"when a restart falls out of restart_period": {func(b *bench) {
			b.l.Leased["web"] = b.now.Add(time.Hour)
			b.set("disk", online)
			b.failed("tomcat", time.Second, 14*time.Minute)
		}, time.Minute},
	} {
		b := newBench(t)
		c.set(b)
		if got := PlanGroups(b.p, b.s, b.l, b.now).Wake.Sub(b.now); got != c.want {
			t.Errorf("%s: wakes after %v, want %v", name, got, c.want)
		}
	}
	b := newBench(t)
	b.elsewhere()
	if got := PlanGroups(b.p, b.s, b.l, b.now).Wake; !got.IsZero() {
		t.Errorf("with nothing due it wakes at %v", got)
	}
}

// What a node holds its lease for in vain: the lease machine gives it up where the leader cannot.
func TestANodeKnowsWhetherItServes(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for name, c := range map[string]struct {
		owner   string
		offline bool
		state   cluster.ResourceState
		verdict string
		want    bool
	}{
		"it serves":                {owner: "n1", state: cluster.StateOnline},
		"it hangs":                 {owner: "n1", state: cluster.StateOnline, verdict: cluster.HealthHung, want: true},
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
			"web": {"app": {State: c.state, Health: c.verdict}}}}
		if got := PlanGroups(p, s, l, now).OwnsUnavailable; got != c.want {
			t.Errorf("%s: in vain %v, want %v", name, got, c.want)
		}
	}
}

// After a restart the state may be from before the group was ever owned. What runs then was started here under the
// former process's lease, or by somebody before the cluster: only the first ends with that lease (S2).
func TestWhatTheFormerProcessStartedEndsWithItsLease(t *testing.T) {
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
