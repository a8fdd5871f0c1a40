package address

import (
	"errors"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/reconcile"
	"hacluster/vip"
)

// MinBackupRenewalGain replaces minRenewalGain where the gate enforces the lease, and the lifetime of an address is only a backup.
const MinBackupRenewalGain = 500 * time.Millisecond

// Renewer keeps the addresses of this node reachable while they are online under a lease, and removes those that must
// not be here. All fields are required. Only the act loop uses it.
type Renewer struct {
	VIPs   *vip.Manager
	Filter *Filter
	Clock  clock.Clock
	Log    *slog.Logger
	Go     func(func()) // starts a goroutine that the node waits for when it ends

	renewing      atomic.Bool // the addresses are being armed
	lifetimeEnd   time.Time   // when the kernel removes the addresses, as armed last
	outlivesLease bool        // that is after the end of the lease
}

// Managed is an address in a round of the act loop.
type Managed struct {
	*Address
	Runner // nil: it is from a former configuration, and is being removed

	LeaseExpiry time.Time // end of the lease for its group; zero: there is none
	Owned       bool      // the state gives its group to this node, and the node has not promised to release it
	Wanted      bool      // it is to be online, too
}

// Runner acts on an address.
type Runner interface {
	Snapshot() reconcile.Resource
	Refresh() // has the kernel asked about it again
}

// filterTarget describes the address for the gate.
func (k Managed) filterTarget() FilterTarget {
	f := FilterTarget{Addr: k.Spec.Address.Addr(), PossibleOwner: true}
	if k.Runner == nil {
		return f
	}
	lr := k.Snapshot()
	f.Group, f.PossibleOwner = k.Spec.Group, k.PossibleOwner && !k.IsNodeAddress
	//safeguard:drain-layer
	f.Absent = !lr.Running && lr.Action == "" && !k.orphaned.Load() && !k.isDraining()
	if !k.LeaseExpiry.IsZero() && lr.State == cluster.StateOnline {
		f.Until, f.Owned = k.LeaseExpiry, k.Owned
	}
	return f
}

// Renew keeps open the gate of every address that is online here under a lease, and renews its lifetime in the kernel,
// all in one batch. It returns when the next renewal is worth it, and the fronts that it used.
func (k *Renewer) Renew(all []Managed) (time.Time, []FilterTarget) {
	k.removeOrphans(all)
	var fronts []FilterTarget
	held := map[netip.Addr]*Address{}
	for _, one := range all {
		f := one.filterTarget()
		if fronts = append(fronts, f); !f.Until.IsZero() {
			held[f.Addr] = one.Address
		}
	}
	for _, a := range k.Filter.Sync(fronts) {
		held[a].handleReopened()
	}
	for _, a := range k.Filter.Unprotected(fronts) {
		k.Log.Error("giving an address up: the kernel gate does not work, and without it nothing would end the lease",
			"vip", a)
		if err := held[a].remove(); err != nil {
			k.Log.Error("removing an address", "vip", a, "err", err)
		}
		delete(held, a)
		refreshAll(all)
	}
	var until time.Time
	var addrs []netip.Addr
	var leased []*Address
	for _, f := range fronts {
		if a := held[f.Addr]; a != nil {
			addrs, leased, until = append(addrs, f.Addr), append(leased, a), clock.Earliest(until, f.Until)
			if !a.announcer.isRunning() { // it was here before this process
				a.startAnnouncing()
			}
		}
	}
	if len(leased) == 0 {
		return time.Time{}, fronts
	}
	return clock.Earliest(k.renewLifetimes(all, addrs, leased, until), k.checkCarriers(all)), fronts
}

// checkCarriers triggers a status check of the online addresses that have waited too long for a carrier, because the
// kernel sends no event for a link that stays down. It returns when the next check is due, or zero.
func (k *Renewer) checkCarriers(all []Managed) (next time.Time) {
	for _, one := range all {
		switch deadline := one.eligibility.carrierDeadline(); {
		case deadline.IsZero(), one.Runner == nil:
		case k.Clock().Before(deadline):
			next = clock.Earliest(next, deadline)
		case one.Snapshot().State == cluster.StateOnline:
			one.Refresh()
		}
	}
	return next
}

func refreshAll(all []Managed) {
	for _, one := range all {
		if one.Runner != nil {
			one.Refresh()
		}
	}
}

