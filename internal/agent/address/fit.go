package address

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/vip"
)

// ConflictWait is how long another holder of an address has to answer a question for it.
const ConflictWait = 200 * time.Millisecond

const (
	// LinkPatience is how long a start waits for a missing interface. A network manager may remove it, or its
	// addresses, for a moment (networkctl reconfigure), and that is no failure. A start without a carrier fails immediately.
	LinkPatience = 500 * time.Millisecond
	linkLook     = 10 * time.Millisecond

	askAgain = time.Second // between two questions to the machine that has the address
)

// fitness holds the causes that keep an address from this node, as of the last check. Both causes can be observed: when
// they are gone the address may start again at once.
type fitness struct {
	*Config
	tasks sync.WaitGroup // questions to the machine in taken

	mu     sync.Mutex
	link   string      // why its interface cannot carry it; empty: it can
	astray string      // as vip.Link
	since  time.Time   // when it last could; zero: it can
	online bool        // it has not failed or been removed since it last served
	away   bool        // it has no interface at all
	linked bool        // it has had one: only then can that be missing for a moment
	taken  *vip.Holder // the machine that answered the last question for the address; nil: none
	failed bool        // the newest failure has one of these causes
	held   time.Time   // when it last served here
	given  bool        // it was released in order since then
	stop   func()      // ends the questions to the machine in taken; nil: there are none
}

// unfit is why this node could not hold the address now; empty: no cause is known, or its interface is missing only for
// a moment. taken reports that another machine answers for the address.
func (f *fitness) unfit(now time.Time) (why string, taken bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.away && f.linked && now.Sub(f.since) < LinkPatience:
		return "", false
	//safeguard:carrier-loss-fails-immediately
	case now.Before(f.carrierDeadlineLocked()):
		return "", false
	case f.link != "":
		return f.link, false
	case f.taken != nil:
		return fmt.Sprintf("in use by %v on %s", f.taken.MAC, f.taken.Interface), true
	}
	return "", false
}

// carrierDeadline returns when an online address fails because its interface has no carrier, or zero if the address is
// not waiting for a carrier. A link that flaps must not reset connections or stop dependent services (L4).
func (f *fitness) carrierDeadline() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.carrierDeadlineLocked()
}

func (f *fitness) carrierDeadlineLocked() time.Time {
	noCarrier := f.link != "" && !f.away
	if !f.online || !noCarrier || f.CarrierDelay == nil {
		return time.Time{}
	}
	return f.since.Add(f.CarrierDelay())
}

// setOffline records that this node no longer answers for the address.
func (f *fitness) setOffline() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.online = false
}

// cause is the cause of the newest failure.
func (f *fitness) cause() cluster.Cause {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed {
		return cluster.CauseIneligible
	}
	return cluster.CauseOther
}

// overcome reports whether the cause of the failure is gone.
func (f *fitness) overcome() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failed && f.link == "" && f.taken == nil
}

// fail notes the cause of a failure: one that unfit reports, or another.
func (f *fitness) fail(unfit bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failed, f.online = unfit, false
}

// sees notes the kernel's answer about the interface, and returns its fault; empty: it can carry the address.
func (f *fitness) sees(link vip.Link, err error, now time.Time) string {
	text, away := "", errors.Is(err, vip.ErrNoInterface)
	switch {
	case away:
		text = err.Error()
	case err == nil && !(link.Up && link.Carrier):
		text = "interface " + link.Name + " has no carrier"
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.astray = link.Mismatch
	//safeguard:unfit-unreported
	f.link, f.away, f.linked = text, away, f.linked || !away
	if text == "" {
		f.since = time.Time{}
	} else if f.since.IsZero() {
		f.since = now
	}
	return text
}

// astrayWarning says that the address does not go to the interface that is named for it; empty: it does.
func (f *fitness) astrayWarning() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.astray == "" {
		return ""
	}
	return fmt.Sprintf("the floating address %s: %s, so it goes there; correct `interface` in cluster.toml, or leave "+
		"it out", f.Spec.Address.Addr(), f.astray)
}

// serves notes that this node holds the address.
func (f *fitness) serves(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held, f.given, f.online = now, false, true
	f.free()
}

// gives notes that the address is released in order: until it serves again any machine may take it.
func (f *fitness) gives() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.given = true
}

// free ends the questions for the holder of the address. The caller holds mu.
func (f *fitness) free() {
	if f.taken = nil; f.stop != nil {
		f.stop()
		f.stop = nil
	}
}

