package address

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/lease"
	"hacluster/vip/filter"
)

// Sync brings the filter in line with the targets. It guards new VIPs, renews those that are online under a
// lease, and unguards obsolete ones. It returns the VIPs whose entries had expired and were reopened.
//
// A VIP that is already online is opened before it is guarded, so that no packet is lost. Other VIPs are
// guarded closed. Sync opens only VIPs that are online under a lease, and never closes an open entry.
func (f *Filter) Sync(targets []FilterTarget) (reopened []netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cfg.Unsupported != nil {
		return nil
	}
	mayHold := func(t FilterTarget) bool { return t.PossibleOwner || t.isOnline() }
	if len(f.guarded) == 0 && !slices.ContainsFunc(targets, mayHold) {
		return nil // A witness, for example, has nothing to guard.
	}
	if f.cfg.Clock().Sub(f.observedAt) >= filterCheckInterval {
		f.refresh()
	}
	// A second attempt is needed if the first one finds that the tables were flushed.
	for range 2 {
		if !f.isNeeded() && len(f.outlivesLease) == 0 {
			break
		}
		if err := f.ensureSetUp(); err != nil {
			break // ensureSetUp has logged the error.
		}
		f.guardMissing(targets)
		reopened = f.renew(targets)
		if f.isSetUp {
			break
		}
	}
	f.unguardObsolete(targets)
	return reopened
}

// guardMissing guards the VIPs that are not guarded yet. The caller holds mu.
func (f *Filter) guardMissing(targets []FilterTarget) {
	var closed, online []netip.Addr
	var until time.Time
	for _, t := range targets {
		needsGuard := f.isNeeded() || f.outlivesLease[t.Addr]
		if f.guarded[t.Addr] || !needsGuard {
			continue
		}
		switch {
		case t.isOnline():
			online = append(online, t.Addr)
			until = clock.Earliest(until, t.Until)
		//safeguard:filter-unleased-passes
		case t.PossibleOwner && (t.Absent || f.required):
			// A VIP can be present without a lease or a guard if the rules were flushed while no agent ran.
			closed = append(closed, t.Addr)
		}
	}
	var err error
	if len(online) > 0 {
		err = f.openAll(online, until)
		// After ErrLate the lease has expired, so it is right to guard the VIPs closed.
		if err == nil || errors.Is(err, filter.ErrLate) {
			err = f.guardAll(online...)
		}
	}
	if len(closed) > 0 {
		err = errors.Join(err, f.guardAll(closed...))
	}
	switch {
	case errors.Is(err, filter.ErrNotSetUp):
		f.handleFlush(err)
	case err != nil:
		f.cfg.Log.Error("failed to add virtual IPs to the nftables filter", "err", err)
	}
}

// renew extends the entries of all online VIPs in one transaction if any lease has changed. It reopens and
// returns entries that expired because the renewal came late. The caller holds mu.
func (f *Filter) renew(targets []FilterTarget) (reopened []netip.Addr) {
	var addrs []netip.Addr
	var until time.Time
	changed := false
	owned := map[netip.Addr]bool{}
	for _, t := range targets {
		if !t.isOnline() || !f.guarded[t.Addr] {
			continue
		}
		addrs = append(addrs, t.Addr)
		until = clock.Earliest(until, t.Until)
		owned[t.Addr] = t.Owned
		changed = changed || !f.openUntil[t.Addr].Equal(t.Until)
	}
	if !changed || !f.cfg.Clock().Before(until) {
		return nil
	}
	err := f.cfg.Rules.RenewUntil(addrs, until)
	switch {
	case err == nil:
		f.recordOpen(addrs, until)
	case errors.Is(err, filter.ErrNotSetUp):
		f.handleFlush(err)
	case errors.Is(err, filter.ErrClosed):
		return f.reopen(addrs, owned, until)
	case !errors.Is(err, filter.ErrLate): // After ErrLate, the next lease renewal tries again.
		f.cfg.Log.Error("failed to renew the nftables filter", "err", err)
	}
	return nil
}

// reopen handles a renewal that found a closed entry. It reopens and returns the closed VIPs that are still
// guarded and owned by this node. The caller holds mu.
func (f *Filter) reopen(addrs []netip.Addr, owned map[netip.Addr]bool, until time.Time) []netip.Addr {
	f.refresh()
	var closed []netip.Addr
	for _, a := range addrs {
		if f.observedOpen[a] {
			f.openUntil[a] = until // The entry is still open, and the next renewal extends it.
			continue
		}
		//safeguard:filter-reopened-while-released
		if f.guarded[a] && owned[a] {
			closed = append(closed, a)
		}
	}
	if len(closed) == 0 {
		return nil
	}
	if err := f.openAll(closed, until); err != nil {
		f.cfg.Log.Warn("failed to unblock virtual IPs in the nftables filter", "err", err)
		return nil
	}
	return closed
}

