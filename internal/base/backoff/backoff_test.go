package backoff

import (
	"math"
	"testing"
	"time"
)

func TestDelaysDoubleUpToMax(t *testing.T) {
	for policy, delays := range map[Policy][]time.Duration{
		{Initial: 3, Max: 25}:  {3, 6, 12, 24, 25, 25},
		{Initial: 30, Max: 25}: {25, 25},
		WithMaxDoublings(5, 2): {5, 10, 20, 20},
		WithMaxDoublings(0, 2): {0, 0},
	} {
		var previous time.Duration
		for i, want := range delays {
			if got := policy.Delay(i); got != want {
				t.Errorf("%+v: Delay(%d) = %v, want %v", policy, i, got, want)
			}
			if got := policy.Next(previous); got != want {
				t.Errorf("%+v: Next(%v) = %v, want %v", policy, previous, got, want)
			}
			previous = want
		}
	}
}

func TestDelayWithExtremeCounts(t *testing.T) {
	policy := Policy{Initial: 1, Max: Unlimited}
	for doublings, want := range map[int]time.Duration{-1: 1, math.MaxInt: Unlimited} {
		if got := policy.Delay(doublings); got != want {
			t.Errorf("Delay(%d) = %v, want %v", doublings, got, want)
		}
	}
}
