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

func TestRollbackIsAdvisedOnlyIfTheGroupHasNotWorkedSinceTheChange(t *testing.T) {
	for name, c := range map[string]struct {
		before, failure cluster.ResourceReport
		duration        time.Duration // of before
		want            bool
	}{
		"the start with the new settings fails after a while": {startingResource, failedResource, 40 * time.Second, true},
		"a later start fails":                         {upResource, failedResource, 3 * time.Minute, false},
		"the database password changes minutes later": {upResource, erroringResource, 3 * time.Minute, false},
		"the database password changes seconds later": {upResource, erroringResource, 3 * time.Second, false},
	} {
		fx := newColdFixture(t)
		fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{At: fx.view.Wall, Command: cluster.ApplyConfig{
			BaseVersion: 1, Policy: new(fx.state.Policy), ChangedGroups: []string{"web"}}})
		fx.setService("n1", c.before)
		fx.run(c.duration)
		fx.setService("n1", c.failure)
		for range 2 {
			fx.run(20 * time.Second)
			if outage := fx.describeOutage(); outage.ID == 0 || strings.Contains(outage.Remedy, "config rollback") != c.want {
				t.Errorf("%s: the remedy is %q", name, outage.Remedy)
			}
		}
	}
}

func TestOutageOutlastsRestartOfAgent(t *testing.T) {
	unprobed := cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthUnknown}
	for name, c := range map[string]struct {
		afterRestart cluster.ResourceReport
		duration     time.Duration
		want         string
	}{
		"no probe has a result yet":    {unprobed, 2 * time.Second, "group-down"},
		"the first check has failed":   {suspectResource, 2 * time.Second, "group-down"},
		"the probes pass":              {upResource, 0, ""},
		"the probes never get results": {unprobed, 2 * time.Minute, ""},
	} {
		fx := newColdFixture(t)
		fx.setService("n1", erroringResource)
		fx.measure(5, -1, cluster.Outage{Symptom: erroringResource})
		fx.run(20 * time.Second)

		fx.editReport("n1", func(r *cluster.GroupReport) { r.Outages = nil })
		fx.setService("n1", c.afterRestart)
		fx.run(c.duration)
		if got := fx.active(); got != c.want {
			t.Errorf("%s: the incidents are %q, want %q", name, got, c.want)
		}
	}
}

func TestFilesMayDifferDuringPlannedWork(t *testing.T) {
	patch := func(node string) func(*incidentFixture) {
		return func(fx *incidentFixture) {
			fx.editNodeReport(node, func(r *cluster.Report) { r.Patch.ID, r.Patch.Defers = "id", true })
		}
	}
	movedBy := func(trigger cluster.Trigger) func(*incidentFixture) {
		return func(fx *incidentFixture) {
			fx.editGroup(func(gs *cluster.GroupState) { gs.Trigger, gs.Since = trigger, fx.view.Wall })
		}
	}
	differs := incident.New(catalog.FilesDiffer, incident.Subject{Group: "web", Node: "n2"}, "owner", "n1")
	outdated := incident.New(catalog.OwnerOutdated, incident.Subject{Group: "web", Node: "n1", Name: "n2"})
	for name, c := range map[string]struct {
		work      func(*incidentFixture)
		condition incident.Condition
		duration  time.Duration
		want      bool
	}{
		"no work":                         {func(*incidentFixture) {}, differs, 0, true},
		"the standby awaits its patch":    {patch("n2"), differs, time.Minute, false},
		"the owner awaits its patch":      {patch("n1"), differs, time.Minute, false},
		"the patch waits for a long time": {patch("n2"), differs, 30 * time.Minute, true},
		"a failover":                      {movedBy(cluster.TriggerNodeLost), outdated, 0, true},
		"stop, copy and start":            {movedBy(cluster.TriggerManualStop), outdated, time.Minute, false},
		"the other member was forgotten":  {movedBy(cluster.TriggerManualStop), outdated, 6 * time.Minute, true},
	} {
		fx := newColdFixture(t)
		c.work(fx)
		fx.editNodeReport(c.condition.Subject.Node, func(r *cluster.Report) { r.Conditions = []incident.Condition{c.condition} })
		fx.run(c.duration)
		if got := fx.active(); strings.Contains(got, string(c.condition.Code)) != c.want {
			t.Errorf("%s: the incidents are %q", name, got)
		}
	}
}

func TestNoRemedyCopiesFromAMemberThatHasFailed(t *testing.T) {
	rollBack := func(gs *cluster.GroupState) { gs.Rollback = &cluster.Rollback{From: "n1", FailedOn: "n2"} }
	failToStart := func(gs *cluster.GroupState) {
		gs.Recovery.Failures = map[string]cluster.Failure{"n2": {Kind: cluster.FailedToStart, Resource: "tomcat"}}
	}
	standby := incident.Subject{Group: "web", Node: "n2"}
	ahead := incident.New(catalog.FilesDiffer, standby, "owner", "n1", "files", "/f", "ahead", "n2", "ahead_paths", "/f")
	behind := incident.New(catalog.FilesDiffer, standby, "owner", "n1", "files", "/f", "behind", "n2", "sync_args", "/f")
	outdated := incident.New(catalog.OwnerOutdated, incident.Subject{Group: "web", Node: "n1", Name: "n2"}, "files", "/f")
	for name, c := range map[string]struct {
		stage         func(*cluster.GroupState)
		condition     incident.Condition
		opens, copies bool
	}{
		"newer files":                      {func(*cluster.GroupState) {}, ahead, true, true},
		"newer files after a rollback":     {rollBack, ahead, true, false},
		"older files after a rollback":     {rollBack, behind, true, true},
		"users never had the files":        {rollBack, outdated, false, false},
		"the previous owner did not start": {failToStart, outdated, true, false},
	} {
		fx := newColdFixture(t)
		fx.editGroup(c.stage)
		fx.editNodeReport(c.condition.Subject.Node, func(r *cluster.Report) { r.Conditions = []incident.Condition{c.condition} })
		fx.run(time.Second)
		in, opens := fx.state.Incidents.Latest(c.condition.Key())
		remedy := in.Describe(fx.view.Wall, nil).Remedy
		if opens != c.opens || strings.Contains(remedy, "hactl sync") != c.copies {
			t.Errorf("%s: open %t with the remedy %q", name, opens, remedy)
		}
	}
}

func TestStartAfterAManualStopNeedsNoCommand(t *testing.T) {
	fx := newColdFixture(t)
	fx.setService("n1", cluster.ResourceReport{State: cluster.StateOffline, StoppedManually: true})
	fx.run(20 * time.Second)
	if d := fx.describeOutage(); !strings.Contains(d.Remedy, "hactl resource online") {
		t.Errorf("while the service is stopped: %+v", d)
	}
	fx.setService("n1", startingResource)
	fx.run(10 * time.Second)
	if d := fx.describeOutage(); strings.Contains(d.Remedy, "hactl resource online") || strings.Contains(d.Cause, "does not restart") {
		t.Errorf("while the service starts: %s %s", d.Cause, d.Remedy)
	}
}
