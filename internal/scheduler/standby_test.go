package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
)

// newStandbyFixture returns a hot group on n1 whose standbys n2 and n3 are ready.
func standbyScene(t *testing.T) *scene {
	sc := newScene(t)
	sc.ownedByN1()
	sc.hot("n2", "n3")
	sc.report("n1", cluster.GroupReport{Holding: true, Ready: true})
	return sc
}

func (sc *scene) standby(ready bool, r cluster.ResourceReport) {
	sc.report("n2", cluster.GroupReport{Ready: ready, Resources: map[string]cluster.ResourceReport{"tomcat": r}})
}

// advance advances the clock, decides, and applies and returns the events about standbys.
func (sc *scene) after(t *testing.T, d time.Duration) (told []string) {
	t.Helper()
	sc.now, sc.v.Wall = sc.now.Add(d), sc.v.Wall.Add(d)
	for n, v := range sc.v.Nodes {
		v.LastSeen = sc.now
		sc.v.Nodes[n] = v
	}
	for _, c := range sc.decide().Commands {
		if c.Reason.Rule == cluster.RuleStandby {
			sc.s = clustertest.Apply(t, sc.s, c)
			told = append(told, c.Reason.Text)
			if _, res := sc.s.Apply(c); !res.Stale {
				t.Errorf("%q is recorded twice", c.Reason.Text)
			}
		}
	}
	return told
}

var (
	wellStandby = cluster.ResourceReport{State: cluster.StateOnline, Health: "healthy"}
	deadStandby = cluster.ResourceReport{State: cluster.StateFailed, Detail: "exit code 1"}
)

func TestAStandbyThatFailsAndReturnsIsInTheHistory(t *testing.T) {
	sc := standbyScene(t)
	for _, c := range []struct {
		name   string
		ready  bool
		report cluster.ResourceReport
		want   string
	}{
		{"well", true, wellStandby, ""},
		{"dead", false, deadStandby, "tomcat has failed on n2, so that node cannot take group web: exit code 1"},
		{"dead still", false, deadStandby, ""},
		{"starting again", false, cluster.ResourceReport{State: cluster.StateOnlinePending}, ""},
		{"ready", true, wellStandby, "n2 is ready again to take group web, after 3s"},
		{"ready still", true, wellStandby, ""},
	} {
		sc.standby(c.ready, c.report)
		if got := strings.Join(sc.after(t, time.Second), "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWhatIsNoFailureOfAStandby(t *testing.T) {
	for name, set := range map[string]func(sc *scene){
		"its first start": func(sc *scene) {
			sc.standby(false,
				cluster.ResourceReport{State: cluster.StateOnlinePending})
		},
		"stopped by hand": func(sc *scene) {
			sc.standby(false,
				cluster.ResourceReport{State: cluster.StateOffline})
		},
		"a node that is not up":  func(sc *scene) { sc.standby(false, deadStandby); sc.silent("n2", time.Minute) },
		"a node that cannot own": func(sc *scene) { sc.standby(false, deadStandby); sc.possible("n1", "n3") },
		"a node that has just come back": func(sc *scene) {
			sc.standby(false, deadStandby)
			for _, lost := range []bool{true, false} {
				sc.s = clustertest.Apply(t, sc.s, cluster.Proposal{
					Command: cluster.SetNodeLost{Node: "n2", Lost: lost},
					At:      sc.v.Wall,
				})
			}
		},
		"a node whose return is not in the history yet": func(sc *scene) {
			sc.standby(false, deadStandby)
			sc.node("n2", func(n *cluster.NodeState) { n.Lost = true })
		},
		"a group that is offline": func(sc *scene) { sc.standby(false, deadStandby); sc.state(offlineGroup) },
		"the owner's own failure, which is told with the move": func(sc *scene) {
			sc.standby(false, deadStandby)
			for epoch, to := range []string{"n2", "n3"} {
				c := cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: uint64(epoch) + 1}, At: sc.v.Wall}
				sc.s = clustertest.Apply(t, sc.s, c)
				c.Command = cluster.ConfirmRelease{Group: "web", Epoch: c.Epoch(), To: to}
				sc.s = clustertest.Apply(t, sc.s, c)
			}
		},
	} {
		sc := standbyScene(t)
		set(sc)
		for _, c := range sc.decide().Commands {
			if c.Reason.Rule == cluster.RuleStandby {
				t.Errorf("%s: %s", name, c.Reason.Text)
			}
		}
	}
}

