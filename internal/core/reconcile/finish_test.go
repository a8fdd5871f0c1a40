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

// finishFixture is a Reconciler on the owner of a cold group in which everything is online. The web server "apache" depends
// on the web server "tomcat", and the address "ip" has the default dependencies.
type finishFixture struct {
	reconciler *Reconciler
	in         Input
	now        time.Time
	snapshots  map[string]*Resource
}

func newFinishFixture() *finishFixture {
	f := &finishFixture{reconciler: NewReconciler("n1"), now: time.Unix(1000, 0), snapshots: map[string]*Resource{}}
	tomcat, apache, ip := clustertest.Resource("tomcat"), clustertest.Resource("apache"), clustertest.Resource("ip")
	tomcat.Exclusive = true
	apache.DependsOn = &cluster.Dependency{Name: "tomcat"}
	ip.Address, ip.DependsOn = true, &cluster.Dependency{All: []cluster.Dependency{{Name: "tomcat"}, {Name: "apache"}}}
	f.in.State.Policy.Groups = []cluster.GroupPolicy{clustertest.Group("web", tomcat, apache, ip)}
	f.in.State.Groups = map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 3, Phase: cluster.PhaseOwned}}
	f.in.Leased, f.in.UsesFilter = map[string]time.Time{"web": f.now.Add(time.Hour)}, true

	for _, res := range f.in.State.Policy.Groups[0].Resources {
		f.reconciler.Restore(Definition{Key: Key{"web", res.Name}, Policy: res, Settings: testSettings{command: res.Name},
			StaysWithGroup: res.Address, IsWebServer: !res.Address})
		f.snapshots[res.Name] = new(online)
	}
	return f
}

func (f *finishFixture) editGroup(edit func(*cluster.GroupState)) {
	gs := f.in.State.Groups["web"]
	edit(&gs)
	f.in.State.Groups["web"] = gs
}

func (f *finishFixture) release(trigger cluster.Trigger) {
	f.editGroup(func(gs *cluster.GroupState) { gs.Phase, gs.Trigger = cluster.PhaseReleasing, trigger })
}

// pass reconciles once, starts and ends the waits as the agent does, and describes the plan as "ACTIONS | BLOCKED SERVERS".
func (f *finishFixture) pass() string {
	var result Result
	for result.Repeat = true; result.Repeat; {
		for _, inst := range f.reconciler.Instances() {
			inst.Observed.Resource = *f.snapshots[inst.Key.Resource]
		}
		result = f.reconciler.Reconcile(f.in, f.now)
	}

	var blocked []string
	states := map[Key]FinishState{}
	for _, server := range result.Plan.Finishing {
		blocked = append(blocked, server.Resource)
		if states[server] = f.in.Finishes[server]; states[server] == "" {
			states[server] = FinishWaiting
		}
	}
	f.in.Finishes = states
	slices.Sort(blocked)
	return strings.TrimSpace(formatActions(result.Plan) + " | " + strings.Join(blocked, " "))
}

func (f *finishFixture) finish(servers ...string) {
	for _, name := range servers {
		f.in.Finishes[Key{"web", name}] = FinishDone
	}
}

func (f *finishFixture) expect(t *testing.T, when, want string) {
	t.Helper()
	if got := f.pass(); got != want {
		t.Fatalf("%s: plan %q, want %q", when, got, want)
	}
}

var (
	stoppingService = Resource{State: cluster.StateOfflinePending, Running: true, Action: ActStop}
	stoppedService  = Resource{State: cluster.StateOffline}
)

func TestSwitchoverFinishesRequestsThenStopsServicesThenAddress(t *testing.T) {
	f := newFinishFixture()
	f.expect(t, "before the move", "|")

	f.release(cluster.TriggerMove)
	f.expect(t, "at the beginning", "| apache tomcat")
	f.finish("apache")
	f.expect(t, "while one server has requests", "| apache tomcat")
	f.finish("tomcat")
	f.expect(t, "after the requests", "stop apache | apache tomcat")
	*f.snapshots["apache"] = stoppedService
	f.expect(t, "after Apache", "stop tomcat | apache tomcat")
	*f.snapshots["tomcat"] = stoppingService
	f.expect(t, "while Tomcat stops", "| apache tomcat")
	*f.snapshots["tomcat"] = stoppedService
	f.expect(t, "after the services", "stop ip | apache tomcat")
	*f.snapshots["ip"] = stoppedService
	f.expect(t, "after the address", "|")
}

