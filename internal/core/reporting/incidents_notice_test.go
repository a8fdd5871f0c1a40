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

// The notification about the lost node does not say that users have got older files.
func TestOlderFilesOfTheNewOwnerAreNotifiedWhileThePreviousOneIsDown(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.silent["n2"] = true
	fx.editNode("n2", func(n *cluster.NodeState) { n.Lost = true })
	outdated := incident.New(catalog.OwnerOutdated, incident.Subject{Group: "web", Node: "n1", Name: "n2"}, "files", "/etc/shop.xml")
	fx.run(time.Minute)
	fx.editNodeReport("n1", func(r *cluster.Report) { r.Conditions = []incident.Condition{outdated} })
	fx.run(time.Minute)
	if in, _ := fx.state.Incidents.Latest(outdated.Key()); !in.Notified {
		t.Errorf("the incident is %+v", in)
	}
}

func TestOfflineGroupNamesWhoRequestedIt(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "web", Offline: true},
		Reason: cluster.Reason{Rule: cluster.RuleOffline, Message: catalog.New(catalog.GroupStateRequested, "group", "web", "state", "offline"),
			Evidence: []catalog.Message{catalog.New(catalog.RequestedBy, "user", "olga")}}})
	for range 2 {
		if cause := fx.describeIncidents(t, 3)[catalog.GroupOffline].Cause; !strings.Contains(cause, "olga") || strings.Contains(cause, "administrator") {
			t.Errorf("the cause is %q", cause)
		}
		fx.state.Events = nil // The history is limited, and a group may stay offline for months.
	}
}