// needsRenewal reports whether addresses that were armed until one instant must be armed until another. A later one must gain
// enough. A much earlier one means that the leases have become shorter: an address that came since then ends with them,
// and the armed instant does not apply to it.
func needsRenewal(armed, until time.Time, gain time.Duration) bool {
	later := until.Sub(armed)
	//safeguard:armed-for-longer-leases
	return later >= gain || later <= -time.Second // less is rounding
}

// renewLifetimes arms the addresses, and returns when to do it again. The kernel counts whole seconds and the remaining time
// is rounded down. So a lease of 1.4s that is armed at its start covers one second; armed again one second before its
// end it covers all of it. Where the gate enforces the lease, nothing waits for the
// kernel: it changes no address for seconds while the driver of any network card is being reset.
func (k *Renewer) renewLifetimes(all []Managed, addrs []netip.Addr, leased []*Address, until time.Time) (next time.Time) {
	end, coarse := k.Filter.LifetimeEnd(until, addrs...)
	gain := minRenewalGain
	backup := end.Sub(until) >= BackupLifetime
	if backup {
		gain = MinBackupRenewalGain
	}
	if coarse != k.outlivesLease { // another layer, or the gate was lost or set up: the armed instant does not apply
		k.outlivesLease, k.lifetimeEnd = coarse, time.Time{}
	}
	now := k.Clock()
	life := lease.KernelLifetime(now, end)
	if life == 0 || !now.Before(until) {
		return next // too late for this lease: the former lifetime stands until the next one
	}
	if needsRenewal(k.lifetimeEnd, now.Add(life), gain) && k.renewing.CompareAndSwap(false, true) {
		k.lifetimeEnd = now.Add(life)
		specs, release := lockLifetimes(leased)
		arm := func() {
			defer k.renewing.Store(false)
			defer release()
			err := k.VIPs.RenewBy(specs, end)
			if err == nil && !coarse {
				k.Filter.ClearOutlivesLease(addrs...)
			} else if err != nil && !errors.Is(err, vip.ErrGone) && !errors.Is(err, vip.ErrLifetime) {
				k.Log.Error("renewing the lifetime of addresses", "err", err)
			}
			if err != nil {
				refreshAll(all)
			}
		}
		if coarse {
			k.Go(arm)
		} else {
			arm()
		}
	}
	if last := end.Add(-life - gain/2); !coarse && last.After(now) {
		next = last
	}
	// A long lease is normally renewed well before its end. The fraction of a second that rounding has cut off the
	// lifetime is added only when no renewal has arrived.
	if last := end.Add(-2*time.Second - lease.LifetimeMargin*2/3); coarse && !backup && last.After(now) {
		next = last
	}
	return next
}

// lockLifetimes keeps addresses from being stopped until release. It leaves out those that are being stopped already.
func lockLifetimes(all []*Address) (specs []vip.Spec, release func()) {
	var reserved []*Address
	for _, a := range all {
		if a.lifetimeMu.TryLock() {
			reserved, specs = append(reserved, a), append(specs, a.Spec)
		}
	}
	return specs, func() {
		for _, a := range reserved {
			a.lifetimeMu.Unlock()
		}
	}
}

// removeOrphans removes addresses behind a closed gate that nobody is about to open: they answer nobody, and the
// group's epoch is not released before they are gone. It also removes addresses that were set by hand, where no gate
// silences them.
func (k *Renewer) removeOrphans(all []Managed) {
	now := k.Clock()
	for _, one := range all {
		if one.Runner == nil {
			continue
		}
		if one.foreign.Load() != nil && one.Snapshot().State == cluster.StateOnline {
			if err := k.VIPs.RemoveForeign(one.Spec); err != nil {
				k.Log.Warn("replacing what was set by hand", "err", err)
			}
			one.Refresh()
		}
		if !one.orphaned.Load() {
			continue
		}
		if lr := one.Snapshot(); one.Wanted && one.LeaseExpiry.After(now) || lr.Action != "" || lr.State != cluster.StateOffline {
			continue
		}
		if err := one.remove(); err != nil {
			k.Log.Error("removing an address behind a closed gate", "vip", one.Spec.Address, "err", err)
		}
		one.Refresh()
	}
}

// handleReopened has the address announced anew after its gate had closed.
func (a *Address) handleReopened() {
	a.Log.Warn("the kernel gate had closed: the lease was renewed too late; it is open again", "vip", a.Spec.Address)
	ctx := a.startAnnouncing()
	if epoch, _, _, _ := a.StartTimes(); epoch > 0 {
		a.announcer.tasks.Go(func() {
			if send := a.prepareTickles(ctx, epoch); send != nil {
				send()
			}
		})
	}
}
