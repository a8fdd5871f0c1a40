package notify

import (
	"sync"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

const (
	// The delay between failed attempts doubles from initialBackoff up to maxBackoff.
	initialBackoff = time.Second
	maxBackoff     = 5 * time.Minute

	// maxRejections is the number of rejections after which a message is dropped.
	maxRejections = 3
)

// deliveryState tracks the failures and backoff of one receiver. Times come from the boot-time clock.
type deliveryState struct {
	mu         sync.Mutex
	failures   int                // Consecutive failed attempts.
	rejections map[messageKey]int // A failure to connect says nothing about the message.
	retryAt    time.Time          // The end of the backoff, or zero.
	lastError  string
	dropping   bool   // A message was dropped, and none has been accepted since.
	setupError string // Why this node cannot send at all, such as a missing secret.
}

// recordAttempt updates the backoff after a delivery attempt, and reports whether the message must be dropped. Only
// the leader keeps reporting a dropped message, because other nodes send too rarely to notice a repair. The backoff
// begins when the attempt has ended, which can be long before its result is collected.
func (d *deliveryState) recordAttempt(m Message, err error, isLeader bool, ended time.Time) (drop bool) {
	key := m.key()
	if m.Kind == Omitted { // Its key changes with each event, so it might never be dropped.
		key = messageKey{}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		delete(d.rejections, key)
		d.clearFailures()
		d.setupError = ""
		return false
	}
	d.failures++
	d.lastError = err.Error()
	if isRejected(err) {
		d.rejections[key]++
	} else {
		d.dropping = false
	}
	if d.rejections[key] >= maxRejections {
		delete(d.rejections, key)
		d.failures = 0
		d.retryAt = time.Time{}
		d.dropping = isLeader
		return true
	}
	d.retryAt = ended.Add(backoff.Policy{Initial: initialBackoff, Max: maxBackoff}.Delay(d.failures - 1))
	return false
}

// clearFailures forgets the receiver's failures, but not which messages it has rejected. The caller holds mu.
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
	clear(d.rejections)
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

// isFailing reports whether the latest attempt has failed, or the next one is known to fail.
func (d *deliveryState) isFailing() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastError != "" || d.setupError != ""
}

// conditions describes the problem that a node has with a receiver, if there is one.
func (d *deliveryState) conditions(node, receiver string) []incident.Condition {
	d.mu.Lock()
	defer d.mu.Unlock()
	// The subject names no node, so that the incident continues under a new leader.
	failed := incident.New(catalog.NotificationFailed, incident.Subject{Name: receiver})
	switch {
	case d.dropping:
		failed.Cause = catalog.New(catalog.ReceiverRejects, "error", d.lastError)
		return []incident.Condition{failed}
	case d.failures > 1:
		failed.Cause = catalog.New(catalog.ReceiverUnreachable, "error", d.lastError)
		return []incident.Condition{failed}
	case d.setupError != "":
		subject := incident.Subject{Node: node, Name: receiver}
		return []incident.Condition{incident.New(catalog.NotificationNotSetUp, subject, "error", d.setupError)}
	}
	return nil
}
