package health

import (
	"context"
	"time"
)

// followUpTimeout is how long a follow-up request or a late check waits for a response.
const followUpTimeout = 10 * time.Minute

// followUp distinguishes a hung service from one that is slow, or in which one page waits for a database.
// When a check is pending or has timed out, it sends a simpler request in the background and waits much longer. Any
// response shows that the service is alive. After a timeout, a late check waits as long for the page itself, which shows
// what the users at the end of a queue get. The zero value is ready to use.
type followUp struct {
	request, lateCheck backgroundCheck

	up       bool // the service has responded since it last refused a connection
	timeouts int  // consecutive timeouts
}

// startupCheckDelay is the pause between checks of a service that accepts connections but has not responded
// yet.
const startupCheckDelay = 3 * time.Second

// throttleDuringStartup sleeps if the service seems to be starting behind an open port, as Tomcat does. Each
// check that times out stays in the accept queue, and hundreds of them would occupy all threads as soon as
// the service is up. A response to the follow-up request ends the sleep.
func (f *followUp) throttleDuringStartup(ctx context.Context, s Spec) {
	if f.request.done == nil || f.up || f.timeouts < s.Fall {
		return
	}
	select {
	case <-ctx.Done():
	case <-f.request.done:
	case <-time.After(startupCheckDelay):
	}
}

// update starts a follow-up request after Pending or Timeout, and a late check after Timeout, unless they are in flight. Any
// other outcome except Skip cancels them. Their results are passed to deliver from other goroutines.
func (f *followUp) update(ctx context.Context, s *scheduledProbe, o Outcome, deliver func(Result)) {
	if s.spec.Source() != FromService || o == Skip {
		return
	}
	if o != Timeout && o != Pending {
		f.up = o != Fail
		f.timeouts = 0
		f.stop()
		return
	}

	report := func(o Outcome, obs Observation, took time.Duration) {
		deliver(Result{Probe: s.spec.Name, Outcome: o, Latency: took, Detail: oneLine(obs.Detail)})
	}
	f.request.start(ctx, s.probe.followUpCheck, func(obs Observation, took time.Duration) {
		if obs.Outcome.isResponse() {
			report(Alive, obs, took)
		}
	})
	if o != Timeout {
		return
	}

	f.timeouts++
	if s.probe.lateCheck != nil {
		f.lateCheck.start(ctx, s.probe.lateCheck, func(obs Observation, took time.Duration) {
			if obs.Outcome.Passed() {
				report(LatePass, obs, took)
			} else if obs.Outcome.Failed() {
				report(LateFailure, obs, took)
			}
		})
	}
}

func (f *followUp) stop() {
	f.request.stop()
	f.lateCheck.stop()
}

// A backgroundCheck runs one check at a time, for up to followUpTimeout.
type backgroundCheck struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when the check has returned; nil if there is none
}

// start begins a check unless the previous one is still in flight. finish is not called for a check that was canceled.
func (b *backgroundCheck) start(ctx context.Context, check CheckFunc, finish func(obs Observation, took time.Duration)) {
	if b.done != nil {
		select {
		case <-b.done:
			b.cancel()
		default:
			return
		}
	}

	ctx, b.cancel = context.WithCancel(ctx)
	done := make(chan struct{})
	b.done = done
	go func() {
		defer close(done)
		limited, cancel := context.WithTimeout(ctx, followUpTimeout)
		defer cancel()
		begin := time.Now()
		if obs := check(limited); ctx.Err() == nil {
			finish(obs, time.Since(begin))
		}
	}()
}

// stop cancels the check. A stuck check is abandoned, and no new one starts until it returns.
func (b *backgroundCheck) stop() {
	if b.done == nil {
		return
	}
	b.cancel()
	select {
	case <-b.done:
		b.done = nil
	case <-time.After(cleanupTimeout):
	}
}
