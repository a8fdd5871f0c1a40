package reconcile

import (
	"fmt"
	"math/rand/v2"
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
		return seen{Threads: ThreadsBusy, HasGarbageCollection: true, GarbageCollection: seconds * time.Second}
	}
	wrote := func(bytes int64) seen { return seen{Threads: ThreadsHalted, BytesWritten: bytes} }
	busy, idle, hidden, halted := seen{Threads: ThreadsBusy}, seen{Threads: ThreadsIdle}, seen{Threads: ThreadsHidden}, seen{Threads: ThreadsHalted}
	leak, deadlock := seen{Threads: ThreadsBusy, HasLeakedPool: true}, seen{Threads: ThreadsBusy, HasDeadlock: true}
	inDriver := seen{AwaitedDependency: testDatabase}

	for name, c := range map[string]struct {
		inspections []seen
		want        verdict
	}{
		"not a JVM":                          {[]seen{{}, {}, {}}, verdictUnexplained},
		"threads that wait for anything":     {[]seen{busy, busy, busy}, verdictWaiting},
		"dumps are turned off":               {[]seen{hidden, hidden, hidden}, verdictWaiting},
		"no busy thread":                     {[]seen{idle, idle, idle}, verdictUnexplained},
		"little garbage collection":          {[]seen{collected(500), collected(505), collected(509)}, verdictWaiting},
		"mostly garbage collection":          {[]seen{collected(0), collected(9), collected(18)}, verdictStuck},
		"no counters and few dumps":          {[]seen{halted, busy, halted}, verdictStuck},
		"no counters and most dumps":         {[]seen{busy, halted, busy}, verdictWaiting},
		"counters but no dump":               {[]seen{{HasGarbageCollection: true, Threads: ThreadsHalted}}, verdictUnexplained},
		"a heap dump":                        {[]seen{halted, wrote(5 << 20), wrote(90 << 20)}, verdictDumping},
		"a large log that grows a little":    {[]seen{busy, wrote(90 << 20), wrote(90<<20 + 50_000)}, verdictStuck},
		"deadlock":                           {[]seen{inDriver, deadlock}, verdictStuck},
		"leaked pool":                        {[]seen{leak, halted, leak}, verdictStuck},
		"leak beside one error page":         {[]seen{leak, busy, leak}, verdictStuck},
		"a working pool between two holders": {[]seen{busy, leak, busy}, verdictWaiting},
		"a pool between attempts to connect": {[]seen{leak, inDriver, leak}, verdictWaiting},
	} {
		var recent []sighting
		for i, result := range c.inspections {
			s := sighting{ThreadsInspected: result, at: clustertest.Boot.Add(time.Duration(i) * inspectionInterval)}
			s.hasWrittenDump = i > 0 && hasWrittenDump(recent[i-1], s)
			recent = append(recent, s)
		}
		if got := judgeSilence(recent); got != c.want {
			t.Errorf("%s: got verdict %d, want %d", name, got, c.want)
		}
	}
}

func TestLivingJVMGetsTheLongerTimeout(t *testing.T) {
	for name, c := range map[string]struct{ hung, failing, want time.Duration }{
		"defaults":                {30 * time.Second, 5 * time.Minute, 5 * time.Minute},
		"a short failing_timeout": {30 * time.Second, time.Minute, time.Minute},
		"a long hung_timeout":     {10 * time.Minute, 5 * time.Minute, 10 * time.Minute},
		"never":                   {30 * time.Second, 0, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDatabaseClient(t)
			s.machine.cfg.HungTimeout, s.failingTimeout = c.hung, c.failing
			s.inspect = func(uint64) ThreadsInspected { return ThreadsInspected{Threads: ThreadsBusy} }
			s.run(health.Timeout, 40*time.Second)
			if s.report.Health != cluster.HealthFailing || s.report.WaitsUntil.IsZero() {
				t.Fatalf("%+v", s.report)
			}
			s.expectKillAfter(t, c.want-40*time.Second)
		})
	}
}

func TestRecognizedDatabaseIsAwaitedWithoutFailingTimeout(t *testing.T) {
	s := newDatabaseClient(t)
	s.failingTimeout = 0
	if s.run(health.Timeout, time.Hour); len(s.actions) > 0 || !s.report.WaitsUntil.IsZero() {
		t.Errorf("%v, %+v", s.actions, s.report)
	}
}

