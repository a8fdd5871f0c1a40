package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// listSteps lists the moves in the history as FROM>TO, and the restarts of the owner as its name.
func listSteps(s cluster.State) string {
	var steps []string
	for _, e := range s.Events {
		switch cluster.CommandKind(e.Kind) {
		case cluster.CmdRelease, cluster.CmdTakeover:
			steps = append(steps, e.From+">"+e.To)
		case cluster.CmdRestart:
			if e.Reason.Cause != cluster.CauseStandby {
				steps = append(steps, e.Node)
			}
		}
	}
	return strings.Join(steps, " ")
}

// An unreachable group moves only on the evidence that cluster.Verification.JustifiesMoveTo demands.
func TestGuessForUnreachableGroup(t *testing.T) {
	for name, c := range map[string]struct {
		observer cluster.Role
		standby  cluster.OutsideResult // the observer's result for the own address of n2
		want     bool
	}{
		"a member confirms":               {cluster.RoleMember, "", true},
		"the standby is unreachable too":  {cluster.RoleMember, cluster.OutsideFailed, false},
		"a witness alone":                 {cluster.RoleWitness, "", false},
		"the witness reaches the standby": {cluster.RoleWitness, cluster.OutsidePassed, true},
	} {
		fx := newIncidentFixture(t)
		fx.editNode("n3", func(n *cluster.NodeState) { n.Role = c.observer })
		fx.observe("n3", "", cluster.OutsideFailed)
		fx.editNodeReport("n3", func(r *cluster.Report) {
			r.Outside["web"] = append(r.Outside["web"], cluster.Observation{Node: "n2", Result: c.standby})
		})
		fx.setTimer(timerFailing, time.Minute)
		moves := slices.ContainsFunc(Decide(fx.state.Policy, fx.state, fx.view, fx.now).Commands, func(p cluster.Proposal) bool {
			return p.Reason.Cause == cluster.CauseFailing
		})
		if moves != c.want {
			t.Errorf("%s: the group moves: %v", name, moves)
		}
	}
}

func (fx *incidentFixture) releasesGroup() bool {
	return slices.ContainsFunc(Decide(fx.state.Policy, fx.state, fx.view, fx.now).Commands, func(p cluster.Proposal) bool {
		return p.Kind() == cluster.CmdRelease
	})
}

// A verify_url may need the database although the probes do not.
func TestErrorsFromOutsideGetTheFailingTimeout(t *testing.T) {
	for outage, want := range map[time.Duration]bool{2 * time.Minute: false, 5 * time.Minute: true} {
		fx := newIncidentFixture(t)
		fx.observe("n2", "", cluster.OutsideFailed)
		fx.editNodeReport("n2", func(r *cluster.Report) { r.Outside["web"][0].WrongResponse = true })
		fx.setTimer(timerFailing, outage)
		if moves := fx.releasesGroup(); moves != want {
			t.Errorf("after %s, the group moves: %v", outage, moves)
		}
	}
}

// A firewall that blocks only the witness must not end the sessions every hour.
func TestGuessIsNotRepeatedWhileAnotherNodeReachesTheGroup(t *testing.T) {
	for result, want := range map[cluster.OutsideResult]bool{cluster.OutsidePassed: false, cluster.OutsideFailed: true} {
		fx := newIncidentFixture(t)
		fx.editNode("n3", func(n *cluster.NodeState) { n.Role = cluster.RoleWitness })
		fx.observe("n2", "", result)
		fx.observe("n3", "", cluster.OutsideFailed)
		fx.editNodeReport("n3", func(r *cluster.Report) {
			r.Outside["web"] = append(r.Outside["web"], cluster.Observation{Node: "n2", Connects: true})
		})
		fx.editGroup(func(gs *cluster.GroupState) {
			gs.Recovery = cluster.Recovery{Guesses: 1, StepAt: fx.view.Wall.Add(-2 * time.Hour)}
		})
		fx.setTimer(timerFailing, 2*time.Hour)
		if moves := fx.releasesGroup(); moves != want {
			t.Errorf("the check of the standby has %s, and the group moves: %v", result, moves)
		}
	}
}

