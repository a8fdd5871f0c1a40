// Package testutil lets a test wait for a condition of which no event tells.
package testutil

import (
	"errors"
	"testing"
	"time"
)

// defaultTimeout bounds what a test waits for on a shared machine. It ends no test that goes well.
const defaultTimeout = 30 * time.Second

// Eventually waits until ok holds, and ends the test if it does not.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	EventuallyWithin(t, defaultTimeout, what, ok)
}

// EventuallyWithin is True for a condition that has to hold within a limit. It returns how long that took.
func EventuallyWithin(t testing.TB, limit time.Duration, what string, ok func() bool) time.Duration {
	t.Helper()
	no := errors.New("it is not so")
	return poll(t, limit, what, func() error {
		if ok() {
			return nil
		}
		return no
	})
}

// EventuallySucceeds waits until try has no error, and ends the test with the last one if it still has.
func EventuallySucceeds(t testing.TB, what string, try func() error) {
	t.Helper()
	poll(t, defaultTimeout, what, try)
}

func poll(t testing.TB, limit time.Duration, what string, try func() error) time.Duration {
	t.Helper()
	for begun := time.Now(); ; time.Sleep(2 * time.Millisecond) {
		err := try()
		if err == nil {
			return time.Since(begun)
		}
		if time.Since(begun) > limit {
			t.Fatalf("waited %v in vain until %s: %v", limit, what, err)
		}
	}
}
