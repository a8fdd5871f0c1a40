// Package backoff computes delays that double with each attempt.
//
// The package is pure. It does not sleep and adds no jitter, so the scheduler and the simulator can use it.
package backoff

import (
	"math"
	"time"
)

// Unlimited is the Max of a policy whose delays keep growing.
const Unlimited time.Duration = math.MaxInt64

// Policy describes the delays Initial, 2*Initial, 4*Initial and so on. No delay exceeds Max, not even the first.
type Policy struct {
	Initial time.Duration
	Max     time.Duration
}

// WithMaxDoublings returns a policy whose delay stops growing after it has doubled n times.
func WithMaxDoublings(initial time.Duration, n int) Policy {
	return Policy{Initial: initial, Max: Policy{Initial: initial, Max: Unlimited}.Delay(n)}
}

// Next returns the delay that follows previous. Next(0) returns the first delay.
func (p Policy) Next(previous time.Duration) time.Duration {
	if previous > p.Max/2 { // This check also prevents an overflow.
		return p.Max
	}
	return min(max(2*previous, p.Initial), p.Max)
}

// Delay returns the delay after the given number of doublings. A number below 1 selects the first delay.
func (p Policy) Delay(doublings int) time.Duration {
	const durationBits = 63 // Further doublings cannot change the result.
	delay := p.Next(0)
	for range min(doublings, durationBits) {
		delay = p.Next(delay)
	}
	return delay
}