// The agent of the standby restarts during a database outage, so its probes have no result for a moment.
func TestGuessWaitsForTheProbesOfAHotStandby(t *testing.T) {
	for health, want := range map[cluster.Health]bool{cluster.HealthUnknown: false, cluster.HealthHealthy: true} {
		fx := newIncidentFixture(t)
		fx.setService("n1", erroringResource)
		fx.report("n2", cluster.GroupReport{Ready: health.Works(), Resources: map[string]cluster.ResourceReport{
			"tomcat": {State: cluster.StateOnline, Health: health}}})
		fx.setTimer(timerFailing, 90*time.Second)
		if moves := fx.releasesGroup(); moves != want {
			t.Errorf("the standby is %s, and the group moves: %v", health, moves)
		}
	}
}

// The check of a standby from outside may be wrong, so it must not keep a group on an owner that cannot run it.
func TestWitnessCannotPreventFailoverFromBrokenOwner(t *testing.T) {
	for fault, want := range map[*cluster.ResourceReport]bool{&restartingResource: false, &exhaustedResource: true, &ineligibleResource: true} {
		fx := newIncidentFixture(t)
		fx.editNode("n3", func(n *cluster.NodeState) { n.Role = cluster.RoleWitness })
		fx.observe("n3", "", cluster.OutsidePassed)
		fx.editNodeReport("n3", func(r *cluster.Report) {
			r.Outside["web"] = append(r.Outside["web"], cluster.Observation{Node: "n2", Result: cluster.OutsideFailed})
		})
		fx.reportFault(*fault)
		if moves := fx.releasesGroup(); moves != want {
			t.Errorf("with the fault %q, the group moves: %v", fault.Restart, moves)
		}
	}
}

