package notify

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"hacluster/internal/backoff"
)

const (
	// The delay between failed attempts doubles from initialBackoff up to maxBackoff.
	initialBackoff = time.Second
	maxBackoff     = 5 * time.Minute

	// maxRejections is the number of failed attempts after which a rejected message is dropped.
	maxRejections = 3
)

// deliveryState tracks the failures and backoff of one receiver. Times come from the boot-time clock.
type deliveryState struct {
	mu         sync.Mutex
	failures   int       // Consecutive failed attempts.
	retryAt    time.Time // The end of the backoff, or zero.
	lastError  string
	dropping   bool   // A message was dropped, and none has been accepted since.
	setupError string // Why this node cannot send at all, such as a missing secret.
}

// recordAttempt keeps the result of a try. It reports whether the message is given up. Only a leader goes on warning of that:
// other nodes send too seldom to notice a repair.
func (t *deliveryState) recordAttempt(err error, isLeader bool, now time.Time) (gone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.failures, t.retryAt, t.lastError, t.setupError, t.dropping = 0, time.Time{}, "", "", false
		return false
	}
	t.failures++
	t.lastError = err.Error()
	refuses := errors.As(err, &rejectedError{})
	t.dropping = t.dropping && refuses
	//safeguard:refused-blocks
	if refuses && t.failures >= maxRejections {
		t.failures, t.retryAt, t.dropping = 0, time.Time{}, isLeader
		return true
	}
	t.retryAt = now.Add(backoff.Policy{Initial: initialBackoff, Max: maxBackoff}.Delay(t.failures - 1))
	return false
}

// remainingBackoff returns the time until the next attempt is allowed.
func (t *deliveryState) remainingBackoff(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.retryAt.IsZero() {
		return 0
	}
	return max(0, t.retryAt.Sub(now))
}

// resetBackoff forgets past failures and allows an immediate attempt.
func (t *deliveryState) resetBackoff() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failures, t.retryAt, t.lastError, t.dropping = 0, time.Time{}, "", false
}

// setSetupError stores the result of a self-check and reports whether it has changed.
func (t *deliveryState) setSetupError(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.setupError
	if t.setupError = ""; err != nil {
		t.setupError = err.Error()
	}
	return t.setupError != before
}

// warning describes the problem with the named receiver, or returns "" if there is none.
func (t *deliveryState) warning(name string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.dropping:
		return fmt.Sprintf("notify %s refuses messages, and they are lost: %s; `hactl notify test %[1]s` tries again", name,
			t.lastError)
	case t.failures > 1:
		return fmt.Sprintf("notify %s takes no messages: %s; they wait; `hactl notify test %[1]s` tries again", name, t.lastError)
	case t.setupError != "":
		return fmt.Sprintf("this node could not notify %s: %s", name, t.setupError)
	}
	return ""
}
