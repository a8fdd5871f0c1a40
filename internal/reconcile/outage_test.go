package reconcile

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/resources"
)

// recordedSteps sends one event per second, and returns the recorded steps as "second: kind".
func recordedSteps(m *Machine, leased bool, seconds int, event func(second int, now time.Time) Event) string {
	var out []string
	for s := range seconds {
		now := time.Unix(1_000_000+int64(s), 0)
		for _, step := range m.Step(event(s, now), now, leased).Steps {
			out = append(out, fmt.Sprintf("%d: %s", s, step.Kind))
		}
	}
	return strings.Join(out, ", ")
}

func passIf(passes bool, otherwise health.Outcome) health.Outcome {
	if passes {
		return health.Pass
	}
	return otherwise
}

// startOwned makes the node the owner of a stopped resource, and starts the resource.
func startOwned(m *Machine, view ClusterView, now time.Time) {
	m.Step(StatusReceived{Query: m.NextQuery()}, now, true)
	m.Step(view, now, true)
	m.Step(TenureStarted{}, now, true)
	call := m.Step(ActionRequested{Action{Kind: ActStart}}, now, true).Call
	m.Step(StatusReceived{Query: m.NextQuery()}, now, true)
	query := m.Step(CallReturned{Call: call.Number}, now, true).Query
	m.Step(StatusReceived{Query: query, Status: resources.Status{Running: true}}, now, true)
}

// A probe that has never passed may only have a wrong path, so it must not raise an alert about an outage.
func TestUnprovenProbeCausesNoOutage(t *testing.T) {
	for name, c := range map[string]struct {
		passed int // seconds
		leased bool
		want   string
	}{
		"it never passed":   {0, true, "8: probe"},
		"it did before":     {3, true, "11: down, 21: serves"},
		"nobody waits here": {0, false, ""},
	} {
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
		m.Step(ClusterView{}, time.Unix(999_999, 0), c.leased)
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), c.leased)
		got := recordedSteps(m, c.leased, 22, func(s int, now time.Time) Event {
			r := health.Result{Probe: "web", Outcome: health.Wrong, At: now}
			if s < c.passed || s > 20 {
				r.Outcome = health.Pass
			}
			return ProbeCompleted{r}
		})
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestProbeWarningCausesNoOutage(t *testing.T) {
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), true)
	got := recordedSteps(m, true, 22, func(_ int, now time.Time) Event {
		return ProbeCompleted{health.Result{Probe: "web", Outcome: health.Warn, At: now}}
	})
	if got != "" || !m.UnavailableSince().IsZero() {
		t.Errorf("recorded %q; unserved since %v", got, m.UnavailableSince())
	}
}

// A slow service occasionally misses a check. Each miss is a separate outage that is too short to be reported
// as ongoing.
func TestSeparateTimeoutsAreNotOneLongOutage(t *testing.T) {
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), true)
	got := recordedSteps(m, true, 22, func(s int, now time.Time) Event {
		r := health.Result{Probe: "web", Outcome: health.Warn, At: now}
		if s == 2 || s == 20 {
			r.Outcome = health.Timeout
		}
		return ProbeCompleted{r}
	})
	if strings.Contains(got, string(cluster.StepDown)) {
		t.Errorf("recorded %s", got)
	}
}

