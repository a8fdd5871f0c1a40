//go:build release

package main

import (
	"testing"
	"time"
)

// TestChecksHaveExpectedResults runs the checks of `go run ./test/model`, with less time for random runs.
func TestChecksHaveExpectedResults(t *testing.T) {
	for _, c := range allChecks() {
		if c.deep {
			continue
		}
		if text, passed := c.runAndReport(1, 10*time.Second, false); !passed {
			t.Error(text)
		} else {
			t.Log(text)
		}
	}
}
