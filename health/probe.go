package health

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/text"
)

// Epsilon is how long after its timeout a check may still clean up (kill a script, close a connection) before it is
// abandoned.
const Epsilon = 100 * time.Millisecond

// stall is how late after its hard timeout a check may return before the delay counts as one of this agent (SIGSTOP,
// an overloaded machine) and not of the service.
const stall = 250 * time.Millisecond

// maxDetail bounds Result.Detail, in bytes.
const maxDetail = 200

func say(o Outcome, format string, args ...any) Answer {
	return Answer{Outcome: o, Detail: fmt.Sprintf(format, args...)}
}

// New builds the probe that s describes, which package config has checked. It runs no check and opens no file: files
// can change later, so each check reads them.
func New(s Spec, units Units) *Probe {
	ask := func(context.Context) Answer { return say(Skip, "this version has no probes of type %q", s.Kind) }
	if t := s.Kind.Type(); t.Ask != nil { // else the leader, which asks whether it passes, has a later version
		ask = t.Ask(s, units)
	}
	p := newProbe(s, ask)
	if s.URL != "" {
		p.other = elsewhere(s)
	}
	return p
}

// lateOutcome returns what a timeout means: mostly that the service hangs. Where the operating system does not answer
// in time, that proves nothing about the service.
func lateOutcome(k Kind) Outcome {
	if k.Type().Source == FromSystem {
		return Skip
	}
	return Timeout
}

func newProbe(s Spec, ask Asker) *Probe {
	return &Probe{spec: s, ask: ask, other: ask, onTimeout: lateOutcome(s.Kind),
		patience: patience{floor: s.TimeoutMin, ceiling: s.Timeout, hasty: 2 * s.Fall}} // twice: see Fold.busyAJP
}

// Probe checks one service in one way. Its checks return in time although an Asker may get stuck. At most one stuck
// call exists per probe: until it returns, further checks report it at once and start nothing.
type Probe struct {
	spec      Spec
	ask       Asker
	other     Asker       // asks whether the service still responds to anything: see late.go
	onTimeout Outcome     // see lateOutcome
	remote    atomic.Bool // as Result.Remote, of the newest check

	mu       sync.Mutex
	busy     bool // a call is running
	stuck    bool // and was abandoned
	stalled  bool // the last check was excused because the agent was paused
	patience patience
}

// Check runs one check. It returns by the probe's timeout plus Epsilon, even when ctx has no deadline and whatever the
// peer or the operating system does. When ctx ends first the outcome is Skip: an interrupted check is no evidence.
func (p *Probe) Check(ctx context.Context) Result {
	begin := time.Now()
	a, ok := p.enter()
	if ok {
		a = p.timed(ctx, begin, p.limit(begin))
	}
	if ctx.Err() != nil && !a.Outcome.Passed() {
		a = say(Skip, "interrupted: %v", ctx.Err())
	}
	end := time.Now()
	latency := end.Sub(begin)
	p.learn(a.Outcome, begin, end)
	if limit := p.spec.MaxLatency; a.Outcome == Pass && limit > 0 && latency > limit {
		a = say(Warn, "slow: %v, limit %v; %s", latency.Round(time.Millisecond), limit, a.Detail)
	}
	return Result{Probe: p.spec.Name, Outcome: a.Outcome, Latency: latency, Detail: oneLine(a.Detail), At: end,
		Broken: a.Broken, Remote: p.remote.Load()}
}

// enter starts the only call; if one is running already, the answer says why not.
func (p *Probe) enter() (Answer, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.stuck:
		return say(p.onTimeout, "previous check still stuck"), false
	case p.busy:
		return say(Skip, "another check of this probe is running"), false
	}
	p.busy = true
	return Answer{}, true
}

// timed runs the call in its own goroutine and abandons it when it takes too long.
func (p *Probe) timed(ctx context.Context, begin time.Time, limit time.Duration) Answer {
	limited, cancel := context.WithTimeout(context.WithValue(ctx, remoteKey{}, &p.remote), limit)
	done := make(chan Answer, 1)
	go func() {
		defer cancel()
		a := p.ask(limited)
		p.mu.Lock()
		p.busy, p.stuck = false, false
		p.mu.Unlock()
		done <- a
	}()

	select {
	case a := <-done:
		return p.excuse(a, begin, limit)
	case <-limited.Done():
	}
	timer := time.NewTimer(Epsilon)
	defer timer.Stop()
	select {
	case a := <-done:
		return p.excuse(a, begin, limit)
	case <-timer.C:
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.busy { // it ended at the last moment; its answer is in the channel or will be there at once
		select {
		case a := <-done:
			return a
		default:
			return say(p.onTimeout, "no answer within %v", limit)
		}
	}
	p.stuck = true
	return say(p.onTimeout, "no answer within %v, and the check itself is stuck", limit)
}

func (p *Probe) limit(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.patience.limit(now)
}

func (p *Probe) learn(o Outcome, begin, end time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.patience = p.patience.after(o, begin, end)
}

// excuse turns a timeout into Skip when this process evidently was paused meanwhile: a frozen agent must not condemn
// a service that it did not watch. It never excuses two checks in a row, because a hang must also be found on a
// machine that is always late.
func (p *Probe) excuse(a Answer, begin time.Time, limit time.Duration) Answer {
	over := time.Since(begin) - limit - Epsilon
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.Outcome != Timeout || over < stall || p.stalled {
		p.stalled = false
		return a
	}
	p.stalled = true
	return say(Skip, "this agent was paused for %v during the check", over.Round(time.Millisecond))
}

// oneLine is the first line of a text from outside.
func oneLine(s string) string {
	first, _, _ := strings.Cut(strings.TrimSpace(s), "\n")
	return text.Abbreviate(first, maxDetail)
}