// The first record may have been suppressed by maintenance mode, or superseded by an event that announced a
// recovery.
func TestOngoingOutageIsRecordedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		at   map[int]Event
		want string
	}{
		"nothing happens": {nil, "11: down"},
		"a maintenance ends": {map[int]Event{14: ClusterView{InMaintenance: true}, 15: ClusterView{}, 22: ClusterView{}},
			"11: down, 22: down"},
		"its group has returned": {map[int]Event{15: TenureStarted{}}, "11: down, 23: down"},
	} {
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), true)
		got := recordedSteps(m, true, 30, func(s int, now time.Time) Event {
			if e := c.at[s]; e != nil {
				return e
			}
			return ProbeCompleted{health.Result{Probe: "web", At: now,
				Outcome: passIf(s < 3, health.Wrong)}}
		})
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// A notification about a failover may say that the service is down, so the end of the start must be recorded
// too. A switchover raises no alert unless the service gives wrong responses.
func TestSlowStartAfterFailoverIsOutage(t *testing.T) {
	failover, planned := ClusterView{FailedOver: true}, ClusterView{}
	for name, c := range map[string]struct {
		view     ClusterView
		unproven bool // the probe has never passed
		wrong    int  // seconds of wrong responses at the end of the start
		takes    int  // seconds
		want     string
	}{
		"it takes long":                        {failover, false, 0, 20, "8: down, 20: serves"},
		"there was no majority":                {ClusterView{QuorumOutage: true}, false, 0, 20, "8: down"},
		"it is soon ready":                     {failover, false, 0, 5, ""},
		"a switchover":                         {planned, false, 0, 20, ""},
		"a switchover, and it warms up":        {planned, false, 5, 20, ""},
		"a switchover to a broken application": {planned, false, 15, 20, "13: down, 20: serves"},
		"a probe with a wrong path":            {planned, true, 15, 20, ""},
	} {
		began := time.Unix(1_000_000, 0)
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}},
			Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute}})
		view := c.view
		if !c.unproven {
			view.Proven = []string{m.cfg.Probes[0].Fingerprint()}
		}
		m.Step(ClusterView{NotOwner: true}, began, false)
		startOwned(m, view, began)
		got := recordedSteps(m, true, 30, func(s int, now time.Time) Event {
			r := health.Result{Probe: "web", Outcome: health.Fail, At: now}
			if s >= c.takes {
				r.Outcome = health.Pass
			} else if s >= c.takes-c.wrong {
				r.Outcome = health.Wrong
			}
			if down := m.TakeSnapshot(now).Down; down != (c.want != "" && s > 8 && s <= c.takes) && c.wrong == 0 {
				t.Errorf("%s: after %d s the report says down: %v", name, s, down)
			}
			return ProbeCompleted{r}
		})
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// runSlowStart sends probe results that pass from the given second on, and returns the recorded steps.
func runSlowStart(m *Machine, ready int) string {
	return recordedSteps(m, true, 30, func(s int, now time.Time) Event {
		return ProbeCompleted{health.Result{Probe: "web", At: now,
			Outcome: passIf(s >= ready, health.Fail)}}
	})
}

func newProbedMachine(needed bool) (*Machine, ClusterView) {
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}, Needed: needed,
		Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute}})
	return m, ClusterView{Proven: []string{m.cfg.Probes[0].Fingerprint()}}
}

// The lease expires and is renewed. The owner stays the same, so no other event reports the outage (E1).
func TestUnplannedStartIsOutage(t *testing.T) {
	const outage = "8: down, 20: serves"
	for name, c := range map[string]struct {
		ended  ActionKind
		leased bool
		then   ClusterView
		want   string
	}{
		"it was killed":                          {ActKill, false, ClusterView{}, outage},
		"the lease was back when the kill began": {ActKill, true, ClusterView{}, outage},
		"it was stopped without a lease":         {ActStop, false, ClusterView{}, outage},
		"the owners are not known yet":           {ActKill, false, ClusterView{NotOwner: true, OnlineRequests: 1}, outage},
		"it was stopped by order":                {ActStop, true, ClusterView{}, ""},
		"the group was elsewhere meanwhile":      {ActKill, false, ClusterView{Unwanted: true}, ""},
	} {
		began := time.Unix(1_000_000, 0)
		before := began.Add(-time.Second)
		m, view := newProbedMachine(false)
		startOwned(m, view, before)
		m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Pass, At: before}}, before, true)
		call := m.Step(ActionRequested{Action{Kind: c.ended}}, before, c.leased).Call
		m.Step(StatusReceived{Query: m.Step(CallReturned{Call: call.Number}, before, true).Query}, before, true)
		m.Step(c.then, before, true)
		startOwned(m, view, began)
		if got := runSlowStart(m, 20); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// The agent restarts while the service is starting. If clients used the service before, it must have crashed.
func TestNewAgentRecordsUnplannedStart(t *testing.T) {
	for _, c := range []struct {
		needed bool
		ready  int
		want   string
	}{{true, 0, ""}, {true, 20, "10: down, 20: serves"}, {false, 20, ""}} {
		began := time.Unix(1_000_000, 0)
		m, view := newProbedMachine(c.needed)
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true, Since: began.Add(-time.Second)}},
			began, true)
		m.Step(view, began, true)
		m.Step(TenureStarted{}, began, true)
		if got := runSlowStart(m, c.ready); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// The node lost its carrier, the group ran elsewhere, and it returns before the next status query.
func TestTimeOnAnotherNodeIsNotOutage(t *testing.T) {
	m := NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{Address: true, RunOn: cluster.RunOnOwner}})
	begun := time.Unix(1_000_000, 0)
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, begun, true)
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Failed: true, Detail: "no carrier"}}, begun, true)
	m.Step(ClusterView{NotOwner: true}, begun.Add(time.Second), false)
	if steps := m.Step(ClusterView{}, begun.Add(12*time.Second), true).Steps; len(steps) > 0 {
		t.Errorf("recorded %+v", steps)
	}
}

