package reconcile

import (
	"slices"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
)

const (
	testDatabase       = "db:5432"
	testFailingTimeout = 5 * time.Minute
)

// newDatabaseClient returns a working service whose threads wait for its database whenever it is silent.
func newDatabaseClient(t *testing.T) *erringService {
	s := newErringService(t)
	s.machine.cfg.HungTimeout = 30 * time.Second
	s.machine.cfg.Policy.ExternalDependencies = []string{testDatabase}
	s.threadsAwait = testDatabase
	s.run(health.Pass, time.Minute)
	if s.machine.silence.inspections > 0 {
		t.Error("a working service is inspected")
	}
	return s
}

func (s *erringService) expectKillAfter(t *testing.T, silence time.Duration) {
	t.Helper()
	const margin = 3 * time.Second
	if s.run(health.Timeout, silence-margin); len(s.actions) > 0 {
		t.Fatalf("too early: %v", s.actions)
	}
	if s.run(health.Timeout, 2*margin); !slices.Contains(s.actions, ActKill) {
		t.Fatalf("not killed: %+v", s.report)
	}
}

func TestWaitForReachableDatabaseIsLimited(t *testing.T) {
	s := newDatabaseClient(t)
	s.run(health.Timeout, 4*time.Minute)
	if s.report.Health != cluster.HealthFailing || s.report.AwaitedDependency != testDatabase {
		t.Fatalf("%+v", s.report)
	}

	// Each outage gets the full time.
	s.run(health.Pass, time.Minute)
	s.expectKillAfter(t, testFailingTimeout+leaderHeadStart)
}

func TestTimeWithUnreachableDatabaseDoesNotCount(t *testing.T) {
	s := newDatabaseClient(t)
	s.awaits = true
	s.run(health.Timeout, 20*time.Minute)
	s.awaits = false
	s.expectKillAfter(t, testFailingTimeout+leaderHeadStart)
}

func TestEarlierWaitDoesNotExcuseHang(t *testing.T) {
	for _, recovery := range []time.Duration{0, time.Minute} {
		s := newDatabaseClient(t)
		s.run(health.Timeout, firstInspectionDelay+5*inspectionInterval+time.Second)
		s.run(health.Pass, recovery)
		s.threadsAwait = ""
		s.expectKillAfter(t, 30*time.Second)
	}
}

func TestKillWaitsForFirstInspection(t *testing.T) {
	s := newDatabaseClient(t)
	s.now = s.now.Add(time.Minute)
	s.step(ProbeCompleted{health.Result{Probe: "web", Outcome: health.Timeout, At: s.now, Latency: time.Minute}})
	s.expectKillAfter(t, testFailingTimeout+leaderHeadStart-time.Minute)
}
