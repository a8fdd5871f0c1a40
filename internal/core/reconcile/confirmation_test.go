package reconcile

import (
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

func TestOnlyChecksThatBeginAfterTheRequestConfirm(t *testing.T) {
	requested := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{RunOn: cluster.RunOnEveryNode},
		Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, requested, false)
	for _, want := range []bool{true, false} {
		if got := m.Step(ClusterView{Confirmation: 1}, requested, false).CheckProbes; got != want {
			t.Fatalf("CheckProbes = %t, want it once for each request", got)
		}
	}

	for _, c := range []struct {
		ends            time.Duration
		outcome         health.Outcome
		awaited, failed int
	}{
		{7 * time.Second, health.Pass, 1, 0},
		{15 * time.Second, health.Pass, 0, 0},
		{23 * time.Second, health.Wrong, 0, 1},
		{31 * time.Second, health.Warn, 0, 0},
		{39 * time.Second, health.Skip, 0, 1},
	} {
		now := requested.Add(c.ends)
		m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: c.outcome, At: now, Latency: 8 * time.Second}}, now, false)
		if checks := m.TakeSnapshot(now).Checks; len(checks.Awaited) != c.awaited || len(checks.Failed) != c.failed {
			t.Errorf("%s after %s: %+v", c.outcome, c.ends, checks)
		}
	}
}
