package reconcile

import (
	"errors"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/resources"
)

// A test happens once, as a real failure would, and only a real one is counted.
func TestAStagedFailureIsNotCounted(t *testing.T) {
	now, m := time.Unix(1000, 0), NewMachine(MachineConfig{})
	step := func(e Event) Effects { return m.Step(e, now, true) }
	restart := func(err error) {
		t.Helper()
		for _, kind := range []ActionKind{ActKill, ActStart} {
			call := step(ActionRequested{Action{Kind: kind, Restart: kind == ActStart}}).Call
			if kind == ActKill {
				step(StatusReceived{Query: step(CallReturned{Call: call.Number}).Query})
				continue
			}
			out := step(CallReturned{Call: call.Number, Err: err})
			step(StatusReceived{Query: out.Query, Status: resources.Status{Running: err == nil}})
		}
	}
	seen := func(event uint64) Resource {
		step(ClusterView{TestFailure: cluster.InjectedFailure{Event: event, Why: "a test, ordered by anna"}})
		return m.TakeSnapshot(now)
	}
	step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}})
	if lr := seen(7); lr.State != cluster.StateOnline {
		t.Fatalf("what the previous process may have done is done again: %+v", lr)
	}
	lr := seen(8)
	if lr.State != cluster.StateFailed || lr.Cause != cluster.CauseTest || lr.Failure != "a test, ordered by anna" {
		t.Fatalf("it has not failed: %+v", lr)
	}
	restart(nil)
	if lr := seen(8); lr.State != cluster.StateOnline || len(lr.Restarts) != 0 {
		t.Fatalf("after the test: %+v", lr)
	}
	if lr := seen(0); lr.State != cluster.StateOnline {
		t.Fatalf("a test of another resource: %+v", lr)
	}
	seen(9)
	restart(errors.New("it does not start"))
	if lr := m.TakeSnapshot(now); lr.State != cluster.StateFailed || lr.Cause != cluster.CauseOther {
		t.Fatalf("that it does not start again is no test: %+v", lr)
	}
	restart(nil)
	if lr := m.TakeSnapshot(now); len(lr.Restarts) != 1 {
		t.Errorf("%d restarts, want that after the real failure", len(lr.Restarts))
	}
}
