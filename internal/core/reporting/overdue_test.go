package reporting

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func overdue(r cluster.ResourceReport) cluster.ResourceReport {
	r.OverdueAfter, r.Detail = 15*time.Second, catalog.Quote("connection refused")
	return r
}

func TestOverdueStartEndsTheAdviceToWait(t *testing.T) {
	fx := newColdFixture(t)
	restarted := startingResource
	restarted.RestartedExternally = true
	fx.setService("n1", restarted)
	fx.measure(0, -1, cluster.Outage{Symptom: restarted})
	fx.run(10 * time.Second)

	probed := overdue(restarted)
	probed.State, probed.Health, probed.Since = cluster.StateUnknown, cluster.HealthFailing, fx.view.Wall
	began := fx.describeOutage().Args["starting_since"]
	fx.setService("n1", probed)
	fx.run(10 * time.Second)
	d := fx.describeOutage()
	if d.Args["starting_since"] != began {
		t.Errorf("the start began at %s, but got %s", began, d.Progress)
	}
	if d.CauseCode != catalog.CauseStartOverdue || d.Recovering || !strings.Contains(d.Cause, "connection refused") {
		t.Errorf("got %+v", d)
	}

	// The cluster's own restart changes nothing, but that of an administrator may follow a repair.
	repeated := startingResource
	repeated.Restarts, repeated.Since = 1, fx.view.Wall
	for _, r := range []cluster.ResourceReport{repeated, restarted} {
		fx.setService("n1", r)
		fx.run(5 * time.Second)
		if d := fx.describeOutage(); d.Recovering != r.RestartedExternally {
			t.Errorf("restarted externally %t: got %+v", r.RestartedExternally, d)
		}
	}
}

func TestSlowStartDoesNotReplaceTheCauseInTheHistory(t *testing.T) {
	fx := newColdFixture(t)
	fx.loseOwner()
	fx.setService("n2", overdue(startingResource))
	fx.run(10 * time.Second)
	if d := fx.describeOutage(); d.CauseCode != catalog.CauseStartOverdue || d.Recovering {
		t.Errorf("during the start: %+v", d)
	}

	fx.setService("n2", upResource)
	fx.measure(30, 0, cluster.Outage{AfterMove: true})
	fx.run(20 * time.Second)
	if d := fx.describeOutage(); d.CauseCode != catalog.CauseOwnerLost {
		t.Errorf("afterwards: %+v", d)
	}
}

func TestCauseOfAnOutageDuringARedeployment(t *testing.T) {
	redeploying := erroringResource
	redeploying.Redeploying = "shop"
	missing := redeploying
	missing.ApplicationMissing = true
	for want, r := range map[catalog.Code]cluster.ResourceReport{
		catalog.CauseRedeployment:        redeploying,
		catalog.CauseRedeploymentOverdue: overdue(redeploying),
		catalog.CauseApplicationMissing:  missing,
	} {
		fx := newColdFixture(t)
		fx.setService("n1", r)
		fx.run(10 * time.Second)
		if d := fx.describeOutage(); d.CauseCode != want {
			t.Errorf("got %s, want %s", d.CauseCode, want)
		}
	}
}
