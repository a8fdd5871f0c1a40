package reconcile

import (
	"errors"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// An injected failure happens once and acts like a real one, but does not count toward the restart limit.
func TestInjectedFailureDoesNotCountAsRestart(t *testing.T) {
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
		step(ClusterView{TestFailure: cluster.InjectedFailure{Event: event,
			Why: catalog.Quote("a test, requested by anna")}})
		return m.TakeSnapshot(now)
	}
	step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}})
	if snap := seen(7); snap.State != cluster.StateOnline {
		t.Fatalf("what the previous process may have done is done again: %+v", snap)
	}
	snap := seen(8)
	if snap.State != cluster.StateFailed || snap.Symptom != cluster.SymptomInjected || snap.Failure.String() != "a test, requested by anna" {
		t.Fatalf("it has not failed: %+v", snap)
	}
	restart(nil)
	if snap := seen(8); snap.State != cluster.StateOnline || len(snap.Restarts) != 0 {
		t.Fatalf("after the test: %+v", snap)
	}
	if snap := seen(0); snap.State != cluster.StateOnline {
		t.Fatalf("a test of another resource: %+v", snap)
	}
	seen(9)
	restart(errors.New("it does not start"))
	if snap := m.TakeSnapshot(now); snap.State != cluster.StateFailed || snap.Symptom != "" {
		t.Fatalf("that it does not start again is no test: %+v", snap)
	}
	restart(nil)
	if snap := m.TakeSnapshot(now); len(snap.Restarts) != 1 {
		t.Errorf("%d restarts, want that after the real failure", len(snap.Restarts))
	}
}