// The service was stopped long ago. The next lease may arrive before its TenureStarted event.
func TestManualStopOnStandbyIsNotOutageAfterMove(t *testing.T) {
	for runOn, want := range map[cluster.RunOn]string{cluster.RunOnOwner: "", cluster.RunOnEveryNode: "8: down"} {
		m := NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{RunOn: runOn}})
		before := time.Unix(1_000_000, 0)
		for _, ago := range []time.Duration{time.Hour, 0} {
			m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{ManualStop: true}}, before.Add(-ago), false)
			m.Step(ClusterView{NotOwner: true}, before.Add(-ago), false)
			m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{ManualStop: true}}, before.Add(-ago), false)
		}
		if got := recordedSteps(m, true, 10, func(int, time.Time) Event { return ClusterView{} }); got != want {
			t.Errorf("%s: recorded %q, want %q", runOn, got, want)
		}
	}
}

// One probe has a wrong path, and then the JVM pauses. The outage begins only with the pause.
func TestOutageDoesNotStartWithUnprovenProbe(t *testing.T) {
	for pause, want := range map[int]string{1: "9: probe, 21: serves, 29: probe", 12: "9: probe, 28: down"} {
		m := NewMachine(MachineConfig{Probes: []health.Spec{
			{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}, {Name: "ajp", Kind: health.KindAJP, Fall: 3, Rise: 1}}})
		m.Step(ClusterView{}, time.Unix(999_999, 0), true)
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), true)
		got := recordedSteps(m, true, 30, func(s int, now time.Time) Event {
			switch {
			case 0 < s && s < 20:
				return ProbeCompleted{health.Result{Probe: "web", Outcome: health.Wrong, At: now}}
			case 20 <= s && s < 20+pause:
				return ProbeCompleted{health.Result{Probe: "ajp", Outcome: health.Timeout, At: now}}
			}
			return ProbeCompleted{health.Result{Probe: "ajp", Outcome: health.Pass, At: now}}
		})
		if got != want {
			t.Errorf("a pause of %d s: %s, want %s", pause, got, want)
		}
	}
}

// Probes do not run during a shutdown, and the service is marked as failed only after pending_timeout.
func TestHangDuringShutdownIsOutage(t *testing.T) {
	var c MachineConfig
	c.Policy.PendingTimeout = 3 * time.Minute
	m := NewMachine(c)
	got := recordedSteps(m, true, 22, func(s int, _ time.Time) Event {
		return StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: s < 3, Pending: s >= 3}}
	})
	if got != "11: down" {
		t.Errorf("got %q", got)
	}
}

// An event for each attempt would push everything else out of the history within half an hour.
func TestBlockedStopIsRecordedOnce(t *testing.T) {
	m, refused := NewMachine(MachineConfig{}), errors.New("target is busy")
	got := recordedSteps(m, true, 12, func(s int, _ time.Time) Event {
		switch s % 5 {
		case 0:
			return ActionRequested{Action{Kind: ActStop}}
		case 3: // The retry delay has passed.
			return Tick{}
		case 4:
			return StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}
		}
		return CallReturned{Call: m.op.awaitedCall, Err: refused}
	})
	if got != "1: kill, 2: blocked" {
		t.Errorf("got %q", got)
	}
}

// The script of the only probe is missing on a cold standby. The virtual IP must not wait for
// pending_timeout.
func TestStartDoesNotWaitForBrokenProbe(t *testing.T) {
	began := time.Unix(1_000_000, 0)
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindScript, Fall: 3, Rise: 1}},
		Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute}})
	startOwned(m, ClusterView{FailedOver: true}, began)
	got := recordedSteps(m, true, 25, func(s int, now time.Time) Event {
		if snap := m.TakeSnapshot(now); (snap.State == cluster.StateOnline) != (s > 10) {
			t.Errorf("after %d s it is %s", s, snap.State)
		}
		return ProbeCompleted{health.Result{Probe: "web", Outcome: health.Skip, Broken: true, At: now}}
	})
	if m.TakeSnapshot(began.Add(25 * time.Second)).Down {
		t.Errorf("its outage has no end: %s", got)
	}
	// The script runs now, and shows that the service is still starting.
	for s := 25; s < 59; s++ {
		now := began.Add(time.Duration(s) * time.Second)
		m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Fail, At: now}}, now, true)
		if snap := m.TakeSnapshot(now); snap.Health != cluster.HealthStarting {
			t.Fatalf("after %d s it is %s", s, snap.Health)
		}
	}
}

