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

// BackupGain replaces rearmGain where the gate enforces the lease, and the lifetime of an address is only a backup.
const BackupGain = 500 * time.Millisecond

// Keeper keeps the addresses of this node reachable while they are online under a lease, and removes those that must
// not be here. All fields are required. Only the act loop uses it.
type Keeper struct {
	VIPs  *vip.Manager
	Gate  *KeeperOfGate
	Clock clock.Clock
	Log   *slog.Logger
	Go    func(func()) // starts a goroutine that the node waits for when it ends

	busy   atomic.Bool // the addresses are being armed
	end    time.Time   // when the kernel removes the addresses, as armed last
	coarse bool        // that is after the end of the lease
}

// Kept is an address in a round of the act loop.
type Kept struct {
	*Address
	Runner // nil: it is from a former configuration, and is being removed

	Leased time.Time // end of the lease for its group; zero: there is none
	Mine   bool      // the state gives its group to this node, and the node has not promised to release it
	Wanted bool      // it is to be online, too
}

// Runner acts on an address.
type Runner interface {
	Snapshot() reconcile.Resource
	Refresh() // has the kernel asked about it again
}

// front describes the address for the gate.
func (k Kept) front() Front {
	f := Front{Addr: k.Spec.Address.Addr(), Possible: true}
	if k.Runner == nil {
		return f
	}
	lr := k.Snapshot()
	f.Group, f.Possible = k.Spec.Group, k.Possible && !k.Own
	//safeguard:drain-layer
	f.Absent = !lr.Running && lr.Action == "" && !k.lingers.Load() && !k.finishing()
	if !k.Leased.IsZero() && lr.State == cluster.StateOnline {
		f.Until, f.Mine = k.Leased, k.Mine
	}
	return f
}

// Keep keeps open the gate of every address that is online here under a lease, and renews its lifetime in the kernel,
// all in one batch. It returns when the next renewal is worth it, and the fronts that it used.
func (k *Keeper) Keep(all []Kept) (time.Time, []Front) {
	k.removeOrphans(all)
	var fronts []Front
	held := map[netip.Addr]*Address{}
	for _, one := range all {
		f := one.front()
		if fronts = append(fronts, f); !f.Until.IsZero() {
			held[f.Addr] = one.Address
		}
	}
	for _, a := range k.Gate.Sync(fronts) {
		held[a].reopened()
	}
	for _, a := range k.Gate.Lost(fronts) {
		k.Log.Error("giving an address up: the kernel gate does not work, and without it nothing would end the lease",
			"vip", a)
		if err := held[a].remove(); err != nil {
			k.Log.Error("removing an address", "vip", a, "err", err)
		}
		delete(held, a)
		askAll(all)
	}
	var until time.Time
	var addrs []netip.Addr
	var leased []*Address
	for _, f := range fronts {
		if a := held[f.Addr]; a != nil {
			addrs, leased, until = append(addrs, f.Addr), append(leased, a), clock.Earliest(until, f.Until)
			if !a.voice.speaks() { // it was here before this process
				a.speak()
			}
		}
	}
	if len(leased) == 0 {
		return time.Time{}, fronts
	}
	return clock.Earliest(k.lifetimes(all, addrs, leased, until), k.checkCarriers(all)), fronts
}

// checkCarriers triggers a status check of the online addresses that have waited too long for a carrier, because the
// kernel sends no event for a link that stays down. It returns when the next check is due, or zero.
func (k *Keeper) checkCarriers(all []Kept) (next time.Time) {
	for _, one := range all {
		switch deadline := one.fit.carrierDeadline(); {
		case deadline.IsZero(), one.Runner == nil:
		case k.Clock().Before(deadline):
			next = clock.Earliest(next, deadline)
		case one.Snapshot().State == cluster.StateOnline:
			one.Refresh()
		}
	}
	return next
}

func askAll(all []Kept) {
	for _, one := range all {
		if one.Runner != nil {
			one.Refresh()
		}
	}
}