func offlineGroup(g *cluster.GroupState) { g.Offline = true }

func (sc *scene) possible(nodes ...string) {
	sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = nodes })
}

// A standby that fails every ten seconds for six hours must not flood the event log, and the last event must
// be accurate.
func TestAFlappingStandbyIsSummedUp(t *testing.T) {
	sc := standbyScene(t)
	var told []string
	for i := range 6 * 360 {
		dead := deadStandby
		dead.Restarts = min(i, 90)
		sc.standby(false, dead)
		told = append(told, sc.after(t, 2*time.Second)...)
		sc.standby(true, wellStandby)
		told = append(told, sc.after(t, 8*time.Second)...)
	}
	if len(told) < 4 || len(told) > 30 || !strings.Contains(strings.Join(told, "\n"), "restarted 90 times lately") {
		t.Errorf("%d events:\n%s", len(told), strings.Join(told, "\n"))
	}
	told = append(told, sc.after(t, cluster.MaxStandbyEventDelay)...)
	if last := told[len(told)-1]; !strings.Contains(last, "ready again") {
		t.Errorf("the history ends with %q", last)
	}
}

// A group without owner-only resources is restarted where it fails.
func TestAGroupThatRunsEverywhereNeverFailsOver(t *testing.T) {
	for name, trouble := range map[string]cluster.Fault{"dead": cluster.FaultFailing,
		"given up": cluster.FaultGivenUp, "hung": cluster.FaultUnhealthy} {
		sc := standbyScene(t)
		sc.group(func(g *cluster.GroupPolicy) {
			g.Resources = g.Resources[:1]
			g.Resources[0].RestartAction = cluster.RestartOnly
		})
		sc.trouble(trouble)
		for _, c := range sc.decide().Commands {
			if c.Kind() == cluster.CmdRelease || c.Kind() == cluster.CmdTakeover {
				t.Errorf("%s: it moves: %s", name, c.Reason.Text)
			}
		}
		sc.silent("n1", time.Minute)
		sc.v.Expired = map[string][]string{"n1": sc.s.Voters.Names}
		told := ""
		for _, c := range sc.decide().Commands {
			if c.Kind() == cluster.CmdTakeover && c.Reason.Everywhere {
				told = c.Reason.Text
			}
		}
		if want := "the lease of n1 has expired; the other nodes go on with group web"; told != want {
			t.Errorf("%s, and its node is lost: %q, want %q", name, told, want)
		}
	}
}

