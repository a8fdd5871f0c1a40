package notify

import (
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

// recordAttempt updates the backoff after a delivery attempt, and reports whether the message must be dropped. Only
// the leader keeps warning about a dropped message, because other nodes send too rarely to notice a repair.
func (d *deliveryState) recordAttempt(err error, isLeader bool, now time.Time) (drop bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		d.clearFailures()
		d.setupError = ""
		return false
	}
	d.failures++
	d.lastError = err.Error()
	if !isRejected(err) {
		d.dropping = false
	} else if d.failures >= maxRejections {
		d.failures = 0
		d.retryAt = time.Time{}
		d.dropping = isLeader
		return true
	}
	d.retryAt = now.Add(backoff.Policy{Initial: initialBackoff, Max: maxBackoff}.Delay(d.failures - 1))
	return false
}

// clearFailures forgets all failed attempts. The caller holds mu.
func (d *deliveryState) clearFailures() {
	d.failures = 0
	d.retryAt = time.Time{}
	d.lastError = ""
	d.dropping = false
}

// remainingBackoff returns the time until the next attempt is allowed.
func (d *deliveryState) remainingBackoff(now time.Time) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.retryAt.IsZero() {
		return 0
	}
	return max(0, d.retryAt.Sub(now))
}

// resetBackoff forgets past failures and allows an immediate attempt.
func (d *deliveryState) resetBackoff() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.clearFailures()
}

// setSetupError stores the result of a self-check and reports whether it has changed.
func (d *deliveryState) setSetupError(err error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.setupError
	d.setupError = ""
	if err != nil {
		d.setupError = err.Error()
	}
	return d.setupError != before
}

// warning describes the problem with the named receiver, or returns "" if there is none.
func (d *deliveryState) warning(name string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.dropping:
		return fmt.Sprintf("notify %s refuses messages, and they are lost: %s; `hactl notify test %[1]s` tries again", name,
			d.lastError)
	case d.failures > 1:
		return fmt.Sprintf("notify %s takes no messages: %s; they wait; `hactl notify test %[1]s` tries again", name, d.lastError)
	case d.setupError != "":
		return fmt.Sprintf("this node could not notify %s: %s", name, d.setupError)
	}
	return ""
}
