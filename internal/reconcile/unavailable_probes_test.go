package reconcile

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/resources"
)

// The name in a probe does not resolve any more. Its last verdict would stand for ever, and nobody would know.
func TestAProbeThatCannotBeAskedIsToldOnce(t *testing.T) {
	for maintenance, want := range map[int]int{0: 60, 90: 100} { // until that second
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "http", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(1, 0), true)
		var told []int
		for s := 10; s <= 120; s += 10 {
			now, res := time.Unix(int64(s), 0), health.Result{Probe: "http", Outcome: health.Skip, Detail: "no such host"}
			if s == 20 {
				res.Outcome = health.Pass
			}
			m.Step(ClusterView{InMaintenance: s <= maintenance}, now, true)
			if len(m.Step(ProbeCompleted{res}, now, true).Steps) > 0 {
				told = append(told, s)
			}
			if got := m.Warnings(); len(got) > 0 != (s >= 60) {
				t.Errorf("after %d s: %q", s, got)
			}
		}
		if !slices.Equal(told, []int{want}) {
			t.Errorf("with a maintenance until %d s: told after %v s", maintenance, told)
		}
		if m.Step(StatusReceived{Query: m.NextQuery()}, time.Unix(130, 0), true); len(m.unavailableProbes) > 0 {
			t.Errorf("of what does not run: %v", m.unavailableProbes)
		}
	}
}

// httpd answers, but does not show its members to the probe.
func TestAProbeThatPassesWithoutSeeingAnythingIsTold(t *testing.T) {
	for broken, want := range map[bool][]int{true: {40}, false: nil} {
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "lb", Kind: health.KindBalancer, Fall: 3, Rise: 2}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(1, 0), true)
		var told []int
		for s := 10; s <= 90; s += 10 {
			res := health.Result{Probe: "lb", Outcome: health.Warn, Detail: "it answered 401", Broken: broken}
			if len(m.Step(ProbeCompleted{res}, time.Unix(int64(s), 0), true).Steps) > 0 {
				told = append(told, s)
			}
		}
		if !slices.Equal(told, want) {
			t.Errorf("broken %v: told after %v s", broken, told)
		}
		if m.Step(StatusReceived{Query: m.NextQuery()}, time.Unix(100, 0), true); len(m.unavailableProbes) > 0 {
			t.Errorf("no repair could end this warning of what does not run: %v", m.unavailableProbes)
		}
	}
}

// A status command that hangs hides the death of its service.
func TestAStatusThatGivesNoAnswerIsTold(t *testing.T) {
	m := NewMachine(MachineConfig{})
	runs := func() StatusReceived {
		return StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}
	}
	m.Step(runs(), time.Unix(0, 0), true)
	var told []int64
	for s := int64(10); s <= 90; s += 10 {
		for _, step := range m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("hangs")}, time.Unix(s, 0), true).Steps {
			if step.Kind == cluster.StepProbeUnavailable && strings.HasPrefix(step.Why, "its status") {
				told = append(told, s)
			}
		}
	}
	if !slices.Equal(told, []int64{40}) || len(m.Warnings()) != 1 {
		t.Errorf("told after %v s: %q", told, m.Warnings())
	}
	if m.Step(runs(), time.Unix(100, 0), true); len(m.unavailableProbes) > 0 {
		t.Errorf("after an answer: %v", m.unavailableProbes)
	}
}

// Nothing is probed then either. On a standby the status may only lack what it depends on.
func TestAStatusThatNeverAnsweredTheAgentOfTheOwnerIsTold(t *testing.T) {
	for owner, want := range map[bool][]int64{true: {40}, false: nil} {
		m := NewMachine(MachineConfig{})
		var told []int64
		for s := int64(10); s <= 90; s += 10 {
			if len(m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("hangs")}, time.Unix(s, 0), owner).Steps) > 0 {
				told = append(told, s)
			}
		}
		if !slices.Equal(told, want) || len(m.Warnings()) != len(want) {
			t.Errorf("owner %v: told after %v s: %q", owner, told, m.Warnings())
		}
		if m.Step(Tick{}, time.Unix(100, 0), false); len(m.unavailableProbes) > 0 {
			t.Errorf("after the group has left: %v", m.unavailableProbes)
		}
	}
}

// The status hangs because the service does, and had is restarted meanwhile. Only the probes can end that outage.
func TestWhatServedUnderTheFormerAgentIsProbedWithoutAStatus(t *testing.T) {
	for served, want := range map[bool]cluster.ResourceState{true: cluster.StateFailed,
		false: cluster.StateInitializing} {
		m := NewMachine(MachineConfig{Needed: served, HungTimeout: 30 * time.Second,
			Probes: []health.Spec{{Name: "http", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("hangs")}, time.Unix(10, 0), true)
		if lr := m.TakeSnapshot(time.Unix(10, 0)); m.IsRunning() != served || served && lr.State != cluster.StateOnline {
			t.Errorf("it served: %v; it is %s, and probed: %v", served, lr.State, m.IsRunning())
		}
		m.Step(ClusterView{Proven: []string{m.cfg.Probes[0].Fingerprint()}}, time.Unix(10, 0), true)
		for s := int64(15); s <= 60 && m.IsRunning(); s += 5 {
			m.Step(ProbeCompleted{health.Result{Probe: "http", Outcome: health.Timeout, At: time.Unix(s, 0)}}, time.Unix(s, 0), true)
		}
		if lr := m.TakeSnapshot(time.Unix(60, 0)); lr.State != want || strings.Contains(lr.Detail, "pending_timeout") {
			t.Errorf("it served: %v; in the end it is %s: %s", served, lr.State, lr.Detail)
		}
	}
}

// The former agent may have stopped it since it served. Without a probe nothing would show that.
func TestWhatHasNoProbeIsNotTakenForRunning(t *testing.T) {
	m := NewMachine(MachineConfig{Needed: true})
	m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("exit code 9")}, time.Unix(10, 0), true)
	if lr := m.TakeSnapshot(time.Unix(10, 0)); lr.State != cluster.StateInitializing {
		t.Errorf("it is %s", lr.State)
	}
}

// Its outage is told after 8 s, and at the default interval its end was seen up to 5 s late.
func TestAStartByHandIsProbedAsOftenAsAnyOther(t *testing.T) {
	m := NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute},
		Probes: []health.Spec{{Name: "http", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
	now := time.Unix(10, 0)
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true, Since: now}}, now, true)
	for _, o := range []health.Outcome{health.Fail, health.Pass} {
		if m.Step(ProbeCompleted{health.Result{Probe: "http", Outcome: o, At: now}}, now, true); m.IsStarting(now) == o.Passed() {
			t.Errorf("after a check that says %s it starts: %v", o, m.IsStarting(now))
		}
	}
}