// Behind a load balancer all nodes handle requests, so alerts must not depend on which one is the owner.
func TestTheOwnerOfAGroupThatRunsEverywhereIsOneOfItsNodes(t *testing.T) {
	down := cluster.Step{Group: "web", Resource: "tomcat", Kind: cluster.StepDown, Why: "it hangs", For: time.Minute}
	serves := down
	serves.Kind = cluster.StepRecovered
	long, brief := deadStandby, wellStandby
	long.Down, brief.Down = true, true
	owner := func(sc *scene, r cluster.ResourceReport, steps ...cluster.Step) {
		sc.report("n1", cluster.GroupReport{Holding: true, Ready: r.IsUp(),
			Resources: map[string]cluster.ResourceReport{"tomcat": r}})
		v := sc.v.Nodes["n1"]
		v.Report.Steps = steps
		sc.v.Nodes["n1"] = v
	}
	others := func(sc *scene, r cluster.ResourceReport) {
		sc.standby(r.IsUp(), r)
		sc.report("n3", cluster.GroupReport{})
	}
	sc := standbyScene(t)
	sc.group(func(g *cluster.GroupPolicy) {
		g.Resources = g.Resources[:1]
		g.Resources[0].RestartAction = cluster.RestartOnly
	})
	owner(sc, deadStandby)
	if told := sc.after(t, 0); len(told) != 1 || !strings.Contains(told[0], "on n1; the other nodes go on") {
		t.Errorf("%q", told)
	}
	for _, c := range []struct {
		name string
		then func()
		down bool
	}{
		{"the others go on", func() { owner(sc, long, down) }, false},
		{"it runs for a moment", func() { owner(sc, brief) }, false},
		{"it fails again, and the history is full", func() { owner(sc, long); sc.s.Events = nil }, false},
		{"the others fail too", func() { others(sc, deadStandby) }, true},
		{"another one is back", func() { others(sc, wellStandby) }, false},
		{"and fails again", func() { others(sc, deadStandby) }, true},
		{"and is back again", func() { others(sc, wellStandby) }, false},
		{"and fails a third time", func() { others(sc, deadStandby) }, true},
		{"the owner is back", func() { owner(sc, wellStandby, serves) }, false},
		{"it has just failed, and tells that itself if it lasts", func() { owner(sc, deadStandby) }, false},
	} {
		c.then()
		sc.v.Wall = sc.v.Wall.Add(time.Second)
		for range 2 {
			for _, c := range sc.decide().Commands {
				sc.s, _ = sc.s.Apply(c)
			}
		}
		if _, down := sc.s.OpenIncidents()["web"]; down != c.down {
			t.Errorf("%s: an alarm is open: %v", c.name, down)
		}
	}
	owner(sc, long)
	if !slices.ContainsFunc(sc.decide().Commands, func(c cluster.Proposal) bool {
		event, _ := c.Command.(cluster.RecordEvent)
		return c.Reason.Cause == cluster.CauseDown && event.Resource == "tomcat"
	}) {
		t.Error("the alarm does not name the resource, so its maintenance would not silence it")
	}
}

// The owner stays healthy, which must not resolve the alert.
func TestABlockedStandbyIsNoTroubleOfTheGroup(t *testing.T) {
	sc := standbyScene(t)
	sc.standby(false, deadStandby) // An ordinary second failure would be rate-limited.
	sc.after(t, 0)
	sc.standby(true, wellStandby)
	sc.after(t, time.Second)
	sc.report("n2", cluster.GroupReport{Ready: true, Blocked: "ip: it stays"})
	v := sc.v.Nodes["n2"]
	v.Report.Steps = []cluster.Step{{Group: "web", Resource: "ip", Kind: cluster.StepBlocked, Why: "it stays"}}
	sc.v.Nodes["n2"] = v
	for _, rule := range []cluster.Rule{cluster.RuleEscalation, cluster.RuleStandby} {
		if !slices.ContainsFunc(sc.decide().Commands, func(c cluster.Proposal) bool {
			return c.Reason.Rule == rule && c.Reason.Cause == cluster.CauseStandbyBlocked
		}) {
			t.Errorf("%s: %+v", rule, sc.decide().Commands)
		}
	}
	if told := sc.after(t, 0); len(told) != 1 || !strings.Contains(told[0], "ip cannot be proven stopped on n2") {
		t.Errorf("%q", told)
	}
	sc.report("n2", cluster.GroupReport{Ready: true, Holding: true})
	if told := sc.after(t, time.Hour); len(told) > 0 {
		t.Errorf("while a new agent tries the stop again: %q", told)
	}
	sc.standby(true, wellStandby)
	if told := sc.after(t, time.Hour); len(told) != 1 || !strings.Contains(told[0], "n2 is ready again") {
		t.Errorf("%q", told)
	}
}

