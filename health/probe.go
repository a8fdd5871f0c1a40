package health

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/text"
)

// cleanupTimeout is how long a check may take after its timeout to kill a script or close a connection. After
// that it is abandoned.
const cleanupTimeout = 100 * time.Millisecond

// agentPauseThreshold is how late a timeout may be noticed, beyond cleanupTimeout, before the delay is
// attributed to this agent (SIGSTOP, an overloaded machine) instead of the service.
const agentPauseThreshold = 250 * time.Millisecond

// maxDetail is the maximum length of Result.Detail in bytes.
const maxDetail = 200

// NewProbe returns the probe for s, which package config must have validated. Only systemd probes use units.
// NewProbe opens no files: they can change, so each check reads them.
func NewProbe(s Spec, units UnitStateFunc) *Probe {
	newCheck := func() CheckFunc {
		if t := s.Kind.Type(); t.NewCheck != nil { // A leader with a newer version may send an unknown type.
			return t.NewCheck(s, units)
		}
		return func(context.Context) Observation {
			return observef(Skip, "this version of had does not support probes of type %q", s.Kind)
		}
	}
	p := newProbeWithCheck(s, newCheck())
	if s.URL != "" {
		p.followUpCheck = newServerCheck(s)
	}
	if s.Source() == FromService {
		p.lateCheck = newCheck() // It runs beside the other checks, so it needs its own cookies.
	}
	return p
}

// timeoutOutcome returns the outcome of a check that has to be abandoned. If it is the operating system that
// does not respond, this says nothing about the service.
func timeoutOutcome(k Kind) Outcome {
	if k.Type().Source == FromSystem {
		return Skip
	}
	return Timeout
}

func newProbeWithCheck(s Spec, check CheckFunc) *Probe {
	return &Probe{
		spec:          s,
		check:         check,
		followUpCheck: check,
		onTimeout:     timeoutOutcome(s.Kind),
	}
}

// Probe runs the checks of one Spec and enforces their timeout, even if the CheckFunc gets stuck. While a
// call is stuck, further checks return immediately, so each probe leaks at most one goroutine.
type Probe struct {
	spec          Spec
	check         CheckFunc
	followUpCheck CheckFunc   // finds out whether the service responds to anything
	lateCheck     CheckFunc   // waits for a page whose check has timed out; nil unless the service itself responds
	onTimeout     Outcome     // outcome of an abandoned check
	remote        atomic.Bool // the latest check targeted another machine

	mu          sync.Mutex
	running     bool // a call of check has not returned yet
	stuck       bool // that call was abandoned
	lastExcused bool // the last timeout was excused because the agent was paused
}

// Check runs one check. It returns at most 100 ms after the probe's timeout, whatever the peer or the
// operating system does. If ctx ends before the check has passed, the outcome is Skip.
func (p *Probe) Check(ctx context.Context) Result {
	begin := time.Now()
	obs, ok := p.tryBegin()
	if ok {
		obs = p.runWithTimeout(ctx, begin, p.spec.Timeout)
	}
	if ctx.Err() != nil && !obs.Outcome.Passed() {
		obs = observef(Skip, "interrupted: %v", ctx.Err())
	}
	end := time.Now()
	latency := end.Sub(begin)
	return Result{Probe: p.spec.Name, Outcome: obs.Outcome, Latency: latency, Detail: oneLine(obs.Detail), At: end,
		Broken: obs.Broken, Remote: p.remote.Load(), Page: obs.Page, Err: obs.Err}
}

// tryBegin marks the probe as running. If it is already running, tryBegin returns false and the observation
// to report instead.
func (p *Probe) tryBegin() (Observation, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.stuck:
		return observef(p.onTimeout, "the previous check is still stuck"), false
	case p.running:
		return observef(Skip, "another check of this probe is running"), false
	}
	p.running = true
	return Observation{}, true
}

// runWithTimeout runs the check in its own goroutine, and abandons it if it does not return within limit plus
// cleanupTimeout.
func (p *Probe) runWithTimeout(ctx context.Context, begin time.Time, limit time.Duration) Observation {
	limited, cancel := context.WithTimeout(context.WithValue(ctx, remoteKey{}, &p.remote), limit)
	done := make(chan Observation, 1)
	go func() {
		defer cancel()
		obs := p.check(limited)
		p.mu.Lock()
		p.running, p.stuck = false, false
		p.mu.Unlock()
		done <- obs
	}()

	select {
	case obs := <-done:
		return p.excuseAgentPause(obs, begin, limit)
	case <-limited.Done():
	}
	timer := time.NewTimer(cleanupTimeout)
	defer timer.Stop()
	select {
	case obs := <-done:
		return p.excuseAgentPause(obs, begin, limit)
	case <-timer.C:
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.running { // The check returned just now, but may not have sent its observation yet.
		select {
		case obs := <-done:
			return obs
		default:
			return observef(p.onTimeout, "no response within %v", limit)
		}
	}
	p.stuck = true
	return observef(p.onTimeout, "no response within %v, and the check could not be canceled", limit)
}

// excuseAgentPause turns a timeout into Skip if this process was evidently paused during the check, because a
// frozen agent cannot know whether the service responded. It never excuses two consecutive checks, so that a
// hang is also detected on a machine that is always overloaded.
func (p *Probe) excuseAgentPause(obs Observation, begin time.Time, limit time.Duration) Observation {
	over := time.Since(begin) - limit - cleanupTimeout
	p.mu.Lock()
	defer p.mu.Unlock()
	if obs.Outcome != Timeout || over < agentPauseThreshold || p.lastExcused {
		p.lastExcused = false
		return obs
	}
	p.lastExcused = true
	return observef(Skip, "had itself was paused for %v during the check", over.Round(time.Millisecond))
}

// oneLine returns the first line of untrusted text, shortened to maxDetail.
func oneLine(s string) string {
	first, _, _ := strings.Cut(strings.TrimSpace(s), "\n")
	return text.Abbreviate(first, maxDetail)
}
