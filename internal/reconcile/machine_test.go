package reconcile

import (
	"errors"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/resources"
)

// What answers is the last one to be killed: a restart helps nobody while the database is away.
func TestOnlyWhatIsDeadOrSilentForLongHasFailed(t *testing.T) {
	const hung = 30 * time.Second
	for name, c := range map[string]struct {
		outcome health.Outcome
		lasts   time.Duration
		failed  string // begin of the failure; empty: there is none
		unwell  string
	}{
		"it refuses connections":              {health.Fail, 3 * time.Second, "dead: web", ""},
		"it says 500 for an hour":             {health.Wrong, time.Hour, "", "unwell: web"},
		"it has just fallen silent":           {health.Timeout, 3 * time.Second, "", "hung: web"},
		"it is silent a little less than 30s": {health.Timeout, hung - time.Second, "", "hung: web"},
		"it is silent for 30s":                {health.Timeout, hung, "hung: web", ""},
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
			lr := m.TakeSnapshot(now)
			if !strings.HasPrefix(lr.Failure, c.failed) || c.failed == "" && lr.Failure != "" {
				t.Errorf("failure %q, want %q", lr.Failure, c.failed)
			}
			if !strings.HasPrefix(lr.Unhealthy, c.unwell) || c.unwell == "" && lr.Unhealthy != "" {
				t.Errorf("unwell %q, want %q", lr.Unhealthy, c.unwell)
			}
			if c.failed == "" && (lr.State != cluster.StateOnline || lr.Ready != (c.unwell == "")) {
				t.Errorf("state %s, ready %v", lr.State, lr.Ready)
			}
		})
	}
}

// A new agent finds a standby that has answered 404 for an hour. A drain waits for it, and must go on waiting.
func TestWhatHasNeverPassedForThisAgentIsNotReady(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, false)
	for i, c := range []struct {
		outcome health.Outcome
		ready   bool
	}{{health.Wrong, false}, {health.Wrong, false}, {health.Pass, true}, {health.Wrong, true}} {
		m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: c.outcome, At: now}}, now, false)
		if lr := m.TakeSnapshot(now); lr.Ready != c.ready {
			t.Errorf("after check %d: ready %t, %s", i+1, lr.Ready, lr.Detail)
		}
	}
}

// The start has ended without a probe that could not be asked. If it began again, the address would be taken away.
func TestAStartThatHasEndedDoesNotBeginAgain(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "own", Kind: health.KindScript, Fall: 3, Rise: 2}},
		Policy: cluster.ResourcePolicy{PendingTimeout: 3 * time.Minute}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, true)
	m.probes.tracker = m.probes.tracker.WithStart(now) // as after a start of its own
	if lr := m.TakeSnapshot(now); lr.State != cluster.StateOnlinePending {
		t.Fatalf("at its start it is %s", lr.State)
	}
	now = now.Add(time.Minute)
	m.Step(ProbeCompleted{health.Result{Probe: "own", Outcome: health.Skip, Broken: true, At: now}}, now, true)
	if lr := m.TakeSnapshot(now); lr.State != cluster.StateOnline {
		t.Fatalf("without its script it is %s", lr.State)
	}
	m.Step(ProbeCompleted{health.Result{Probe: "own", Outcome: health.Fail, At: now}}, now, true)
	if lr := m.TakeSnapshot(now); lr.State != cluster.StateUnknown || lr.Failure != "" {
		t.Errorf("after one failed check it is %s: %s", lr.State, lr.Detail)
	}
}

// Its application is blocked, and another port of the same server answers. It may wait for a database, so it is left
// alone for as long as one may be away, on a standby too.
func TestABlockedServiceIsRestartedInTheEnd(t *testing.T) {
	const hung = 30 * time.Second
	for name, leased := range map[string]bool{"a standby": false, "the owner": true} {
		now := time.Unix(1_000_000, 0)
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}, HungTimeout: hung,
			Policy: cluster.ResourcePolicy{RunOn: cluster.RunOnEveryNode}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, now, leased)
		begun := now
		for ; m.TakeSnapshot(now).Failure == "" && now.Sub(begun) < time.Hour; now = now.Add(time.Second) {
			m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Timeout, At: now, Latency: time.Second}}, now, leased)
			m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Late, At: now, Latency: time.Millisecond}}, now, leased)
		}
		if took := now.Sub(begun); took != 5*time.Minute {
			t.Errorf("%s: after %v", name, took)
		}
	}
}

