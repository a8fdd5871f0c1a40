package reconcile

import (
	"errors"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// A service that still responds is not killed, because a restart does not help while its database is down.
func TestOnlyDeadOrLongHungServiceFails(t *testing.T) {
	const hung = 30 * time.Second
	for name, c := range map[string]struct {
		outcome health.Outcome
		lasts   time.Duration
		failed  catalog.Code
		symptom cluster.Symptom
	}{
		"it refuses connections":              {health.Fail, 3 * time.Second, catalog.ProbesDead, ""},
		"it says 500 for an hour":             {health.Wrong, time.Hour, "", cluster.SymptomErrors},
		"it has just fallen silent":           {health.Timeout, 3 * time.Second, "", cluster.SymptomHung},
		"it is silent a little less than 30s": {health.Timeout, hung - time.Second, "", cluster.SymptomHung},
		"it is silent for 30s":                {health.Timeout, hung, catalog.ProbesHung, cluster.SymptomHung},
		"it is well":                          {health.Pass, time.Hour, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Unix(1_000_000, 0)
			probes := []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}
			m := NewMachine(MachineConfig{Probes: probes, HungTimeout: hung})
			m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, true)
			for end := now.Add(c.lasts); !now.After(end); now = now.Add(time.Second) {
				m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: c.outcome, At: now}}, now, true)
			}
			snap := m.TakeSnapshot(now)
			if snap.Failure.Code != c.failed {
				t.Errorf("failure %q, want %q", snap.Failure, c.failed)
			}
			if snap.Symptom != c.symptom {
				t.Errorf("symptom %q, want %q", snap.Symptom, c.symptom)
			}
			if c.failed == "" && (snap.State != cluster.StateOnline || snap.Ready != (c.symptom == "")) {
				t.Errorf("state %s, ready %v", snap.State, snap.Ready)
			}
		})
	}
}

// A new agent finds a standby that has returned 404 for an hour. A drain that waits for this standby must
// keep waiting.
func TestServiceIsNotReadyBeforeFirstPassedProbe(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, false)
	for i, c := range []struct {
		outcome health.Outcome
		ready   bool
	}{{health.Wrong, false}, {health.Wrong, false}, {health.Pass, true}, {health.Wrong, true}} {
		m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: c.outcome, At: now}}, now, false)
		if snap := m.TakeSnapshot(now); snap.Ready != c.ready {
			t.Errorf("after check %d: ready %t, %s", i+1, snap.Ready, snap.Detail)
		}
	}
}

// The start has completed without its broken probe. A return to "online pending" would remove the virtual IP.
func TestCompletedStartDoesNotBecomePendingAgain(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "own", Kind: health.KindScript, Fall: 3, Rise: 2}},
		Policy: cluster.ResourcePolicy{PendingTimeout: 3 * time.Minute}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, true)
	m.probes.tracker = m.probes.tracker.WithStart(now) // as if the agent had started the service
	if snap := m.TakeSnapshot(now); snap.State != cluster.StateOnlinePending {
		t.Fatalf("at its start it is %s", snap.State)
	}
	now = now.Add(time.Minute)
	m.Step(ProbeCompleted{health.Result{Probe: "own", Outcome: health.Skip, Broken: true, At: now}}, now, true)
	if snap := m.TakeSnapshot(now); snap.State != cluster.StateOnline {
		t.Fatalf("without its script it is %s", snap.State)
	}
	m.Step(ProbeCompleted{health.Result{Probe: "own", Outcome: health.Fail, At: now}}, now, true)
	if snap := m.TakeSnapshot(now); snap.State != cluster.StateUnknown || !snap.Failure.IsZero() {
		t.Errorf("after one failed check it is %s: %s", snap.State, snap.Detail)
	}
}

// The application is blocked while another port of the same server responds. It may be waiting for a
// database, so only the leader may decide to restart it.
func TestServerThatRespondsIsNeverKilled(t *testing.T) {
	const hung = 30 * time.Second
	for name, leased := range map[string]bool{"a standby": false, "the owner": true} {
		now := time.Unix(1_000_000, 0)
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}, HungTimeout: hung,
			Policy: cluster.ResourcePolicy{RunOn: cluster.RunOnEveryNode}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, leased)
		begun := now
		for ; m.TakeSnapshot(now).Failure.IsZero() && now.Sub(begun) < time.Hour; now = now.Add(time.Second) {
			m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Timeout, At: now, Latency: time.Second}}, now, leased)
			m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Alive, At: now, Latency: time.Millisecond}}, now, leased)
		}
		if took := now.Sub(begun); took != time.Hour || m.TakeSnapshot(now).Health != cluster.HealthFailing {
			t.Errorf("%s: after %v", name, took)
		}
	}
}

