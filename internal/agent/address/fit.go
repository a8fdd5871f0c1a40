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

// ConflictTimeout is how long another holder of an address has to answer a question for it.
const ConflictTimeout = 200 * time.Millisecond

const (
	// LinkTimeout is how long a start waits for a missing interface. A network manager may remove it, or its
	// addresses, for a moment (networkctl reconfigure), and that is no failure. A start without a carrier fails immediately.
	LinkTimeout      = 500 * time.Millisecond
	linkPollInterval = 10 * time.Millisecond

	conflictProbeInterval = time.Second // between two questions to the machine that has the address
)

// eligibility holds the causes that keep an address from this node, as of the last check. Both causes can be observed: when
// they are gone the address may start again at once.
type eligibility struct {
	*Config
	tasks sync.WaitGroup // questions to the machine in taken

	mu            sync.Mutex
	linkProblem   string      // why its interface cannot carry it; empty: it can
	linkMismatch  string      // as vip.Link
	linkDownSince time.Time   // when it last could; zero: it can
	online        bool        // it has not failed or been removed since it last served
	linkMissing   bool        // it has no interface at all
	hadLink       bool        // it has had one: only then can that be missing for a moment
	otherHolder   *vip.Holder // the machine that answered the last question for the address; nil: none
	causedFailure bool        // the newest failure has one of these causes
	heldAt        time.Time   // when it last served here
	released      bool        // it was released in order since then
	stopProbing   func()      // ends the questions to the machine in taken; nil: there are none
}

// ineligibleReason is why this node could not hold the address now; empty: no cause is known, or its interface is missing only for
// a moment. taken reports that another machine answers for the address.
func (f *eligibility) ineligibleReason(now time.Time) (why string, taken bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.linkMissing && f.hadLink && now.Sub(f.linkDownSince) < LinkTimeout:
		return "", false
	//safeguard:carrier-loss-fails-immediately
	case now.Before(f.carrierDeadlineLocked()):
		return "", false
	case f.linkProblem != "":
		return f.linkProblem, false
	case f.otherHolder != nil:
		return fmt.Sprintf("in use by %v on %s", f.otherHolder.MAC, f.otherHolder.Interface), true
	}
	return "", false
}

// carrierDeadline returns when an online address fails because its interface has no carrier, or zero if the address is
// not waiting for a carrier. A link that flaps must not reset connections or stop dependent services (L4).
func (f *eligibility) carrierDeadline() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.carrierDeadlineLocked()
}

func (f *eligibility) carrierDeadlineLocked() time.Time {
	noCarrier := f.linkProblem != "" && !f.linkMissing
	if !f.online || !noCarrier || f.CarrierDelay == nil {
		return time.Time{}
	}
	return f.linkDownSince.Add(f.CarrierDelay())
}

// setOffline records that this node no longer answers for the address.
func (f *eligibility) setOffline() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.online = false
}

// failureCause is the cause of the newest failure.
func (f *eligibility) failureCause() cluster.Cause {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.causedFailure {
		return cluster.CauseIneligible
	}
	return cluster.CauseOther
}

// isFailureResolved reports whether the cause of the failure is gone.
func (f *eligibility) isFailureResolved() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.causedFailure && f.linkProblem == "" && f.otherHolder == nil
}

// setFailed notes the cause of a failure: one that unfit reports, or another.
func (f *eligibility) setFailed(unfit bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.causedFailure, f.online = unfit, false
}

// observeLink notes the kernel's answer about the interface, and returns its fault; empty: it can carry the address.
func (f *eligibility) observeLink(link vip.Link, err error, now time.Time) string {
	text, away := "", errors.Is(err, vip.ErrNoInterface)
	switch {
	case away:
		text = err.Error()
	case err == nil && !(link.Up && link.Carrier):
		text = "interface " + link.Name + " has no carrier"
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.linkMismatch = link.Mismatch
	//safeguard:unfit-unreported
	f.linkProblem, f.linkMissing, f.hadLink = text, away, f.hadLink || !away
	if text == "" {
		f.linkDownSince = time.Time{}
	} else if f.linkDownSince.IsZero() {
		f.linkDownSince = now
	}
	return text
}

// mismatchWarning says that the address does not go to the interface that is named for it; empty: it does.
func (f *eligibility) mismatchWarning() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.linkMismatch == "" {
		return ""
	}
	return fmt.Sprintf("the floating address %s: %s, so it goes there; correct `interface` in cluster.toml, or leave "+
		"it out", f.Spec.Address.Addr(), f.linkMismatch)
}

// setOnline notes that this node holds the address.
func (f *eligibility) setOnline(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.heldAt, f.released, f.online = now, false, true
	f.clearHolderLocked()
}

// setReleased notes that the address is released in order: until it serves again any machine may take it.
func (f *eligibility) setReleased() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.released = true
}

