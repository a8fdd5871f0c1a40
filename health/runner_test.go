package health

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/clock"
)

// fakeService gives each probe a latency and an outcome, which a test can change, and records the checks.
type fakeService struct {
	mu      sync.Mutex
	latency map[string]time.Duration
	outcome map[string]Outcome
	begun   map[string][]time.Time
	results []Result
}

func newFakeService() *fakeService {
	return &fakeService{latency: map[string]time.Duration{}, outcome: map[string]Outcome{}, begun: map[string][]time.Time{}}
}

// build returns a real Probe whose check calls the fake service.
func (w *fakeService) build(s Spec) *Probe {
	s.Timeout = max(s.Timeout, time.Second)
	return newProbeWithCheck(s, func(ctx context.Context) Observation {
		w.mu.Lock()
		w.begun[s.Name] = append(w.begun[s.Name], time.Now())
		takes, outcome := w.latency[s.Name], w.outcome[s.Name]
		w.mu.Unlock()
		clock.Sleep(ctx, takes)
		return observef(outcome, "seen")
	})
}

// set changes the latency and outcome of future checks of the named probe.
func (w *fakeService) set(name string, takes time.Duration, o Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.latency[name], w.outcome[name] = takes, o
}

// start runs the probes in the current synctest bubble. Read results only after calling stop.
func (w *fakeService) start(t *testing.T, specs ...Spec) (r *Runner, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	r = newRunner(specs, w.build, func(res Result) { w.results = append(w.results, res) }, func() time.Time { return t0 })
	done := make(chan bool)
	go func() { r.Run(ctx); close(done) }()
	return r, func() { cancel(); <-done }
}

func (w *fakeService) count(name string) int { return len(w.checkTimes(name)) }

func (w *fakeService) checkTimes(name string) []time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.begun[name])
}

func specWithInterval(name string, interval time.Duration, level Level) Spec {
	return Spec{Name: name, Kind: KindTCP, Interval: interval, Level: level}
}

func TestScheduleDoesNotDrift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeService()
		w.outcome["a"], w.latency["a"] = Pass, 37*time.Millisecond
		_, stop := w.start(t, specWithInterval("a", time.Second, IsAlive))
		begin := time.Now()
		time.Sleep(100 * time.Second)
		stop()
		if first := w.checkTimes("a")[0].Sub(begin); first < 0 || first >= maxInitialJitter {
			t.Errorf("the first check came after %v, want less than %v", first, maxInitialJitter)
		}
		if n := w.count("a"); n != 100 {
			t.Errorf("got %d checks in 100 intervals", n)
		}
		for i := 1; i < w.count("a"); i++ {
			if got := w.checkTimes("a")[i].Sub(w.checkTimes("a")[i-1]); got != time.Second {
				t.Fatalf("check %d came %v after the one before", i, got)
			}
		}
		if len(w.results) != 100 || !w.results[0].At.Equal(t0) {
			t.Errorf("got %d results, the first at %v, want the caller's clock %v", len(w.results), w.results[0].At, t0)
		}
	})
}

func TestLongCheckSkipsScheduledChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeService()
		w.outcome["a"], w.latency["a"] = Pass, 2500*time.Millisecond
		s := specWithInterval("a", time.Second, IsAlive)
		s.Timeout = 5 * time.Second
		_, stop := w.start(t, s)
		time.Sleep(30 * time.Second)
		stop()
		if n := w.count("a"); n != 10 {
			t.Errorf("got %d checks, want one each 3 seconds", n)
		}
	})
}

