package health

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/clock"
)

// A page that takes five seconds must not get the service killed, whatever the probe's timeout. A service
// that never responds is hung.
func TestSlowServiceIsNotHung(t *testing.T) {
	for name, c := range map[string]struct {
		kind   Kind
		takes  time.Duration
		status verdict
		why    string
		silent bool
	}{
		"slow": {kind: KindHTTP, takes: 5 * time.Second, status: failing,
			why: "responds to other requests"},
		"hangs": {kind: KindHTTP, takes: time.Hour, status: hung, why: `probe "page" timed out`, silent: true},
		"a slow web server in front": {kind: KindBalancer, takes: 5 * time.Second, status: failing,
			why: "responds to other requests"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				spec := Spec{Name: "page", Kind: c.kind, Interval: time.Second, Timeout: time.Second, Fall: 3}
				var asked atomic.Int32
				build := func(s Spec) *Probe {
					return newProbeWithCheck(s, func(ctx context.Context) Observation {
						asked.Add(1)
						if !clock.Sleep(ctx, c.takes) {
							return observef(Timeout, "no answer")
						}
						return observef(Pass, "status 200")
					})
				}
				tracker := NewTracker([]Spec{spec}, 0)
				tracker = tracker.Add(Result{Probe: "page", Outcome: Pass, At: time.Now()})
				r := newRunner([]Spec{spec}, build, func(res Result) { tracker = tracker.Add(res) }, time.Now)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				r.Run(ctx)
				if v, why := tracker.verdict(time.Now()); v != c.status || !strings.Contains(why, c.why) {
					t.Errorf("it is %s: %s", v, why)
				}
				if end := tracker.HangDeadline(30 * time.Second); (!end.IsZero() && end.Before(time.Now())) != c.silent {
					t.Errorf("silent for too long at %v, it is %v", end, time.Now())
				}
				if n, most := asked.Load(), int32(2*60+2*60/5+2); n > most {
					t.Errorf("asked %d times, at most %d", n, most)
				}
			})
		})
	}
}

// The first response of a starting server is late. That must not excuse a hang a minute later.
func TestSlowStartDoesNotExcuseHang(t *testing.T) {
	spec := Spec{Name: "page", Kind: KindHTTP, Interval: time.Second, Timeout: time.Second, Fall: 3, Rise: 1}
	began := time.Now()
	at := func(s int) time.Time { return began.Add(time.Duration(s) * time.Second) }
	tracker := NewTracker([]Spec{spec}, 2*time.Minute).WithStart(began)
	for s := 2; s < 9; s++ {
		tracker = tracker.Add(Result{Probe: "page", Outcome: Timeout, Latency: time.Second, At: at(s)})
	}
	tracker = tracker.Add(Result{Probe: "page", Outcome: Alive, Latency: 8 * time.Second, At: at(9)})
	tracker = tracker.Add(Result{Probe: "page", Outcome: Pass, At: at(10)})
	for s := 60; s < 64; s++ {
		tracker = tracker.Add(Result{Probe: "page", Outcome: Timeout, Latency: time.Second, At: at(s)})
	}
	if v, why := tracker.verdict(at(64)); v != hung {
		t.Errorf("it is %s: %s", v, why)
	}
}

// On a busy machine, one check times out and the follow-up request gets a response after 37 ms. When the
// service is frozen later, it must not be reported as still responding.
func TestEarlierLateResponseDoesNotExcuseFreeze(t *testing.T) {
	const every = 300 * time.Millisecond
	spec := Spec{Name: "page", Kind: KindHTTP, Interval: every, Timeout: 250 * time.Millisecond, Fall: 3, Rise: 1}
	for name, between := range map[string]time.Duration{"a minute before": time.Minute, "just before": 0} {
		now := time.Unix(1000, 0)
		tracker := NewTracker([]Spec{spec}, 0).Add(Result{Probe: "page", Outcome: Pass, At: now})
		add := func(after time.Duration, o Outcome, took time.Duration) {
			now = now.Add(after)
			tracker = tracker.Add(Result{Probe: "page", Outcome: o, Latency: took, At: now})
		}
		add(every, Timeout, spec.Timeout)
		add(37*time.Millisecond, Alive, 37*time.Millisecond)
		if between > 0 {
			add(every, Pass, time.Millisecond)
		}
		now = now.Add(between)
		for range 3 { // The service is frozen.
			add(every, Timeout, spec.Timeout)
		}
		if v, why := tracker.verdict(now); v != hung || strings.Contains(why, "other requests") {
			t.Errorf("%s: it is %s: %s", name, v, why)
		}
	}
}

// After a service has recovered from a pause of 25 s, its next hang is not tolerated for twice that time.
func TestLongPauseDoesNotExcuseHang(t *testing.T) {
	spec := Spec{Name: "page", Kind: KindHTTP, Interval: time.Second, Timeout: time.Second, Fall: 3, Rise: 1}
	// An overloaded service passes occasionally.
	for passes, want := range map[int]verdict{15: hung, 1: failing, 0: failing} {
		tracker, now := NewTracker([]Spec{spec}, 0), t0
		add := func(times int, o Outcome, took time.Duration) {
			for range times {
				now = now.Add(time.Second)
				tracker = tracker.Add(Result{Probe: "page", Outcome: o, Latency: took, At: now})
			}
		}
		add(25, Timeout, time.Second)
		add(1, Alive, 25*time.Second)
		add(passes, Pass, time.Millisecond)
		add(15, Timeout, time.Second)
		if v, why := tracker.verdict(now); v != want {
			t.Errorf("after %d passes it is %s: %s", passes, v, why)
		}
	}
}

