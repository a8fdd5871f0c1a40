package reporting

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// runBriefly lets less than a second pass, with one decision in the middle.
func (fx *incidentFixture) runBriefly(d time.Duration) {
	fx.now, fx.view.Wall = fx.now.Add(d/2), fx.view.Wall.Add(d/2)
	fx.run(0)
	fx.now, fx.view.Wall = fx.now.Add(d/2), fx.view.Wall.Add(d/2)
}

func TestBriefOutageCountsIfSomethingHasFailed(t *testing.T) {
	const length = 80 * time.Millisecond
	for name, c := range map[string]struct {
		stage func(fx *incidentFixture)
		want  time.Duration
	}{
		"failover to a hot standby": {func(fx *incidentFixture) {
			fx.setService("n1", failedResource)
			fx.measure(0, -1, cluster.Outage{Symptom: failedResource})
			fx.runBriefly(length)
			fx.move("n2", cluster.RuleFailover)
		}, length},
		"lease that expired while no leader could see it": {func(fx *incidentFixture) {
			fx.runBriefly(length)
			fx.measure(0, 0, cluster.Outage{LeaseExpired: true})
			fx.editReport("n1", func(r *cluster.GroupReport) { r.Outages[0].From = r.Outages[0].To.Add(-length) })
		}, length},
		"restarted agent that finds its service running": {func(fx *incidentFixture) {
			fx.setService("n1", startingResource)
			fx.measure(0, -1, cluster.Outage{AtAgentStart: true, Symptom: startingResource})
			fx.runBriefly(length)
			fx.setService("n1", upResource)
			fx.measure(0, 0, cluster.Outage{AtAgentStart: true, Symptom: startingResource})
		}, 0},
	} {
		fx := newIncidentFixture(t)
		c.stage(fx)
		fx.run(time.Minute)

		uptime := fx.state.Uptime("web", fx.view.Wall)
		if got := fx.outage().Downtime.Total(fx.view.Wall); got != c.want || uptime.Unplanned != c.want || (uptime.Percent < 100) != (c.want > 0) {
			t.Errorf("%s: the incident has a downtime of %v, want %v. The history is %+v", name, got, c.want, uptime)
		}
		if fx.outage().Notified {
			t.Errorf("%s: the outage was notified", name)
		}
	}
}

func TestOutageSoonAfterAnotherHasAnEvent(t *testing.T) {
	fx := newIncidentFixture(t)
	for _, length := range []time.Duration{20 * time.Second, 30 * time.Second} {
		before := fx.state.Seq
		fx.setService("n1", failedResource)
		fx.run(length)

		opened := 0
		for _, e := range fx.state.Events {
			if c := e.Incident; e.Seq > before && c != nil && c.Incident.Code == catalog.GroupDown && c.Transition == incident.Opened {
				opened++
			}
		}
		if opened != 1 {
			t.Errorf("the outage of %v has begun with %d events", length, opened)
		}

		fx.setService("n1", upResource)
		fx.run(4 * time.Second)
	}

	fx.run(time.Minute)
	if got, want := notifications(fx.state), "+group-down -group-down"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Each outage has already ended when the leader learns of it.
func TestOutageSoonAfterAnotherHasItsOwnCause(t *testing.T) {
	for _, isReportedTogether := range []bool{false, true} {
		fx := newIncidentFixture(t)
		fx.run(time.Minute)
		for i, detail := range []string{"exit code 1", "exit code 2"} {
			end := fx.view.Wall.Add(time.Duration(i-1) * 4 * time.Second)
			outage := cluster.Outage{ID: cluster.OutageID{Number: uint64(i + 1)}, Epoch: fx.state.Groups["web"].Epoch,
				Period: incident.Period{From: end.Add(-time.Second), To: end}, Resource: "app", Symptom: failedResource}
			outage.Symptom.Detail = catalog.Quote(detail)
			fx.editReport("n1", func(r *cluster.GroupReport) { r.Outages = append(r.Outages, outage) })
			if !isReportedTogether || i > 0 {
				fx.run(time.Second)
			}
		}
		if got := fx.outage().Cause.String(); !strings.Contains(got, "exit code 2") {
			t.Errorf("reported together: %t. The cause is %q", isReportedTogether, got)
		}
	}
}

// After a change of its settings, a probe has no result until its first check.
func TestStandbyThatAwaitsItsFirstCheckIsNoIncident(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.setService("n2", cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthUnknown})
	fx.runBriefly(150 * time.Millisecond)
	fx.setService("n2", upResource)
	fx.run(time.Minute)
	if fx.state.Incidents.LastID > 0 {
		t.Errorf("got %+v", fx.state.Incidents)
	}
}
