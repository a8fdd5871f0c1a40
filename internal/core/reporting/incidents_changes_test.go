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

const wayBack = "`hactl sync --from n2 /shop.war`"

// reportChange makes n1 report a service and a changed WAR file, of which the standby n2 warns.
func (fx *fixture) reportChange(tomcat cluster.ResourceReport, service cluster.ServiceCondition, outcome cluster.Outcome) {
	change := cluster.FileChange{Outcome: outcome, Lead: 30 * time.Second, HasPrevious: true, Files: []string{"/shop.war"}, Paths: "/shop.war"}
	fx.report("n1", cluster.GroupReport{Holding: true, Resources: map[string]cluster.ResourceReport{"tomcat": tomcat, "ip": upResource},
		Files: cluster.FileReport{Member: cluster.MemberCondition{Service: service}, Peers: map[string]cluster.FileComparison{"n2": {Own: change}}}})
	fx.report("n2", cluster.GroupReport{Ready: true, Files: cluster.FileReport{Member: cluster.MemberCondition{Service: cluster.ServiceIdle}}})

	standby := fx.view.Nodes["n2"]
	standby.Report.Conditions = []incident.Condition{incident.New(catalog.FilesDiffer, incident.Subject{Group: "web", Node: "n2"},
		"owner", "n1", "files", "/shop.war", "behind", "n2", "sync_args", "/shop.war")}
	fx.view.Nodes["n2"] = standby
}

// describeIncidents lets the leader record its findings for some seconds, and returns the open incidents.
func (fx *fixture) describeIncidents(t *testing.T, seconds int) map[catalog.Code]incident.Description {
	t.Helper()
	for range seconds {
		fx.view.Wall = fx.view.Wall.Add(time.Second)
		for _, p := range fx.decide().Commands {
			if _, isUpdate := p.Command.(cluster.UpdateIncidents); isUpdate {
				fx.state = clustertest.Apply(t, fx.state, p)
			}
		}
	}
	all := map[catalog.Code]incident.Description{}
	for _, in := range fx.state.Incidents.Open {
		all[in.Code] = in.Describe(fx.view.Wall, nil)
	}
	return all
}

func TestOutageAfterAChangeNamesTheFileAndTheWayBack(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.FailingTimeout = time.Hour })
	fx.reportChange(upResource, cluster.ServiceWorks, cluster.OutcomeLoaded)
	if remedy := fx.describeIncidents(t, 3)[catalog.FilesDiffer].Remedy; !strings.Contains(remedy, "`hactl sync /shop.war`") {
		t.Errorf("while the group works, the remedy is %q", remedy)
	}

	// The owner has not compared its files again yet, and the warning must not keep its harmful remedy meanwhile.
	failing := cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing, Symptom: cluster.SymptomErrors}
	fx.reportChange(failing, cluster.ServiceFailing, cluster.OutcomeLoaded)
	for code, in := range fx.describeIncidents(t, 3) {
		if in.Changed != "" || strings.Contains(in.Remedy, "hactl sync") {
			t.Errorf("before there is evidence, %s has %+v", code, in)
		}
	}

	fx.reportChange(failing, cluster.ServiceFailing, cluster.OutcomeFailed)
	open := fx.describeIncidents(t, 1)
	for _, code := range []catalog.Code{catalog.GroupDown, catalog.FilesDiffer} {
		in := open[code]
		if !strings.HasPrefix(in.Changed, "/shop.war") || strings.Count(in.Remedy, "hactl sync") != 1 || !strings.Contains(in.Remedy, wayBack) {
			t.Errorf("%s has %+v", code, in)
		}
	}

	// The record of the outage keeps the file, but not the command.
	fx.report("n1", cluster.GroupReport{Holding: true, Resources: map[string]cluster.ResourceReport{"tomcat": upResource, "ip": upResource}})
	if in := fx.describeIncidents(t, 2)[catalog.GroupDown]; in.End.IsZero() || in.Changed == "" || strings.Contains(in.Remedy, wayBack) {
		t.Errorf("after the repair, the outage is %+v", in)
	}
}
