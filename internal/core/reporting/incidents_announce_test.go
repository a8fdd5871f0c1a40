package reporting

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestFailingAnnounceIsAnOutageUntilItsFirstSuccess(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.Announce.Timeout = time.Minute })
	denied := catalog.Quote("denied")
	for _, step := range []struct {
		report            cluster.AnnounceReport
		isDown, isFailing bool
	}{
		{cluster.AnnounceReport{}, false, false},
		{cluster.AnnounceReport{Failure: denied}, true, true},
		{cluster.AnnounceReport{Succeeded: true}, false, false},
		{cluster.AnnounceReport{Succeeded: true, Failure: denied}, false, true},
	} {
		step.report.Epoch = fx.state.Groups["web"].Epoch
		fx.editReport("n1", func(r *cluster.GroupReport) { r.Announce = step.report })
		fx.run(20 * time.Second)
		active := map[catalog.Code]bool{}
		for _, in := range fx.state.Incidents.Active() {
			active[in.Code] = true
			if !in.Cause.Contains(catalog.CauseAnnounceFailed) {
				t.Errorf("%+v: incident %s has the cause %q", step.report, in.Code, in.Cause)
			}
		}
		if active[catalog.GroupDown] != step.isDown || active[catalog.AnnounceFailed] != step.isFailing {
			t.Errorf("%+v: got the incidents %v", step.report, active)
		}
	}
}
