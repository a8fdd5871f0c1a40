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

// The probe's host name no longer resolves. Without a record, its last result would stay in effect unnoticed.
func TestUnavailableProbeIsRecordedOnce(t *testing.T) {
	for maintenance, want := range map[int]int{0: 60, 90: 100} { // Maintenance mode lasts until that second.
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "http", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(1, 0), true)
		var recorded []int
		for s := 10; s <= 120; s += 10 {
			now, res := time.Unix(int64(s), 0), health.Result{Probe: "http", Outcome: health.Skip, Detail: "no such host"}
			if s == 20 {
				res.Outcome = health.Pass
			}
			m.Step(ClusterView{InMaintenance: s <= maintenance}, now, true)
			if len(m.Step(ProbeCompleted{res}, now, true).Steps) > 0 {
				recorded = append(recorded, s)
			}
			if got := m.Warnings(); len(got) > 0 != (s >= 60) {
				t.Errorf("after %d s: %q", s, got)
			}
		}
		if !slices.Equal(recorded, []int{want}) {
			t.Errorf("with a maintenance until %d s: recorded after %v s", maintenance, recorded)
		}
		m.Step(StatusReceived{Query: m.NextQuery()}, time.Unix(130, 0), true)
		if len(m.unavailableProbes) > 0 {
			t.Errorf("of what does not run: %v", m.unavailableProbes)
		}
	}
}

// Apache responds, but refuses to list the balancer's members for the probe.
func TestBrokenProbeIsRecordedEvenIfItPasses(t *testing.T) {
	for broken, want := range map[bool][]int{true: {40}, false: nil} {
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "lb", Kind: health.KindBalancer, Fall: 3, Rise: 2}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(1, 0), true)
		var recorded []int
		for s := 10; s <= 90; s += 10 {
			res := health.Result{Probe: "lb", Outcome: health.Warn, Detail: "it answered 401", Broken: broken}
			if len(m.Step(ProbeCompleted{res}, time.Unix(int64(s), 0), true).Steps) > 0 {
				recorded = append(recorded, s)
			}
		}
		if !slices.Equal(recorded, want) {
			t.Errorf("broken %v: recorded after %v s", broken, recorded)
		}
		m.Step(StatusReceived{Query: m.NextQuery()}, time.Unix(100, 0), true)
		if len(m.unavailableProbes) > 0 {
			t.Errorf("no repair could end this warning of what does not run: %v", m.unavailableProbes)
		}
	}
}

// A status command that hangs would hide a crash of its service.
func TestFailingStatusQueryIsRecorded(t *testing.T) {
	m := NewMachine(MachineConfig{})
	runs := func() StatusReceived {
		return StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}
	}
	m.Step(runs(), time.Unix(0, 0), true)
	var recorded []int64
	for s := int64(10); s <= 90; s += 10 {
		for _, step := range m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("hangs")}, time.Unix(s, 0), true).Steps {
			if step.Kind == cluster.StepProbeUnavailable && strings.HasPrefix(step.Why, "its status") {
				recorded = append(recorded, s)
			}
		}
	}
	if !slices.Equal(recorded, []int64{40}) || len(m.Warnings()) != 1 {
		t.Errorf("recorded after %v s: %q", recorded, m.Warnings())
	}
	m.Step(runs(), time.Unix(100, 0), true)
	if len(m.unavailableProbes) > 0 {
		t.Errorf("after an answer: %v", m.unavailableProbes)
	}
}

// Without a status the resource is not probed either. On a standby, the status may only fail because a
// dependency is missing.
func TestMissingFirstStatusIsRecordedOnlyOnOwner(t *testing.T) {
	for owner, want := range map[bool][]int64{true: {40}, false: nil} {
		m := NewMachine(MachineConfig{})
		var recorded []int64
		for s := int64(10); s <= 90; s += 10 {
			if len(m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("hangs")}, time.Unix(s, 0), owner).Steps) > 0 {
				recorded = append(recorded, s)
			}
		}
		if !slices.Equal(recorded, want) || len(m.Warnings()) != len(want) {
			t.Errorf("owner %v: recorded after %v s: %q", owner, recorded, m.Warnings())
		}
		m.Step(Tick{}, time.Unix(100, 0), false)
		if len(m.unavailableProbes) > 0 {
			t.Errorf("after the group has left: %v", m.unavailableProbes)
		}
	}
}

// The status command hangs because the service does, and the agent restarts meanwhile. Only the probes can
// detect that.
func TestNeededServiceIsProbedWithoutStatus(t *testing.T) {
	for served, want := range map[bool]cluster.ResourceState{true: cluster.StateFailed,
		false: cluster.StateInitializing} {
		m := NewMachine(MachineConfig{Needed: served, HungTimeout: 30 * time.Second,
			Probes: []health.Spec{{Name: "http", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("hangs")}, time.Unix(10, 0), true)
		if snap := m.TakeSnapshot(time.Unix(10, 0)); m.IsRunning() != served || served && snap.State != cluster.StateOnline {
			t.Errorf("it served: %v; it is %s, and probed: %v", served, snap.State, m.IsRunning())
		}
		m.Step(ClusterView{Proven: []string{m.cfg.Probes[0].Fingerprint()}}, time.Unix(10, 0), true)
		for s := int64(15); s <= 60 && m.IsRunning(); s += 5 {
			m.Step(ProbeCompleted{health.Result{Probe: "http", Outcome: health.Timeout, At: time.Unix(s, 0)}}, time.Unix(s, 0), true)
		}
		if snap := m.TakeSnapshot(time.Unix(60, 0)); snap.State != want || strings.Contains(snap.Detail, "pending_timeout") {
			t.Errorf("it served: %v; in the end it is %s: %s", served, snap.State, snap.Detail)
		}
	}
}

// The previous agent may have stopped the service, and without a probe nothing would reveal that.
func TestServiceWithoutProbesIsNotAssumedRunning(t *testing.T) {
	m := NewMachine(MachineConfig{Needed: true})
	m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("exit code 9")}, time.Unix(10, 0), true)
	if snap := m.TakeSnapshot(time.Unix(10, 0)); snap.State != cluster.StateInitializing {
		t.Errorf("it is %s", snap.State)
	}
}

// At the default probe interval, the end of the outage would be detected up to 5 seconds late.
func TestManualStartIsProbedAtStartupInterval(t *testing.T) {
	m := NewMachine(MachineConfig{Policy: cluster.ResourcePolicy{PendingTimeout: time.Minute},
		Probes: []health.Spec{{Name: "http", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
	now := time.Unix(10, 0)
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true, Since: now}}, now, true)
	for _, o := range []health.Outcome{health.Fail, health.Pass} {
		m.Step(ProbeCompleted{health.Result{Probe: "http", Outcome: o, At: now}}, now, true)
		if m.IsStarting(now) == o.Passed() {
			t.Errorf("after a check that says %s it starts: %v", o, m.IsStarting(now))
		}
	}
}
