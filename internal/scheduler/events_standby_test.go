package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

// newStandbyFixture returns a hot group on n1 whose standbys n2 and n3 are ready.
func newStandbyFixture(t *testing.T) *fixture {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.makeHot("n2", "n3")
	fx.report("n1", cluster.GroupReport{Holding: true, Ready: true})
	return fx
}

func (fx *fixture) reportStandby(ready bool, r cluster.ResourceReport) {
	fx.report("n2", cluster.GroupReport{Ready: ready, Resources: map[string]cluster.ResourceReport{"tomcat": r}})
}

// advance advances the clock, decides, and applies and returns the events about standbys.
func (fx *fixture) advance(t *testing.T, d time.Duration) (recorded []string) {
	t.Helper()
	fx.now, fx.view.Wall = fx.now.Add(d), fx.view.Wall.Add(d)
	for n, v := range fx.view.Nodes {
		v.LastSeen = fx.now
		fx.view.Nodes[n] = v
	}
	for _, c := range fx.decide().Commands {
		if c.Reason.Rule == cluster.RuleStandby {
			fx.state = clustertest.Apply(t, fx.state, c)
			recorded = append(recorded, c.Reason.Message.String())
			if _, res := fx.state.Apply(c); !res.Stale {
				t.Errorf("%q is recorded twice", c.Reason.Message.String())
			}
		}
	}
	return recorded
}

var (
	healthyStandby = cluster.ResourceReport{State: cluster.StateOnline, Health: "healthy"}
	deadStandby    = cluster.ResourceReport{State: cluster.StateFailed, Detail: catalog.Quote("exit code 1")}
)

func TestStandbyFailureAndRecoveryAreRecorded(t *testing.T) {
	fx := newStandbyFixture(t)
	for _, c := range []struct {
		name   string
		ready  bool
		report cluster.ResourceReport
		want   string
	}{
		{"well", true, healthyStandby, ""},
		{"dead", false, deadStandby, "tomcat has failed on n2, so that node cannot take group web: exit code 1"},
		{"dead still", false, deadStandby, ""},
		{"starting again", false, cluster.ResourceReport{State: cluster.StateOnlinePending}, ""},
		{"ready", true, healthyStandby, "n2 is ready again to take group web, after 3s"},
		{"ready still", true, healthyStandby, ""},
	} {
		fx.reportStandby(c.ready, c.report)
		if got := strings.Join(fx.advance(t, time.Second), "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestExpectedStandbyStatesAreNotRecorded(t *testing.T) {
	for name, set := range map[string]func(fx *fixture){
		"its first start": func(fx *fixture) {
			fx.reportStandby(false,
				cluster.ResourceReport{State: cluster.StateOnlinePending})
		},
		"stopped by hand": func(fx *fixture) {
			fx.reportStandby(false,
				cluster.ResourceReport{State: cluster.StateOffline})
		},
		"a node that is not up":  func(fx *fixture) { fx.reportStandby(false, deadStandby); fx.setSilent("n2", time.Minute) },
		"a node that cannot own": func(fx *fixture) { fx.reportStandby(false, deadStandby); fx.setPossibleOwners("n1", "n3") },
		"a node that has just come back": func(fx *fixture) {
			fx.reportStandby(false, deadStandby)
			for _, lost := range []bool{true, false} {
				fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
					Command: cluster.SetNodeLost{Node: "n2", Lost: lost},
					At:      fx.view.Wall,
				})
			}
		},
		"a node whose return is not in the history yet": func(fx *fixture) {
			fx.reportStandby(false, deadStandby)
			fx.editNode("n2", func(n *cluster.NodeState) { n.Lost = true })
		},
		"a group that is offline": func(fx *fixture) { fx.reportStandby(false, deadStandby); fx.editGroup(offlineGroup) },
		"the owner's own failure, which is told with the move": func(fx *fixture) {
			fx.reportStandby(false, deadStandby)
			for epoch, to := range []string{"n2", "n3"} {
				c := cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: uint64(epoch) + 1}, At: fx.view.Wall}
				fx.state = clustertest.Apply(t, fx.state, c)
				c.Command = cluster.ConfirmRelease{Group: "web", Epoch: c.Epoch(), To: to}
				fx.state = clustertest.Apply(t, fx.state, c)
			}
		},
	} {
		fx := newStandbyFixture(t)
		set(fx)
		for _, c := range fx.decide().Commands {
			if c.Reason.Rule == cluster.RuleStandby {
				t.Errorf("%s: %s", name, c.Reason.Message.String())
			}
		}
	}
}

