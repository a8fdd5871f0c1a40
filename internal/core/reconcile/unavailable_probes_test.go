package reconcile

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

// The probe's host name no longer resolves. Without a condition, its last result would stay in effect unnoticed.
func TestUnavailableProbeIsReported(t *testing.T) {
	m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "http", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
	m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(1, 0), true)
	for s := 10; s <= 120; s += 10 {
		res := health.Result{Probe: "http", Outcome: health.Skip, Detail: fmt.Sprint("lookup from port ", s)}
		if s == 20 {
			res.Outcome = health.Pass
		}
		m.Step(ProbeCompleted{res}, time.Unix(int64(s), 0), true)
		var want []incident.Condition
		if s >= 60 { // The error does not change from then on.
			want = append(want,
				incident.New(catalog.ProbeUnavailable, incident.Subject{Name: "http"}, "error", "lookup from port 60"))
		}
		if got := m.Conditions(); !slices.EqualFunc(got, want, incident.Condition.Equal) {
			t.Errorf("after %d s: got %+v, want %+v", s, got, want)
		}
	}
	m.Step(StatusReceived{Query: m.NextQuery()}, time.Unix(130, 0), true)
	if got := m.Conditions(); len(got) > 0 {
		t.Errorf("after the service has stopped: %+v", got)
	}
}

// Apache responds, but refuses to list the balancer's members for the probe.
func TestBrokenProbeIsReportedEvenIfItPasses(t *testing.T) {
	for _, broken := range []bool{true, false} {
		m := NewMachine(MachineConfig{Probes: []health.Spec{{Name: "lb", Kind: health.KindBalancer, Fall: 3, Rise: 2}}})
		m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}, time.Unix(1, 0), true)
		for s := int64(10); s <= 90; s += 10 {
			res := health.Result{Probe: "lb", Outcome: health.Warn, Detail: "HTTP status 401", Broken: broken}
			m.Step(ProbeCompleted{res}, time.Unix(s, 0), true)
			if got := m.Conditions(); (len(got) > 0) != broken {
				t.Errorf("broken %v, after %d s: %+v", broken, s, got)
			}
		}
		m.Step(StatusReceived{Query: m.NextQuery()}, time.Unix(100, 0), true)
		if got := m.Conditions(); len(got) > 0 {
			t.Errorf("after the service has stopped: %+v", got)
		}
	}
}

// A status command that hangs would hide a crash of its service.
func TestFailingStatusQueryIsReported(t *testing.T) {
	m := NewMachine(MachineConfig{})
	runs := func() StatusReceived {
		return StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}
	}
	m.Step(runs(), time.Unix(0, 0), true)
	for s := int64(10); s <= 90; s += 10 {
		m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("hangs")}, time.Unix(s, 0), true)
		if got := m.Conditions(); (len(got) == 1 && got[0].Code == catalog.StatusUnavailable) != (s >= 40) {
			t.Errorf("after %d s: %+v", s, got)
		}
	}
	m.Step(runs(), time.Unix(100, 0), true)
	if len(m.unavailableProbes) > 0 {
		t.Errorf("after an answer: %v", m.unavailableProbes)
	}
}

// Without a status the resource is not probed either. On a standby, the status may only fail because a
// dependency is missing.
func TestMissingFirstStatusIsReportedOnlyOnOwner(t *testing.T) {
	for _, owner := range []bool{true, false} {
		m := NewMachine(MachineConfig{})
		for s := int64(10); s <= 90; s += 10 {
			m.Step(StatusReceived{Query: m.NextQuery(), Err: errors.New("hangs")}, time.Unix(s, 0), owner)
			if got := m.Conditions(); (len(got) > 0) != (owner && s >= 40) {
				t.Errorf("owner %v, after %d s: %+v", owner, s, got)
			}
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
		if snap := m.TakeSnapshot(time.Unix(60, 0)); snap.State != want || strings.Contains(snap.Detail.String(), "pending_timeout") {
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
