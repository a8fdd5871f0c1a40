package reconcile

import (
	"errors"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

func runningMachine(now time.Time) *Machine {
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 1, Rise: 2}}, HungTimeout: 30 * time.Second,
		Policy: cluster.ResourcePolicy{PendingTimeout: 3 * time.Minute}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, true)
	m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Pass, At: now}}, now, true)
	return m
}

func frozenStatus(since time.Time) resources.Status {
	return resources.Status{Running: true, Freeze: resources.FreezeState{Since: since, Confirmed: true}}
}

func TestFailedFreezeEscalatesToKill(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := runningMachine(now)
	out := m.Step(ActionRequested{Action{Kind: ActFreeze, LeaseEnd: now}}, now, false)
	out = m.Step(CallReturned{Call: out.Call.Number, Err: errors.ErrUnsupported}, now, false)
	if out.Call.Kind != ActKill {
		t.Errorf("the next call is %+v", out.Call)
	}
}

func TestProbesAndTheirTimeoutsAreSuspendedWhileFrozen(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m, frozen := runningMachine(now), frozenStatus(now)
	// The supervisor froze the service, and a probe noticed that before the agent did.
	m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Timeout, At: now}}, now, false)
	for range 10 {
		now = now.Add(5 * time.Second)
		m.Step(StatusReceived{Query: m.NextQuery(), Status: frozen}, now, false)
	}
	if snap := m.TakeSnapshot(now); snap.State != cluster.StateFrozen || m.IsRunning() {
		t.Fatalf("state %s (%s), probed: %t", snap.State, snap.Detail, m.IsRunning())
	}
	out := m.Step(ActionRequested{Action{Kind: ActThaw, LeaseEnd: now.Add(time.Second)}}, now, true)
	out = m.Step(CallReturned{Call: out.Call.Number}, now, true)
	m.Step(StatusReceived{Query: out.Query, Status: resources.Status{Running: true}}, now, true)
	if snap := m.TakeSnapshot(now); snap.State != cluster.StateOnline || snap.Health.IsDown() || !m.IsRunning() {
		t.Errorf("after the thaw: state %s (%s), probed: %t", snap.State, snap.Detail, m.IsRunning())
	}
}

func TestKillBySupervisorWhileFrozenIsNotFailure(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := runningMachine(now)
	m.Step(StatusReceived{Query: m.NextQuery(), Status: frozenStatus(now)}, now, false)
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Failed: true}}, now, false)
	if snap := m.TakeSnapshot(now); snap.State != cluster.StateOffline {
		t.Errorf("state %s (%s)", snap.State, snap.Detail)
	}
}

// A slow systemd still calls a unit active when its frozen processes have already been killed.
func TestKillOfFrozenServiceIsNotReportedAsThaw(t *testing.T) {
	for kind, want := range map[ActionKind]bool{ActThaw: true, ActKill: false} {
		now := time.Unix(1_000_000, 0)
		m := NewMachine(MachineConfig{})
		frozen := resources.Status{Running: true, Freeze: resources.FreezeState{Since: now, Confirmed: true}}
		m.Step(StatusReceived{Query: m.NextQuery(), Status: frozen}, now, false)
		m.Step(ActionRequested{Action: Action{Kind: kind}}, now, false)

		steps := m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, false).Steps
		if got := len(steps) > 0 && steps[0].Kind == cluster.StepThawed; got != want {
			t.Errorf("during a %s: %+v", kind, steps)
		}
	}
}