func offlineGroup(g *cluster.GroupState) { g.Offline = true }

func (fx *fixture) setPossibleOwners(nodes ...string) {
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = nodes })
}

// A standby that fails every ten seconds for six hours must not flood the event log, and the last event must
// be accurate.
func TestFlappingStandbyEventsAreRateLimited(t *testing.T) {
	fx := newStandbyFixture(t)
	var recorded []string
	for i := range 6 * 360 {
		dead := deadStandby
		dead.Restarts = min(i, 90)
		fx.reportStandby(false, dead)
		recorded = append(recorded, fx.advance(t, 2*time.Second)...)
		fx.reportStandby(true, healthyStandby)
		recorded = append(recorded, fx.advance(t, 8*time.Second)...)
	}
	if len(recorded) < 4 || len(recorded) > 30 || !strings.Contains(strings.Join(recorded, "\n"), "restarted 90 times lately") {
		t.Errorf("%d events:\n%s", len(recorded), strings.Join(recorded, "\n"))
	}
	recorded = append(recorded, fx.advance(t, cluster.MaxStandbyEventDelay)...)
	if last := recorded[len(recorded)-1]; !strings.Contains(last, "ready again") {
		t.Errorf("the history ends with %q", last)
	}
}

// A group without owner-only resources is restarted where it fails.
func TestActiveActiveGroupNeverFailsOver(t *testing.T) {
	for name, trouble := range map[string]cluster.Fault{"dead": cluster.FaultFailing,
		"given up": cluster.FaultGivenUp, "hung": cluster.FaultUnhealthy} {
		fx := newStandbyFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) {
			g.Resources = g.Resources[:1]
			g.Resources[0].RestartAction = cluster.RestartOnly
		})
		fx.reportFault(trouble)
		for _, c := range fx.decide().Commands {
			if c.Kind() == cluster.CmdRelease || c.Kind() == cluster.CmdTakeover {
				t.Errorf("%s: it moves: %s", name, c.Reason.Message.String())
			}
		}
		fx.setSilent("n1", time.Minute)
		fx.view.Expired = map[string][]string{"n1": fx.state.Voters.Names}
		recorded := ""
		for _, c := range fx.decide().Commands {
			if c.Kind() == cluster.CmdTakeover && c.Reason.Everywhere {
				recorded = c.Reason.Message.String()
			}
		}
		if want := "the lease of n1 has expired; the other nodes go on with group web"; recorded != want {
			t.Errorf("%s, and its node is lost: %q, want %q", name, recorded, want)
		}
	}
}

