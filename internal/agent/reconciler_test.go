package agent

import (
	"testing"
	"time"
)

// After a slow pass the loop yields half of the time, and with many resources most of it. No pause is long.
func TestThrottleDelay(t *testing.T) {
	for took, want := range map[time.Duration]struct{ few, many time.Duration }{
		time.Millisecond:      {0, manyResourcesFactor * time.Millisecond},
		slowPassThreshold:     {0, manyResourcesFactor * slowPassThreshold},
		slowPassThreshold + 1: {slowPassThreshold + 1, manyResourcesFactor * (slowPassThreshold + 1)},
		30 * time.Millisecond: {30 * time.Millisecond, manyResourcesFactor * 30 * time.Millisecond},
		time.Second:           {maxThrottleDelay, manyResourcesMaxDelay},
	} {
		if got := throttleDelay(took, manyResources-1); got != want.few {
			t.Errorf("after %v: %v, want %v", took, got, want.few)
		}
		if got := throttleDelay(took, manyResources); got != want.many {
			t.Errorf("after %v with many resources: %v, want %v", took, got, want.many)
		}
	}
}
