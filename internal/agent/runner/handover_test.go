package runner

import (
	"slices"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

func TestNeededFlagSurvivesAgentRestart(t *testing.T) {
	s := resources.Spec{RunDir: t.TempDir(), Group: "web", Name: "tomcat"}
	k := loadHandover(s, &reconcile.Instance{})
	for _, needed := range []bool{true, false, true} {
		if err := k.saveNeeded(needed); err != nil || loadHandover(s, &reconcile.Instance{}).needed != needed {
			t.Errorf("needed: %v; the next agent finds the opposite: %v", needed, err)
		}
	}
	if loadHandover(s, &reconcile.Instance{Added: true}).needed {
		t.Error("a new resource is needed because one of its name was")
	}
}

// A wrong probe or a hang in the first minutes of a service must not look like a slow start to the next
// agent.
func TestCompletedStartSurvivesAgentRestart(t *testing.T) {
	s, started := resources.Spec{RunDir: t.TempDir(), Group: "web", Name: "tomcat"}, clock.FromBoot(time.Hour)
	agent := func(since time.Time, answer health.Outcome) cluster.Health {
		k, now := loadHandover(s, &reconcile.Instance{}), since.Add(10*time.Second)
		m := reconcile.NewMachine(reconcile.MachineConfig{ReadyStart: k.readyStart, Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP}},
			Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute}})
		m.Step(reconcile.StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true, Since: since}}, now, true)
		out := m.Step(reconcile.ProbeCompleted{Result: health.Result{Probe: "web", Outcome: answer, At: now}}, now, true)
		if err := k.saveReadyStart(out.ReadyStart); err != nil {
			t.Fatal(err)
		}
		return m.Health(now).Health
	}
	got := []cluster.Health{agent(started, health.Wrong), agent(started, health.Wrong), agent(started, health.Pass),
		agent(started, health.Wrong), agent(started.Add(time.Second), health.Wrong)}
	want := []cluster.Health{cluster.HealthStarting, cluster.HealthStarting, cluster.HealthHealthy, cluster.HealthFailing, cluster.HealthStarting}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
