// Package clock is the clock of leases: time since boot that goes on in suspend.
//
// Instants are given as time.Time so that the pure packages can use ordinary arithmetic, but they count from the boot
// of this machine and carry no wall clock meaning: never print them, never send them.
package clock

import "time"

// Clock tells the boot time.
type Clock func() time.Time

// bootInstant keeps the zero instant away from time.Time's zero value, which means "never" everywhere.
var bootInstant = time.Unix(1_000_000, 0).UTC()

// Now is the time since boot, suspend included, as an instant without wall clock meaning.
func Now() time.Time { return bootInstant.Add(readBootClock()) }

// SinceBoot is how long after the boot an instant is.
func SinceBoot(at time.Time) time.Duration { return at.Sub(bootInstant) }

// FromBoot is the instant that long after boot, suspend included.
func FromBoot(sinceBoot time.Duration) time.Time { return bootInstant.Add(sinceBoot) }