// unguardObsolete unguards the VIPs that no longer need the filter, and removes the filter once it is unused.
// The caller holds mu.
func (f *Filter) unguardObsolete(targets []FilterTarget) {
	known := make(map[netip.Addr]*FilterTarget, len(targets))
	for i, t := range targets {
		if t.PossibleOwner || !t.Absent {
			known[t.Addr] = &targets[i]
		}
	}
	var obsolete []netip.Addr
	for a := range f.guarded {
		if f.canUnguard(a, known[a]) {
			obsolete = append(obsolete, a)
		}
	}
	if len(obsolete) == 0 {
		return
	}
	if err := f.cfg.Rules.Unguard(obsolete...); err != nil && !errors.Is(err, filter.ErrNotSetUp) {
		f.cfg.Log.Warn("failed to remove virtual IPs from the nftables filter", "err", err)
		return
	}
	for _, a := range obsolete {
		delete(f.guarded, a)
		delete(f.openUntil, a)
		delete(f.outlivesLease, a)
	}
	if !f.isNeeded() && len(f.guarded) == 0 {
		f.isSetUp = false
		err := f.cfg.Rules.TakeDown()
		if f.cfg.Forwarder != nil {
			err = errors.Join(err, f.cfg.Forwarder.TakeDown())
		}
		if err != nil {
			f.cfg.Log.Warn("failed to remove the nftables filter", "err", err)
		}
	}
}

// canUnguard reports whether it is safe to remove the guard of a VIP. target is nil if this node can no longer own
// the VIP. The caller holds mu.
func (f *Filter) canUnguard(a netip.Addr, target *FilterTarget) bool {
	if target == nil {
		// The VIP must stay silent until the agent has removed it.
		//
		//safeguard:filter-unguarded-early
		return !f.mayBePresent(a)
	}
	if f.isNeeded() {
		return false
	}
	expiresWithLease := target.isOnline() && !f.outlivesLease[a]
	//safeguard:filter-unguarded-too-early
	return target.Absent || expiresWithLease
}

// Unprotected returns the VIPs that must be removed although their lease is valid: the filter is required but
// does not work, and the expiry that was last set for them has passed (S1).
func (f *Filter) Unprotected(targets []FilterTarget) (out []netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.required {
		return nil
	}
	now := f.cfg.Clock()
	for _, t := range targets {
		//safeguard:filter-lost-unnoticed
		works := f.cfg.Unsupported == nil && f.isSetUp && f.guarded[t.Addr]
		if t.isOnline() && !works && !now.Before(f.openUntil[t.Addr]) {
			out = append(out, t.Addr)
		}
	}
	return out
}

// LifetimeEnd returns when the kernel lifetime of the VIPs should end for a lease that expires at until. If
// the filter enforces the lease for all of them, the lifetime outlives the lease, and they stay guarded until
// ClearOutlivesLease is called. outlivesLease is true only in that case.
func (f *Filter) LifetimeEnd(until time.Time, addrs ...netip.Addr) (end time.Time, outlivesLease bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	unguarded := !f.isSetUp || slices.ContainsFunc(addrs, func(a netip.Addr) bool { return !f.guarded[a] })
	var extension time.Duration
	if f.cfg.Timing != nil {
		extension = f.cfg.Timing.LifetimeExtension()
	}
	switch {
	case unguarded && extension > 0: // Only the agent and the supervisor enforce the lease, as the status says.
		return until.Add(extension), false
	//safeguard:lease-of-the-filter-without-one
	case unguarded && !f.required && f.cfg.Clock().Before(f.keepUntil):
		// This lease has no margin for a late removal by the kernel.
		return until.Add(-lease.LinuxRemovalDelay), false
	//safeguard:filter-lifetime-unguarded
	case unguarded || !f.required:
		return until, false
	}
	for _, a := range addrs {
		f.outlivesLease[a] = true
	}
	//safeguard:lifetime-outlasts-long-lease
	if f.cfg.Timing != nil && f.cfg.Timing.Local().LifetimeEndsWithLease() {
		return until.Add(lease.LifetimeMargin), true
	}
	return until.Add(BackupLifetime), true
}

// ClearOutlivesLease records that the VIPs were removed, or that their lifetime now ends with the lease.
func (f *Filter) ClearOutlivesLease(addrs ...netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range addrs {
		delete(f.outlivesLease, a)
	}
}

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