func TestStepsForAFailingService(t *testing.T) {
	const (
		cold         = "group web preferred=n1; resource web app"
		hot          = "group web hot preferred=n1; resource web app every-node on-failure=failover-first"
		ownerFails   = "errors n1 web app on; "
		databaseDown = "errors n1 web app on; errors n2 web app on; "
		databaseUp   = "errors n1 web app off; errors n2 web app off; "
	)
	for name, c := range map[string]struct{ group, play, moves string }{
		"short database outages":                         {cold, databaseDown + "wait 4m; " + databaseUp + "wait 10s; " + databaseDown + "wait 4m", ""},
		"only the owner fails":                           {cold, ownerFails + "wait 50m", "n1>n2"},
		"guesses after 5, 10, 20 and 40 minutes":         {cold, databaseDown + "wait 50m; " + databaseUp + "wait 50m", "n1>n2 n2>n1 n1>n2 n2>n1"},
		"six guesses in three hours":                     {cold, databaseDown + "wait 1h; wait 2h", "n1>n2 n2>n1 n1>n2 n2>n1 n1>n2 n2>n1"},
		"no start on the standby":                        {cold, databaseDown + "broken n2 web app; wait 9m", "n1>n2 n2>n1"},
		"each of three nodes is tried":                   {"nodes n3; " + cold, databaseDown + "errors n3 web app on; wait 9m", "n1>n2 n2>n3"},
		"one guess if retries are off":                   {"group web preferred=n1 retry=0s; resource web app", databaseDown + "wait 70m", "n1>n2"},
		"another attempt after a reboot":                 {cold, databaseDown + "wait 6m; power n1 off; wait 1m; power n1 on; wait 2m", "n1>n2 n2>n1"},
		"no other attempt after a reboot of the witness": {cold, databaseDown + "wait 6m; power w off; wait 1m; power w on; wait 2m", "n1>n2"},
		"no other attempt after a pause":                 {cold, databaseDown + "wait 6m; cut n1; wait 1m; repair n1; wait 2m", "n1>n2"},
		"a new outage has no backoff": {cold,
			databaseDown + "wait 11m; " + databaseUp + "wait 2m; " + ownerFails + "wait 6m", "n1>n2 n2>n1 n1>n2"},
		"a brief recovery does not end the outage": {cold,
			databaseDown + "wait 11m; " + databaseUp + "wait 30s; " + databaseDown + "wait 7m", "n1>n2 n2>n1"},
		"new leaders neither forget nor repeat":  {cold, databaseDown + "wait 6m; leader n2; wait 5m; leader n1; wait 8m", "n1>n2 n2>n1"},
		"an election restarts the delay":         {cold, ownerFails + "wait 4m; leader n2; wait 4m", ""},
		"a step of the wall clock":               {cold, ownerFails + "wait 10s; clock 2h; wait 4m", ""},
		"maintenance mode":                       {cold, ownerFails + "maintenance on group:web; wait 20m; maintenance off group:web; wait 4m", ""},
		"turned off":                             {"group web preferred=n1 failing=0s; resource web app", ownerFails + "wait 20m", ""},
		"a failback does not undo a guess":       {"group web preferred=n1 failback; resource web app", databaseDown + "wait 38m", "n1>n2 n2>n1 n1>n2"},
		"the hot standby fails too":              {hot, databaseDown + "wait 29m", ""},
		"the hot standby fails too, and reboots": {hot, databaseDown + "wait 1m; power n2 off; leader n1; wait 28m", ""},
		"the wait for a shared cause ends":       {hot, databaseDown + "wait 34m", "n1"},
		"broken standby, and the owner comes back": {cold,
			"errors n2 web app on; power n1 off; wait 20s; power n1 on; wait 70s", "n1>n2 n2>n1"},
		"a switchover is undone once":             {cold, "errors n2 web app on; move web n2; wait 1m; wait 20m", "n1>n2 n2>n1"},
		"a switchover that changes nothing stays": {cold, databaseDown + "wait 1m; move web n2; wait 4m", "n1>n2"},
		"a restart comes before a doubtful standby": {cold,
			"errors n2 web app on; move web n2; wait 3m; " + ownerFails + "wait 11m", "n1>n2 n2>n1 n1 n1>n2"},
		"a warm-up of 40 seconds":       {cold, "errors n2 web app on; move web n2; wait 40s; errors n2 web app off; wait 5m", "n1>n2"},
		"the clock is set back":         {hot, databaseDown + "wait 6m; clock -10m; wait 10m", ""},
		"one check passes now and then": {cold, ownerFails + "wait 4m; unhealthy n1 web app recovering; wait 5s; " + ownerFails + "wait 1m", "n1>n2"},
		"the standby fails one check now and then": {hot, databaseDown + "wait 1m; " +
			strings.Repeat("errors n2 web app off; wait 24s; unhealthy n2 web app suspect; wait 1s; ", 3), "n1>n2"},
		"a drain backs off": {hot, "drain n1; wait 1m; " +
			strings.Repeat("errors n2 web app on; wait 5s; errors n2 web app off; wait 5s; ", 5), "n1>n2 n2>n1 n1>n2 n2>n1 n1>n2 n2>n1"},
		"an old trial is not undone": {cold, "errors n2 web app on; drain n1; run 2s; maintenance on; wait 1h; maintenance off; wait 4m", "n1>n2"},
		"a hot proxy is restarted beside a cold service": {
			"group web hot preferred=n1; resource web app; resource web proxy every-node on-failure=failover-first",
			"wait 1m; fail n1 web proxy; wait 1m", ""},
		"a proxy fails because of maintenance": {"group web preferred=n1; resource web proxy after=app; resource web app",
			"maintenance on resource:web/app; errors n1 web proxy on; " + ownerFails + "wait 6m", ""},
		"a switchover during a start is undone": {cold, "broken n2 web app; fail n1 web app; run 600ms; move web n2; run 900ms", "n1>n2 n2>n1"},
		"no other node":                         {cold, "power n2 off; " + ownerFails + "wait 15m", "n1 n1"},
		"a standby after a restart":             {cold, "unfit n2 web app masked; " + ownerFails + "wait 7m; unfit n2 web app; wait 1m", "n1 n1>n2"},
		"the standby is in maintenance mode":    {cold, "maintenance on node:n2; " + ownerFails + "wait 9m", "n1"},
		"restart_action restart":                {cold + " on-failure=restart", "pause n1; " + ownerFails + "wait 9m", "n1"},
		"restart_action none":                   {cold + " on-failure=none", ownerFails + "wait 20m", ""},
		"failover_threshold 0":                  {"group web preferred=n1 threshold=0; resource web app", ownerFails + "wait 9m", "n1"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFakeCluster(t)
			script := "nodes n1 n2 w:witness; " + c.group + "; resource web ip address after=app; config; run 2s; " + c.play
			w.play(strings.ReplaceAll(script, ";", "\n"))
			if moves := listSteps(w.state); moves != c.moves {
				t.Errorf("the moves are %q, want %q\n%s", moves, c.moves, strings.Join(w.out, "\n"))
			}
			if gs := w.state.Groups["web"]; c.moves != "" && !strings.HasSuffix(c.moves, gs.Owner) {
				t.Errorf("the group is on %s after the moves %q", gs.Owner, c.moves)
			}
		})
	}
}

