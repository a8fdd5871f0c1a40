package reporting

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestRemedyOfARunningServiceHasAStepForTheBadCase(t *testing.T) {
	const restart, switchover, stopHad = "`hactl resource restart web/tomcat`", "`hactl switchover web --to n2`", "stop had on n1"
	failing := cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing, Symptom: cluster.SymptomErrors}
	with := func(edit func(*cluster.ResourceReport)) cluster.ResourceReport {
		r := failing
		edit(&r)
		return r
	}
	startPageWorks := with(func(r *cluster.ResourceReport) { r.Doubt = cluster.DoubtOtherPageWorks })

	for name, c := range map[string]struct {
		tomcat  cluster.ResourceReport
		prepare func(*fixture)
		want    []string
	}{
		"errors":               {tomcat: failing, want: []string{restart}},
		"the start page works": {tomcat: startPageWorks, want: []string{restart, switchover}},
		"a stalled JVM": {want: []string{restart, switchover},
			tomcat: with(func(r *cluster.ResourceReport) { r.WaitsUntil = time.Unix(1<<32, 0) })},
		"a silent database": {want: []string{restart},
			tomcat: with(func(r *cluster.ResourceReport) { r.AwaitedDependency = "db:5432" })},
		"a probe that is locked out": {want: []string{switchover},
			tomcat: with(func(r *cluster.ResourceReport) { r.Doubt = cluster.DoubtLockedOut })},
		"a new version that is starting": {tomcat: with(func(r *cluster.ResourceReport) { r.HasNewApplication = true })},
		"no standby": {tomcat: startPageWorks, want: []string{restart},
			prepare: func(fx *fixture) { fx.setSilent("n2", time.Hour) }},
		"a service that is only monitored": {tomcat: startPageWorks, want: []string{switchover},
			prepare: func(fx *fixture) { fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].MonitorOnly = true }) }},
		"a disk that refuses both commands": {tomcat: startPageWorks, want: []string{stopHad}, prepare: func(fx *fixture) {
			owner := fx.view.Nodes["n1"]
			owner.Report.DiskFailing = true
			fx.view.Nodes["n1"] = owner
		}},
	} {
		fx := newFixture(t)
		fx.ownedByN1()
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.FailingTimeout, g.PossibleOwners = time.Hour, []string{"n1", "n2"} })
		fx.report("n1", cluster.GroupReport{Holding: true, Resources: map[string]cluster.ResourceReport{"tomcat": c.tomcat, "ip": upResource}})
		fx.report("n2", cluster.GroupReport{Ready: true})
		if c.prepare != nil {
			c.prepare(fx)
		}

		remedy := fx.describeIncidents(t, 3)[catalog.GroupDown].Remedy
		ownSteps, _, _ := strings.Cut(remedy, "hactl maintenance on") // That command only turns the recovery off.
		for _, step := range []string{restart, switchover, stopHad} {
			if strings.Contains(ownSteps, step) != slices.Contains(c.want, step) {
				t.Errorf("%s: want the steps %q in %q", name, c.want, remedy)
				break
			}
		}
	}
}

func TestMaintenanceThatPreventsARecoveryIsNamedWithItsScope(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.state.Maintenance = cluster.Maintenances{{Scope: cluster.Scope{Group: "web"}}}
	crashed := cluster.ResourceReport{State: cluster.StateFailed, Restart: cluster.RestartSuppressed}
	fx.report("n1", cluster.GroupReport{Holding: true, Resources: map[string]cluster.ResourceReport{"tomcat": crashed, "ip": upResource}})
	if remedy := fx.describeIncidents(t, 3)[catalog.GroupDownInMaintenance].Remedy; !strings.Contains(remedy, "`hactl maintenance off --group web`") {
		t.Errorf("the remedy is %q", remedy)
	}
}
