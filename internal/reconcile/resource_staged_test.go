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
	now, m := time.Unix(1000, 0), New(Config{})
	step := func(e Event) Effects { return m.Step(e, now, true) }
	restart := func(err error) {
		t.Helper()
		for _, kind := range []ActionKind{ActKill, ActStart} {
			call := step(Asked{Action{Kind: kind, Restart: kind == ActStart}}).Call
			if kind == ActKill {
				step(Answered{Question: step(Ended{Call: call.Number}).Question})
				continue
			}
			out := step(Ended{Call: call.Number, Err: err})
			step(Answered{Question: out.Question, Status: resources.Status{Running: err == nil}})
		}
	}
	seen := func(event uint64) Resource {
		step(ClusterView{Staged: cluster.Staged{Event: event, Why: "a test, ordered by anna"}})
		return m.Local(now)
	}
	step(Answered{Question: m.Question(), Status: resources.Status{Running: true}})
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
	if lr := m.Local(now); lr.State != cluster.StateFailed || lr.Cause != cluster.CauseOther {
		t.Fatalf("that it does not start again is no test: %+v", lr)
	}
	restart(nil)
	if lr := m.Local(now); len(lr.Restarts) != 1 {
		t.Errorf("%d restarts, want that after the real failure", len(lr.Restarts))
	}
}
