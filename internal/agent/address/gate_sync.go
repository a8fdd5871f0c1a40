package address

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/lease"
	"hacluster/vip/filter"
)

// Sync is the gate's part of a round of the act loop. It guards what is not guarded, renews what is open under a lease,
// and returns what had closed and was opened again.
//
// An address that serves already is opened before it is guarded, so that no packet is lost. One that is not here, or
// may not serve by its lease now, is guarded closed. Only what is online under a lease is opened, and no other open
// gate is closed here.
func (g *Filter) Sync(fronts []FilterTarget) (reopened []netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	concerns := func(f FilterTarget) bool { return f.PossibleOwner || !f.Until.IsZero() }
	// a witness has nothing to guard
	if g.Unsupported != nil || len(g.guarded) == 0 && !slices.ContainsFunc(fronts, concerns) {
		return nil
	}
	if g.Clock().Sub(g.observedAt) >= filterCheckInterval {
		g.refresh()
	}
	for range 2 { // the second time if the first one finds that the tables were removed
		if !g.isNeeded(g.Clock()) && len(g.outlivesLease) == 0 || g.ensureSetUp() != nil {
			break
		}
		g.guardMissing(fronts)
		if reopened = g.renew(fronts); g.isSetUp {
			break
		}
	}
	g.unguardObsolete(fronts)
	return reopened
}

// guardMissing guards what is not guarded yet. The caller holds mu.
func (g *Filter) guardMissing(fronts []FilterTarget) {
	var closed, serving []netip.Addr
	var until time.Time
	for _, f := range fronts {
		switch {
		case g.guarded[f.Addr] || !g.isNeeded(g.Clock()) && !g.outlivesLease[f.Addr]:
		case !f.Until.IsZero():
			serving, until = append(serving, f.Addr), clock.Earliest(until, f.Until)
		//safeguard:gate-unleased-passes
		case f.PossibleOwner && (f.Absent || g.required): // the rules of one that is here were flushed while no agent ran
			closed = append(closed, f.Addr)
		}
	}
	err := error(nil)
	if len(serving) > 0 {
		// late: no lease lets it be reached now
		if err = g.openAll(serving, until); err == nil || errors.Is(err, filter.ErrLate) {
			err = g.guardAll(serving...)
		}
	}
	if len(closed) > 0 {
		err = errors.Join(err, g.guardAll(closed...))
	}
	switch {
	case errors.Is(err, filter.ErrNotSetUp):
		g.handleFlush(err)
	case err != nil:
		g.Log.Error("guarding addresses", "err", err)
	}
}

// renew keeps open what is online, in one transaction, each time the lease is extended. It opens again what had closed
// because of a late renewal: its lease is held now. The caller holds mu.
func (g *Filter) renew(fronts []FilterTarget) (reopened []netip.Addr) {
	var addrs []netip.Addr
	var until time.Time
	news := false
	mine := map[netip.Addr]bool{}
	for _, f := range fronts {
		if f.Until.IsZero() || !g.guarded[f.Addr] {
			continue
		}
		addrs, until, mine[f.Addr] = append(addrs, f.Addr), clock.Earliest(until, f.Until), f.Owned
		news = news || !g.openUntil[f.Addr].Equal(f.Until)
	}
	if !news || !g.Clock().Before(until) {
		return nil
	}
	err := g.Rules.RenewUntil(addrs, until)
	switch {
	case err == nil:
		g.recordOpen(addrs, until)
	case errors.Is(err, filter.ErrNotSetUp):
		g.handleFlush(err)
	case errors.Is(err, filter.ErrClosed):
		return g.reopen(addrs, mine, until)
	case !errors.Is(err, filter.ErrLate): // late: the next time
		g.Log.Error("renewing the kernel gate", "err", err)
	}
	return nil
}