// An administrator may forget a stopped standby, which would otherwise go unnoticed until the owner fails.
func TestAStandbyThatStaysStoppedByHandIsInTheHistory(t *testing.T) {
	sc := standbyScene(t)
	sc.report("n2", cluster.GroupReport{StoppedManually: "tomcat",
		Resources: map[string]cluster.ResourceReport{"tomcat": {
			State: cluster.StateOffline, Since: sc.v.Wall, Detail: cluster.StoppedManuallyPrefix + "start it"}}})
	for _, c := range []struct {
		after time.Duration
		want  string
	}{
		{time.Minute / 2, ""},
		{time.Minute / 2, "tomcat was stopped by hand on n2, so that node cannot take group web: start it"},
		{time.Minute, ""},
	} {
		if got := strings.Join(sc.after(t, c.after), "; "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
	sc.standby(true, wellStandby)
	if got := strings.Join(sc.after(t, time.Second), "; "); got != "n2 is ready again to take group web, after 1m1s" {
		t.Errorf("it is back: %q", got)
	}
}

func TestAStandbyThatFailsInAMaintenanceIsToldAfterIt(t *testing.T) {
	for scope, spared := range map[cluster.Scope]bool{{Node: "n2"}: true, {Group: "web", Resource: "tomcat"}: true,
		{Group: "web", Resource: "vip"}: false} {
		sc := standbyScene(t)
		sc.s.Maintenance = cluster.Maintenances{{Scope: scope}}
		sc.standby(false, deadStandby)
		during := sc.after(t, time.Second)
		sc.s.Maintenance = nil
		after := sc.after(t, time.Second)
		if len(during)+len(after) != 1 || spared != (len(after) == 1) || sc.s.Events[len(sc.s.Events)-1].InMaintenance {
			t.Errorf("maintenance of %s: told %q during it, and %q after it", scope, during, after)
		}
	}
}

// The client network is unplugged, and the nodes communicate over a second network.
func TestAStandbyThatCannotHoldTheAddressIsInTheHistory(t *testing.T) {
	sc := standbyScene(t)
	for _, c := range []struct {
		report cluster.GroupReport
		want   string
	}{
		{cluster.GroupReport{Ineligible: "vip: in use by the owner", VIPInUse: true}, ""},
		{cluster.GroupReport{Ineligible: "vip: eth1 has no carrier"},
			"vip cannot be started on n2, so that node cannot take group web: eth1 has no carrier"},
		{cluster.GroupReport{}, "n2 is ready again to take group web, after 1s"},
	} {
		c.report.Ready = true
		sc.report("n2", c.report)
		if got := strings.Join(sc.after(t, time.Second), "; "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestANewAgentEndsNoAlarmBeforeItHasLooked(t *testing.T) {
	sc := standbyScene(t)
	sc.report("n2", cluster.GroupReport{Ready: true, Ineligible: "vip: no interface"})
	sc.after(t, time.Second)
	sc.standby(true, cluster.ResourceReport{State: cluster.StateInitializing})
	if told := sc.after(t, time.Second); len(told) > 0 {
		t.Errorf("%q", told)
	}
	sc.standby(true, wellStandby)
	if told := sc.after(t, time.Second); len(told) != 1 {
		t.Errorf("when it has: %q", told)
	}
}

// The unit was masked for a patch before a reboot, so it never starts and never fails.
func TestAHotStandbyThatCannotStartIsInTheHistory(t *testing.T) {
	sc := standbyScene(t)
	sc.standby(false, cluster.ResourceReport{State: cluster.StateOffline, Ineligible: "its unit is masked",
		Since: sc.v.Wall})
	if got := sc.after(t, 30*time.Second); len(got) > 0 {
		t.Errorf("during a patch: %q", got)
	}
	want := "tomcat cannot be started on n2, so that node cannot take group web: its unit is masked"
	if got := strings.Join(sc.after(t, 31*time.Second), "; "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// settle decides and applies the commands three times, and returns the new events.
func (sc *scene) settle() []cluster.Event {
	before := len(sc.s.Events)
	for range 3 {
		for _, c := range sc.decide().Commands {
			sc.s, _ = sc.s.Apply(c)
		}
	}
	return sc.s.Events[before:]
}

func TestTheAlarmAboutAStandbyEndsAlsoAfterAMove(t *testing.T) {
	for _, owners := range [][]string{{"n2"}, {"n2", "n3"}, {"n3"}} {
		sc := standbyScene(t)
		ends := func() (n int) {
			for _, e := range sc.settle() {
				if e.Group == "web" && e.Node == "n2" && e.Reason.Cause == cluster.CauseReady {
					n++
				}
			}
			return n
		}
		sc.standby(false, deadStandby)
		sc.settle()
		for epoch, to := range owners {
			c := cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: uint64(epoch) + 1}, At: sc.v.Wall}
			sc.s = clustertest.Apply(t, sc.s, c)
			c.Command = cluster.ConfirmRelease{Group: "web", Epoch: c.Epoch(), To: to}
			sc.s = clustertest.Apply(t, sc.s, c)
		}
		sc.standby(false, deadStandby)
		if ends() != 0 {
			t.Errorf("moved to %v: it ends too early", owners)
		}
		sc.standby(true, wellStandby)
		if n := ends(); n != 1 {
			t.Errorf("moved to %v: %d ends", owners, n)
		}
	}
}

// An administrator who works on one Tomcat needs to know when the last other one fails.
func TestTheMaintenanceOfOneNodeDoesNotSilenceTheOutageOfAll(t *testing.T) {
	for scope, silent := range map[cluster.Scope]bool{{Node: "n1"}: false, {Node: "n2"}: false, {Group: "web"}: true} {
		sc := standbyScene(t)
		sc.group(func(g *cluster.GroupPolicy) {
			g.Resources = g.Resources[:1]
			g.Resources[0].RestartAction = cluster.RestartOnly
		})
		sc.possible("n1", "n2")
		sc.s.Maintenance = cluster.Maintenances{{Scope: scope}}
		sc.report("n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
			"tomcat": {State: cluster.StateOffline, Down: true}}})
		sc.settle()
		sc.standby(false, deadStandby)
		sc.settle()
		if u, open := sc.s.OpenIncidents()["web"]; !open || u.InMaintenance != silent {
			t.Errorf("maintenance of %s: %+v", scope, u)
		}
		// The owner reports its own outage only now.
		owner := sc.v.Nodes["n1"]
		owner.Report.Steps = []cluster.Step{{Group: "web", Resource: "tomcat", Kind: cluster.StepDown}}
		sc.v.Nodes["n1"], sc.s.Events = owner, nil
		sc.settle()
		if u, open := sc.s.OpenIncidents()["web"]; !open || u.InMaintenance != silent || len(sc.settle()) > 0 {
			t.Errorf("maintenance of %s, and the other one died first: %+v", scope, u)
		}
	}
}

// A standby that has failed already must still raise the critical alert when an exclusive service appears there.
func TestFailedStandbyThatBecomesBlockedIsRecordedAgain(t *testing.T) {
	sc := standbyScene(t)
	sc.standby(false, deadStandby)
	sc.after(t, time.Second)
	sc.report("n2", cluster.GroupReport{Blocked: "job: process 7 runs",
		Resources: map[string]cluster.ResourceReport{"tomcat": deadStandby}})
	sc.after(t, time.Second)
	if last := sc.s.Events[len(sc.s.Events)-1]; last.Reason.Cause != cluster.CauseStandbyBlocked {
		t.Errorf("the latest event is %+v, want cause %q", last.Reason, cluster.CauseStandbyBlocked)
	}
	if again := sc.after(t, time.Second); len(again) > 0 {
		t.Errorf("recorded again: %q", again)
	}
}
