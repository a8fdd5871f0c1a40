package address

import (
	"errors"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
	"hacluster/vip"
)

// MinBackupRenewalGain is the smallest extension for which a lifetime is renewed when the filter enforces the
// lease and the lifetime is only a backup.
const MinBackupRenewalGain = 500 * time.Millisecond

// Renewer keeps this node's VIPs reachable while they are online under a lease, and removes those that must
// not stay. All exported fields are required. Only the reconcile loop may use it.
type Renewer struct {
	VIPs   *vip.Manager
	Filter *Filter
	Clock  clock.Clock
	Log    *slog.Logger
	Tasks  TaskGroup // runs renewals in the background

	renewing      atomic.Bool // a renewal of the lifetimes is in progress
	lifetimeEnd   time.Time   // when the kernel will remove the VIPs, as of the last renewal
	outlivesLease bool        // lifetimeEnd is after the lease expiry
}

// TaskGroup starts goroutines that the agent waits for when it stops. It is implemented by sync.WaitGroup.
type TaskGroup interface {
	Go(func())
}

// Managed is the state of one VIP in a pass of the reconcile loop.
type Managed struct {
	Address *Address
	Runner  Runner // nil if the VIP has left the configuration and is being removed

	LeaseExpiry time.Time // zero if this node has no lease for the group
	Owned       bool      // the group is assigned to this node, which has not promised to release it
	Wanted      bool      // the VIP should be online on this node
}

// Runner is the part of runner.Runner that a Renewer needs.
type Runner interface {
	Snapshot() reconcile.Resource
	Refresh() // triggers a status check
}

func (m Managed) filterTarget() FilterTarget {
	a := m.Address
	target := FilterTarget{Addr: a.cfg.Spec.Address.Addr(), PossibleOwner: true}
	if m.Runner == nil {
		return target // The VIP stays guarded until it has been removed.
	}
	target.Group = a.cfg.Spec.Group
	target.PossibleOwner = a.cfg.PossibleOwner && !a.cfg.IsNodeAddress
	res := m.Runner.Snapshot()
	stopped := !res.Running && res.Action == ""
	//safeguard:drain-layer
	target.Absent = stopped && !a.IsOrphaned() && !a.isDraining()
	if !m.LeaseExpiry.IsZero() && res.State == cluster.StateOnline {
		target.Until = m.LeaseExpiry
		target.Owned = m.Owned
	}
	return target
}

// Renew extends the filter entries and kernel lifetimes of all VIPs that are online under a lease, in one
// batch. It returns when it should be called again (zero if only after a change), and the targets that it
// passed to the Filter.
func (r *Renewer) Renew(all []Managed) (time.Time, []FilterTarget) {
	r.removeOrphans(all)
	var targets []FilterTarget
	held := map[netip.Addr]*Address{}
	for _, m := range all {
		target := m.filterTarget()
		targets = append(targets, target)
		if target.isOnline() {
			held[target.Addr] = m.Address
		}
	}
	for _, a := range r.Filter.Sync(targets) {
		held[a].handleReopened()
	}
	for _, a := range r.Filter.Unprotected(targets) {
		r.Log.Error("releasing virtual IP because the nftables filter does not work and the lease cannot be "+
			"enforced without it",
			"vip", a)
		if err := held[a].remove(); err != nil {
			r.Log.Error("failed to remove virtual IP", "vip", a, "err", err)
		}
		delete(held, a)
		refreshAll(all)
	}
	var until time.Time
	var addrs []netip.Addr
	var leased []*Address
	for _, target := range targets {
		if a := held[target.Addr]; a != nil {
			addrs = append(addrs, target.Addr)
			leased = append(leased, a)
			until = clock.Earliest(until, target.Until)
			if !a.announcer.isRunning() { // The VIP was adopted from the previous agent process.
				a.startAnnouncing()
			}
		}
	}
	if len(leased) == 0 {
		return time.Time{}, targets
	}
	nextRenewal := r.renewLifetimes(all, addrs, leased, until)
	nextCarrierCheck := r.checkCarriers(all)
	return clock.Earliest(nextRenewal, nextCarrierCheck), targets
}

// checkCarriers triggers a status check of the online addresses that have waited too long for a carrier, because the
// kernel sends no event for a link that stays down. It returns when the next check is due, or zero.
func (r *Renewer) checkCarriers(all []Managed) (next time.Time) {
	for _, m := range all {
		switch deadline := m.Address.eligibility.carrierDeadline(); {
		case deadline.IsZero(), m.Runner == nil:
		case r.Clock().Before(deadline):
			next = clock.Earliest(next, deadline)
		case m.Runner.Snapshot().State == cluster.StateOnline:
			m.Runner.Refresh()
		}
	}
	return next
}

func refreshAll(all []Managed) {
	for _, m := range all {
		if m.Runner != nil {
			m.Runner.Refresh()
		}
	}
}

// needsRenewal reports whether lifetimes that end at current should be changed to end at wanted. An extension
// must be at least minGain. A much earlier end means that leases have become shorter. A VIP that was added
// since then already has the shorter lifetime, and would expire if it were not renewed.
func needsRenewal(current, wanted time.Time, minGain time.Duration) bool {
	gain := wanted.Sub(current)
	//safeguard:armed-for-longer-leases
	return gain >= minGain || gain <= -time.Second // A smaller difference is due to rounding.
}

