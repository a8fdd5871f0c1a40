package reconcile

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func TestJudgeSilence(t *testing.T) {
	type seen = ThreadsInspected
	collected := func(seconds time.Duration) seen {
		return seen{HasGarbageCollection: true, GarbageCollection: seconds * time.Second}
	}
	inDriver := func(threads ...string) seen { return seen{AwaitedDependency: testDatabase, InDriver: threads} }
	pool := func(waiting, working string) seen {
		return seen{HasLeakedPool: true, InPool: []string{waiting}, OutsidePool: []string{working}}
	}
	missed, leak, deadlock := seen{MissesDump: true}, seen{HasLeakedPool: true}, seen{HasDeadlock: true}

	for name, c := range map[string]struct {
		inspections       []seen
		ifMoving, ifStill verdict
	}{
		"no finding":                   {[]seen{{}, {}, {}}, verdictBusy, verdictUnexplained},
		"little garbage collection":    {[]seen{collected(500), collected(505), collected(509)}, verdictBusy, verdictUnexplained},
		"mostly garbage collection":    {[]seen{collected(0), collected(9), collected(18)}, verdictStuck, verdictStuck},
		"no counters and few dumps":    {[]seen{missed, {}, missed}, verdictStuck, verdictStuck},
		"no counters and most dumps":   {[]seen{{}, missed, {}}, verdictBusy, verdictUnexplained},
		"counters but no dump":         {[]seen{{HasGarbageCollection: true, MissesDump: true}}, verdictBusy, verdictUnexplained},
		"deadlock":                     {[]seen{inDriver("1"), deadlock}, verdictStuck, verdictStuck},
		"leaked pool":                  {[]seen{leak, missed, leak}, verdictStuck, verdictStuck},
		"leak beside a long poll":      {[]seen{pool("1", "9"), pool("2", "9"), pool("3", "9")}, verdictStuck, verdictStuck},
		"leak beside one error page":   {[]seen{pool("1", "9"), pool("2", "1"), pool("3", "9")}, verdictStuck, verdictStuck},
		"holders outside the driver":   {[]seen{pool("1", "9"), pool("2", "1"), pool("3", "2")}, verdictBusy, verdictBusy},
		"one dump between two queries": {[]seen{inDriver("1"), leak, inDriver("2")}, verdictBusy, verdictWaiting},
		"locked table":                 {[]seen{inDriver("1", "2"), inDriver("2", "1"), inDriver("1", "2", "3")}, verdictWaiting, verdictWaiting},
		"one slow query in a crowd":    {[]seen{inDriver("1", "2"), inDriver("1", "3"), inDriver("1", "4")}, verdictBusy, verdictWaiting},
		"a pool that cannot connect":   {[]seen{inDriver(), inDriver(), inDriver()}, verdictWaiting, verdictWaiting},
		"a pool that has connected":    {[]seen{inDriver(), inDriver("1"), inDriver("2")}, verdictBusy, verdictWaiting},
		"too early for a locked table": {[]seen{inDriver("1"), inDriver("1")}, verdictBusy, verdictWaiting},
	} {
		for isMoving, want := range map[bool]verdict{true: c.ifMoving, false: c.ifStill} {
			var recent []sighting
			for i, result := range c.inspections {
				recent = append(recent, sighting{result, clustertest.Boot.Add(time.Duration(i) * inspectionInterval), isMoving})
			}
			if got := judgeSilence(recent); got != want {
				t.Errorf("%s, moving queue %t: got verdict %d, want %d", name, isMoving, got, want)
			}
		}
	}
}

func TestOnePauseDoesNotEndACrowd(t *testing.T) {
	s := newDatabaseClient(t)
	var paused time.Duration
	var pausePerInspection time.Duration
	s.inspect = func(n uint64) ThreadsInspected {
		paused += pausePerInspection
		return ThreadsInspected{HasGarbageCollection: true, GarbageCollection: paused,
			IsUnread: map[string]bool{fmt.Sprint(n - 1): false, fmt.Sprint(n): true}}
	}
	s.run(health.Timeout, 5*time.Minute)
	paused += 11 * time.Second
	if s.run(health.Timeout, 2*time.Minute); len(s.actions) > 0 {
		t.Fatalf("after one pause: %v", s.actions)
	}

	pausePerInspection = 9 * time.Second
	if s.run(health.Timeout, time.Minute); !slices.Contains(s.actions, ActKill) {
		t.Error("a JVM that has begun to thrash is not killed")
	}
}