// reopen follows a renewal that found a closed gate. It opens those that are still guarded and this node's own, and
// returns them. The caller holds mu.
func (g *Filter) reopen(addrs []netip.Addr, mine map[netip.Addr]bool, until time.Time) []netip.Addr {
	g.refresh()
	var closed []netip.Addr
	for _, a := range addrs {
		if g.observedOpen[a] {
			g.openUntil[a] = until // what is armed is renewed the next time
			//safeguard:gate-reopened-while-released
		} else if g.guarded[a] && mine[a] {
			closed = append(closed, a)
		}
	}
	if len(closed) == 0 {
		return nil
	}
	if err := g.openAll(closed, until); err != nil {
		g.Log.Warn("opening the kernel gate again", "err", err)
		return nil
	}
	return closed
}

// unguardObsolete removes the guard of an address that no longer needs it: one that has left the configuration or this node,
// and, where the configuration does not use the gate, one that the kernel would remove in time. The caller holds mu.
func (g *Filter) unguardObsolete(fronts []FilterTarget) {
	known := make(map[netip.Addr]*FilterTarget, len(fronts))
	for i, f := range fronts {
		if f.PossibleOwner || !f.Absent {
			known[f.Addr] = &fronts[i]
		}
	}
	var leave []netip.Addr
	for a := range g.guarded {
		f, ok := known[a]
		switch {
		//safeguard:gate-unguarded-early
		case !ok && g.mayBePresent(a): // the sweep removes it
		//safeguard:gate-unguarded-too-early
		case !ok, !g.isNeeded(g.Clock()) && f.Absent, !g.isNeeded(g.Clock()) && !g.outlivesLease[a] && !f.Until.IsZero():
			leave = append(leave, a)
		}
	}
	if len(leave) == 0 {
		return
	}
	if err := g.Rules.Unguard(leave...); err != nil && !errors.Is(err, filter.ErrNotSetUp) {
		g.Log.Warn("taking addresses from under the kernel gate", "err", err)
		return
	}
	for _, a := range leave {
		delete(g.guarded, a)
		delete(g.openUntil, a)
		delete(g.outlivesLease, a)
	}
	if !g.isNeeded(g.Clock()) && len(g.guarded) == 0 {
		g.isSetUp = false
		err := g.Rules.TakeDown()
		if g.Down != nil {
			err = errors.Join(err, g.Down())
		}
		if err != nil {
			g.Log.Warn("removing the kernel gate", "err", err)
		}
	}
}

// Unprotected are the addresses that must go although their lease has not expired: the gate must enforce its end but does not
// work, and the time for which it was last armed has expired.
func (g *Filter) Unprotected(fronts []FilterTarget) (out []netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.required {
		return nil
	}
	now := g.Clock()
	for _, f := range fronts {
		//safeguard:gate-lost-unnoticed
		works := g.Unsupported == nil && g.isSetUp && g.guarded[f.Addr]
		if !f.Until.IsZero() && !works && !now.Before(g.openUntil[f.Addr]) {
			out = append(out, f.Addr)
		}
	}
	return out
}

// LifetimeEnd is the instant from which the lifetime of addresses is computed: the end of the lease, or later where the
// gate enforces the lease for all of them (coarse). Such an address must stay guarded until it is armed strictly.
func (g *Filter) LifetimeEnd(until time.Time, addrs ...netip.Addr) (end time.Time, coarse bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	bare := !g.isSetUp || slices.ContainsFunc(addrs, func(a netip.Addr) bool { return !g.guarded[a] })
	switch {
	//safeguard:lease-of-the-gate-without-one
	case bare && !g.required && g.Clock().Before(g.keepUntil): // the lease may leave no time for a kernel that is late
		return until.Add(-lease.LinuxRemovalDelay), false
	//safeguard:gate-lifetime-unguarded
	case bare || !g.required:
		return until, false
	}
	for _, a := range addrs {
		g.outlivesLease[a] = true
	}
	//safeguard:lifetime-outlasts-long-lease
	if g.Timing != nil && g.Timing().LifetimeEndsWithLease() {
		return until.Add(lease.LifetimeMargin), true
	}
	return until.Add(BackupLifetime), true
}

// ClearOutlivesLease notes that addresses have a lifetime that ends with the lease, or were removed.
func (g *Filter) ClearOutlivesLease(addrs ...netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range addrs {
		delete(g.outlivesLease, a)
	}
}
