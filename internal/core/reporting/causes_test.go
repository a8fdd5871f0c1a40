package reporting

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/incident"
)

// newColdFixture returns a healthy cold group on n1, whose last start took 26 seconds.
func newColdFixture(t *testing.T) *incidentFixture {
	fx := newIncidentFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) {
		g.Standby, g.Resources[0].RunOn, g.Resources[0].FreezeTimeout = cluster.StandbyCold, cluster.RunOnOwner, 2*time.Minute
		g.Resources[0].RestartAction = cluster.RestartThenFailover
	})
	fx.setService("n2", stoppedResource)
	fx.editReport("n2", func(r *cluster.GroupReport) { r.Ready = true })
	fx.state.Seq++
	fx.state.Events = append(fx.state.Events, cluster.Event{Seq: fx.state.Seq, Kind: string(cluster.CmdAssign), Group: "web",
		To: "n1", Epoch: 1, Took: cluster.MoveDurations{Start: 26 * time.Second}})
	return fx
}

// loseOwner lets n2 take over from n1, and start the service for 20 seconds.
func (fx *incidentFixture) loseOwner() {
	fx.silent["n1"] = true
	fx.run(13 * time.Second)
	fx.move("n2", cluster.RuleNodeLost)
	fx.setService("n2", startingResource)
	fx.measure(0, -1, cluster.Outage{AfterMove: true})
	fx.run(20 * time.Second)
}

func (fx *incidentFixture) describeOutage() incident.Description {
	return fx.outage().Describe(fx.view.Wall, nil)
}

func TestOutageDoesNotBlameTheNodeThatTakesOver(t *testing.T) {
	fx := newColdFixture(t)
	fx.loseOwner()
	if d := fx.describeOutage(); d.CauseCode != catalog.CauseOwnerLost || d.Args["owner"] == "n2" {
		t.Errorf("got %+v", d)
	}
}

func TestLockWarningEndsWithTheFreeze(t *testing.T) {
	fx := newColdFixture(t)
	warns := func(in incident.Incident) bool {
		d := in.Describe(fx.view.Wall, nil)
		return strings.Contains(d.Cause+d.Remedy, "database locks")
	}
	failover := func() incident.Incident {
		in, _ := fx.state.Incidents.Latest(groupNodeKey(catalog.GroupFailedOver, "web", "n1"))
		return in
	}

	fx.loseOwner()
	if !warns(fx.outage()) {
		t.Error("the outage has no warning")
	}
	fx.setService("n2", upResource)
	fx.measure(20, 0, cluster.Outage{AfterMove: true})
	fx.run(20 * time.Second)
	if warns(fx.outage()) || !warns(failover()) {
		t.Errorf("only the failover should warn: %+v, %+v", fx.outage(), failover())
	}
	fx.run(2 * time.Minute)
	if warns(failover()) {
		t.Error("the warning outlasts freeze_timeout")
	}
}

func TestRollbackIsAdvisedOnlyForAChangedGroup(t *testing.T) {
	for changed, want := range map[string]bool{"web": true, "shop": false} {
		fx := newColdFixture(t)
		fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{At: fx.view.Wall, Command: cluster.ApplyConfig{
			BaseVersion: 1, Policy: new(fx.state.Policy), ChangedGroups: []string{changed}}})
		fx.setService("n1", failedResource)
		fx.run(5 * time.Second)
		if remedy := fx.describeOutage().Remedy; strings.Contains(remedy, "config rollback") != want {
			t.Errorf("after a change of %s: %s", changed, remedy)
		}
	}
}

func TestOutageNamesTheDatabaseFromStartToEnd(t *testing.T) {
	fx := newColdFixture(t)
	database := []string{"db1:5432"}
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].ExternalDependencies = database })
	fx.setService("n1", erroringResource)
	fx.measure(11, -1, cluster.Outage{Symptom: erroringResource})
	for _, step := range []func(*cluster.GroupState){
		func(*cluster.GroupState) {},
		func(gs *cluster.GroupState) { gs.Recovery.DependencyCheck = fx.view.Wall },
		func(gs *cluster.GroupState) { gs.Recovery.Unreachable = database },
		func(gs *cluster.GroupState) { gs.Recovery.Unreachable, gs.Recovery.ReturnedAt = nil, fx.view.Wall },
	} {
		fx.editGroup(step)
		fx.run(time.Second)
	}
	fx.setService("n1", upResource)
	fx.measure(15, 0, cluster.Outage{Symptom: erroringResource})
	fx.run(time.Minute)

	if !fx.outage().Resolved {
		t.Fatalf("got %+v", fx.outage())
	}
	for _, e := range fx.state.Events {
		if c := e.Incident; c != nil && c.Incident.Code == catalog.GroupDown && !c.Incident.Cause.Contains(catalog.DependencyDatabase) {
			t.Errorf("%s with the cause %q", c.Transition, c.Incident.Cause)
		}
	}
}

func TestDatabaseOutageIsNotBlamedOnTheNodeThatChecksFirstOrLast(t *testing.T) {
	fx := newColdFixture(t)
	database := []string{"db1:5432"}
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].ExternalDependencies = database })
	fx.setService("n1", erroringResource)
	fx.editGroup(func(gs *cluster.GroupState) { gs.Recovery.DependencyCheck = fx.view.Wall })
	fx.editReport("n2", func(r *cluster.GroupReport) {
		r.Dependencies.Check, r.Dependencies.Unreachable = fx.view.Wall, database
	})
	fx.run(time.Second)
	if active := fx.active(); active != "" {
		t.Errorf("before the owner's result: %s", active)
	}

	fx.editGroup(func(gs *cluster.GroupState) { gs.Recovery.Unreachable = database })
	fx.editReport("n2", func(r *cluster.GroupReport) { r.Dependencies.Unreachable = nil })
	fx.run(5 * time.Second)
	fx.setService("n1", upResource)
	fx.measure(6, 0, cluster.Outage{Symptom: erroringResource})
	fx.run(time.Second)
	if cause := fx.outage().Cause; cause.Code != catalog.DependencyReturned {
		t.Errorf("got %q", cause)
	}
}

