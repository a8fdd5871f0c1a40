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

// cleanupTimeout is how long after its timeout a check may still clean up (kill a script, close a connection) before it is
// abandoned.
const cleanupTimeout = 100 * time.Millisecond

// agentPauseThreshold is how late after its hard timeout a check may return before the delay counts as one of this agent (SIGSTOP,
// an overloaded machine) and not of the service.
const agentPauseThreshold = 250 * time.Millisecond

// maxDetail bounds Result.Detail, in bytes.
const maxDetail = 200

func observef(o Outcome, format string, args ...any) Observation {
	return Observation{Outcome: o, Detail: fmt.Sprintf(format, args...)}
}

// NewProbe builds the probe that s describes, which package config has checked. It runs no check and opens no file: files
// can change later, so each check reads them.
func NewProbe(s Spec, units UnitStateFunc) *Probe {
	ask := func(context.Context) Observation {
		return observef(Skip, "this version has no probes of type %q", s.Kind)
	}
	if t := s.Kind.Type(); t.NewCheck != nil { // else the leader, which asks whether it passes, has a later version
		ask = t.NewCheck(s, units)
	}
	p := newProbeWithCheck(s, ask)
	if s.URL != "" {
		p.followUpCheck = newMissingPageCheck(s)
	}
	return p
}

// timeoutOutcome returns what a timeout means: mostly that the service hangs. Where the operating system does not answer
// in time, that proves nothing about the service.
func timeoutOutcome(k Kind) Outcome {
	if k.Type().Source == FromSystem {
		return Skip
	}
	return Timeout
}

func newProbeWithCheck(s Spec, ask CheckFunc) *Probe {
	return &Probe{spec: s, check: ask, followUpCheck: ask, onTimeout: timeoutOutcome(s.Kind),
		timeout: adaptiveTimeout{floor: s.TimeoutMin, ceiling: s.Timeout, maxShortTimeouts: 2 * s.Fall}} // twice: see Fold.isAJPPoolBusy
}

// Probe checks one service in one way. Its checks return in time although an Asker may get stuck. At most one stuck
// call exists per probe: until it returns, further checks report it at once and start nothing.
type Probe struct {
	spec          Spec
	check         CheckFunc
	followUpCheck CheckFunc   // asks whether the service still responds to anything: see late.go
	onTimeout     Outcome     // see timeoutOutcome
	remote        atomic.Bool // as Result.Remote, of the newest check

	mu          sync.Mutex
	running     bool // a call is running
	stuck       bool // and was abandoned
	lastExcused bool // the last check was excused because the agent was paused
	timeout     adaptiveTimeout
}

// Check runs one check. It returns by the probe's timeout plus Epsilon, even when ctx has no deadline and whatever the
// peer or the operating system does. When ctx ends first the outcome is Skip: an interrupted check is no evidence.
func (p *Probe) Check(ctx context.Context) Result {
	begin := time.Now()
	a, ok := p.tryBegin()
	if ok {
		a = p.runWithTimeout(ctx, begin, p.currentTimeout(begin))
	}
	if ctx.Err() != nil && !a.Outcome.Passed() {
		a = observef(Skip, "interrupted: %v", ctx.Err())
	}
	end := time.Now()
	latency := end.Sub(begin)
	p.adaptTimeout(a.Outcome, begin, end)
	if limit := p.spec.MaxLatency; a.Outcome == Pass && limit > 0 && latency > limit {
		a = observef(Warn, "slow: %v, limit %v; %s", latency.Round(time.Millisecond), limit, a.Detail)
	}
	return Result{Probe: p.spec.Name, Outcome: a.Outcome, Latency: latency, Detail: oneLine(a.Detail), At: end,
		Broken: a.Broken, Remote: p.remote.Load()}
}

// tryBegin starts the only call; if one is running already, the answer says why not.
func (p *Probe) tryBegin() (Observation, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.stuck:
		return observef(p.onTimeout, "previous check still stuck"), false
	case p.running:
		return observef(Skip, "another check of this probe is running"), false
	}
	p.running = true
	return Observation{}, true
}

// runWithTimeout runs the call in its own goroutine and abandons it when it takes too long.
func (p *Probe) runWithTimeout(ctx context.Context, begin time.Time, limit time.Duration) Observation {
	limited, cancel := context.WithTimeout(context.WithValue(ctx, remoteKey{}, &p.remote), limit)
	done := make(chan Observation, 1)
	go func() {
		defer cancel()
		a := p.check(limited)
		p.mu.Lock()
		p.running, p.stuck = false, false
		p.mu.Unlock()
		done <- a
	}()

	select {
	case a := <-done:
		return p.excuseAgentPause(a, begin, limit)
	case <-limited.Done():
	}
	timer := time.NewTimer(cleanupTimeout)
	defer timer.Stop()
	select {
	case a := <-done:
		return p.excuseAgentPause(a, begin, limit)
	case <-timer.C:
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.running { // it ended at the last moment; its answer is in the channel or will be there at once
		select {
		case a := <-done:
			return a
		default:
			return observef(p.onTimeout, "no answer within %v", limit)
		}
	}
	p.stuck = true
	return observef(p.onTimeout, "no answer within %v, and the check itself is stuck", limit)
}

func (p *Probe) currentTimeout(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.timeout.limit(now)
}

func (p *Probe) adaptTimeout(o Outcome, begin, end time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timeout = p.timeout.withResult(o, begin, end)
}

// excuseAgentPause turns a timeout into Skip when this process evidently was paused meanwhile: a frozen agent must not condemn
// a service that it did not watch. It never excuses two checks in a row, because a hang must also be found on a
// machine that is always late.
func (p *Probe) excuseAgentPause(a Observation, begin time.Time, limit time.Duration) Observation {
	over := time.Since(begin) - limit - cleanupTimeout
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.Outcome != Timeout || over < agentPauseThreshold || p.lastExcused {
		p.lastExcused = false
		return a
	}
	p.lastExcused = true
	return observef(Skip, "this agent was paused for %v during the check", over.Round(time.Millisecond))
}

// oneLine is the first line of a text from outside.
func oneLine(s string) string {
	first, _, _ := strings.Cut(strings.TrimSpace(s), "\n")
	return text.Abbreviate(first, maxDetail)
}
