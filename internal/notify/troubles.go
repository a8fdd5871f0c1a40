package notify

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"hacluster/internal/backoff"
)

const (
	// A receiver that takes nothing is tried again after a pause that doubles up to longestPause.
	firstPause   = time.Second
	longestPause = 5 * time.Minute

	// refusals is how often a receiver may refuse one message before it gets the next one.
	refusals = 3
)

// troubles is what is wrong with a receiver. Instants are of the node's boot-time clock.
type troubles struct {
	mu     sync.Mutex
	failed int       // tries in a row without success
	next   time.Time // no try before
	why    string    // of the last failure
	missed bool      // a message was given up, and the receiver has taken none since
	fault  string    // why this node could tell it nothing
}

// note keeps the result of a try. It reports whether the message is given up. Only a leader goes on warning of that:
// other nodes send too seldom to notice a repair.
func (t *troubles) note(err error, leads bool, now time.Time) (gone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.failed, t.next, t.why, t.fault, t.missed = 0, time.Time{}, "", "", false
		return false
	}
	t.failed++
	t.why = err.Error()
	refuses := errors.As(err, &refused{})
	t.missed = t.missed && refuses
	//safeguard:refused-blocks
	if refuses && t.failed >= refusals {
		t.failed, t.next, t.missed = 0, time.Time{}, leads
		return true
	}
	t.next = now.Add(backoff.Policy{Initial: firstPause, Max: longestPause}.Delay(t.failed - 1))
	return false
}

// pause is how long the receiver is left alone.
func (t *troubles) pause(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next.IsZero() {
		return 0
	}
	return max(0, t.next.Sub(now))
}

// forget ends a pause.
func (t *troubles) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failed, t.next, t.why, t.missed = 0, time.Time{}, "", false
}

// found keeps why this node could tell the receiver nothing, and reports whether that is new.
func (t *troubles) found(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.fault
	if t.fault = ""; err != nil {
		t.fault = err.Error()
	}
	return t.fault != before
}

// warning says what is wrong with the receiver of this name; empty: nothing.
func (t *troubles) warning(name string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.missed:
		return fmt.Sprintf("notify %s refuses messages, and they are lost: %s; `hactl notify test %[1]s` tries again", name,
			t.why)
	case t.failed > 1:
		return fmt.Sprintf("notify %s takes no messages: %s; they wait; `hactl notify test %[1]s` tries again", name, t.why)
	case t.fault != "":
		return fmt.Sprintf("this node could not notify %s: %s", name, t.fault)
	}
	return ""
}
