package address

import (
	"net/netip"
	"time"

	"hacluster/internal/clock"
)

// Extend keeps open gates open until the ends of renewed leases. False: a whole round is needed, because an address
// has come or gone, or the gate refused.
func (g *Filter) Extend(ends map[netip.Addr]time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.Unsupported != nil || !g.required || !g.isSetUp {
		return false
	}
	var until time.Time
	addrs := make([]netip.Addr, 0, len(g.openUntil))
	for a, end := range ends {
		//safeguard:prolong-shorter
		if before, open := g.openUntil[a]; !open || !g.guarded[a] || end.Before(before) {
			return false
		}
		addrs, until = append(addrs, a), clock.Earliest(until, end)
	}
	if !g.Clock().Before(until) || g.Rules.RenewUntil(addrs, until) != nil { // the whole round finds the cause
		return false
	}
	g.recordOpen(addrs, until)
	return true
}