// A compromised service chooses what each inspection finds.
func TestChangingFindingsDoNotPostponeTheKillForever(t *testing.T) {
	findings := []ThreadsInspected{{Threads: ThreadsBusy}, {Threads: ThreadsBusy, HasDeadlock: true}, {Threads: ThreadsHidden},
		{Threads: ThreadsBusy, AwaitedDependency: testDatabase}, {Threads: ThreadsHalted, BytesWritten: 1 << 20}}
	for seed := range uint64(20) {
		s, rng := newDatabaseClient(t), rand.New(rand.NewPCG(seed, 0))
		s.inspect = func(n uint64) ThreadsInspected {
			found := findings[rng.IntN(len(findings))]
			found.BytesWritten *= int64(n)
			return found
		}
		if s.run(health.Timeout, testFailingTimeout+s.machine.cfg.Policy.PendingTimeout+5*time.Second); !slices.Contains(s.actions, ActKill) {
			t.Errorf("seed %d: not killed: %+v", seed, s.report)
		}
	}
}

func TestNewAgentDoesNotEndAnOutageForAQueue(t *testing.T) {
	for inOutage, want := range map[bool]cluster.Health{false: cluster.HealthImpaired, true: cluster.HealthFailing} {
		s := newErringService(t)
		s.machine.hasView = false
		s.step(ClusterView{InOutage: inOutage, Proven: []string{s.machine.probes.fingerprints["web"]}})
		s.inspect = movingQueue
		began := s.now
		for s.now.Sub(began) < time.Minute {
			s.probeSlowly(began)
		}
		if s.report.Health != want {
			t.Errorf("in an outage: %t: %+v", inOutage, s.report)
		}
	}
}

func movingQueue(inspection uint64) ThreadsInspected {
	return ThreadsInspected{Threads: ThreadsBusy, IsUnread: map[string]bool{fmt.Sprint(inspection - 1): false, fmt.Sprint(inspection): true}}
}

func TestOnePauseDoesNotEndACrowd(t *testing.T) {
	s := newDatabaseClient(t)
	var paused time.Duration
	var pausePerInspection time.Duration
	s.inspect = func(n uint64) ThreadsInspected {
		paused += pausePerInspection
		found := movingQueue(n)
		found.HasGarbageCollection, found.GarbageCollection = true, paused
		return found
	}
	s.run(health.Timeout, 90*time.Second)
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
		return ThreadsInspected{Threads: ThreadsBusy, IsUnread: map[string]bool{fmt.Sprint(bursts - 1): false, fmt.Sprint(bursts): true}}
	}
	for s.now.Sub(began) < 2*time.Minute {
		if s.probeSlowly(began); !s.report.Health.Works() || len(s.actions) > 0 {
			t.Fatalf("after %s: %v, %+v", s.now.Sub(began), s.actions, s.report)
		}
	}
}

func TestQueueThatStandsStillIsAnOutage(t *testing.T) {
	queued := map[string]bool{"probe": true}
	for name, c := range map[string]struct {
		found                  ThreadsInspected
		downAfter, killedAfter time.Duration
	}{
		"a JVM that responds": {ThreadsInspected{Threads: ThreadsBusy, IsUnread: queued}, 30 * time.Second, testFailingTimeout},
		"a frozen JVM":        {ThreadsInspected{Threads: ThreadsHalted, IsUnread: queued}, 0, 30 * time.Second},
		"a deadlock":          {ThreadsInspected{Threads: ThreadsBusy, HasDeadlock: true, IsUnread: queued}, 0, 30 * time.Second},
		"no queue":            {ThreadsInspected{Threads: ThreadsBusy}, 0, testFailingTimeout},
		"no busy thread":      {ThreadsInspected{Threads: ThreadsIdle, IsUnread: queued}, 0, 30 * time.Second},
		"another program":     {ThreadsInspected{IsUnread: queued}, 0, 30 * time.Second},
	} {
		s := newDatabaseClient(t)
		s.inspect = func(uint64) ThreadsInspected { return c.found }
		began := s.now
		for s.report.Health.Works() && s.now.Sub(began) < time.Minute {
			s.probeSlowly(began)
		}
		if took, want := s.now.Sub(began), max(c.downAfter, defaultProbeFailsAfter); took < want || took > want+4*time.Second {
			t.Errorf("%s is down after %s, want %s", name, took, want)
		}
		if got := s.machine.failure.firstSymptom; got.Sub(began) > time.Second || got.IsZero() {
			t.Errorf("%s: the outage begins at %s, want %s", name, got, began)
		}
		t.Run(name, func(t *testing.T) { s.expectKillAfter(t, began.Add(c.killedAfter).Sub(s.now)) })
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
