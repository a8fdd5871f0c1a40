package reporting

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

func TestDataOnLostOwnerIsNotified(t *testing.T) {
	for kind, isLeftBehind := range map[string]bool{"local": true, "network": false} {
		fx := newIncidentFixture(t)
		fx.editNodeReport("n1", func(r *cluster.Report) {
			r.Conditions = []incident.Condition{incident.New(catalog.DataUndeclared, incident.Subject{Group: "web", Node: "n1"}, kind, "/srv/a")}
		})
		expect := func(when string, want bool) {
			t.Helper()
			fx.run(time.Minute)
			in, exists := fx.state.Incidents.Latest(groupNodeKey(catalog.DataLeftBehind, "web", "n1"))
			if got := exists && in.IsActive() && in.Notified; got != want {
				t.Errorf("%s data, %s: got %+v", kind, when, in)
			}
		}
		expect("before the move", false)

		fx.silent["n1"] = true
		fx.run(12 * time.Second)
		fx.move("n2", cluster.RuleNodeLost)
		expect("after the failover", isLeftBehind)

		fx.silent["n1"] = false
		fx.move("n1", cluster.RuleDrain)
		expect("after the return", false)
	}
}
