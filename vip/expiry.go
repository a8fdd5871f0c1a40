package vip

import (
	"context"
	"fmt"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/lease"
)

// ExpiryDelay describes how long after the end of its lifetime this machine removes an address. For Linux the
// bound is known from the kernel source. On Windows, `had selftest` measures it.
type ExpiryDelay struct {
	NeedsMeasurement bool          // the bound of Linux does not apply
	Measured         bool          // Max was measured on this version of the operating system
	Max              time.Duration // the longest measured delay
	Unreliable       bool          // an address expired early, did not expire, or was lost although it was renewed
}

// Slack returns the delay that leases must allow for, and whether address lifetimes are reliable enough to
// enforce a lease. A zero delay means that the bound of Linux applies.
func (d ExpiryDelay) Slack() (delay time.Duration, reliable bool) {
	if !d.NeedsMeasurement {
		return 0, true
	}
	delay = 2 * d.Max // a few samples may miss the worst case
	if !d.Measured || d.Unreliable || delay > lease.AssumedRemovalDelay {
		return lease.AssumedRemovalDelay, false
	}
	return delay, true
}

const (
	expirySamples = 6
	// expiryTimeout is the delay after which a measurement fails.
	expiryTimeout      = 3 * time.Second
	expiryPollInterval = 5 * time.Millisecond
)

// ExpiryRange is how far from the end of its lifetime an address was removed. Neither value is negative.
type ExpiryRange struct {
	Early, Late time.Duration
}

// including widens the range by one sample, which is negative for an early removal.
func (r ExpiryRange) including(delay time.Duration) ExpiryRange {
	return ExpiryRange{Early: max(r.Early, -delay), Late: max(r.Late, delay, expiryPollInterval)}
}

// MeasureExpiry repeatedly adds an address, renews it and lets it expire, as a frozen agent would. It returns an
// error if the address is still present after expiryTimeout. The address must be unused, and may remain after an
// error.
func (m *Manager) MeasureExpiry(ctx context.Context, s Spec) (r ExpiryRange, err error) {
	for try := range expirySamples {
		delay, err := m.sampleExpiryDelay(ctx, s, time.Duration(try)*time.Second/expirySamples)
		r = r.including(delay)
		if err != nil {
			return r, err
		}
	}
	return r, nil
}

// sampleExpiryDelay measures one expiry. Varying pause, the time between adding and renewing, exposes systems
// that check lifetimes only once per second.
func (m *Manager) sampleExpiryDelay(ctx context.Context, s Spec, pause time.Duration) (time.Duration, error) {
	if err := m.Add(s, 3*time.Second); err != nil {
		return 0, err
	}
	time.Sleep(pause)
	end := clock.Now().Add(time.Second)
	if err := m.Renew([]Spec{s}, 1900*time.Millisecond); err != nil { // rounded down to one second
		return 0, err
	}
	for {
		present, err := m.Present(s)
		delay := clock.Now().Sub(end)
		switch {
		case err != nil:
			return 0, err
		case !present:
			return delay, nil
		case delay > expiryTimeout:
			return delay, fmt.Errorf("%s is still assigned %v after its lifetime expired", s, expiryTimeout)
		}
		if !clock.Sleep(ctx, expiryPollInterval) {
			return 0, ctx.Err()
		}
	}
}