// Every page waits for an unresponsive database, while the server itself works.
func TestHungPageIsNotHungServer(t *testing.T) {
	done := make(chan struct{})
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) { <-done })
	srv := httptest.NewServer(mux)
	defer srv.Close()
	defer close(done)
	spec := Spec{Name: "page", Kind: KindHTTP, URL: srv.URL + "/health?deep=1", Interval: 50 * time.Millisecond,
		Timeout: 50 * time.Millisecond, Fall: 2}
	tracker := NewTracker([]Spec{spec}, 0).Add(Result{Probe: "page", Outcome: Pass, At: time.Now()})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	NewRunner([]Spec{spec}, nil, func(r Result) {
		if ctx.Err() != nil {
			return
		}
		tracker = tracker.Add(r)
		if r.Outcome != Alive {
			return
		}
		if v, _ := tracker.verdict(time.Now()); v == failing {
			cancel()
		}
	}, time.Now).Run(ctx)
	if v, why := tracker.verdict(time.Now()); v != failing || !strings.Contains(why, "responds to other requests") {
		t.Errorf("it is %s: %s", v, why)
	}
}

// An application that needs longer than the grace period to start must not be killed forever.
func TestGraceDoublesAfterSlowStart(t *testing.T) {
	const grace, limit = 3 * time.Minute, 30 * time.Second
	spec := Spec{Name: "page", Kind: KindHTTP, Interval: time.Second, Timeout: time.Second, Fall: 3, Rise: 1}
	for outcome, name := range map[Outcome]string{Timeout: "it is silent", Fail: "it refuses connections"} {
		t.Run(name, func(t *testing.T) {
			tracker, begun := NewTracker([]Spec{spec}, grace), time.Now()
			killed := func(at time.Time) bool {
				v, _ := tracker.verdict(at)
				return v == dead || v == hung && !at.Before(tracker.HangDeadline(limit))
			}
			for _, want := range []time.Duration{grace, 2 * grace, 4 * grace} {
				tracker = tracker.WithStart(begun)
				now := begun
				for !killed(now) && now.Sub(begun) < time.Hour {
					now = now.Add(time.Second)
					tracker = tracker.Add(Result{Probe: "page", Outcome: outcome, At: now})
				}
				if took := now.Sub(begun); took < want || took > want+5*limit {
					t.Errorf("killed after %v, want a little more than %v", took, want)
				}
				begun = now
			}
			tracker = tracker.WithStart(begun).Add(Result{Probe: "page", Outcome: Pass, At: begun.Add(time.Minute)})
			if end := tracker.WithStart(begun).GraceDeadline(); !end.Equal(begun.Add(grace)) {
				t.Errorf("after a start that succeeded it may take %v", end.Sub(begun))
			}
		})
	}
}

// A process can outlive its port, as Tomcat does after an overload. Earlier slowness does not excuse that.
func TestSlowServiceIsDeadWhenPortCloses(t *testing.T) {
	spec := Spec{Name: "page", Kind: KindHTTP, Interval: time.Second, Timeout: time.Second, Fall: 3, Rise: 1}
	at := func(s int) time.Time { return time.Unix(int64(1000+s), 0) }
	tracker := NewTracker([]Spec{spec}, 0).Add(Result{Probe: "page", Outcome: Pass, At: at(0)}).
		Add(Result{Probe: "page", Outcome: Timeout, Latency: time.Second, At: at(1)}).
		Add(Result{Probe: "page", Outcome: Alive, Latency: 2 * time.Second, At: at(3)})
	// An overloaded service may reset connections, so failures are tolerated for twice its last latency.
	for s, want := range []verdict{doubted, failing, failing, failing, dead} {
		tracker = tracker.Add(Result{Probe: "page", Outcome: Fail, At: at(10 + s)})
		if v, why := tracker.verdict(at(10 + s)); v != want {
			t.Errorf("after %d s it is %s, want %s: %s", s, v, want, why)
		}
	}
}

func TestStuckFollowUpDoesNotBlockChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls, results atomic.Int32
		release := make(chan struct{})
		defer close(release)
		ask := func(context.Context) Observation {
			switch calls.Add(1) {
			case 1:
				return observef(Timeout, "no answer")
			case 2:
				<-release // Ignore the context.
			}
			return observef(Pass, "ok")
		}
		spec := Spec{Name: "page", Kind: KindAJP, Interval: time.Second, Timeout: time.Second, Fall: 3}
		r := newRunner([]Spec{spec}, func(s Spec) *Probe { return newProbeWithCheck(s, ask) }, func(Result) { results.Add(1) },
			time.Now)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		r.Run(ctx)
		if results.Load() < 10 {
			t.Errorf("%d results in 20 s", results.Load())
		}
	})
}

func TestLateCheckWaitsForThePage(t *testing.T) {
	for page, want := range map[Outcome]Outcome{Pass: LatePass, Wrong: LateFailure} {
		synctest.Test(t, func(t *testing.T) {
			check := func(ctx context.Context) Observation {
				if !clock.Sleep(ctx, 50*time.Second) {
					return observef(Timeout, "no answer")
				}
				return observef(page, "an answer")
			}
			build := func(s Spec) *Probe {
				p := newProbeWithCheck(s, check)
				p.lateCheck = check
				return p
			}

			counts := map[Outcome]int{}
			spec := Spec{Name: "page", Kind: KindHTTP, Interval: 5 * time.Second, Timeout: 10 * time.Second, Fall: 3}
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
			defer cancel()
			newRunner([]Spec{spec}, build, func(r Result) { counts[r.Outcome]++ }, time.Now).Run(ctx)
			if counts[want] != 1 || counts[LatePass]+counts[LateFailure] != 1 {
				t.Errorf("got %v", counts)
			}
		})
	}
}
