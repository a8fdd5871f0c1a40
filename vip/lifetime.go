// This file knows how late this machine removes an address when its lifetime has ended. For Linux that is
// known from its source. For Windows `had selftest` measures it.

package vip

import (
	"fmt"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/lease"
)

// ExpiryDelay is how late this machine removes addresses.
type ExpiryDelay struct {
	NeedsMeasurement bool          // it is not that of Linux, so this node needs leases of its own length
	Measured         bool          // with Own: else nothing is known
	Max              time.Duration // with Measured
}

// Slack is how late this machine must be expected to be, and whether its lifetimes count as a layer that ends a lease.
// Zero is as late as Linux.
func (l ExpiryDelay) Slack() (late time.Duration, counts bool) {
	if !l.NeedsMeasurement {
		return 0, true
	}
	late = 2 * l.Max // a few measurements do not show the worst
	if !l.Measured || late > lease.AssumedRemovalDelay {
		return lease.AssumedRemovalDelay, false
	}
	return late, true
}

const (
	tries = 6
	// patience is how long a removal may take: a system that is later does not count as one that removes addresses.
	patience = 3 * time.Second
	look     = 5 * time.Millisecond
)

// MeasureExpiryDelay adds an address and renews it, as an agent does, and then leaves it alone, as a frozen one does. It returns
// the longest time from the end of the lifetime to the removal, also with the error that it was too long. The address
// must be free, and is gone afterwards.
func (m *Manager) MeasureExpiryDelay(s Spec) (most time.Duration, err error) {
	for try := range tries {
		late, err := once(m, s, time.Duration(try)*time.Second/tries)
		if err != nil {
			return late, err
		}
		most = max(most, late)
	}
	return most, nil
}

// once measures one removal. pause is the time between adding and renewing: a system that looks once a second is found
// out by different ones.
func once(m *Manager, s Spec, pause time.Duration) (time.Duration, error) {
	if err := m.Add(s, 3*time.Second); err != nil {
		return 0, err
	}
	time.Sleep(pause)
	end := clock.Now().Add(time.Second)
	if err := m.Renew([]Spec{s}, 1900*time.Millisecond); err != nil { // for a whole second
		return 0, err
	}
	for {
		here, err := m.Present(s)
		late := clock.Now().Sub(end)
		switch {
		case err != nil:
			return 0, err
		case !here:
			return max(late, look), nil
		case late > patience:
			return late, fmt.Errorf("%s is still here %v after the end of its lifetime", s, patience)
		}
		time.Sleep(look)
	}
}
