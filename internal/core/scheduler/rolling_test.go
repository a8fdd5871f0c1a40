package scheduler

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestRollingRunKeepsTheStandbyOfAnUnhealthyOwner(t *testing.T) {
	for _, c := range []struct {
		owner, standby cluster.ResourceReport
		wait           bool
	}{
		{upResource, upResource, false},
		{slowResource, slowResource, false},
		{hungResource, upResource, true},
		{hungResource, erroringResource, true},
		{suspectResource, upResource, true},
		{erroringResource, upResource, true},
		{erroringResource, erroringResource, false}, // the run may be deploying the fix
	} {
		fx := newFixture(t)
		fx.ownedByN1()
		for node, verdict := range map[string]cluster.ResourceReport{"n1": c.owner, "n2": c.standby} {
			reports := map[string]cluster.ResourceReport{}
			for _, r := range fx.state.Policy.Groups[0].Resources {
				reports[r.Name] = verdict
			}
			fx.report(node, cluster.GroupReport{Holding: node == "n1", Resources: reports})
		}
		if why := RollingBlockedReason(fx.state, fx.view, fx.now, "n2"); (!why.IsZero()) != c.wait {
			t.Errorf("owner %+v, standby %+v: reason %q, want waiting = %t", c.owner, c.standby, why, c.wait)
		}
	}
}

func TestRollingRunKeepsTheStandbyUntilAnnounceHasSucceeded(t *testing.T) {
	denied := catalog.Quote("denied")
	for _, c := range []struct {
		report cluster.AnnounceReport
		wait   bool
	}{
		{cluster.AnnounceReport{}, true},
		{cluster.AnnounceReport{Failure: denied}, true},
		{cluster.AnnounceReport{Succeeded: true}, false},
		{cluster.AnnounceReport{Succeeded: true, Failure: denied}, false}, // the clients still arrive
	} {
		fx := newIncidentFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.Announce.Timeout = time.Minute })
		c.report.Epoch = fx.state.Groups["web"].Epoch
		fx.editReport("n1", func(r *cluster.GroupReport) { r.Announce = c.report })
		if why := RollingBlockedReason(fx.state, fx.view, fx.now, "n2"); why.Contains(catalog.RollingGroupDown) != c.wait {
			t.Errorf("%+v: the standby has the reason %q, want waiting = %t", c.report, why, c.wait)
		}
		d, _ := runDecider(fx.state.Policy, fx.state, fx.view, fx.now)
		if why := d.stillNeededReason(plannedStop{node: "n1", drainsFirst: true}); !why.IsZero() {
			t.Errorf("%+v: the owner cannot be drained: %s", c.report, why)
		}
	}
}