// clearHolderLocked ends the questions for the holder of the address. The caller holds mu.
func (f *eligibility) clearHolderLocked() {
	if f.otherHolder = nil; f.stopProbing != nil {
		f.stopProbing()
		f.stopProbing = nil
	}
}

// clearHolder ends the questions in progress.
func (f *eligibility) clearHolder() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clearHolderLocked()
}

// failedAt is when an address failed. If the cause is its interface, that is when the interface went, not when a start
// noticed it.
func (f *eligibility) failedAt(noticed time.Time) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.causedFailure && !f.linkDownSince.IsZero() && f.linkDownSince.Before(noticed) {
		return f.linkDownSince
	}
	return noticed
}

// lastHeld is when the address last served here, zero if never by this process, and whether it was released since then.
func (f *eligibility) lastHeld() (at time.Time, given bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.heldAt, f.released
}

// waitForInterface waits a moment for the interface of the address.
func (f *eligibility) waitForInterface(ctx context.Context) error {
	if f.IsNodeAddress {
		return fmt.Errorf("%s is the address of this node: give the group another one", f.Spec.Address.Addr())
	}
	for end := f.Clock().Add(LinkTimeout); ; {
		link, err := f.VIPs.Resolve(f.Spec)
		text := f.observeLink(link, err, f.Clock())
		if text == "" {
			return err
		}
		if err == nil || !f.Clock().Before(end) {
			f.setFailed(true)
			return errors.New(text)
		}
		if !clock.Sleep(ctx, linkPollInterval) {
			return ctx.Err()
		}
	}
}

// needsConflictProbe reports whether to ask the network for other holders before taking the address: always, unless this cluster has
// just held it. Either it served here a moment ago and was not released in order since then, as by hactl resource
// offline. Or its last owner has handed it over, in an epoch that began after this node knew the address and that was
// not tried before.
func (f *eligibility) needsConflictProbe(epoch uint64, first bool) bool {
	held, given := f.lastHeld()
	here := !held.IsZero() && f.Clock().Sub(held) <= reconcile.RecentlyHeldPeriod && !given
	return !here && !(first && epoch > f.AddedAtEpoch && f.Lease.WasHeldByLastOwner(f.Spec.Group))
}

// probeForConflict asks the network for another holder of the address (RFC 5227). While there is one it goes on asking.
func (f *eligibility) probeForConflict(ctx context.Context) error {
	holder, found, err := f.ARP.Conflict(ctx, f.Spec, ConflictTimeout)
	if err != nil {
		return fmt.Errorf("probing for another holder of %s: %w", f.Spec.Address, err)
	}
	if !found {
		return nil
	}
	f.trackHolder(holder)
	return fmt.Errorf("address %s is in use by %v on %s: find that machine (arping -D) and take the address from it; "+
		"this node then takes it at once", f.Spec.Address.Addr(), holder.MAC, holder.Interface)
}

// trackHolder notes the machine that has the address, and asks again until that machine no longer answers. Another one that
// answers is the node that has taken the address meanwhile, or the next start finds it.
func (f *eligibility) trackHolder(by vip.Holder) {
	ctx, stop := context.WithCancel(context.Background())
	f.mu.Lock()
	f.clearHolderLocked()
	f.otherHolder, f.stopProbing, f.causedFailure = &by, stop, true
	f.mu.Unlock()
	f.tasks.Go(func() {
		defer stop()
		for {
			if !clock.Sleep(ctx, conflictProbeInterval) {
				return
			}
			now, found, err := f.ARP.Conflict(ctx, f.Spec, ConflictTimeout)
			if err != nil || found && now.MAC.String() == by.MAC.String() {
				continue // no answer of the kernel is no evidence
			}
			f.mu.Lock()
			if ctx.Err() == nil {
				f.clearHolderLocked()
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
	lr.Ineligible, lr.AddressConflict = a.eligibility.ineligibleReason(a.Clock())
	if lr.State == cluster.StateFailed &&
		lr.Action != reconcile.ActStart { // the cause stays while the address is removed
		lr.Cause, lr.FailedAt = cmp.Or(lr.Cause, a.eligibility.failureCause()), a.eligibility.failedAt(lr.FailedAt)
	}
	if lr.State != cluster.StateOnline { // else it changes with each check
		lr.LastHeld, _ = a.eligibility.lastHeld()
	}
	return lr
}

// TakeCauseResolved reports, once, that the cause of the address's failure is gone. The address may start again without a
// penalty.
func (a *Address) TakeCauseResolved() bool {
	over := a.eligibility.isFailureResolved()
	if over {
		a.eligibility.setFailed(false)
	}
	return over
}

// IsOrphaned reports that the address is on this node behind a closed gate. It serves nobody, and must go.
func (a *Address) IsOrphaned() bool { return a.orphaned.Load() }