// The words go to the leader, whose package knows no probes.
func TestVerdictsHaveOneWord(t *testing.T) {
	for here, there := range map[health.Status]string{health.Failing: cluster.HealthFailing,
		health.Hung: cluster.HealthHung, health.Unhealthy: cluster.HealthUnhealthy,
		health.Starting: cluster.HealthStarting, health.Unknown: cluster.HealthUnknown,
		health.Healthy: cluster.HealthHealthy} {
		if string(here) != there {
			t.Errorf("%q and %q", here, there)
		}
	}
}

func TestALongOutageIsToldHoweverSoon(t *testing.T) {
	now := time.Now()
	for lasted, told := range map[time.Duration]int{longOutageThreshold - time.Second: 0, longOutageThreshold: 1} {
		m := NewMachine(MachineConfig{})
		m.outage = Outage{since: now.Add(-lasted), lastShortRecorded: now.Add(-time.Minute)}
		m.step = stepContext{now: now, leased: true}
		m.endOutage(now)
		if steps := m.step.effects.Steps; len(steps) != told {
			t.Errorf("after %v: %+v, want %d", lasted, steps, told)
		}
	}
}

// What was down before the group came has cost clients nothing until then, as on a standby, or before a power cut (E1).
func TestAnOutageCountsFromWhenTheNodeHasTheGroup(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		owned, want time.Duration // ago
		why         string
	}{
		"it was down before": {10 * time.Second, 10 * time.Second,
			"it had failed before this node had a lease for the group: gone"},
		"it had the group": {time.Hour, 31 * time.Second, "gone"},
	} {
		m := NewMachine(MachineConfig{})
		m.outage = Outage{since: now.Add(-31 * time.Second), failed: true, reason: "gone"}
		m.outage.ownedSince = now.Add(-c.owned)
		m.step = stepContext{now: now, leased: true}
		m.endOutage(now)
		if steps := m.step.effects.Steps; len(steps) != 1 || steps[0].For != c.want ||
			steps[0].Why != c.why {
			t.Errorf("%s: %+v, want %v", name, steps, c.want)
		}
	}
}

// An outage that began under one set of probes may end under the next: a correction of a wrong one is how.
func TestAnOutageOutlivesAChangeOfProbes(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		failed bool
		told   int
	}{"it was taken for failed": {true, 1}, "only the probes spoke": {false, 0}} {
		old := NewMachine(MachineConfig{Outage: Outage{since: now.Add(-time.Minute), reason: "dead: refused", failed: c.failed}})
		next := NewMachine(MachineConfig{Outage: old.outageIfAdopted()})
		out := next.Step(StatusReceived{Query: next.NextQuery(), Status: resources.Status{Running: true}}, now, true)
		if len(out.Steps) != c.told {
			t.Errorf("%s: %d outages are told, want %d: %+v", name, len(out.Steps), c.told, out.Steps)
		}
	}
}

// A service without probes counts as served only after a while. Who stops it sooner begins no outage in the past.
func TestTwoRestartsAreNotOneOutage(t *testing.T) {
	now := time.Unix(1000, 0)
	m := NewMachine(MachineConfig{Outage: Outage{since: now.Add(-9 * time.Second), reason: "it was started anew with other settings"}})
	runs := resources.Status{Running: true, Since: now.Add(-7 * time.Second)}
	m.Step(StatusReceived{Query: m.NextQuery(), Status: runs}, now, true)
	if o := m.outageIfRestarted(now); !o.since.Equal(now) {
		t.Errorf("the next outage has begun %v before the stop", now.Sub(o.since))
	}
	m.Step(ActionRequested{Action: Action{Kind: ActStop}}, now, true)
	if out := m.Step(StatusReceived{Query: m.NextQuery()}, now, true); len(out.Steps) > 0 {
		t.Errorf("its stop is told as %+v", out.Steps)
	}
}

// A new probe that is wrong does not turn a service that has served into one that starts: it could take the group.
func TestANewProbeIsNoNewStart(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	begun := now.Add(-time.Minute)
	probed := func(c MachineConfig, o health.Outcome) *Machine {
		c.Probes, c.Policy.PendingTimeout = []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}, 3*time.Minute
		m := NewMachine(c)
		begun = begun.Add(time.Microsecond) // as another driver finds it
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
		next := probed(MachineConfig{Outage: old.outageIfAdopted()}, health.Wrong)
		if lr := next.TakeSnapshot(now); lr.State != want || lr.Unhealthy == "" {
			t.Errorf("%s before: %s, unwell %q, want %s", outcome, lr.State, lr.Unhealthy, want)
		}
	}
}

