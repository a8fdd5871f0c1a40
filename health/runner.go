package health

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"hacluster/internal/base/clock"
)

// Observer receives each result, one at a time. It must not block.
type Observer func(Result)

const (
	// maxInitialJitter limits the random delay of the first check, which keeps probes from all running at
	// once.
	maxInitialJitter = 500 * time.Millisecond
	// minCheckGap is the minimum time between the start of a check and a requested extra check of the same
	// probe. Without it, a burst of events could accumulate Spec.Fall failures within milliseconds.
	minCheckGap = 100 * time.Millisecond
)

// Runner runs the probes of one resource at their intervals and passes the results to an Observer.
type Runner struct {
	probes  []*scheduledProbe
	observe Observer
	clock   func() time.Time
	mu      sync.Mutex // serializes calls of observe
}

// scheduledProbe is one probe with its pending request for an immediate check.
type scheduledProbe struct {
	spec          Spec
	probe         *Probe
	checkRequests chan bool // the value says whether the requested check may trigger other probes
}

// NewRunner returns a Runner for specs. Only systemd probes use units. Result.At is read from clock. An
// Interval of zero or less counts as one second.
func NewRunner(specs []Spec, units UnitStateFunc, o Observer, clock func() time.Time) *Runner {
	return newRunner(specs, func(s Spec) *Probe { return NewProbe(s, units) }, o, clock)
}

func newRunner(specs []Spec, build func(Spec) *Probe, o Observer, clock func() time.Time) *Runner {
	r := &Runner{observe: o, clock: clock}
	for _, s := range specs {
		if s.Interval <= 0 {
			s.Interval = time.Second
		}
		r.probes = append(r.probes, &scheduledProbe{spec: s, probe: build(s), checkRequests: make(chan bool, 1)})
	}
	return r
}

// CheckNow requests an immediate check of every probe, for example after an event from the operating system.
// Requests that arrive before the check begins are merged. A request during a check causes another check
// after it.
func (r *Runner) CheckNow() { r.requestChecks(func(Spec) bool { return true }, true) }

// requestChecks requests an extra check of each matching probe that has no request pending. mayTrigger says whether
// those checks may in turn trigger related probes.
func (r *Runner) requestChecks(matches func(Spec) bool, mayTrigger bool) {
	for _, s := range r.probes {
		if !matches(s.spec) {
			continue
		}
		select {
		case s.checkRequests <- mayTrigger:
		default:
		}
	}
}

// Run runs the probes until ctx ends. It does not wait for checks that are stuck. Run must be called only
// once.
func (r *Runner) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, s := range r.probes {
		wg.Go(func() { r.runProbe(ctx, s) })
	}
	wg.Wait()
}

// runProbe checks one probe on a fixed schedule until ctx ends. Requested checks are additional and do not
// shift the schedule.
func (r *Runner) runProbe(ctx context.Context, s *scheduledProbe) {
	next := time.Now().Add(rand.N(min(s.spec.Interval, maxInitialJitter)))
	timer := time.NewTimer(time.Until(next))
	defer timer.Stop()
	var begun time.Time
	var followUp followUp
	defer followUp.stop()
	passedBefore := false
	for {
		mayTrigger := true
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case mayTrigger = <-s.checkRequests:
			if !clock.Sleep(ctx, min(minCheckGap, s.spec.Interval)-time.Since(begun)) {
				return
			}
		}
		begun = time.Now()
		res := r.check(ctx, s, &followUp)
		if ctx.Err() != nil {
			return
		}
		r.deliver(res)
		followUp.update(ctx, s, res.Outcome, r.deliver)
		if res.Outcome != Skip {
			if mayTrigger {
				r.triggerRelatedProbes(s.spec, res.Outcome, passedBefore)
			}
			passedBefore = res.Outcome.Passed()
		}
		followUp.throttleDuringStartup(ctx, s.spec)
		next = nextCheckTime(next, begun, time.Now(), s.spec.Interval, res.Outcome)
		timer.Reset(time.Until(next))
	}
}

// check runs one check. While that takes long, it delivers Pending results and finds out whether the server is alive.
func (r *Runner) check(ctx context.Context, s *scheduledProbe, followUp *followUp) Result {
	begun := time.Now()
	done := make(chan Result, 1)
	go func() { done <- s.probe.Check(ctx) }()

	ticker := time.NewTicker(s.spec.PendingPeriod())
	defer ticker.Stop()
	for isFirst := true; ; isFirst = false {
		select {
		case res := <-done:
			return res
		case <-ticker.C:
		}
		waited := time.Since(begun)
		if waited >= s.spec.Timeout {
			return <-done
		}
		r.deliver(Result{Probe: s.spec.Name, Outcome: Pending, Latency: waited})
		if isFirst {
			followUp.update(ctx, s, Pending, r.deliver)
		}
	}
}

// nextCheckTime returns when the next check is due. The previous check ran from begun until now and had
// outcome o. next is the time that was scheduled then, which may still be in the future if the check was an
// extra one.
//
// Scheduled times that passed during the check are skipped, except that the last one is made up immediately
// after a timeout. Otherwise a probe whose timeout equals its interval would take twice as long to detect a
// hang.
func nextCheckTime(next, begun, now time.Time, interval time.Duration, o Outcome) time.Time {
	late := now.Sub(next)
	if late < 0 {
		return next
	}
	lastMissed := next.Add(late / interval * interval)
	if o == Timeout && lastMissed.After(begun) {
		return lastMissed
	}
	return lastMissed.Add(interval)
}

// deliver stamps res with the Runner's clock and passes it to the observer.
func (r *Runner) deliver(res Result) {
	res.At = r.clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observe(res)
}

// triggerRelatedProbes requests checks of the probes that can confirm or refute the outcome of spec. Those
// checks do not trigger further ones, so two failing probes cannot trigger each other forever.
func (r *Runner) triggerRelatedProbes(spec Spec, outcome Outcome, passedBefore bool) {
	// When a cheap probe fails or recovers, the thorough probes show what that means for clients.
	if spec.Level == LooksAlive && (!outcome.Passed() || !passedBefore) {
		r.requestChecks(func(other Spec) bool { return other.Level == IsAlive }, false)
	}
	// A process that seems to be gone only counts as dead once the service has also stopped responding.
	if spec.Source() == FromSystem && !outcome.Passed() {
		r.requestChecks(func(other Spec) bool { return other.Source().usesServicePort() }, false)
	}
	// A fresh HTTP result distinguishes an exhausted AJP thread pool from a hang.
	if spec.Kind == KindAJP && outcome == Timeout {
		r.requestChecks(func(other Spec) bool { return other.Kind == KindHTTP }, false)
	}
}
