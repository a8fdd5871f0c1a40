package vip

import (
	"fmt"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/lease"
)

// ExpiryDelay describes how long after the end of its lifetime this machine removes an address. For Linux the
// bound is known from the kernel source. On Windows, `had selftest` measures it.
type ExpiryDelay struct {
	NeedsMeasurement bool          // the bound of Linux does not apply
	Measured         bool          // Max was measured on this version of the operating system
	Max              time.Duration // the longest measured delay
}

// Slack returns the delay that leases must allow for, and whether address lifetimes are reliable enough to
// enforce a lease. A zero delay means that the bound of Linux applies.
func (d ExpiryDelay) Slack() (delay time.Duration, reliable bool) {
	if !d.NeedsMeasurement {
		return 0, true
	}
	delay = 2 * d.Max // a few samples may miss the worst case
	if !d.Measured || delay > lease.AssumedRemovalDelay {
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

// MeasureExpiryDelay repeatedly adds an address, renews it and lets it expire, as a frozen agent would. It
// returns the longest delay between the end of the lifetime and the removal. If the address is still present
// after expiryTimeout, it returns the delay so far with an error. The address must be unused.
func (m *Manager) MeasureExpiryDelay(s Spec) (maxDelay time.Duration, err error) {
	for try := range expirySamples {
		delay, err := m.sampleExpiryDelay(s, time.Duration(try)*time.Second/expirySamples)
		if err != nil {
			return delay, err
		}
		maxDelay = max(maxDelay, delay)
	}
	return maxDelay, nil
}

// sampleExpiryDelay measures one expiry. Varying pause, the time between adding and renewing, exposes systems
// that check lifetimes only once per second.
func (m *Manager) sampleExpiryDelay(s Spec, pause time.Duration) (time.Duration, error) {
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
			return max(delay, expiryPollInterval), nil
		case delay > expiryTimeout:
			return delay, fmt.Errorf("%s is still assigned %v after its lifetime expired", s, expiryTimeout)
		}
		time.Sleep(expiryPollInterval)
	}
}
