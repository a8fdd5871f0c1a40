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

func TestShortInterruptionsAddUp(t *testing.T) {
	fx := newIncidentFixture(t)
	interrupt := func(node string, length time.Duration, isPaused, losesLink bool) {
		fx.run(length + 20*time.Second)
		record := cluster.Pause{Node: node, End: fx.view.Wall, Length: length}
		fx.editNodeReport(map[string]string{"n1": "n2", "n2": "n1"}[node], func(r *cluster.Report) {
			if isPaused {
				r.Pauses = append(r.Pauses, record)
			}
		})
		fx.editNodeReport(node, func(r *cluster.Report) {
			if losesLink {
				r.LinkLosses = append(r.LinkLosses, record)
			}
		})
		fx.run(time.Second)
	}

	// A snapshot of each node, in which the link may go down too, and some load.
	for _, node := range []string{"n1", "n2", "n1", "n2"} {
		interrupt(node, 4*time.Second, true, true)
		interrupt(node, 300*time.Millisecond, true, false)
	}
	if opened := fx.state.Incidents.LastID; opened > 0 {
		t.Fatalf("the snapshots opened %d incidents", opened)
	}

	interrupt("n1", 5*time.Second, false, true)
	if active, sent := fx.active(), notifications(fx.state); active != "node-unstable" || sent != "+node-unstable" {
		t.Errorf("after the third interruption, %q is active, and %q was sent", active, sent)
	}
	fx.run(cluster.InterruptionWindow)
	if active := fx.active(); active != "" || fx.state.Groups["web"].Owner != "n1" {
		t.Errorf("later, %q is active", active)
	}
}
