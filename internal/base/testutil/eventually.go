// Package testutil provides test helpers that poll for a condition and that set up network namespaces and disks.
package testutil

import (
	"errors"
	"testing"
	"time"
)

// defaultTimeout is generous, so that a correct test also passes on a heavily loaded machine.
const defaultTimeout = 30 * time.Second

// Eventually polls until ok returns true. It fails the test after 30 seconds.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	EventuallyWithin(t, defaultTimeout, what, ok)
}

// EventuallyWithin polls until ok returns true and returns the elapsed time. It fails the test if a call that
// began after limit returns false, so a delay of the test itself is not a failure. Use it only if the limit is part of
// the tested behavior, and Eventually otherwise.
func EventuallyWithin(t testing.TB, limit time.Duration, what string, ok func() bool) time.Duration {
	t.Helper()
	errNotMet := errors.New("condition not met")
	return poll(t, limit, what, func() error {
		if ok() {
			return nil
		}
		return errNotMet
	})
}

// EventuallySucceeds polls until try returns nil. After 30 seconds it fails the test with the last error.
func EventuallySucceeds(t testing.TB, what string, try func() error) {
	t.Helper()
	poll(t, defaultTimeout, what, try)
}

func poll(t testing.TB, limit time.Duration, what string, try func() error) time.Duration {
	t.Helper()
	for start := time.Now(); ; time.Sleep(2 * time.Millisecond) {
		isLastAttempt := time.Since(start) > limit
		err := try()
		if err == nil {
			return time.Since(start)
		}
		if isLastAttempt {
			t.Fatalf("timed out after %v waiting until %s: %v", limit, what, err)
		}
	}
}
