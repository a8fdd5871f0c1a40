package notify

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"hacluster/internal/base/timefmt"
)

// errUnconfirmed means that the receiver has a whole message, and that an attempt still waits for its reply.
var errUnconfirmed = errors.New("the receiver has not confirmed the message yet")

// keepAttemptsFor is the age at which an uncollected result is discarded, if there are more results than a backlog has
// messages. Age alone is no reason, because a result stays uncollected for as long as an earlier message fails.
const keepAttemptsFor = mailReplyTimeout + 2*maxBackoff

// An attempt is one delivery of a message. It continues in the background while the receiver is slow to confirm.
type attempt struct {
	began time.Time
	slow  chan struct{} // It is closed if the receiver has the message, but has not replied within its timeout.
	done  chan struct{} // It is closed when the following fields are set.

	ended    time.Time
	response string
	err      error
}

// messageKey identifies a message, although its text is composed again for each attempt.
type messageKey struct {
	dedupKey string
	event    uint64
	resolved bool
}

func (m Message) key() messageKey { return messageKey{m.DedupKey, m.Event, m.Resolved} }

// attemptTable holds the attempts whose results have not been collected.
type attemptTable struct {
	mu  sync.Mutex
	all map[messageKey]*attempt
}

// startAttempt begins to deliver a message, unless an earlier attempt for it has an uncollected result.
func (s *sender) startAttempt(key messageKey, m Message) *attempt {
	s.attempts.mu.Lock()
	defer s.attempts.mu.Unlock()
	now := s.notifier.cfg.Clock()
	if len(s.attempts.all) > maxWaiting {
		maps.DeleteFunc(s.attempts.all, func(_ messageKey, a *attempt) bool { return now.Sub(a.began) > keepAttemptsFor })
	}
	if earlier := s.attempts.all[key]; earlier != nil {
		return earlier
	}

	a := &attempt{began: now, slow: make(chan struct{}), done: make(chan struct{})}
	s.attempts.all[key] = a
	s.notifier.cfg.Go(func() {
		a.response, a.err = s.receiver.deliver(s.ctx, m, func() { close(a.slow) })
		a.ended = s.notifier.cfg.Clock()
		close(a.done)
		s.wakeUp()
	})
	return a
}

// attempt delivers a message from this node. If the receiver is slow, it returns errUnconfirmed.
// A later call for the same message then gets the result, and sends no second copy.
func (s *sender) attempt(m Message) (response string, ended time.Time, err error) {
	key := m.key()
	a := s.startAttempt(key, m)
	select {
	case <-a.slow:
	case <-a.done:
	}
	select {
	case <-a.done:
	default:
		return "", time.Time{}, errUnconfirmed
	}

	s.attempts.mu.Lock()
	defer s.attempts.mu.Unlock()
	delete(s.attempts.all, key)
	return a.response, a.ended, a.err
}

// A deadline cancels a delivery after the receiver's timeout. A receiver that has the whole message gets more time for its
// reply, because it has probably accepted the message, and a retry would be a duplicate.
type deadline struct {
	mu           sync.Mutex
	replyTimeout time.Duration // It is zero until the whole message has been sent.
	timer        *time.Timer
}

// withDeadline returns the context of one delivery. It calls onSlow if the delivery continues after the timeout.
func withDeadline(parent context.Context, timeout time.Duration, onSlow func()) (_ context.Context, _ *deadline, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	d := &deadline{}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer = time.AfterFunc(timeout, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.replyTimeout <= timeout || ctx.Err() != nil {
			cancel(timeoutError(timeout))
			return
		}
		replyTimeout := d.replyTimeout
		d.timer = time.AfterFunc(replyTimeout-timeout, func() { cancel(timeoutError(replyTimeout)) })
		onSlow()
	})
	return ctx, d, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.timer.Stop()
		cancel(nil)
	}
}

// awaitReply notes that the whole message has been sent. The delivery may now take replyTimeout in total.
func (d *deadline) awaitReply(replyTimeout time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replyTimeout = replyTimeout
}

// isSent reports whether awaitReply has been called.
func (d *deadline) isSent() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.replyTimeout > 0
}

// timeoutError is the time after which a delivery was canceled.
type timeoutError time.Duration

func (e timeoutError) Error() string { return "timeout after " + timefmt.Setting(time.Duration(e)) }
