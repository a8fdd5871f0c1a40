package vip

import (
	"fmt"
	"time"

	"hacluster/internal/base/clock"
)

// Add is AddBy with a lifetime that starts now.
func (m *Manager) Add(s Spec, lifetime time.Duration) error {
	return m.AddBy(s, clock.Now().Add(lifetime))
}

// AddBy adds the VIP to its interface until deadline, an instant on the boot-time clock, and verifies the
// result. The kernel lifetime is rounded down to whole seconds. Lease holders must use AddBy rather than Add,
// because a relative lifetime becomes too long if the process is paused before the call.
//
// A VIP that this node already holds gets the new lifetime, and moves if it is on another interface. A
// foreign copy is replaced, because it would outlive the lease.
//
// The error may wrap ErrLifetime, ErrForeign, ErrNoInterface, ErrLate, ErrDuplicate or ErrGone.
func (m *Manager) AddBy(s Spec, deadline time.Time) error {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	if err := m.add(s, deadline); err != nil {
		return fmt.Errorf("adding VIP %s: %w", s, err)
	}
	return nil
}

// Renew is RenewBy with a lifetime that starts now.
func (m *Manager) Renew(specs []Spec, lifetime time.Duration) error {
	return m.RenewBy(specs, clock.Now().Add(lifetime))
}

// Present reports whether this node holds a usable copy of the VIP. It returns ErrForeign if there is only a
// foreign copy.
func (m *Manager) Present(s Spec) (bool, error) {
	snap, err := m.Snapshot()
	if err != nil {
		return false, err
	}
	return snap.Present(s)
}

// Resolve returns the interface for a VIP: the configured one, or else the one with an address in the VIP's
// subnet. See Link.Mismatch for an exception. If there is no unique match, the error wraps ErrNoInterface and
// lists the candidates.
func (m *Manager) Resolve(s Spec) (Link, error) {
	snap, err := m.Snapshot()
	if err != nil {
		return Link{}, fmt.Errorf("finding the interface of VIP %s: %w", s, err)
	}
	return snap.Resolve(s)
}

func (m *Manager) resolve(s Spec) (Link, error) {
	snap, err := m.Snapshot()
	if err != nil {
		return Link{}, err
	}
	return snap.resolve(s)
}