// Behind a load balancer all nodes handle requests, so alerts must not depend on which one is the owner.
func TestActiveActiveOutageRequiresAllNodesDown(t *testing.T) {
	down := cluster.Step{Group: "web", Resource: "tomcat", Kind: cluster.StepDown, Why: catalog.Quote("it hangs"), For: time.Minute}
	serves := down
	serves.Kind = cluster.StepRecovered
	long, brief := deadStandby, healthyStandby
	long.Down, brief.Down = true, true
	owner := func(fx *fixture, r cluster.ResourceReport, steps ...cluster.Step) {
		fx.report("n1", cluster.GroupReport{Holding: true, Ready: r.IsUp(),
			Resources: map[string]cluster.ResourceReport{"tomcat": r}})
		v := fx.view.Nodes["n1"]
		v.Report.Steps = steps
		fx.view.Nodes["n1"] = v
	}
	others := func(fx *fixture, r cluster.ResourceReport) {
		fx.reportStandby(r.IsUp(), r)
		fx.report("n3", cluster.GroupReport{})
	}
	fx := newStandbyFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) {
		g.Resources = g.Resources[:1]
		g.Resources[0].RestartAction = cluster.RestartOnly
	})
	owner(fx, deadStandby)
	if recorded := fx.advance(t, 0); len(recorded) != 1 || !strings.Contains(recorded[0], "on n1; the other nodes go on") {
		t.Errorf("%q", recorded)
	}
	for _, c := range []struct {
		name string
		then func()
		down bool
	}{
		{"the others go on", func() { owner(fx, long, down) }, false},
		{"it runs for a moment", func() { owner(fx, brief) }, false},
		{"it fails again, and the history is full", func() { owner(fx, long); fx.state.Events = nil }, false},
		{"the others fail too", func() { others(fx, deadStandby) }, true},
		{"another one is back", func() { others(fx, healthyStandby) }, false},
		{"and fails again", func() { others(fx, deadStandby) }, true},
		{"and is back again", func() { others(fx, healthyStandby) }, false},
		{"and fails a third time", func() { others(fx, deadStandby) }, true},
		{"the owner is back", func() { owner(fx, healthyStandby, serves) }, false},
		{"it has just failed, and tells that itself if it lasts", func() { owner(fx, deadStandby) }, false},
	} {
		c.then()
		fx.view.Wall = fx.view.Wall.Add(time.Second)
		for range 2 {
			for _, c := range fx.decide().Commands {
				fx.state, _ = fx.state.Apply(c)
			}
		}
		if _, down := fx.state.OpenIncidents()["web"]; down != c.down {
			t.Errorf("%s: an alarm is open: %v", c.name, down)
		}
	}
	owner(fx, long)
	if !slices.ContainsFunc(fx.decide().Commands, func(c cluster.Proposal) bool {
		event, _ := c.Command.(cluster.RecordEvent)
		return c.Reason.Cause == cluster.CauseDown && event.Resource == "tomcat"
	}) {
		t.Error("the alarm does not name the resource, so its maintenance would not silence it")
	}
}

// The owner stays healthy, which must not resolve the alert.
func TestBlockedStandbyHasItsOwnAlert(t *testing.T) {
	fx := newStandbyFixture(t)
	fx.reportStandby(false, deadStandby) // An ordinary second failure would be rate-limited.
	fx.advance(t, 0)
	fx.reportStandby(true, healthyStandby)
	fx.advance(t, time.Second)
	fx.report("n2", cluster.GroupReport{Ready: true, Blocked: obstacle("ip", "it stays")})
	v := fx.view.Nodes["n2"]
	v.Report.Steps = []cluster.Step{{Group: "web", Resource: "ip", Kind: cluster.StepBlocked, Why: catalog.Quote("it stays")}}
	fx.view.Nodes["n2"] = v
	for _, rule := range []cluster.Rule{cluster.RuleEscalation, cluster.RuleStandby} {
		if !slices.ContainsFunc(fx.decide().Commands, func(c cluster.Proposal) bool {
			return c.Reason.Rule == rule && c.Reason.Cause == cluster.CauseStandbyBlocked
		}) {
			t.Errorf("%s: %+v", rule, fx.decide().Commands)
		}
	}
	if recorded := fx.advance(t, 0); len(recorded) != 1 || !strings.Contains(recorded[0], "ip cannot be proven stopped on n2") {
		t.Errorf("%q", recorded)
	}
	fx.report("n2", cluster.GroupReport{Ready: true, Holding: true})
	if recorded := fx.advance(t, time.Hour); len(recorded) > 0 {
		t.Errorf("while a new agent tries the stop again: %q", recorded)
	}
	fx.reportStandby(true, healthyStandby)
	if recorded := fx.advance(t, time.Hour); len(recorded) != 1 || !strings.Contains(recorded[0], "n2 is ready again") {
		t.Errorf("%q", recorded)
	}
}

