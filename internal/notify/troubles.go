package notify

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"hacluster/internal/backoff"
)

const (
	// A receiver that takes nothing is tried again after a pause that doubles up to maxBackoff.
	initialBackoff = time.Second
	maxBackoff     = 5 * time.Minute

	// maxRejections is how often a receiver may refuse one message before it gets the next one.
	maxRejections = 3
)

// deliveryState is what is wrong with a receiver. Instants are of the node's boot-time clock.
type deliveryState struct {
	mu         sync.Mutex
	failures   int       // tries in a row without success
	retryAt    time.Time // no try before
	lastError  string    // of the last failure
	dropping   bool      // a message was given up, and the receiver has taken none since
	setupError string    // why this node could tell it nothing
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

// remainingBackoff is how long the receiver is left alone.
func (t *deliveryState) remainingBackoff(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.retryAt.IsZero() {
		return 0
	}
	return max(0, t.retryAt.Sub(now))
}

// resetBackoff ends a pause.
func (t *deliveryState) resetBackoff() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failures, t.retryAt, t.lastError, t.dropping = 0, time.Time{}, "", false
}

// setSetupError keeps why this node could tell the receiver nothing, and reports whether that is new.
func (t *deliveryState) setSetupError(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.setupError
	if t.setupError = ""; err != nil {
		t.setupError = err.Error()
	}
	return t.setupError != before
}

// warning says what is wrong with the receiver of this name; empty: nothing.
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
