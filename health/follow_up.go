package health

import (
	"context"
	"time"
)

// followUpTimeout is how long a follow-up request waits for a response.
const followUpTimeout = 10 * time.Minute

// followUp distinguishes a hung service from one that is slow, or in which one page waits for a database.
// When a check is pending or has timed out, it sends a simpler request in the background and waits much longer. Any
// response shows that the service is alive and must not be killed. The zero value is ready to use.
type followUp struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when the request has returned; nil if there is none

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
	if f.done == nil || f.up || f.timeouts < s.Fall {
		return
	}
	select {
	case <-ctx.Done():
	case <-f.done:
	case <-time.After(startupCheckDelay):
	}
}

// update starts a follow-up request after Pending or Timeout, unless one is in flight, and cancels it after any other
// outcome except Skip. If the request gets a response, deliver is called from another goroutine with the outcome Alive.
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
	if o == Timeout {
		f.timeouts++
	}
	if f.done != nil {
		select {
		case <-f.done:
			f.cancel()
		default:
			return // The previous request is still in flight.
		}
	}
	ctx, f.cancel = context.WithTimeout(ctx, followUpTimeout)
	done := make(chan struct{})
	f.done = done
	go func() {
		defer close(done)
		begin := time.Now()
		obs := s.probe.followUpCheck(ctx)
		if ctx.Err() == nil && obs.Outcome.isResponse() {
			deliver(Result{Probe: s.spec.Name, Outcome: Alive, Latency: time.Since(begin), Detail: oneLine(obs.Detail)})
		}
	}()
}

// stop cancels the follow-up request. A stuck request is abandoned, and no new one starts until it returns.
func (f *followUp) stop() {
	if f.done == nil {
		return
	}
	f.cancel()
	select {
	case <-f.done:
		f.done = nil
	case <-time.After(cleanupTimeout):
	}
}
