package health

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"hacluster/internal/clock"
)

// Observer receives each result, one at a time. It must not block.
type Observer func(Result)

const (
	// maxInitialJitter bounds the random wait before a probe's first check, so that not all fire at once.
	maxInitialJitter = 500 * time.Millisecond
	// minCheckGap is the least time between the beginnings of two checks of one probe, however often it is kicked. Otherwise
	// a burst of events could collect Fall failures within a few milliseconds.
	minCheckGap = 100 * time.Millisecond
)

// Runner runs the probes of one resource. The only timers are those of the probes' intervals.
type Runner struct {
	probes  []*scheduledProbe
	observe Observer
	clock   func() time.Time
	mu      sync.Mutex // one result at a time
}

// scheduledProbe is one probe with its pending request for an immediate check.
type scheduledProbe struct {
	spec          Spec
	probe         *Probe
	checkRequests chan bool // true: by an event, so the check may trigger others; false: by another probe
}

// NewRunner builds the probes; units is as in New. Result.At comes from clock. An Interval of 0 or less counts as one
// second.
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

// CheckNow requests an immediate check of every probe, after an event of the operating system. Kicks before the check
// begins count as one; a kick during a check causes another check after it.
func (r *Runner) CheckNow() { r.requestChecks(func(Spec) bool { return true }, true) }

func (r *Runner) requestChecks(which func(Spec) bool, mayTrigger bool) {
	for _, s := range r.probes {
		if !which(s.spec) {
			continue
		}
		select {
		case s.checkRequests <- mayTrigger:
		default:
		}
	}
}

// Run blocks until ctx ends and its goroutines are joined, at most Epsilon later. An abandoned check continues until
// its call returns. Call Run only once.
func (r *Runner) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, s := range r.probes {
		wg.Go(func() { r.runProbe(ctx, s) })
	}
	wg.Wait()
}

// runProbe checks on a fixed grid of intervals from the first check on. A kicked check is an extra one, and a check that
// takes longer than the interval skips points of the grid. After a timeout the newest skipped point is made up for at
// once. Otherwise, where the timeout equals the interval, finding a hang would take twice as long as Fall promises.
func (r *Runner) runProbe(ctx context.Context, s *scheduledProbe) {
	next := time.Now().Add(rand.N(min(s.spec.Interval, maxInitialJitter)))
	timer := time.NewTimer(time.Until(next))
	defer timer.Stop()
	var begun time.Time
	var followUp followUp
	defer followUp.stop()
	healthy := false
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
		res := s.probe.Check(ctx)
		if ctx.Err() != nil {
			return
		}
		r.deliver(res)
		followUp.update(ctx, s, res.Outcome, r.deliver)
		healthy = r.triggerRelatedProbes(s, res, healthy, mayTrigger)
		followUp.throttleDuringStartup(ctx, s.spec)
		next = nextCheckTime(next, begun, time.Now(), s.spec.Interval, res.Outcome)
		timer.Reset(time.Until(next))
	}
}

// nextCheckTime returns the grid point of the next check. next is the point of the last check (a kicked one may have
// begun before it), which ended now with an outcome.
func nextCheckTime(next, begun, now time.Time, interval time.Duration, o Outcome) time.Time {
	late := now.Sub(next)
	if late < 0 {
		return next
	}
	newest := next.Add(late / interval * interval)
	if o == Timeout && newest.After(begun) {
		return newest
	}
	return newest.Add(interval)
}

// deliver passes a result on, with the time by the Runner's clock.
func (r *Runner) deliver(res Result) {
	res.At = r.clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observe(res)
}

// triggerRelatedProbes triggers the probes that can confirm or refute the last result of one probe. Checks that it triggered do not
// trigger others, so two failing probes do not trigger each other for ever. It returns whether the probe passes now.
func (r *Runner) triggerRelatedProbes(s *scheduledProbe, res Result, healthy, mayTrigger bool) bool {
	if res.Outcome == Skip {
		return healthy
	}
	ok := res.Outcome.Passed()
	if !mayTrigger {
		return ok
	}
	// After a failure of the looks-alive probe, or its first pass after failures, the is-alive probe shows what it means.
	if s.spec.Level == LooksAlive && (!ok || !healthy) {
		r.requestChecks(func(o Spec) bool { return o.Level == IsAlive }, false)
	}
	// A service whose process is gone cannot answer (Fold.responded).
	if !ok && s.spec.Source() == FromSystem {
		r.requestChecks(func(o Spec) bool { return o.Source() == FromService || o.Source() == FromKernel }, false)
	}
	// AJP timed out: the answer to HTTP distinguishes a busy pool from a hang (Fold.isAJPPoolBusy).
	if s.spec.Kind == KindAJP && res.Outcome == Timeout {
		r.requestChecks(func(o Spec) bool { return o.Kind == KindHTTP }, false)
	}
	return ok
}