// A firewall blocks the owner of a cold group until a guess moves the group.
func TestReportsAfterGuess(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) {
		g.Standby, g.Resources[0].RunOn = cluster.StandbyCold, cluster.RunOnOwner
	})
	fx.report("n2", cluster.GroupReport{Ready: true})
	fx.applyRecords(t)
	fx.observe("n2", "", cluster.OutsideFailed)
	fx.editNodeReport("n2", func(r *cluster.Report) { r.Outside["web"][0].FailedAfter = 20 })
	fx.run(time.Minute)
	fx.setTimer(timerFailing, time.Minute)
	release := fx.decide().Commands[0]
	fx.state = clustertest.Apply(t, fx.state, release)
	fx.applyRecords(t)
	release.Command = cluster.ConfirmRelease{Group: "web", Epoch: fx.state.Groups["web"].Epoch, To: "n2"}
	fx.state = clustertest.Apply(t, fx.state, release)

	fx.report("n1", cluster.GroupReport{Ready: true, Fingerprint: "a"})
	fx.setService("n2", startingResource)
	fx.measure(0, -1, cluster.Outage{AfterMove: true})
	fx.run(40 * time.Second)
	if sent := notifications(fx.state); strings.Contains(sent, " -") {
		t.Errorf("a recovery is reported while the service starts: %s", sent)
	}
	down, _ := fx.state.Incidents.Latest(groupKey(catalog.GroupDown, "web"))
	if down.Cause.Code != catalog.CauseStartAfterAttempt {
		t.Errorf("the new owner is down because %s", down.Cause)
	}

	fx.setService("n2", upResource)
	fx.measure(40, 0, cluster.Outage{AfterMove: true})
	fx.observe("n3", "", cluster.OutsidePassed)
	fx.run(3 * time.Minute)
	var downtime time.Duration
	for _, in := range fx.state.Incidents.Recent {
		if fx.state.Incidents.IsOutage(in) {
			downtime += in.Downtime.Total(fx.view.Wall)
		}
	}
	if downtime != 2*time.Minute {
		t.Errorf("the downtime is %s", downtime)
	}

	fx.applyRecords(t)
	fx.report("n1", cluster.GroupReport{Ready: true, Fingerprint: "b"}) // A deployment does not repair a firewall.
	fx.applyRecords(t)
	if why, sent := fx.whyNotReady("n1"), notifications(fx.state); why != catalog.NodeWasUnreachable || !strings.HasSuffix(sent, "+standby-failed") {
		t.Errorf("n1 is not ready because of %q, and the notifications are %s", why, sent)
	}
	fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{Command: cluster.ClearFailure{Group: "web", Node: "n1"}})
	fx.run(time.Minute)
	if why := fx.whyNotReady("n1"); why != "" || fx.active() != "" {
		t.Errorf("after clear-failure: %q, %q", why, fx.active())
	}
}

func TestNoteWhenGuessIsOff(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.FailingTimeout = 0 })
	fx.observe("n2", "", cluster.OutsideFailed)
	if notes := fx.decide().Notes; len(notes) != 1 || notes[0].Message.Code != catalog.WaitTurnedOff {
		t.Errorf("notes: %v", notes)
	}
}