// By default the timeout equals the interval, so each check of a hung service ends at or just after the next
// scheduled time. That must not halve the rate of checks.
func TestTimeoutsDoNotReduceCheckRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeService()
		w.outcome["a"], w.latency["a"] = Timeout, time.Hour
		_, stop := w.start(t, specWithInterval("a", time.Second, IsAlive))
		begin := time.Now()
		time.Sleep(20*time.Second + maxInitialJitter)
		hung := w.count("a")
		if hung < 20 || hung > 21 {
			t.Errorf("%d checks of a second each in 20 seconds", hung)
		}
		w.set("a", 0, Pass)
		first := w.checkTimes("a")[0]
		time.Sleep(5 * time.Second)
		stop()
		for _, at := range w.checkTimes("a")[hung:] {
			if at.Sub(first)%time.Second != 0 {
				t.Errorf("the check %s after the first is not on the grid", at.Sub(first))
			}
		}
		if n := w.count("a"); n < 24 || n > 26 {
			t.Errorf("%d checks in %s", n, time.Since(begin))
		}
	})
}

func TestNextCheckTime(t *testing.T) {
	const sec = time.Second
	at := func(d time.Duration) time.Time { return t0.Add(d) }
	for name, c := range map[string]struct {
		next, begun, now time.Duration
		o                Outcome
		want             time.Duration
	}{
		"in time":                        {0, 0, sec / 10, Pass, sec},
		"extra check, before its point":  {sec, sec / 2, sec * 6 / 10, Timeout, sec},
		"begun late, in time":            {0, sec / 5, sec / 2, Timeout, sec},
		"a hair too late":                {0, 0, sec + 1, Pass, 2 * sec},
		"a hair too late, and no answer": {0, 0, sec + 1, Timeout, sec},
		"refused is not silent":          {0, 0, sec + 1, Fail, 2 * sec},
		"several left out":               {0, 0, 3*sec + sec/2, Timeout, 3 * sec},
		"made up for, in time again":     {sec, sec + 1, sec + sec/2, Timeout, 2 * sec},
		"extra check, beyond its point":  {sec, sec / 2, sec + sec/4, Timeout, sec},
	} {
		if got := nextCheckTime(at(c.next), at(c.begun), at(c.now), sec, c.o); !got.Equal(at(c.want)) {
			t.Errorf("%s: %s, want %s", name, got.Sub(t0), c.want)
		}
	}
}

func TestFirstCheckIsJittered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		firsts := map[time.Duration]bool{}
		for range 20 {
			w := newFakeService()
			w.outcome["a"] = Pass
			begin := time.Now()
			_, stop := w.start(t, specWithInterval("a", time.Second, IsAlive))
			time.Sleep(maxInitialJitter)
			stop()
			firsts[w.checkTimes("a")[0].Sub(begin)] = true
		}
		if len(firsts) < 10 {
			t.Errorf("20 first checks fell on %d instants", len(firsts))
		}
	})
}

func TestLooksAliveFailureTriggersIsAlive(t *testing.T) {
	for _, bad := range []Outcome{Fail, Timeout} {
		t.Run(string(bad), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newFakeService()
				w.outcome["cheap"], w.outcome["deep"] = Pass, Pass
				_, stop := w.start(t, specWithInterval("cheap", time.Second, LooksAlive), specWithInterval("deep", time.Hour, IsAlive))
				defer stop()
				time.Sleep(10 * time.Second)
				synctest.Wait()
				before := w.count("deep")
				w.set("cheap", 0, bad)
				time.Sleep(time.Second)
				synctest.Wait()
				if got := w.count("deep") - before; got != 1 {
					t.Fatalf("got %d deep checks after the failure, want 1", got)
				}
				cheap, deep := w.checkTimes("cheap"), w.checkTimes("deep")
				if lag := deep[len(deep)-1].Sub(cheap[len(cheap)-1]); lag != 0 {
					t.Errorf("the deep check came %v later, want at once", lag)
				}
				w.set("cheap", 0, Pass)
				time.Sleep(5 * time.Second)
				synctest.Wait()
				if got := w.count("deep") - before; got != 2 {
					t.Errorf("got %d deep checks, want one more at the recovery and then none", got)
				}
			})
		})
	}
}

func TestSkipTriggersNoProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeService()
		w.outcome["cheap"], w.outcome["deep"] = Skip, Pass
		_, stop := w.start(t, specWithInterval("cheap", time.Second, LooksAlive), specWithInterval("deep", time.Hour, IsAlive))
		time.Sleep(time.Minute)
		stop()
		if got := w.count("deep"); got != 1 {
			t.Errorf("got %d deep checks, want the first only", got)
		}
	})
}

func TestAJPTimeoutTriggersHTTPWithoutLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeService()
		w.set("ajp", time.Hour, Timeout)
		w.set("web", time.Hour, Timeout)
		ajp, web := specWithInterval("ajp", 10*time.Second, IsAlive), specWithInterval("web", time.Hour, LooksAlive)
		ajp.Kind, web.Kind = KindAJP, KindHTTP
		_, stop := w.start(t, ajp, web)
		time.Sleep(95 * time.Second)
		stop()
		if got := w.count("ajp"); got < 11 || got > 12 { // The count includes one follow-up request.
			t.Errorf("got %d AJP checks, want its 10 and at most one for the first of HTTP", got-1)
		}
		if got := w.count("web"); got < 11 || got > 12 {
			t.Errorf("got %d HTTP checks, want one for each of AJP", got-1)
		}
	})
}

func TestCheckNowIsImmediateAndRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeService()
		w.outcome["a"], w.outcome["b"] = Fail, Fail
		r, stop := w.start(t, specWithInterval("a", time.Hour, IsAlive), specWithInterval("b", time.Hour, LooksAlive))
		defer stop()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		a, b := w.count("a"), w.count("b")
		r.CheckNow()
		synctest.Wait()
		if w.count("a") == a || w.count("b") == b {
			t.Fatal("a kick must check at once")
		}
		a = w.count("a")
		for range 1000 {
			r.CheckNow()
			time.Sleep(time.Millisecond)
		}
		synctest.Wait()
		if got := w.count("a") - a; got < 5 || got > 10 {
			t.Errorf("got %d checks in a second of kicks, want about one each %v", got, minCheckGap)
		}
	})
}

func TestRunReturnsDespiteStuckCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan bool)
		build := func(s Spec) *Probe {
			return newTestProbe(time.Minute, func(context.Context) Observation { <-release; return Observation{} })
		}
		var got []Result
		ctx, cancel := context.WithCancel(t.Context())
		r := newRunner([]Spec{specWithInterval("a", time.Second, IsAlive)}, build, func(r Result) { got = append(got, r) }, time.Now)
		done := make(chan bool)
		go func() { r.Run(ctx); close(done) }()
		time.Sleep(2 * time.Second)
		begin := time.Now()
		cancel()
		<-done
		if took := time.Since(begin); took > cleanupTimeout {
			t.Errorf("took %v, want at most %v", took, cleanupTimeout)
		}
		if len(got) != 0 {
			t.Errorf("got results %v, want none", got)
		}
		close(release)
	})
}

func TestOneStuckProbeDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan bool)
		w := newFakeService()
		w.outcome["good"] = Pass
		build := func(s Spec) *Probe {
			if s.Name == "stuck" {
				return newTestProbe(time.Second, func(context.Context) Observation { <-release; return Observation{} })
			}
			return w.build(s)
		}
		ctx, cancel := context.WithCancel(t.Context())
		specs := []Spec{specWithInterval("stuck", time.Second, IsAlive), specWithInterval("good", time.Second, IsAlive)}
		r := newRunner(specs, build, func(r Result) { w.results = append(w.results, r) }, time.Now)
		done := make(chan bool)
		go func() { r.Run(ctx); close(done) }()
		time.Sleep(20 * time.Second)
		cancel()
		<-done
		if w.count("good") != 20 {
			t.Errorf("got %d checks, want 20", w.count("good"))
		}
		close(release)
	})
}