func TestSecondFailureReplacesTheCauseOfTheFirst(t *testing.T) {
	fx := newColdFixture(t)
	fx.measure(20, 0, cluster.Outage{Symptom: hungResource})
	fx.run(2 * time.Second)
	fx.setService("n1", startingResource)
	fx.measure(0, -1, cluster.Outage{Symptom: failedResource})
	fx.run(2 * time.Second)
	if cause := fx.outage().Cause; cause.Code != catalog.CauseResourceFailed {
		t.Errorf("got %q", cause)
	}
}

func TestEachFaultIsOneStory(t *testing.T) {
	failConnector := func(fx *incidentFixture) {
		fx.editNodeReport("n1", func(r *cluster.Report) {
			r.Conditions = []incident.Condition{incident.New(catalog.ConnectorFailed, incident.Subject{Group: "web", Node: "n1"})}
		})
	}
	for name, c := range map[string]struct {
		stage func(*incidentFixture)
		want  string
	}{
		"the owner is lost": {(*incidentFixture).loseOwner, "node-down > group-down > group-failed-over"},
		"the next owner fails too": {func(fx *incidentFixture) {
			fx.loseOwner()
			fx.setService("n2", failedResource)
		}, "group-down, node-down > group-failed-over"},
		"the service hangs and fails over": {func(fx *incidentFixture) {
			fx.setService("n1", hungResource)
			fx.move("n2", cluster.RuleFailover)
		}, "standby-failed > group-failed-over"},
		"the database is down": {func(fx *incidentFixture) {
			fx.setService("n1", erroringResource)
			fx.setService("n2", erroringResource)
		}, "group-down > standby-failed"},
		"the owner and the standby have different faults": {func(fx *incidentFixture) {
			fx.setService("n1", erroringResource)
			fx.setService("n2", failedResource)
		}, "group-down, standby-failed"},
		"a failed standby is powered off": {func(fx *incidentFixture) {
			fx.setService("n2", hungResource)
			fx.run(time.Minute)
			fx.silent["n2"] = true
		}, "node-down > standby-failed"},
		"a patch fails": {func(fx *incidentFixture) {
			fx.state.Rolling = &cluster.RollingRun{Patch: &cluster.Patch{}, Stopped: catalog.Quote("exit status 1"),
				Turns: []cluster.RollingTurn{{Node: "n2", Step: cluster.RollingFailed}}}
			fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, "patch-failed > no-standby"},
		"the witness is lost during an outage": {func(fx *incidentFixture) {
			fx.setService("n1", failedResource)
			fx.silent["w"] = true
		}, "group-down, node-down"},
		"the port is in use or the TLS key is unreadable": {func(fx *incidentFixture) {
			failConnector(fx)
			fx.setService("n1", erroringResource)
		}, string(catalog.ConnectorFailed) + " > group-down"},
		"an unused connector failed long ago": {func(fx *incidentFixture) {
			failConnector(fx)
			fx.run(6 * time.Minute)
			fx.setService("n1", erroringResource)
		}, "group-down, " + string(catalog.ConnectorFailed)},
	} {
		fx := newIncidentFixture(t)
		c.stage(fx)
		fx.run(20 * time.Second)

		var stories []string
		for _, story := range incident.Stories(incident.DescribeAll(fx.state.Incidents.Active(), fx.view.Wall)) {
			codes := string(story.Code)
			for _, effect := range story.Effects {
				codes += " > " + string(effect.Code)
			}
			stories = append(stories, codes)
		}
		if got := strings.Join(stories, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestStartIsExpectedToHelpUntilItIsOverdue(t *testing.T) {
	fx := newColdFixture(t)
	fx.loseOwner()
	if d := fx.describeOutage(); !d.Recovering || !strings.Contains(d.Progress, "n2 for 20s") || d.Args["last_start"] != "26s" {
		t.Errorf("got %+v", d)
	}
	fx.setService("n2", overdue(startingResource))
	fx.run(time.Second)
	if d := fx.describeOutage(); d.Recovering || d.Progress == "" {
		t.Errorf("got %+v", d)
	}
}

func TestPackageUpgradeIsNotAFailure(t *testing.T) {
	fx := newColdFixture(t)
	stopped := cluster.ResourceReport{State: cluster.StateOffline, StoppedManually: true}
	fx.setService("n1", stopped)
	fx.measure(0, -1, cluster.Outage{Symptom: stopped})
	fx.run(5 * time.Second)

	for _, r := range []cluster.ResourceReport{startingResource, erroringResource} {
		r.RestartedExternally = true
		fx.setService("n1", r)
		fx.run(5 * time.Second)
		if d := fx.describeOutage(); d.CauseCode != catalog.CauseRestartedExternally || !d.Recovering {
			t.Errorf("got %+v", d)
		}
	}

	fx.setService("n1", erroringResource)
	fx.run(time.Second)
	if d := fx.describeOutage(); d.CauseCode != catalog.CauseResourceErrors || d.Recovering {
		t.Errorf("the upgrade has broken the application, but got %+v", d)
	}
}
