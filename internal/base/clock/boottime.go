// Package clock provides the boot clock on which leases are measured, and helpers for waiting. The boot clock
// counts the time since boot and keeps running while the machine is suspended.
//
// Instants of the boot clock have the type time.Time so that the pure packages can use ordinary time
// arithmetic. They are unrelated to the wall clock and valid only on this machine. Never print them or send
// them to another node.
package clock

import "time"

// Clock returns the current instant of the boot clock. Outside of tests it is Now.
type Clock func() time.Time

// bootInstant represents the moment of boot. It is far from the zero time.Time, which means "never".
var bootInstant = time.Unix(1_000_000, 0).UTC()

// Now returns the current instant of the boot clock.
func Now() time.Time { return bootInstant.Add(readBootClock()) }

// SinceBoot returns the time between boot and an instant of the boot clock.
func SinceBoot(at time.Time) time.Duration { return at.Sub(bootInstant) }

// FromBoot returns the instant that is the given duration after boot. It is the inverse of SinceBoot.
func FromBoot(sinceBoot time.Duration) time.Time { return bootInstant.Add(sinceBoot) }

// Earliest returns the earlier of two instants. It ignores a zero instant, which means "never".
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() {
		return b
	}
	if !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Latest returns the later of two instants.
func Latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