// This test connects a Runner to a Tracker and measures the time until the status is hung.
func TestHangIsDetectedWithinFallIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeService()
		s := Spec{Name: "web", Kind: KindHTTP, Level: IsAlive, Interval: time.Second, Timeout: time.Second, Fall: 3, Rise: 2}
		tracker := NewTracker([]Spec{s}, 0)
		var hungAt time.Time
		w.outcome["web"] = Pass
		ctx, cancel := context.WithCancel(t.Context())
		r := newRunner([]Spec{s}, w.build, func(res Result) {
			tracker = tracker.Add(res)
			if v, _ := tracker.verdict(res.At); v == hung && hungAt.IsZero() {
				hungAt = res.At
			}
		}, time.Now)
		done := make(chan bool)
		go func() { r.Run(ctx); close(done) }()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		w.set("web", 400*time.Millisecond, Timeout)
		hang := time.Now()
		time.Sleep(10 * time.Second)
		cancel()
		<-done
		if took := hungAt.Sub(hang); took <= 0 || took > 3*time.Second+400*time.Millisecond {
			t.Errorf("known after %v, want within 3 intervals and the length of a check", took)
		}
	})
}

func TestRunWithRealPeersLeaksNothing(t *testing.T) {
	specs := []Spec{
		{Name: "silent", Kind: KindAJP, Host: "127.0.0.1", Port: startPeer(t, neverRespond), Interval: 20 * time.Millisecond,
			Timeout: 30 * time.Millisecond},
		{Name: "open", Kind: KindTCP, Host: "127.0.0.1", Port: startPeer(t, neverRespond), Interval: 20 * time.Millisecond,
			Timeout: longTimeout},
	}
	ctx, cancel := context.WithTimeout(t.Context(), longTimeout)
	defer cancel()
	var seen []string
	NewRunner(specs, nil, func(r Result) {
		if !r.Outcome.IsVerdict() {
			return // A loaded machine looks like a paused agent.
		}
		if s := r.Probe + " " + string(r.Outcome); !slices.Contains(seen, s) {
			seen = append(seen, s)
		}
		if len(seen) == 2 {
			cancel()
		}
	}, time.Now).Run(ctx)
	slices.Sort(seen)
	if want := []string{"open pass", "silent timeout"}; !slices.Equal(seen, want) {
		t.Errorf("got %v, want %v", seen, want)
	}
}

// Tomcat opens its port before it deploys its applications, and then processes every request that has queued
// up.
func TestChecksAreThrottledDuringStartup(t *testing.T) {
	for before, throttled := range map[Outcome]bool{Fail: true, Pass: false} {
		synctest.Test(t, func(t *testing.T) {
			var asked atomic.Int32
			var passed time.Time
			ready := time.Now().Add(time.Minute + 1500*time.Millisecond)
			spec := Spec{Name: "web", Kind: KindHTTP, Interval: 300 * time.Millisecond, Timeout: 250 * time.Millisecond, Fall: 3}
			build := func(s Spec) *Probe {
				return newProbeWithCheck(s, func(ctx context.Context) Observation {
					switch {
					case asked.Add(1) == 1:
						return observef(before, "seen")
					case clock.Sleep(ctx, time.Until(ready)):
						return observef(Pass, "seen")
					}
					return observef(Timeout, "seen")
				})
			}
			ctx, cancel := context.WithDeadline(t.Context(), ready.Add(time.Minute))
			defer cancel()
			newRunner([]Spec{spec}, build, func(res Result) {
				if res.Outcome == Pass && !res.At.Before(ready) {
					passed = res.At
					cancel()
				}
			}, time.Now).Run(ctx)
			if n, after := asked.Load(), passed.Sub(ready); (n < 30) != throttled || after < 0 || after > spec.Interval {
				t.Errorf("after %s: %d questions, and a pass %s after it was ready", before, n, after)
			}
		})
	}
}