// A start by hand may take as long as one by the cluster, which counts from its last sign of life.
func TestAStartByHandThatGoesOnIsNotKilled(t *testing.T) {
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

// Its port was closed when the JVM began. That says nothing when its applications are deployed, minutes later.
func TestALongStartByHandIsNotKilledAtItsEnd(t *testing.T) {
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

// What hung while nobody was to restart it, as in maintenance, and answers again, is not killed afterwards.
func TestAHungServiceThatRecoversHasNotFailed(t *testing.T) {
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

// What failed while nobody was to restart it, as in maintenance, and was started by an administrator, has not failed.
func TestAStartByHandEndsTheFailure(t *testing.T) {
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

// Clients do not care who stopped the service (E1).
func TestAStopByHandIsAnOutage(t *testing.T) {
	now := time.Unix(1000, 0)
	m := NewMachine(MachineConfig{})
	for i, st := range []resources.Status{{Running: true}, {ManualStop: true}, {Running: true}} {
		out := m.Step(StatusReceived{Query: m.NextQuery(), Status: st}, now.Add(time.Duration(i)*time.Minute), true)
		if i < 2 && len(out.Steps) > 0 || i == 2 && (len(out.Steps) != 1 || out.Steps[0].For != time.Minute ||
			out.Steps[0].Why != "it was stopped by hand") {
			t.Errorf("after %d minutes: %+v", i, out.Steps)
		}
	}
}

// A start by hand ends the reproach, not the outage.
func TestWhatWasStartedAgainIsNotStoppedByHand(t *testing.T) {
	now := time.Unix(1000, 0)
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}},
		Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute}})
	answered := func(st resources.Status) Effects {
		return m.Step(StatusReceived{Query: m.NextQuery(), Status: st}, now, true)
	}
	answered(resources.Status{Running: true, Since: now.Add(-time.Hour)})
	answered(resources.Status{ManualStop: true})
	began := now.Add(3 * time.Second)
	now = now.Add(18 * time.Second)
	if out := answered(resources.Status{Running: true, Since: began}); len(out.Steps) != 1 || out.Steps[0].Why !=
		"it was stopped by hand; it was started again 15s ago, and is not ready yet" {
		t.Errorf("while it starts: %+v", out.Steps)
	}
	now = now.Add(2 * time.Second)
	out := m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Pass, At: now}}, now, true)
	if len(out.Steps) != 1 || out.Steps[0].For != 20*time.Second || out.Steps[0].Why !=
		"it was stopped by hand; its last start took 17s" {
		t.Errorf("when it serves: %+v", out.Steps)
	}
}

// A process whose port another one has ends at once, and has never served: without a probe its start proves nothing.
func TestWhatEndsAtOnceHasNotServed(t *testing.T) {
	began := time.Unix(1000, 0)
	now, m := began, NewMachine(MachineConfig{})
	var told []cluster.Step
	step := func(e Event) Effects {
		out := m.Step(e, now, true)
		told = append(told, out.Steps...)
		return out
	}
	start := func() {
		out := step(CallReturned{Call: step(ActionRequested{Action{Kind: ActStart, Restart: true}}).Call.Number})
		step(StatusReceived{Query: out.Query, Status: resources.Status{Running: true}})
	}
	for range 3 {
		start()
		now = now.Add(500 * time.Millisecond)
		step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Failed: true, Detail: "exit status 98"}})
		now = now.Add(500 * time.Millisecond)
	}
	if start(); len(told) > 0 {
		t.Fatalf("it is said to serve: %+v", told)
	}
	now = now.Add(cluster.SteadyAfter)
	step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}})
	if len(told) != 1 || told[0].Kind != cluster.StepRecovered || told[0].For != 2500*time.Millisecond {
		t.Errorf("it stays up: %+v", told)
	}
}

// S2: an agent that was paused between the decision and the act must not start anything: its lease may have ended.
func TestNothingStartsAfterTheLease(t *testing.T) {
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

// S2: a start that was replaced by a stop, and that by a kill, may still bring the service up. The kill of before then
// proves nothing.
func TestAKillIsRepeatedWhenEveryReplacedCallHasEnded(t *testing.T) {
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

// It is not started before its state is known. A group that came for it would wait for ever.
func TestAResourceThatWasNeverSeenIsUnfit(t *testing.T) {
	now, m := time.Unix(1_000_000, 0), NewMachine(MachineConfig{})
	broken := errors.New("exit status 127")
	for i, c := range []struct {
		err   error
		unfit bool
	}{{broken, true}, {nil, false}, {broken, false}} {
		m.Step(StatusReceived{Query: m.NextQuery(), Err: c.err}, now, false)
		if got := m.TakeSnapshot(now).Ineligible; (got != "") != c.unfit {
			t.Errorf("answer %d: unfit %q", i, got)
		}
	}
	m = NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{DependsOn: &cluster.Dependency{Name: "disk"}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Err: broken}, now, false)
	if got := m.TakeSnapshot(now).Ineligible; got != "" {
		t.Errorf("its script is on a disk that the owner has: unfit %q", got)
	}
}
