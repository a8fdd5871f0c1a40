package agent

import (
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/runner"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// recordingSupervisor records the deadlines that it receives.
type recordingSupervisor struct {
	noSupervisor
	deadlines []time.Time
}

func (l *recordingSupervisor) SetDeadline(until time.Time) { l.deadlines = append(l.deadlines, until) }

// A restarted agent without a configuration does not know what the previous process left running. It must not
// report that nothing is held, because that would disarm the supervisor (S2).
func TestAgentWithoutConfigKeepsSupervisorArmed(t *testing.T) {
	for name, c := range map[string]struct {
		config uint64
		ready  bool
		want   int
	}{
		"the log is not replayed yet":                {0, false, 0},
		"there is no configuration: the log says so": {0, true, 1},
		"the configuration cannot be read":           {2, true, 0},
		"a configuration is known":                   {1, false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			recorder := &recordingSupervisor{}
			a := &reconciler{clock: clock.Now, runners: runner.NewSet(runner.SetConfig{}),
				leases: &heartbeat.Keeper{}, deadline: newSupervisorDeadline(recorder, nil, nil), hasConfig: c.config == 1}
			a.armDeadline(cluster.State{ConfigVersion: c.config},
				reconcile.Result{Local: reconcile.Local{Stale: !c.ready}})
			if len(recorder.deadlines) != c.want || len(recorder.deadlines) > 0 && !recorder.deadlines[0].IsZero() {
				t.Errorf("got deadlines %v, want %d zero deadlines", recorder.deadlines, c.want)
			}
		})
	}
}

func TestHeldUntil(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	for name, c := range map[string]struct {
		holding map[string]bool
		leased  map[string]time.Time
		until   time.Time
		held    bool
	}{
		"nothing":       {nil, map[string]time.Time{"a": at(1)}, time.Time{}, false},
		"what was held": {map[string]bool{"a": false}, map[string]time.Time{"a": at(1)}, time.Time{}, false},
		"the lease that ends first": {map[string]bool{"a": true, "b": true},
			map[string]time.Time{"a": at(2), "b": at(1)}, at(1), true},
		"one of them has no lease": {map[string]bool{"a": true, "b": true}, map[string]time.Time{"a": at(2)}, at(2),
			true},
		"what is held without a lease": {map[string]bool{"a": true}, nil, time.Time{}, true},
	} {
		if until, held := heldUntil(c.holding, c.leased); !until.Equal(c.until) || held != c.held {
			t.Errorf("%s: %v, %t", name, until, held)
		}
	}
}