// An administrator may forget a stopped standby, which would otherwise go unnoticed until the owner fails.
func TestManuallyStoppedStandbyIsRecordedAfterDelay(t *testing.T) {
	fx := newStandbyFixture(t)
	fx.report("n2", cluster.GroupReport{StoppedManually: "tomcat",
		Resources: map[string]cluster.ResourceReport{"tomcat": {
			State: cluster.StateOffline, Since: fx.view.Wall, Detail: catalog.Quote("start it")}}})
	for _, c := range []struct {
		after time.Duration
		want  string
	}{
		{time.Minute / 2, ""},
		{time.Minute / 2, "tomcat was stopped by hand on n2, so that node cannot take group web: start it"},
		{time.Minute, ""},
	} {
		if got := strings.Join(fx.advance(t, c.after), "; "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
	fx.reportStandby(true, healthyStandby)
	if got := strings.Join(fx.advance(t, time.Second), "; "); got != "n2 is ready again to take group web, after 1m1s" {
		t.Errorf("it is back: %q", got)
	}
}

func TestStandbyFailureIsReportedAfterMaintenance(t *testing.T) {
	for scope, spared := range map[cluster.Scope]bool{{Node: "n2"}: true, {Group: "web", Resource: "tomcat"}: true,
		{Group: "web", Resource: "vip"}: false} {
		fx := newStandbyFixture(t)
		fx.state.Maintenance = cluster.Maintenances{{Scope: scope}}
		fx.reportStandby(false, deadStandby)
		during := fx.advance(t, time.Second)
		fx.state.Maintenance = nil
		after := fx.advance(t, time.Second)
		if len(during)+len(after) != 1 || spared != (len(after) == 1) || fx.state.Events[len(fx.state.Events)-1].InMaintenance {
			t.Errorf("maintenance of %s: told %q during it, and %q after it", scope, during, after)
		}
	}
}

// The client network is unplugged, and the nodes communicate over a second network.
func TestStandbyWithoutCarrierIsRecorded(t *testing.T) {
	fx := newStandbyFixture(t)
	for _, c := range []struct {
		report cluster.GroupReport
		want   string
	}{
		{cluster.GroupReport{Ineligible: obstacle("vip", "in use by the owner"), VIPInUse: true}, ""},
		{cluster.GroupReport{Ineligible: obstacle("vip", "eth1 has no carrier")},
			"vip cannot be started on n2, so that node cannot take group web: eth1 has no carrier"},
		{cluster.GroupReport{}, "n2 is ready again to take group web, after 1s"},
	} {
		c.report.Ready = true
		fx.report("n2", c.report)
		if got := strings.Join(fx.advance(t, time.Second), "; "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestInitializingAgentDoesNotResolveAlert(t *testing.T) {
	fx := newStandbyFixture(t)
	fx.report("n2", cluster.GroupReport{Ready: true, Ineligible: obstacle("vip", "no interface")})
	fx.advance(t, time.Second)
	fx.reportStandby(true, cluster.ResourceReport{State: cluster.StateInitializing})
	if recorded := fx.advance(t, time.Second); len(recorded) > 0 {
		t.Errorf("%q", recorded)
	}
	fx.reportStandby(true, healthyStandby)
	if recorded := fx.advance(t, time.Second); len(recorded) != 1 {
		t.Errorf("when it has: %q", recorded)
	}
}

// The unit was masked for a patch before a reboot, so it never starts and never fails.
func TestMaskedStandbyIsRecordedAfterDelay(t *testing.T) {
	fx := newStandbyFixture(t)
	fx.reportStandby(false, cluster.ResourceReport{State: cluster.StateOffline, Ineligible: "its unit is masked",
		Since: fx.view.Wall})
	if got := fx.advance(t, 30*time.Second); len(got) > 0 {
		t.Errorf("during a patch: %q", got)
	}
	want := "tomcat cannot be started on n2, so that node cannot take group web: its unit is masked"
	if got := strings.Join(fx.advance(t, 31*time.Second), "; "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// settle decides and applies the commands three times, and returns the new events.
func (fx *fixture) settle() []cluster.Event {
	before := len(fx.state.Events)
	for range 3 {
		for _, c := range fx.decide().Commands {
			fx.state, _ = fx.state.Apply(c)
		}
	}
	return fx.state.Events[before:]
}

func TestStandbyAlertIsResolvedAfterMove(t *testing.T) {
	for _, owners := range [][]string{{"n2"}, {"n2", "n3"}, {"n3"}} {
		fx := newStandbyFixture(t)
		ends := func() (n int) {
			for _, e := range fx.settle() {
				if e.Group == "web" && e.Node == "n2" && e.Reason.Cause == cluster.CauseReady {
					n++
				}
			}
			return n
		}
		fx.reportStandby(false, deadStandby)
		fx.settle()
		for epoch, to := range owners {
			c := cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: uint64(epoch) + 1}, At: fx.view.Wall}
			fx.state = clustertest.Apply(t, fx.state, c)
			c.Command = cluster.ConfirmRelease{Group: "web", Epoch: c.Epoch(), To: to}
			fx.state = clustertest.Apply(t, fx.state, c)
		}
		fx.reportStandby(false, deadStandby)
		if ends() != 0 {
			t.Errorf("moved to %v: it ends too early", owners)
		}
		fx.reportStandby(true, healthyStandby)
		if n := ends(); n != 1 {
			t.Errorf("moved to %v: %d ends", owners, n)
		}
	}
}

// An administrator who works on one Tomcat needs to know when the last other one fails.
func TestNodeMaintenanceDoesNotMuteActiveActiveOutage(t *testing.T) {
	for scope, silent := range map[cluster.Scope]bool{{Node: "n1"}: false, {Node: "n2"}: false, {Group: "web"}: true} {
		fx := newStandbyFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) {
			g.Resources = g.Resources[:1]
			g.Resources[0].RestartAction = cluster.RestartOnly
		})
		fx.setPossibleOwners("n1", "n2")
		fx.state.Maintenance = cluster.Maintenances{{Scope: scope}}
		fx.report("n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
			"tomcat": {State: cluster.StateOffline, Down: true}}})
		fx.settle()
		fx.reportStandby(false, deadStandby)
		fx.settle()
		if u, open := fx.state.OpenIncidents()["web"]; !open || u.InMaintenance != silent {
			t.Errorf("maintenance of %s: %+v", scope, u)
		}
		// The owner reports its own outage only now.
		owner := fx.view.Nodes["n1"]
		owner.Report.Steps = []cluster.Step{{Group: "web", Resource: "tomcat", Kind: cluster.StepDown}}
		fx.view.Nodes["n1"], fx.state.Events = owner, nil
		fx.settle()
		if u, open := fx.state.OpenIncidents()["web"]; !open || u.InMaintenance != silent || len(fx.settle()) > 0 {
			t.Errorf("maintenance of %s, and the other one died first: %+v", scope, u)
		}
	}
}

// A standby that has failed already must still raise the critical alert when an exclusive service appears there.
func TestFailedStandbyThatBecomesBlockedIsRecordedAgain(t *testing.T) {
	fx := newStandbyFixture(t)
	fx.reportStandby(false, deadStandby)
	fx.advance(t, time.Second)
	fx.report("n2", cluster.GroupReport{Blocked: obstacle("job", "process 7 runs"),
		Resources: map[string]cluster.ResourceReport{"tomcat": deadStandby}})
	fx.advance(t, time.Second)
	if last := fx.state.Events[len(fx.state.Events)-1]; last.Reason.Cause != cluster.CauseStandbyBlocked {
		t.Errorf("the latest event is %+v, want cause %q", last.Reason, cluster.CauseStandbyBlocked)
	}
	if again := fx.advance(t, time.Second); len(again) > 0 {
		t.Errorf("recorded again: %q", again)
	}
}