// rearms reports whether addresses that were armed until one instant must be armed until another. A later one must gain
// enough. A much earlier one means that the leases have become shorter: an address that came since then ends with them,
// and the armed instant does not apply to it.
func rearms(armed, until time.Time, gain time.Duration) bool {
	later := until.Sub(armed)
	//safeguard:armed-for-longer-leases
	return later >= gain || later <= -time.Second // less is rounding
}

// lifetimes arms the addresses, and returns when to do it again. The kernel counts whole seconds and the remaining time
// is rounded down. So a lease of 1.4s that is armed at its start covers one second; armed again one second before its
// end it covers all of it. Where the gate enforces the lease, nothing waits for the
// kernel: it changes no address for seconds while the driver of any network card is being reset.
func (k *Keeper) lifetimes(all []Kept, addrs []netip.Addr, leased []*Address, until time.Time) (next time.Time) {
	end, coarse := k.Gate.Deadline(until, addrs...)
	gain := rearmGain
	backup := end.Sub(until) >= Backup
	if backup {
		gain = BackupGain
	}
	if coarse != k.coarse { // another layer, or the gate was lost or set up: the armed instant does not apply
		k.coarse, k.end = coarse, time.Time{}
	}
	now := k.Clock()
	life := lease.KernelLifetime(now, end)
	if life == 0 || !now.Before(until) {
		return next // too late for this lease: the former lifetime stands until the next one
	}
	if rearms(k.end, now.Add(life), gain) && k.busy.CompareAndSwap(false, true) {
		k.end = now.Add(life)
		specs, release := reserve(leased)
		arm := func() {
			defer k.busy.Store(false)
			defer release()
			err := k.VIPs.RenewBy(specs, end)
			if err == nil && !coarse {
				k.Gate.Strict(addrs...)
			} else if err != nil && !errors.Is(err, vip.ErrGone) && !errors.Is(err, vip.ErrLifetime) {
				k.Log.Error("renewing the lifetime of addresses", "err", err)
			}
			if err != nil {
				askAll(all)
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

// reserve keeps addresses from being stopped until release. It leaves out those that are being stopped already.
func reserve(all []*Address) (specs []vip.Spec, release func()) {
	var reserved []*Address
	for _, a := range all {
		if a.lifetime.TryLock() {
			reserved, specs = append(reserved, a), append(specs, a.Spec)
		}
	}
	return specs, func() {
		for _, a := range reserved {
			a.lifetime.Unlock()
		}
	}
}

// removeOrphans removes addresses behind a closed gate that nobody is about to open: they answer nobody, and the
// group's epoch is not released before they are gone. It also removes addresses that were set by hand, where no gate
// silences them.
func (k *Keeper) removeOrphans(all []Kept) {
	now := k.Clock()
	for _, one := range all {
		if one.Runner == nil {
			continue
		}
		if one.hand.Load() != nil && one.Snapshot().State == cluster.StateOnline {
			if err := k.VIPs.RemoveForeign(one.Spec); err != nil {
				k.Log.Warn("replacing what was set by hand", "err", err)
			}
			one.Refresh()
		}
		if !one.lingers.Load() {
			continue
		}
		if lr := one.Snapshot(); one.Wanted && one.Leased.After(now) || lr.Action != "" || lr.State != cluster.StateOffline {
			continue
		}
		if err := one.remove(); err != nil {
			k.Log.Error("removing an address behind a closed gate", "vip", one.Spec.Address, "err", err)
		}
		one.Refresh()
	}
}

// reopened has the address announced anew after its gate had closed.
func (a *Address) reopened() {
	a.Log.Warn("the kernel gate had closed: the lease was renewed too late; it is open again", "vip", a.Spec.Address)
	ctx := a.speak()
	if epoch, _, _, _ := a.StartTimes(); epoch > 0 {
		a.voice.tasks.Go(func() {
			if send := a.tickle(ctx, epoch); send != nil {
				send()
			}
		})
	}
}
