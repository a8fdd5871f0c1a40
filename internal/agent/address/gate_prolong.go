package address

import (
	"net/netip"
	"time"

	"hacluster/internal/clock"
)

// Extend keeps open entries open until the earliest of the given lease expiries. It is the fast path after a
// lease renewal. It returns false if a full Sync is needed because a VIP is not open, a lease has become
// shorter, or the kernel refused.
func (f *Filter) Extend(ends map[netip.Addr]time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cfg.Unsupported != nil || !f.required || !f.isSetUp {
		return false
	}
	var until time.Time
	addrs := make([]netip.Addr, 0, len(f.openUntil))
	for a, end := range ends {
		previous, open := f.openUntil[a]
		//safeguard:prolong-shorter
		if !open || !f.guarded[a] || end.Before(previous) {
			return false
		}
		addrs = append(addrs, a)
		until = clock.Earliest(until, end)
	}
	if !f.cfg.Clock().Before(until) {
		return false
	}
	if err := f.cfg.Rules.RenewUntil(addrs, until); err != nil {
		return false // Sync will find and handle the cause.
	}
	f.recordOpen(addrs, until)
	return true
}