// If a crowd takes all threads at once for a slow page, the queue stands still until those requests end together.
func TestQueueThatMovesInBurstsIsNoHang(t *testing.T) {
	const pageTime = 14 * time.Second
	s := newDatabaseClient(t)
	began := s.now
	s.inspect = func(uint64) ThreadsInspected {
		bursts := s.now.Sub(began) / pageTime
		return ThreadsInspected{HasDump: true, IsUnread: map[string]bool{fmt.Sprint(bursts - 1): false, fmt.Sprint(bursts): true}}
	}
	for s.now.Sub(began) < 2*time.Minute {
		if s.probeSlowly(began); !s.report.Health.Works() || len(s.actions) > 0 {
			t.Fatalf("after %s: %v, %+v", s.now.Sub(began), s.actions, s.report)
		}
	}
}

func TestQueueThatStandsStillIsAHang(t *testing.T) {
	queued := map[string]bool{"probe": true}
	for name, c := range map[string]struct {
		found     ThreadsInspected
		hungAfter time.Duration
	}{
		"a JVM that responds": {ThreadsInspected{HasDump: true, IsUnread: queued}, 30 * time.Second},
		"a frozen JVM":        {ThreadsInspected{MissesDump: true, IsUnread: queued}, 0},
		"a deadlock":          {ThreadsInspected{HasDump: true, HasDeadlock: true, IsUnread: queued}, 0},
		"no queue":            {ThreadsInspected{HasDump: true}, 0},
		"another program":     {ThreadsInspected{IsUnread: queued}, 0},
	} {
		s := newDatabaseClient(t)
		s.inspect = func(uint64) ThreadsInspected { return c.found }
		began := s.now
		for s.report.Health.Works() && s.now.Sub(began) < time.Minute {
			s.probeSlowly(began)
		}
		if took, want := s.now.Sub(began), max(c.hungAfter, defaultProbeFailsAfter); took < want || took > want+4*time.Second {
			t.Errorf("%s is hung after %s, want %s", name, took, want)
		}
		if got := s.machine.failure.firstSymptom; got.Sub(began) > time.Second || got.IsZero() {
			t.Errorf("%s: the outage begins at %s, want %s", name, got, began)
		}
		if s.run(health.Timeout, began.Add(33*time.Second).Sub(s.now)); !slices.Contains(s.actions, ActKill) {
			t.Errorf("%s is not killed after hung_timeout", name)
		}
	}
}

const defaultProbeFailsAfter = 11 * time.Second

// probeSlowly lets one second pass for a probe that has been waiting since a time.
func (s *erringService) probeSlowly(since time.Time) {
	outcome := health.Timeout
	if s.now.Sub(since) < defaultProbeFailsAfter {
		outcome = health.Pending
	}
	s.step(ProbeCompleted{health.Result{Probe: "web", Outcome: outcome, At: s.now, Latency: s.now.Sub(since)}})
	s.pass()
	s.now = s.now.Add(time.Second)
}

func TestBackendThatMayBeServingDoesNotExcuseItsProxy(t *testing.T) {
	backend, proxy := &Instance{}, &Instance{}
	backend.Key, proxy.Key, proxy.Backends = Key{"web", "tomcat"}, Key{"web", "httpd"}, []string{"tomcat"}
	backend.Observed.Resource.Health, proxy.Observed.Resource.Health = cluster.HealthFailing, cluster.HealthDead
	r := &Reconciler{active: []*Instance{backend, proxy}}
	for doubt, want := range map[cluster.Doubt]bool{"": true, cluster.DoubtOtherPageWorks: false} {
		if backend.Observed.Resource.Doubt = doubt; r.mayAwaitBackend(proxy) != want {
			t.Errorf("with the doubt %q, the proxy is excused: %t", doubt, !want)
		}
	}
}

func TestOnlyReadRequestsMoveTheQueue(t *testing.T) {
	before := map[string]bool{"queued": true, "idle": false}
	if hasQueueMoved(before, map[string]bool{"idle": false, "opened in advance": false, "new": true}) {
		t.Error("a client that gave up, or one that has sent nothing, moves the queue")
	}
	if !hasQueueMoved(before, map[string]bool{"queued": false}) {
		t.Error("the queue has not moved")
	}
}