// brokenApp is a service in which the application with one probe fails while another one works.
func brokenApp(probe string) cluster.ResourceReport {
	return cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthImpaired, Symptom: cluster.SymptomErrors,
		FailedProbes: []string{probe}, HasWorked: true}
}

func redeploying(r cluster.ResourceReport, application string) cluster.ResourceReport {
	r.Redeploying = application
	return r
}

func TestStepsOfAHotPair(t *testing.T) {
	type moment struct {
		after          time.Duration
		owner, standby cluster.ResourceReport
		want           string
	}
	const s, m = time.Second, time.Minute
	up, errs, starting := upResource, erroringResource, startingResource
	stopped := cluster.ResourceReport{State: cluster.StateOffline, StoppedManually: true}
	busy := slowResource
	busy.FailedProbes = []string{"http"}
	for name, c := range map[string]struct {
		action  cluster.RestartAction
		moments []moment
	}{
		"the standby is restarted, and takes over after recovery_wait": {cluster.RestartFailoverFirst, []moment{
			{0, errs, errs, ""}, {2 * m, errs, errs, "restart n2"}, {s, errs, errs, ""}, {20 * s, errs, starting, ""},
			{40 * s, errs, up, ""}, {29 * s, errs, up, ""}, {s, errs, up, "release n2"}}},
		"the owner recovers shortly after the standby, and later fails alone": {cluster.RestartFailoverFirst, []moment{
			{0, errs, errs, ""}, {s, errs, up, ""}, {20 * s, up, up, ""}, {10 * s, errs, up, "release n2"}}},
		"a hung owner gets no recovery_wait": {cluster.RestartFailoverFirst, []moment{
			{0, errs, errs, ""}, {s, hungResource, errs, ""}, {s, hungResource, up, "release n2"}}},
		"each redeployment gets pending_timeout": {cluster.RestartFailoverFirst, []moment{
			{0, redeploying(errs, "a"), up, ""}, {179 * s, redeploying(hungResource, "a"), up, ""}, {s, redeploying(up, "a"), up, ""},
			{s, redeploying(errs, "a"), up, ""}, {179 * s, redeploying(errs, "a"), up, ""}}},
		"forged redeployments do not extend pending_timeout": {cluster.RestartFailoverFirst, []moment{
			{0, redeploying(errs, "a"), up, ""}, {179 * s, redeploying(errs, "b"), up, ""}, {s, redeploying(errs, "c"), up, "release n2"}}},
		"a failed redeployment fails over": {cluster.RestartFailoverFirst, []moment{
			{0, redeploying(errs, "a"), up, ""}, {s, errs, up, "release n2"}}},
		"a redeployment does not excuse an exit": {cluster.RestartFailoverFirst, []moment{
			{0, redeploying(restartingResource, "a"), up, "release n2"}}},
		"a slow owner stays": {cluster.RestartFailoverFirst, []moment{{0, slowResource, up, ""}, {time.Hour, slowResource, up, ""}}},
		"a busy owner stays, although its probe times out": {cluster.RestartFailoverFirst, []moment{
			{0, busy, up, ""}, {time.Hour, busy, up, ""}, {s, hungResource, up, "release n2"}}},
		"one broken application is not exchanged for another": {cluster.RestartFailoverFirst, []moment{
			{0, brokenApp("a"), brokenApp("b"), ""}, {s, brokenApp("a"), up, "release n2"}}},
		"a standby that responds is better than an owner that has exited": {cluster.RestartFailoverFirst, []moment{
			{0, restartingResource, errs, "release n2"}}},
		"an owner without a running standby is restarted after failing_timeout": {cluster.RestartFailoverFirst, []moment{
			{0, errs, stopped, ""}, {299 * s, errs, stopped, ""}, {s, errs, stopped, "restart n1"}}},
		"a stopped standby is started for a dead owner": {cluster.RestartFailoverFirst, []moment{
			{0, restartingResource, stopped, ""}, {59 * s, starting, stopped, ""}, {s, restartingResource, stopped, "restart n2"}}},
		"nothing is started after an administrator has stopped both": {cluster.RestartFailoverFirst, []moment{
			{0, restartingResource, stopped, ""}, {s, stopped, stopped, ""}, {time.Hour, stopped, stopped, ""}}},
		"the nodes are restarted one at a time": {cluster.RestartOnly, []moment{
			{0, errs, errs, ""}, {29 * m, errs, errs, "restart n2"}, {2 * m, errs, starting, ""}, {s, errs, up, ""},
			{30 * s, errs, up, "restart n1"}}},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newIncidentFixture(t)
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].RestartAction = c.action })
			for i, moment := range c.moments {
				fx.now, fx.view.Wall = fx.now.Add(moment.after), fx.view.Wall.Add(moment.after)
				for node := range fx.view.Nodes {
					fx.setSilent(node, 0)
				}
				for node, r := range map[string]cluster.ResourceReport{"n1": moment.owner, "n2": moment.standby} {
					fx.setService(node, r)
					if r.StoppedManually {
						fx.editReport(node, func(r *cluster.GroupReport) { r.StoppedManually = "tomcat" })
					}
				}

				d, got := fx.decide(), ""
				fx.view.Timers = d.Timers
				for _, p := range d.Commands {
					fx.state = clustertest.Apply(t, fx.state, p)
					if p.Kind() == cluster.CmdRestart || p.Kind() == cluster.CmdRelease {
						got += string(p.Kind()) + " " + p.Node()
					}
				}
				if got != moment.want {
					t.Fatalf("moment %d: decided %q, want %q", i+1, got, moment.want)
				}
			}
		})
	}
}

