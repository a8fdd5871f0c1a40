package health

import (
	"context"
	"time"
)

// followUpTimeout bounds the wait for a late answer.
const followUpTimeout = 10 * time.Minute

// followUp tells a service that hangs from one that is slow, or in which one page waits for a database. After a check
// without an answer in time it asks for something simpler (Probe.other), and waits. Any answer shows that the service
// still works, so it must not be killed for its silence. The zero value is ready.
type followUp struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when nobody waits any more; nil: nobody has waited

	up       bool // the service has answered since it last refused, or since the probes began
	timeouts int  // timeouts in a row
}

// startupCheckDelay is the pause between the checks of a service that accepts connections and has never answered one.
const startupCheckDelay = 3 * time.Second

// throttleDuringStartup pauses while a service starts behind an open port, as Tomcat does. Each check that was given up stays in its
// queue, and hundreds of them would take all its threads in its first second. The late answer ends the pause.
func (l *followUp) throttleDuringStartup(ctx context.Context, s Spec) {
	if l.done == nil || l.up || l.timeouts < 2*s.Fall { // twice: see Fold.isAJPPoolBusy
		return
	}
	select {
	case <-ctx.Done():
	case <-l.done:
	case <-time.After(startupCheckDelay):
	}
}

// update starts to wait after a timeout, and ends that after any other result of the probe.
func (l *followUp) update(ctx context.Context, s *scheduledProbe, o Outcome, answered func(Result)) {
	if s.spec.Source() != FromService || o == Skip {
		return
	}
	if o != Timeout {
		l.up, l.timeouts = o != Fail, 0
		l.stop()
		return
	}
	if l.timeouts++; l.done != nil {
		select {
		case <-l.done:
		default:
			return // it still waits
		}
		l.cancel()
	}
	ctx, l.cancel = context.WithTimeout(ctx, followUpTimeout)
	done := make(chan struct{})
	l.done = done
	go func() {
		defer close(done)
		begin := time.Now()
		if a := s.probe.followUpCheck(ctx); ctx.Err() == nil && a.Outcome.isResponse() {
			answered(Result{Probe: s.spec.Name, Outcome: Late, Latency: time.Since(begin), Detail: oneLine(a.Detail)})
		}
	}()
}

// stop ends the wait. A call that is stuck is left behind, and no other one begins until it returns.
func (l *followUp) stop() {
	if l.done == nil {
		return
	}
	l.cancel()
	select {
	case <-l.done:
		l.done = nil
	case <-time.After(cleanupTimeout):
	}
}
