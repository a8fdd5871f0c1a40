package reporting

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A valve that admits only localhost passes the probes on the owner.
func TestUnreachableGroupNamesTheChangeAndAdvisesNoCopy(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.FailingTimeout, g.HasOutsideCheck = time.Hour, true })
	fx.reportChange(upResource, cluster.ServiceWorks, cluster.OutcomeLoaded)
	owner, standby := fx.view.Nodes["n1"].Report.Groups["web"], fx.view.Nodes["n2"]
	owner.Steady = true
	fx.report("n1", owner)
	standby.Report.Outside = map[string][]cluster.Observation{"web": {
		{Result: cluster.OutsideFailed, WrongResponse: true, HTTPStatus: 403, Endpoint: "http://10.0.0.5/", Epoch: 1}}}
	fx.view.Nodes["n2"] = standby

	open := fx.describeIncidents(t, 3)
	outage := open[catalog.GroupUnreachable]
	client, undo := strings.Index(outage.Remedy, "from a client"), strings.Index(outage.Remedy, wayBack)
	if !strings.Contains(outage.Cause, "403") || !strings.HasPrefix(outage.Changed, "/shop.war") || client < 0 || undo < client {
		t.Errorf("the outage is %+v", outage)
	}
	if remedy := open[catalog.FilesDiffer].Remedy; strings.Contains(remedy, "`hactl sync /shop.war`") {
		t.Errorf("the warning advises %q", remedy)
	}
}