// The application was broken during its previous run. It has been repaired, and starts slowly after a
// switchover.
func TestWrongResponsesOfPreviousRunAreIgnored(t *testing.T) {
	m := NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{RunOn: cluster.RunOnOwner, PendingTimeout: time.Hour},
		Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
	view, now := ClusterView{Proven: []string{m.probes.fingerprints["web"]}}, time.Unix(999_900, 0)
	startOwned(m, view, now)
	m.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Wrong, At: now}}, now, true)
	call := m.Step(ActionRequested{Action{Kind: ActStop}}, now, true).Call
	m.Step(StatusReceived{Query: m.Step(CallReturned{Call: call.Number}, now, true).Query}, now, true)
	m.Step(ClusterView{NotOwner: true, Unwanted: true}, now, false)
	startOwned(m, view, time.Unix(999_999, 0))
	if got := recordedSteps(m, true, 20, func(_ int, now time.Time) Event {
		return ProbeCompleted{health.Result{Probe: "web", Outcome: health.Fail, At: now}}
	}); got != "" {
		t.Errorf("recorded %s", got)
	}
}

// With a long probe interval, a single garbage collection pause must not be reported as an ongoing outage.
func TestOngoingOutageNeedsAnotherFailedCheck(t *testing.T) {
	for name, c := range map[string]struct {
		checks map[int]health.Outcome // by second
		want   string
	}{
		"one miss":        {map[int]health.Outcome{2: health.Timeout, 3: health.Late, 17: health.Pass}, "17: serves"},
		"two pauses":      {map[int]health.Outcome{2: health.Timeout, 7: health.Timeout, 12: health.Pass}, "12: serves"},
		"it does not end": {map[int]health.Outcome{2: health.Wrong, 17: health.Wrong}, "17: down"},
	} {
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), true)
		c.checks[0] = health.Pass
		got := recordedSteps(m, true, 20, func(s int, now time.Time) Event {
			if o, ok := c.checks[s]; ok {
				return ProbeCompleted{health.Result{Probe: "web", Outcome: o, At: now}}
			}
			return StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}
		})
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// While its probes are broken, a service counts as neither healthy nor recovered, and a standby keeps its
// readiness.
func TestBrokenProbeDoesNotEndOutage(t *testing.T) {
	for before, want := range map[health.Outcome]string{health.Pass: "", health.Wrong: "11: down, 26: serves"} {
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(999_999, 0), true)
		got := recordedSteps(m, true, 30, func(s int, now time.Time) Event {
			if snap := m.TakeSnapshot(now); s == 25 && (snap.Health != string(health.Unknown) || snap.Ready != (before == health.Pass)) {
				t.Errorf("after %s: %s, ready: %t", before, snap.Health, snap.Ready)
			}
			r := health.Result{Probe: "web", Outcome: health.Pass, At: now}
			if 3 <= s && s < 15 {
				r.Outcome = before
			} else if 15 <= s && s <= 25 {
				r.Outcome, r.Broken = health.Skip, true
			}
			return ProbeCompleted{r}
		})
		if got != want {
			t.Errorf("after %s: %s, want %s", before, got, want)
		}
	}
}

// The virtual IP waits for the broken probe, so the outage does not end with the start of the process.
func TestOutageIncludesWaitForBrokenProbe(t *testing.T) {
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 1}},
		Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute}})
	began := time.Unix(1_000_000, 0)
	m.Step(ClusterView{NotOwner: true}, began, false)
	startOwned(m, ClusterView{FailedOver: true}, began)
	m.Step(Tick{}, began, true)
	var lasted time.Duration
	for s := range 30 {
		now := began.Add(time.Duration(s) * time.Second)
		result := health.Result{Probe: "web", Outcome: health.Skip, Broken: true, At: now}
		for _, step := range m.Step(ProbeCompleted{result}, now, true).Steps {
			if step.Kind == cluster.StepRecovered {
				lasted = step.For
			}
		}
	}
	if lasted < cluster.SteadyAfter {
		t.Errorf("it is said to have lasted %v", lasted)
	}
}

// The recovery from a loss of quorum is announced as soon as the service runs. It may stop again before it is
// stable.
func TestOutageIsRecordedAgainAfterQuorumReturns(t *testing.T) {
	m := NewMachine(MachineConfig{})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(999_900, 0), true)
	got := recordedSteps(m, true, 30, func(s int, now time.Time) Event {
		status := resources.Status{ManualStop: true}
		switch {
		case s == 12, s == 16:
			return ClusterView{QuorumOutage: s == 12}
		case 14 <= s && s < 20:
			status = resources.Status{Running: true, Since: time.Unix(1_000_014, 0)}
		}
		return StatusReceived{Query: m.NextQuery(), Status: status}
	})
	if want := "8: down, 20: down"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
