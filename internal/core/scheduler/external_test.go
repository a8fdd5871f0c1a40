package scheduler

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// A deployment fails because of the database, and the standby is the first to reach the database again.
func TestStartWithoutDependencyIsNotHeldAgainstNode(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) {
		g.Standby = cluster.StandbyCold
		g.Resources[0].RunOn, g.Resources[0].ExternalDependencies = cluster.RunOnOwner, []string{"db1:5432"}
	})
	fx.setService("n1", cluster.ResourceReport{State: cluster.StateFailed, Symptom: cluster.SymptomNotDeployed,
		Restart: cluster.RestartExhausted})
	check := fx.view.Wall.Add(-time.Second)
	gs := fx.state.Groups["web"]
	gs.Recovery = cluster.Recovery{Since: check, DependencyCheck: check, Unreachable: []string{"db1:5432"}}
	fx.state.Groups["web"] = gs
	fx.report("n2", cluster.GroupReport{Ready: true, Dependencies: cluster.DependencyReport{Check: check}})
	fx.editReport("n1", func(r *cluster.GroupReport) {
		r.Dependencies = cluster.DependencyReport{Check: check, Unreachable: gs.Recovery.Unreachable}
	})

	// The owner has had time to notice the same.
	fx.view.Timers = map[Timer]time.Time{{condition: timerCutOff, group: "web", node: "n2", epoch: gs.Epoch}: fx.now.Add(-dependencyDelay)}
	for _, p := range Decide(fx.state.Policy, fx.state, fx.view, fx.now).Commands {
		if release, ok := p.Command.(cluster.Release); ok {
			if failure := release.Recovery.Failures["n1"]; failure.Persists() {
				t.Errorf("the node needs clear-failure: %+v", failure)
			}
			return
		}
	}
	t.Error("the group does not move")
}

// Requests that wait for the database occupy all workers of Apache, but only on the owner.
func TestIdleProxyIsNoReasonToLeaveWaitingBackend(t *testing.T) {
	for backend, wantsMove := range map[cluster.Health]bool{cluster.HealthHealthy: true, cluster.HealthFailing: false} {
		fx := newIncidentFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) {
			res := g.Resources[0]
			res.Name, res.RunOn, res.ExternalDependencies = "backend", cluster.RunOnOwner, []string{"db1:5432"}
			g.Resources = append(g.Resources, res)
		})
		fx.setService("n1", cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthDead, Symptom: cluster.SymptomHung,
			FailedProbes: []string{"web"}})
		fx.editReport("n1", func(r *cluster.GroupReport) {
			r.Resources["backend"] = cluster.ResourceReport{State: cluster.StateOnline, Health: backend, HasWorked: true}
		})

		moves := false
		for _, p := range Decide(fx.state.Policy, fx.state, fx.view, fx.now).Commands {
			moves = moves || p.Kind() == cluster.CmdRelease
		}
		if moves != wantsMove {
			t.Errorf("the backend is %s: move %v", backend, moves)
		}
	}
}
