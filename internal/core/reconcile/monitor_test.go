package reconcile

import (
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// monitorFixture turns the resource "log" of the fixture into a monitor, on which the virtual IP depends.
type monitorFixture struct {
	*fixture
	machine *Machine
}

func newMonitorFixture(t *testing.T) *monitorFixture {
	f := &monitorFixture{fixture: newFixture(t)}
	f.setOwnerOnly(online)
	f.editResource("ip", func(r *cluster.ResourcePolicy) { r.DependsOn = &cluster.Dependency{Name: "log"} })
	probe := health.Spec{Name: "web", Kind: health.KindHTTP, Interval: time.Second, Fall: 3, Rise: 2,
		FailureDelay: 11 * time.Second}
	f.editResource("log", func(r *cluster.ResourcePolicy) {
		r.MonitorOnly = true
		r.RestartAction = cluster.RestartFailoverFirst
		f.machine = NewMachine(MachineConfig{Policy: *r, Probes: []health.Spec{probe}, HungTimeout: 30 * time.Second})
	})
	f.machine.Step(StatusReceived{Query: f.machine.NextQuery(), Status: resources.Status{Running: true}}, f.now, true)
	f.machine.Step(ClusterView{}, f.now, true)
	f.probe(t, health.Pass, 1)
	return f
}

// probe delivers one result per second and returns the last plan. No plan may act on the monitored service.
func (f *monitorFixture) probe(t *testing.T, outcome health.Outcome, seconds int) (plan Plan) {
	t.Helper()
	for range seconds {
		f.now = f.now.Add(time.Second)
		f.local.Leased["web"] = f.now.Add(time.Second)
		f.machine.Step(ProbeCompleted{Result: health.Result{Probe: "web", Outcome: outcome, At: f.now}}, f.now, true)
		f.set("log", f.machine.TakeSnapshot(f.now))
		plan = PlanGroups(f.policy, f.state, f.local, f.now)
		for _, action := range plan.Actions {
			if action.Resource == "log" {
				t.Fatalf("planned to %s the monitored service", action.Kind)
			}
		}
	}
	return plan
}

func TestMonitorFollowsItsProbes(t *testing.T) {
	for name, c := range map[string]struct {
		outcome health.Outcome
		seconds int
		health  cluster.Health
		actions string
	}{
		"the service refuses connections": {health.Fail, 3, cluster.HealthDead, "stop ip"},
		"the service stays down":          {health.Fail, 3600, cluster.HealthDead, "stop ip"},
		"the service pauses":              {health.Timeout, 10, cluster.HealthHealthy, ""},
		"the service hangs":               {health.Timeout, 15, cluster.HealthDead, ""},
		"the service hangs for long":      {health.Timeout, 60, cluster.HealthDead, "stop ip"},
		"the service responds with 500":   {health.Wrong, 600, cluster.HealthFailing, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newMonitorFixture(t)
			plan := f.probe(t, c.outcome, c.seconds)
			report := plan.Report.Groups["web"]
			if report.Resources["log"].Health != c.health || formatActions(plan) != c.actions {
				t.Errorf("health %q and actions %q, want %q and %q", report.Resources["log"].Health, formatActions(plan), c.health, c.actions)
			}
			if wantReady := c.health == cluster.HealthHealthy; report.Ready != wantReady {
				t.Errorf("ready is %v, want %v", report.Ready, wantReady)
			}

			f.set("ip", Resource{State: cluster.StateOffline})
			plan = f.probe(t, health.Pass, 2)
			report = plan.Report.Groups["web"]
			if report.Resources["log"].Health != cluster.HealthHealthy || !report.Ready || formatActions(plan) != "start ip" {
				t.Errorf("after the recovery: health %q, ready %v, actions %q", report.Resources["log"].Health, report.Ready, formatActions(plan))
			}
		})
	}
}