// Each move would restart the working service, which takes Tomcat a minute.
func TestOnlineAlternativePreventsRepeatedFailover(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2
group web preferred=n1
resource web a exclusive
resource web b exclusive
resource web ip address either=a,b
config
run 1s
broken n1 web b
broken n2 web b
fail n1 web b
run 5m`)
	if epoch := w.state.Groups["web"].Epoch; epoch != 2 {
		t.Errorf("%d owners:\n%.3000s", epoch, strings.Join(w.out, "\n"))
	}
}

func TestFailoverBudget(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	at := func(hours ...int) (all []time.Time) {
		for _, h := range hours {
			all = append(all, now.Add(time.Duration(h)*time.Hour))
		}
		return all
	}
	members := map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember},
		"n3": {Role: cluster.RoleMember}, "w": {Role: cluster.RoleWitness}}
	for name, c := range map[string]struct {
		threshold int
		failovers []time.Time
		want      FailoverBudget
	}{
		"nothing was used":      {-1, nil, FailoverBudget{Limit: 2}},
		"one is too old":        {-1, at(-7, -5, -1), FailoverBudget{Used: 2, Limit: 2, Until: now.Add(time.Hour)}},
		"a clock was ahead":     {3, at(4), FailoverBudget{Limit: 3}},
		"the group never moves": {0, at(-1), FailoverBudget{Used: 1, Until: now.Add(5 * time.Hour)}},
	} {
		g := cluster.GroupPolicy{Name: "web", FailoverThreshold: c.threshold, FailoverPeriod: 6 * time.Hour}
		s := cluster.State{Nodes: members,
			Groups: map[string]cluster.GroupState{"web": {Failovers: c.failovers}}}
		if got := FailoverBudgetAt(s, g, now); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// A database that is starting may accept one connection of the standby, and none of the owner.
func TestMoveForADependencyNeedsFreshResults(t *testing.T) {
	for standbyReaches, want := range map[bool]string{false: "", true: "release n2 epoch 1 by failover"} {
		fx := newFixture(t)
		fx.ownedByN1()
		lost, began := []string{"db1:5432"}, fx.view.Wall.Add(-20*time.Second)
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].ExternalDependencies = lost })
		fx.editGroup(func(g *cluster.GroupState) {
			g.Recovery = cluster.Recovery{Since: began, DependencyCheck: began, Unreachable: lost}
		})
		fx.view.Timers = map[Timer]time.Time{{condition: timerCutOff, group: "web", node: "n2", epoch: 1}: fx.now.Add(-dependencyDelay)}
		check := func(standbyLacks []string) string {
			at := fx.state.Groups["web"].Recovery.DependencyCheck
			fx.report("n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": erroringResource},
				Dependencies: cluster.DependencyReport{Check: at, Unreachable: lost}})
			fx.report("n2", cluster.GroupReport{Dependencies: cluster.DependencyReport{Check: at, Unreachable: standbyLacks}})
			return formatCommands(fx.decide())
		}

		if got := check(nil); got != "" {
			t.Fatalf("decided %q on an old result", got)
		}
		fx.applyRecords(t)
		standbyLacks := lost
		if standbyReaches {
			standbyLacks = nil
		}
		if got := check(standbyLacks); got != want {
			t.Errorf("the standby lacks %v: decided %q, want %q", standbyLacks, got, want)
		}
	}
}

// The port of the dependency may be mistyped, and the standby intact.
func TestDeadServiceWaitsOnlyBrieflyForADependency(t *testing.T) {
	for age, want := range map[time.Duration]string{time.Minute: "", 2 * time.Minute: "release n2 epoch 1 (counted) by failover"} {
		fx := newFixture(t)
		fx.ownedByN1()
		lost := cluster.DependencyReport{Check: fx.view.Wall, Unreachable: []string{"db1:5433"}}
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].ExternalDependencies = lost.Unreachable })
		fx.editGroup(func(g *cluster.GroupState) { g.Recovery.Since = fx.view.Wall.Add(-age) })
		fx.report("n2", cluster.GroupReport{Dependencies: lost})
		fx.report("n1", cluster.GroupReport{Dependencies: lost, Resources: map[string]cluster.ResourceReport{
			"tomcat": {State: cluster.StateFailed, Symptom: cluster.SymptomNotDeployed, Restart: cluster.RestartExhausted}}})
		if got := formatCommands(fx.decide()); got != want {
			t.Errorf("after %s: decided %q, want %q", age, got, want)
		}
	}
}

func TestSilentFileServerIsAwaitedUnlessStandbyReachesIt(t *testing.T) {
	for _, runOn := range []cluster.RunOn{cluster.RunOnOwner, cluster.RunOnEveryNode} {
		for standbyReaches, want := range map[bool]string{false: "", true: "release n2 epoch 1 by failover"} {
			fx := newFixture(t)
			fx.ownedByN1()
			lost := cluster.DependencyReport{Check: fx.view.Wall, Unreachable: []string{"/srv/uploads"}}
			fx.editPolicy(func(g *cluster.GroupPolicy) {
				g.SharedData, g.Resources[0].RunOn, g.PossibleOwners = lost.Unreachable, runOn, []string{"n1", "n2"}
			})
			fx.editGroup(func(g *cluster.GroupState) {
				g.Recovery = cluster.Recovery{Since: lost.Check.Add(-time.Hour), DependencyCheck: lost.Check, Unreachable: lost.Unreachable}
			})
			fx.view.Timers = map[Timer]time.Time{
				{condition: timerCutOff, group: "web", node: "n2", epoch: 1}:  fx.now.Add(-time.Hour),
				{condition: timerFailing, group: "web", node: "n1", epoch: 1}: fx.now.Add(-time.Hour),
			}
			fx.report("n1", cluster.GroupReport{Dependencies: lost, Resources: map[string]cluster.ResourceReport{"tomcat": erroringResource}})

			standby := cluster.GroupReport{Ready: true, Dependencies: lost}
			if runOn == cluster.RunOnEveryNode {
				standby.Resources = map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnline, Health: cluster.HealthHealthy}}
			}
			if standbyReaches {
				standby.Dependencies.Unreachable = nil
			}
			fx.report("n2", standby)
			if got := formatCommands(fx.decide()); got != want {
				t.Errorf("run_on %s, the standby reports %v: decided %q, want %q", runOn, standby.Dependencies, got, want)
			}

			// After a long absence of the server, the standby has only been the first to reconnect.
			fx.view.Timers[Timer{condition: timerCutOff, group: "web", node: "n2", epoch: 1}] = fx.now.Add(-time.Minute)
			if got := formatCommands(fx.decide()); got != "" {
				t.Errorf("run_on %s: decided %q before the owner could reconnect", runOn, got)
			}
		}
	}
}
