package reporting

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestOutageHistory(t *testing.T) {
	stay := func(fx *incidentFixture, r cluster.ResourceReport, seconds time.Duration) {
		fx.setService(fx.state.Groups["web"].Owner, r)
		fx.run(seconds * time.Second)
	}
	switchOver := func(fx *incidentFixture, seconds time.Duration) {
		fx.move("n2", cluster.RuleMove)
		stay(fx, startingResource, seconds)
	}
	stop := func(key string) func(*incidentFixture) {
		return func(fx *incidentFixture) {
			fx.editGroup(func(gs *cluster.GroupState) { gs.OfflineResources = map[string]bool{key: true} })
			stay(fx, stoppedResource, 5)
			fx.editGroup(func(gs *cluster.GroupState) { gs.OfflineResources = nil })
			stay(fx, startingResource, 40)
		}
	}
	maintain := func(fx *incidentFixture) { fx.state.Maintenance = cluster.Maintenances{{Since: fx.view.Wall}} }

	for name, c := range map[string]struct {
		stage              func(fx *incidentFixture)
		planned, unplanned float64 // in seconds
		cause              string  // of the latest outage
	}{
		"hot switchover":  {func(fx *incidentFixture) { switchOver(fx, 0) }, 0, 0, ""},
		"cold switchover": {func(fx *incidentFixture) { switchOver(fx, 40) }, 40, 0, "switchover to n2"},
		"restart":         {stop("tomcat@n1"), 45, 0, "restart of tomcat"},
		"service offline behind its virtual IP": {func(fx *incidentFixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[1].DependsOn = nil })
			stop("tomcat")(fx)
		}, 45, 0, "restart of tomcat"},
		"group offline": {func(fx *incidentFixture) {
			fx.editGroup(func(gs *cluster.GroupState) { gs.Offline = true })
			stay(fx, stoppedResource, 300)
			fx.editGroup(func(gs *cluster.GroupState) { gs.Offline = false })
		}, 300, 0, "offline"},
		"new leader during a switchover": {func(fx *incidentFixture) {
			switchOver(fx, 20)
			fx.view.Timers, fx.view.LeaderSince = nil, fx.now
			fx.run(20 * time.Second)
		}, 40, 0, "switchover"},
		"switchover that fails": {func(fx *incidentFixture) {
			switchOver(fx, 20)
			fx.measure(5, -1, cluster.Outage{})
			stay(fx, failedResource, 30)
			fx.measure(35, 0, cluster.Outage{})
		}, 15, 35, "failed on n2"},
		"very many failures": {func(fx *incidentFixture) {
			for range 120 {
				stay(fx, upResource, 2)
				stay(fx, failedResource, 3)
			}
		}, 0, 360, "failed on n1"},
		"work in maintenance mode": {func(fx *incidentFixture) {
			maintain(fx)
			stay(fx, failedResource, 30)
		}, 30, 0, "failed on n1"},
		"maintenance mode after a failure": {func(fx *incidentFixture) {
			stay(fx, failedResource, 30)
			maintain(fx)
			fx.run(30 * time.Second)
		}, 0, 60, "failed on n1"},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newIncidentFixture(t)
			check := func(isOngoing bool) {
				u := fx.state.Uptime("web", fx.view.Wall)
				if u.Planned.Seconds() != c.planned || u.Unplanned.Seconds() != c.unplanned {
					t.Fatalf("ongoing %v: %+v", isOngoing, u)
				}
				if c.cause == "" {
					return
				}
				if o := u.Outages[0]; o.IsOngoing() != isOngoing || !strings.Contains(fmt.Sprint(o.Cause), c.cause) {
					t.Errorf("ongoing %v: the latest outage is %+v", isOngoing, o)
				}
			}

			c.stage(fx)
			check(true)
			stay(fx, upResource, 60)
			check(false)
			if sent := notifications(fx.state); (sent != "") != (c.unplanned > 0) {
				t.Errorf("notifications: %q", sent)
			}
		})
	}
}

func TestPlannedAbsenceWarnsOnlyWhenOverdue(t *testing.T) {
	takeTurn := func(fx *incidentFixture, step cluster.RollingStep) {
		fx.state.Rolling = &cluster.RollingRun{Reboot: true, Turns: []cluster.RollingTurn{{Node: "n2", Step: step}}}
		fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
	}
	for name, c := range map[string]struct {
		stage func(*incidentFixture)
		quiet time.Duration
		want  catalog.Code
	}{
		"the command runs": {func(fx *incidentFixture) { takeTurn(fx, cluster.RollingRunning) }, 19*time.Minute + 30*time.Second, catalog.NoStandby},
		"a member reboots": {func(fx *incidentFixture) {
			takeTurn(fx, cluster.RollingRan)
			fx.silent["n2"] = true
		}, 19*time.Minute + 50*time.Second, catalog.NodeDown},
		"a member fails before its command": {func(fx *incidentFixture) {
			takeTurn(fx, cluster.RollingFree)
			fx.silent["n2"] = true
		}, 0, catalog.NodeDown},
		"the witness reboots": {func(fx *incidentFixture) {
			fx.silent["w"], fx.view.ShuttingDown = true, map[string]bool{"w": true}
		}, 50 * time.Second, catalog.NodeDown},
		"the witness crashes": {func(fx *incidentFixture) { fx.silent["w"] = true }, 0, catalog.NodeDown},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newIncidentFixture(t)
			c.stage(fx)
			fx.run(c.quiet)
			if open := fx.state.Incidents.Open; len(open) > 0 {
				t.Errorf("planned work has raised %s", open[0].Code)
			}
			fx.run(40 * time.Second)
			if open := fx.state.Incidents.Open; len(open) != 1 || open[0].Code != c.want {
				t.Errorf("got %+v, want %s", open, c.want)
			}
		})
	}
}