// A wrong new probe must not put a working service back into the starting state, in which it could not take
// over.
func TestNewProbeGetsNoGracePeriod(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	begun := now.Add(-time.Minute)
	probed := func(c MachineConfig, o health.Outcome) *Machine {
		c.Probes, c.Policy.PendingTimeout = []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}, 3*time.Minute
		m := NewMachine(c)
		begun = begun.Add(time.Microsecond) // Each driver computes a slightly different start time.
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true, Since: begun}}, now, true)
		for range 3 {
			now = now.Add(time.Second)
			m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: o, At: now}}, now, true)
		}
		return m
	}
	for outcome, want := range map[health.Outcome]cluster.ResourceState{
		health.Pass: cluster.StateOnline, health.Fail: cluster.StateUnknown} {
		old := probed(MachineConfig{}, outcome)
		next := probed(MachineConfig{ReadyStart: old.readyStart}, health.Wrong)
		if snap := next.TakeSnapshot(now); snap.State != want || len(snap.FailedProbes) == 0 {
			t.Errorf("%s before: %s, symptom %q, want %s", outcome, snap.State, snap.Symptom, want)
		}
	}
}

// As with a start by the agent, pending_timeout counts from the latest sign of progress.
func TestManualStartWithProgressDoesNotTimeOut(t *testing.T) {
	begun, m := time.Unix(1_000_000, 0), NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute}})
	for _, c := range []struct {
		at, progress time.Duration
		want         cluster.ResourceState
	}{{0, 0, cluster.StateOnlinePending}, {50, 45, cluster.StateOnlinePending},
		{100, 45, cluster.StateOnlinePending}, {106, 45, cluster.StateFailed}} {
		now := begun.Add(c.at * time.Second)
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Pending: true, PID: 7,
			Progress: begun.Add(c.progress * time.Second)}}, now, true)
		if got := m.TakeSnapshot(now).State; got != c.want {
			t.Errorf("after %ds: %s, want %s", c.at, got, c.want)
		}
	}
}

// The port was closed when the JVM started. That result is irrelevant minutes later, when the deployment has
// finished.
func TestLongManualStartDoesNotFailAfterDeployment(t *testing.T) {
	begun := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute}, HungTimeout: 10 * time.Second,
		Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true, Since: begun}}, begun, true)
	for range 3 {
		m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Fail, At: begun}}, begun, true)
	}
	now := begun
	for range 4 {
		now = now.Add(30 * time.Second)
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Pending: true, Since: begun, Progress: now}}, now,
			true)
	}
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true, Since: begun}}, now, true)
	if got := m.TakeSnapshot(now); got.State == cluster.StateFailed {
		t.Errorf("%+v", got)
	}
}

// A service that hung while restarts were suspended, as in maintenance mode, must not be killed after it has
// recovered.
func TestRecoveryFromHangClearsFailure(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}, HungTimeout: 10 * time.Second})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, true)
	for _, c := range []struct {
		outcome health.Outcome
		times   int
		want    cluster.ResourceState
	}{{health.Pass, 2, cluster.StateOnline}, {health.Timeout, 12, cluster.StateFailed},
		{health.Pass, 2, cluster.StateOnline}} {
		for range c.times {
			now = now.Add(time.Second)
			m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: c.outcome, At: now}}, now, true)
		}
		if got := m.TakeSnapshot(now).State; got != c.want {
			t.Fatalf("after %d times %s it is %s, want %s", c.times, c.outcome, got, c.want)
		}
	}
}