func TestRestartInPlaceBlocksEachServerOnlyUntilItHasStopped(t *testing.T) {
	f := newFinishFixture()
	f.editGroup(func(gs *cluster.GroupState) {
		gs.ManualRestart = cluster.ManualRestart{Resource: "tomcat", Node: "n1", Step: cluster.RestartStopping}
	})

	f.expect(t, "at the beginning", "| apache")
	f.finish("apache")
	f.expect(t, "after Apache's requests", "stop apache | apache")
	*f.snapshots["apache"] = stoppingService
	f.expect(t, "while Apache stops", "| apache")
	*f.snapshots["apache"] = stoppedService
	f.expect(t, "after Apache", "| tomcat")
	f.finish("tomcat")
	f.expect(t, "after Tomcat's requests", "stop tomcat | tomcat")
	*f.snapshots["tomcat"] = stoppedService
	f.expect(t, "after Tomcat", "|")
}

func TestNewSettingsWaitForRequestsAndKeepTheOrder(t *testing.T) {
	f := newFinishFixture()
	var next Configuration
	for _, inst := range f.reconciler.Instances() {
		def := inst.Definition
		if def.Key.Resource == "tomcat" {
			def.Settings = testSettings{command: "new"}
		}
		next.Resources = append(next.Resources, def)
	}
	f.reconciler.Configure(next)

	f.expect(t, "at the beginning", "| apache")
	f.now = f.now.Add(5 * time.Second)
	f.expect(t, "during the wait", "| apache")
	f.finish("apache")
	f.expect(t, "after Apache's requests", "stop apache | apache")
	*f.snapshots["apache"] = stoppedService
	f.expect(t, "after Apache", "| tomcat")
	f.finish("tomcat")
	f.expect(t, "after Tomcat's requests", "stop tomcat | tomcat")
}

// The wait needs the server's process, which a new agent knows only after the first status.
func TestRestartedAgentWaitsForRequestsAgain(t *testing.T) {
	f := newFinishFixture()
	f.release(cluster.TriggerMove)
	*f.snapshots["tomcat"], *f.snapshots["apache"] = Resource{State: cluster.StateInitializing}, Resource{State: cluster.StateInitializing}
	f.expect(t, "before the first status", "|")

	adopted := Resource{State: cluster.StateUnknown, Running: true}
	*f.snapshots["tomcat"], *f.snapshots["apache"] = adopted, adopted
	f.expect(t, "before the first probe", "| apache tomcat")
}

func TestOnlyPlannedWorkWaitsForRequests(t *testing.T) {
	for name, change := range map[string]func(*finishFixture){
		"failover":          func(f *finishFixture) { f.release(cluster.TriggerFailover) },
		"--force":           func(f *finishFixture) { f.editGroup(func(gs *cluster.GroupState) { gs.Kill = true }) },
		"connection drain":  func(f *finishFixture) { f.editGroup(func(gs *cluster.GroupState) { gs.Drain = &cluster.Drain{} }) },
		"failing service":   func(f *finishFixture) { f.snapshots["tomcat"].Health = cluster.HealthFailing },
		"stop by systemctl": func(f *finishFixture) { f.snapshots["tomcat"].StoppedManually = true },
		"no filter":         func(f *finishFixture) { f.in.UsesFilter = false },
	} {
		f := newFinishFixture()
		f.release(cluster.TriggerMove)
		change(f)
		f.expect(t, name, "stop ip |")
	}
}

func TestWaitForRequestsYieldsToMoreUrgentEvents(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*finishFixture)
		want   string
	}{
		"the lease expires": {func(f *finishFixture) { f.now = f.now.Add(2 * time.Hour) }, "kill tomcat, stop apache, kill ip |"},
		"--force": {func(f *finishFixture) { f.editGroup(func(gs *cluster.GroupState) { gs.Kill = true }) },
			"stop apache | apache tomcat"},
		"a stop is blocked": {func(f *finishFixture) {
			f.finish("apache", "tomcat")
			*f.snapshots["apache"] = stoppingService
			f.snapshots["apache"].Blocked = catalog.Quote("the process does not exit")
		}, "stop ip | apache tomcat"},
		"the group has an announce command": {func(f *finishFixture) {
			f.finish("apache", "tomcat")
			f.in.State.Policy.Groups[0].Announce = cluster.AnnouncePolicy{Timeout: time.Minute}
		}, "stop ip | apache tomcat"},
	} {
		f := newFinishFixture()
		f.release(cluster.TriggerMove)
		f.expect(t, name, "| apache tomcat")
		c.change(f)
		f.expect(t, name, c.want)
	}
}