// renewLifetimes renews the kernel lifetimes of the leased VIPs and returns when to do so again, or zero.
//
// The kernel counts whole seconds, so the remaining time is rounded down. A lease of 1.4 s gets a lifetime of
// 1 s at first, and a second renewal 1 s before its expiry covers the rest.
func (r *Renewer) renewLifetimes(all []Managed, addrs []netip.Addr, leased []*Address, leaseExpiry time.Time) time.Time {
	end, outlivesLease := r.Filter.LifetimeEnd(leaseExpiry, addrs...)
	isBackup := end.Sub(leaseExpiry) >= BackupLifetime
	minGain := minRenewalGain
	if isBackup {
		minGain = MinBackupRenewalGain
	}
	if outlivesLease != r.outlivesLease {
		// The filter has started or stopped enforcing the lease, so force a renewal.
		r.outlivesLease = outlivesLease
		r.lifetimeEnd = time.Time{}
	}
	now := r.Clock()
	lifetime := lease.KernelLifetime(now, end)
	if lifetime == 0 || !now.Before(leaseExpiry) {
		return time.Time{} // Too little of the lease is left. The current lifetime stays until the next lease.
	}
	if needsRenewal(r.lifetimeEnd, now.Add(lifetime), minGain) && !r.renewing.Load() {
		r.lifetimeEnd = now.Add(lifetime)
		r.startRenewal(all, addrs, leased, end)
	}

	var next time.Time
	switch {
	case !outlivesLease:
		next = end.Add(-lifetime - minGain/2)
	case !isBackup:
		// A long lease is normally renewed well before its end. The fraction of a second that rounding has cut off the
		// lifetime is added only when no renewal has arrived.
		next = end.Add(-2*time.Second - lease.LifetimeMargin*2/3)
	}
	if !next.After(now) {
		return time.Time{}
	}
	return next
}

// startRenewal sets the lifetimes of the leased VIPs to expire at end. If the filter enforces the lease, it does so in
// the background, because the kernel blocks address changes for seconds while any network driver is being reset.
func (r *Renewer) startRenewal(all []Managed, addrs []netip.Addr, leased []*Address, end time.Time) {
	r.renewing.Store(true)
	outlivesLease := r.outlivesLease
	specs, unlock := lockLifetimes(leased)
	renew := func() {
		defer r.renewing.Store(false)
		defer unlock()
		if err := r.VIPs.RenewBy(specs, end); err != nil {
			if !errors.Is(err, vip.ErrGone) && !errors.Is(err, vip.ErrLifetime) {
				r.Log.Error("failed to renew the lifetime of virtual IPs", "err", err)
			}
			refreshAll(all)
			return
		}
		if !outlivesLease {
			r.Filter.ClearOutlivesLease(addrs...)
		}
	}
	if outlivesLease {
		r.Tasks.Go(renew)
	} else {
		renew()
	}
}

// lockLifetimes keeps the VIPs from starting a drain until release is called. It skips VIPs that are being
// stopped.
func lockLifetimes(all []*Address) (specs []vip.Spec, release func()) {
	var locked []*Address
	for _, a := range all {
		if a.lifetimeMu.TryLock() {
			locked = append(locked, a)
			specs = append(specs, a.cfg.Spec)
		}
	}
	return specs, func() {
		for _, a := range locked {
			a.lifetimeMu.Unlock()
		}
	}
}

// removeOrphans removes orphaned VIPs that are not about to be started, because the group's release is not
// complete until they are gone. It also removes externally configured copies of online VIPs.
func (r *Renewer) removeOrphans(all []Managed) {
	now := r.Clock()
	for _, m := range all {
		if m.Runner == nil {
			continue
		}
		if m.Address.foreign.Load() != nil && m.Runner.Snapshot().State == cluster.StateOnline {
			if err := r.VIPs.RemoveForeign(m.Address.cfg.Spec); err != nil {
				r.Log.Warn("failed to replace a virtual IP that was added outside the cluster", "err", err)
			}
			m.Runner.Refresh()
		}
		if !m.Address.orphaned.Load() {
			continue
		}
		res := m.Runner.Snapshot()
		idle := res.Action == "" && res.State == cluster.StateOffline
		aboutToStart := m.Wanted && m.LeaseExpiry.After(now)
		if aboutToStart || !idle {
			continue
		}
		if err := m.Address.remove(); err != nil {
			r.Log.Error("failed to remove a virtual IP that the nftables filter blocks",
				"vip", m.Address.cfg.Spec.Address, "err", err)
		}
		m.Runner.Refresh()
	}
}

// handleReopened announces the VIP again after its filter entry had expired, and resumes interrupted tickles.
func (a *Address) handleReopened() {
	a.cfg.Log.Warn("virtual IP was blocked temporarily because the lease was renewed too late; it is reachable again",
		"vip", a.cfg.Spec.Address)
	ctx := a.startAnnouncing()
	if epoch, _ := a.LastStart(); epoch > 0 {
		a.announcer.tasks.Go(func() {
			if send := a.prepareTickles(ctx, epoch); send != nil {
				send()
			}
		})
	}
}