// forget ends the questions in progress.
func (f *fitness) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free()
}

// failedAt is when an address failed. If the cause is its interface, that is when the interface went, not when a start
// noticed it.
func (f *fitness) failedAt(noticed time.Time) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed && !f.since.IsZero() && f.since.Before(noticed) {
		return f.since
	}
	return noticed
}

// lastHeld is when the address last served here, zero if never by this process, and whether it was released since then.
func (f *fitness) lastHeld() (at time.Time, given bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.held, f.given
}

// interfaceFor waits a moment for the interface of the address.
func (f *fitness) interfaceFor(ctx context.Context) error {
	if f.Own {
		return fmt.Errorf("%s is the address of this node: give the group another one", f.Spec.Address.Addr())
	}
	for end := f.Clock().Add(LinkPatience); ; {
		link, err := f.VIPs.Resolve(f.Spec)
		text := f.sees(link, err, f.Clock())
		if text == "" {
			return err
		}
		if err == nil || !f.Clock().Before(end) {
			f.fail(true)
			return errors.New(text)
		}
		if !clock.Sleep(ctx, linkLook) {
			return ctx.Err()
		}
	}
}

// asks reports whether to ask the network for other holders before taking the address: always, unless this cluster has
// just held it. Either it served here a moment ago and was not released in order since then, as by hactl resource
// offline. Or its last owner has handed it over, in an epoch that began after this node knew the address and that was
// not tried before.
func (f *fitness) asks(epoch uint64, first bool) bool {
	held, given := f.lastHeld()
	here := !held.IsZero() && f.Clock().Sub(held) <= reconcile.RecentlyHeldPeriod && !given
	return !here && !(first && epoch > f.Born && f.Lease.Proven(f.Spec.Group))
}

// unclaimed asks the network for another holder of the address (RFC 5227). While there is one it goes on asking.
func (f *fitness) unclaimed(ctx context.Context) error {
	holder, found, err := f.ARP.Conflict(ctx, f.Spec, ConflictWait)
	if err != nil {
		return fmt.Errorf("probing for another holder of %s: %w", f.Spec.Address, err)
	}
	if !found {
		return nil
	}
	f.claimed(holder)
	return fmt.Errorf("address %s is in use by %v on %s: find that machine (arping -D) and take the address from it; "+
		"this node then takes it at once", f.Spec.Address.Addr(), holder.MAC, holder.Interface)
}

// claimed notes the machine that has the address, and asks again until that machine no longer answers. Another one that
// answers is the node that has taken the address meanwhile, or the next start finds it.
func (f *fitness) claimed(by vip.Holder) {
	ctx, stop := context.WithCancel(context.Background())
	f.mu.Lock()
	f.free()
	f.taken, f.stop, f.failed = &by, stop, true
	f.mu.Unlock()
	f.tasks.Go(func() {
		defer stop()
		for {
			if !clock.Sleep(ctx, askAgain) {
				return
			}
			now, found, err := f.ARP.Conflict(ctx, f.Spec, ConflictWait)
			if err != nil || found && now.MAC.String() == by.MAC.String() {
				continue // no answer of the kernel is no evidence
			}
			f.mu.Lock()
			if ctx.Err() == nil {
				f.free()
			}
			f.mu.Unlock()
			f.Log.Info("the machine that had the address answers for it no more", "vip", f.Spec.Address, "mac", by.MAC.String())
			f.Wake()
			return
		}
	})
}

// AddEligibility adds the causes that keep the address from this node.
func (a *Address) AddEligibility(lr reconcile.Resource) reconcile.Resource {
	lr.Ineligible, lr.AddressConflict = a.fit.unfit(a.Clock())
	if lr.State == cluster.StateFailed &&
		lr.Action != reconcile.ActStart { // the cause stays while the address is removed
		lr.Cause, lr.FailedAt = cmp.Or(lr.Cause, a.fit.cause()), a.fit.failedAt(lr.FailedAt)
	}
	if lr.State != cluster.StateOnline { // else it changes with each check
		lr.LastHeld, _ = a.fit.lastHeld()
	}
	return lr
}

// TakeCauseResolved reports, once, that the cause of the address's failure is gone. The address may start again without a
// penalty.
func (a *Address) TakeCauseResolved() bool {
	over := a.fit.overcome()
	if over {
		a.fit.fail(false)
	}
	return over
}

// Lingers reports that the address is on this node behind a closed gate. It serves nobody, and must go.
func (a *Address) Lingers() bool { return a.lingers.Load() }
