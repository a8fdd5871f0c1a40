package reporting

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// Nodes check at different moments, so their results differ for a few seconds after every change.
func TestDifferenceBetweenNodesMustLast(t *testing.T) {
	for want, differ := range map[string]func(fx *incidentFixture, differs bool){
		"observer-cut-off": func(fx *incidentFixture, differs bool) {
			fx.observe("w", "", cluster.OutsidePassed)
			fx.observe("n2", "", cluster.OutsidePassed)
			if differs {
				fx.observe("n2", "", cluster.OutsideFailed)
			}
		},
		"standby-failed": func(fx *incidentFixture, differs bool) {
			fx.editPolicy(func(g *cluster.GroupPolicy) {
				g.Standby, g.Resources[0].RunOn = cluster.StandbyCold, cluster.RunOnOwner
			})
			fx.setService("n2", stoppedResource)
			if differs {
				fx.editReport("n2", func(r *cluster.GroupReport) { r.Dependencies.Unreachable = []string{"db1:5432"} })
			}
		},
	} {
		fx := newIncidentFixture(t)
		for range 3 {
			differ(fx, true)
			fx.run(8 * time.Second)
			differ(fx, false)
			fx.run(time.Second)
		}
		if opened := fx.state.Incidents.LastID; opened > 0 {
			t.Errorf("%s: brief differences opened %d incidents and sent %q", want, opened, notifications(fx.state))
		}

		differ(fx, true)
		fx.run(30 * time.Second)
		if active, sent := fx.active(), notifications(fx.state); active != want || sent != "+"+want {
			t.Errorf("%s: a lasting difference opened %q and sent %q", want, active, sent)
		}
	}
}

func TestImpairmentIsNotResolvedByAnOutage(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.setService("n1", slowResource)
	fx.run(time.Minute)
	fx.setService("n1", hungResource)
	fx.run(5 * time.Minute)
	if active, sent := fx.active(), notifications(fx.state); active != "group-down" || sent != "+group-impaired +group-down" {
		t.Errorf("during the outage: %q is active, and %q was sent", active, sent)
	}

	fx.setService("n1", upResource)
	fx.run(time.Minute)
	if open := fx.state.Incidents.Open; len(open) > 0 {
		t.Errorf("open after the recovery: %+v", open)
	}
}