// The service failed while restarts were suspended, as in maintenance mode, and an administrator started it.
func TestManualStartClearsFailure(t *testing.T) {
	begun, m := time.Unix(1_000_000, 0), NewMachine(MachineConfig{})
	see := func(after time.Duration, st resources.Status) cluster.ResourceState {
		m.Step(StatusReceived{Query: m.NextQuery(), Status: st}, begun.Add(after), true)
		return m.TakeSnapshot(begun.Add(after)).State
	}
	see(time.Minute, resources.Status{Running: true, Since: begun})
	if got := see(2*time.Minute, resources.Status{Failed: true}); got != cluster.StateFailed {
		t.Fatalf("after its end it is %s", got)
	}
	if got := see(4*time.Minute, resources.Status{Running: true, Since: begun.Add(3 * time.Minute)}); got !=
		cluster.StateOnline {
		t.Errorf("after a start by hand it is %s", got)
	}
}

// The agent may be paused between planning a start and performing it (S2).
func TestStartRequiresLease(t *testing.T) {
	for name, c := range map[string]struct {
		leased bool
		runOn  cluster.RunOn
		want   ActionKind
	}{
		"while it lasts":       {true, cluster.RunOnOwner, ActStart},
		"after its end":        {false, cluster.RunOnOwner, ""},
		"what runs everywhere": {false, cluster.RunOnEveryNode, ActStart},
	} {
		m := NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{RunOn: c.runOn}})
		out := m.Step(ActionRequested{Action{Kind: ActStart, Epoch: 7}}, time.Unix(1000, 0), c.leased)
		if out.Call.Kind != c.want {
			t.Errorf("%s: the driver is asked to %q, want %q", name, out.Call.Kind, c.want)
		}
	}
}

// A stop interrupts a start, and a kill interrupts the stop. The start may still complete after the first
// kill (S2).
func TestKillIsRepeatedAfterInterruptedCallsReturn(t *testing.T) {
	now, m := time.Unix(1000, 0), NewMachine(MachineConfig{})
	ask := func(kind ActionKind) Effects {
		return m.Step(ActionRequested{Action{Kind: kind}}, now, true)
	}
	start := ask(ActStart).Call
	if out := ask(ActStop); !out.Cancel || out.Call.Number != 0 {
		t.Fatalf("the stop does not wait for the start: %+v", out)
	}
	first := ask(ActKill).Call
	if out := m.Step(CallReturned{Call: first.Number}, now, true); out.Call.Number != 0 || out.Query != 0 {
		t.Errorf("the kill does not wait for the start: %+v", out)
	}
	if out := m.Step(CallReturned{Call: start.Number}, now, true); out.Call.Kind != ActKill {
		t.Errorf("the kill is not repeated: %+v", out)
	}
}

// A resource is not started before its status is known, so a group that moved to this node would wait
// forever.
func TestResourceWithoutStatusIsIneligible(t *testing.T) {
	now, m := time.Unix(1_000_000, 0), NewMachine(MachineConfig{})
	broken := errors.New("exit status 127")
	for i, c := range []struct {
		err        error
		ineligible bool
	}{{broken, true}, {nil, false}, {broken, false}} {
		m.Step(StatusReceived{Query: m.NextQuery(), Err: c.err}, now, false)
		if got := m.TakeSnapshot(now).Ineligible; (got != "") != c.ineligible {
			t.Errorf("answer %d: ineligible %q", i, got)
		}
	}
	m = NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{DependsOn: &cluster.Dependency{Name: "disk"}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Err: broken}, now, false)
	if got := m.TakeSnapshot(now).Ineligible; got != "" {
		t.Errorf("its script is on a disk that the owner has: ineligible %q", got)
	}
}

// The waiting requests of a reload can occupy all threads. The log may be forged, so pending_timeout is the limit.
func TestRedeploymentPostponesTheKillOfASilentServer(t *testing.T) {
	const pendingTimeout = 3 * time.Minute
	began := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}},
		HungTimeout: 30 * time.Second, Policy: cluster.ResourcePolicy{PendingTimeout: pendingTimeout}})
	for silence := time.Duration(0); silence <= pendingTimeout; silence += time.Second {
		now := began.Add(silence)
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true, Redeploying: "shop"}}, now, true)
		m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Timeout, At: now}}, now, true)
		if state := m.TakeSnapshot(now).State; (state == cluster.StateFailed) != (silence == pendingTimeout) {
			t.Fatalf("after %v: %s", silence, state)
		}
	}
}
