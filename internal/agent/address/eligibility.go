package address

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/vip"
)

// ConflictTimeout is how long a conflict probe waits for another machine to answer for an address.
const ConflictTimeout = 200 * time.Millisecond

const (
	// LinkTimeout is how long a missing interface is tolerated. A network manager may briefly remove an
	// interface or its addresses (networkctl reconfigure), which is not a failure. A start without a carrier
	// fails immediately.
	LinkTimeout      = 500 * time.Millisecond
	linkPollInterval = 10 * time.Millisecond

	conflictProbeInterval = time.Second // between probes of a machine that has the address
)

// eligibility tracks the two conditions that prevent this node from holding a VIP: an unusable interface, and
// another machine that has the address. Both can be observed, so the VIP may start again as soon as they are
// gone.
type eligibility struct {
	cfg   *Config
	tasks sync.WaitGroup // the goroutine that probes otherHolder

	mu            sync.Mutex
	linkProblem   string      // why the interface cannot carry the VIP, or ""
	linkMismatch  string      // see vip.Link.Mismatch
	linkDownSince time.Time   // when linkProblem was first seen; zero if there is none
	online        bool        // the VIP was online and has not failed or been removed since
	linkMissing   bool        // no interface matches the VIP
	hadLink       bool        // an interface has matched before, so its absence may be transient
	otherHolder   *vip.Holder // the machine that answered the last conflict probe, or nil
	causedFailure bool        // one of the two conditions caused the latest failure
	heldAt        time.Time   // when the VIP was last seen online on this node
	released      bool        // the VIP was stopped gracefully after heldAt
	stopProbing   func()      // stops probing otherHolder; nil if there is none
}

// ineligibleReason returns why this node cannot hold the VIP now, and whether the reason is an address
// conflict. It returns "" if no reason is known, or while a link problem is still tolerated.
func (e *eligibility) ineligibleReason(now time.Time) (why string, conflict bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.linkMissing && e.hadLink && now.Sub(e.linkDownSince) < LinkTimeout:
		return "", false
	//safeguard:carrier-loss-fails-immediately
	case now.Before(e.carrierDeadlineLocked()):
		return "", false
	case e.linkProblem != "":
		return e.linkProblem, false
	case e.otherHolder != nil:
		return fmt.Sprintf("address is in use by the machine with MAC address %v on %s",
			e.otherHolder.MAC, e.otherHolder.Interface), true
	}
	return "", false
}

// carrierDeadline returns when an online address fails because its interface has no carrier, or zero if the address is
// not waiting for a carrier. A link that flaps must not reset connections or stop dependent services (L4).
func (e *eligibility) carrierDeadline() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.carrierDeadlineLocked()
}

func (e *eligibility) carrierDeadlineLocked() time.Time {
	noCarrier := e.linkProblem != "" && !e.linkMissing
	if !e.online || !noCarrier || e.cfg.Carrier == nil {
		return time.Time{}
	}
	return e.linkDownSince.Add(e.cfg.Carrier.CarrierDelay())
}

// setOffline records that this node no longer answers for the address.
func (e *eligibility) setOffline() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.online = false
}

// isFailureResolved reports whether ineligibility caused the latest failure and has ended since.
func (e *eligibility) isFailureResolved() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.causedFailure && e.linkProblem == "" && e.otherHolder == nil
}

// setOfflineWithCause marks the VIP as not online, and records whether ineligibility is the cause.
func (e *eligibility) setOfflineWithCause(ineligible bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.causedFailure = ineligible
	e.online = false
}

// observeLink records the result of resolving the VIP's interface. It returns why the interface cannot carry
// the VIP, or "".
func (e *eligibility) observeLink(link vip.Link, err error, now time.Time) string {
	problem := ""
	missing := errors.Is(err, vip.ErrNoInterface)
	switch {
	case missing:
		problem = err.Error()
	case err == nil && !(link.Up && link.Carrier):
		problem = "interface " + link.Name + " has no carrier (link is down)"
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.linkMismatch = link.Mismatch
	//safeguard:unfit-unreported
	e.linkProblem = problem
	e.linkMissing = missing
	e.hadLink = e.hadLink || !missing
	if problem == "" {
		e.linkDownSince = time.Time{}
	} else if e.linkDownSince.IsZero() {
		e.linkDownSince = now
	}
	return problem
}

// interfaceMismatch explains why the VIP does not use its configured interface, or returns "" if it does.
func (e *eligibility) interfaceMismatch() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.linkMismatch
}

// setOnline records that this node holds the VIP.
func (e *eligibility) setOnline(now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.heldAt = now
	e.released = false
	e.online = true
	e.clearHolderLocked()
}

// setReleased records a graceful stop. From then on any machine may take the address.
func (e *eligibility) setReleased() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.released = true
}

func (e *eligibility) clearHolderLocked() {
	e.otherHolder = nil
	if e.stopProbing != nil {
		e.stopProbing()
		e.stopProbing = nil
	}
}

// clearHolder forgets the machine that has the address, and stops probing it.
func (e *eligibility) clearHolder() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.clearHolderLocked()
}

// failedAt returns when the VIP failed. If the interface is the cause, that is when the interface became
// unusable, which may be before the failure was noticed.
func (e *eligibility) failedAt(noticed time.Time) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.causedFailure && !e.linkDownSince.IsZero() && e.linkDownSince.Before(noticed) {
		return e.linkDownSince
	}
	return noticed
}

// lastHeld returns when this process last saw the VIP online (zero if never), and whether it has been stopped
// gracefully since.
func (e *eligibility) lastHeld() (at time.Time, released bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.heldAt, e.released
}

// waitForInterface returns an error unless a usable interface exists for the VIP. It waits up to LinkTimeout
// for a missing interface, but does not wait for a carrier.
func (e *eligibility) waitForInterface(ctx context.Context) error {
	if e.cfg.IsNodeAddress {
		return fmt.Errorf("%s is this node's own address; choose a different virtual IP for the group",
			e.cfg.Spec.Address.Addr())
	}
	deadline := e.cfg.Clock().Add(LinkTimeout)
	for {
		link, err := e.cfg.VIPs.Resolve(e.cfg.Spec)
		problem := e.observeLink(link, err, e.cfg.Clock())
		if problem == "" {
			return err
		}
		noCarrier := err == nil
		if noCarrier || !e.cfg.Clock().Before(deadline) {
			e.setOfflineWithCause(true)
			return errors.New(problem)
		}
		if !clock.Sleep(ctx, linkPollInterval) {
			return ctx.Err()
		}
	}
}

// needsConflictProbe reports whether Start must check that no other machine has the address. The probe delays
// clients, so it is skipped if this cluster has just held the VIP.
func (e *eligibility) needsConflictProbe(epoch uint64, firstStartInEpoch bool) bool {
	heldAt, released := e.lastHeld()
	recentlyHeld := !heldAt.IsZero() && e.cfg.Clock().Sub(heldAt) <= reconcile.RecentlyHeldPeriod
	if recentlyHeld && !released {
		return false
	}
	// The previous owner can have held the VIP only if the VIP was configured before this epoch.
	handedOver := firstStartInEpoch && epoch > e.cfg.AddedAtEpoch && e.cfg.Leases.WasHeldByLastOwner(e.cfg.Spec.Group)
	return !handedOver
}

// probeForConflict returns an error if another machine has the address (RFC 5227). In that case it keeps
// probing in the background.
func (e *eligibility) probeForConflict(ctx context.Context) error {
	holder, found, err := e.cfg.ARP.Conflict(ctx, e.cfg.Spec, ConflictTimeout)
	if err != nil {
		return fmt.Errorf("checking %s for an address conflict: %w", e.cfg.Spec.Address, err)
	}
	if !found {
		return nil
	}
	e.trackHolder(holder)
	return fmt.Errorf("address %s is in use by the machine with MAC address %v on %s. Find that machine (arping "+
		"-D) and remove the address from it. This node then adds the virtual IP automatically",
		e.cfg.Spec.Address.Addr(), holder.MAC, holder.Interface)
}

// trackHolder records the machine that has the address, and probes until that machine stops answering. If a
// different machine answers, it is either the group's new owner or will be found by the next start.
func (e *eligibility) trackHolder(by vip.Holder) {
	ctx, stop := context.WithCancel(context.Background())
	e.mu.Lock()
	e.clearHolderLocked()
	e.otherHolder = &by
	e.stopProbing = stop
	e.causedFailure = true
	e.mu.Unlock()
	e.tasks.Go(func() {
		defer stop()
		for {
			if !clock.Sleep(ctx, conflictProbeInterval) {
				return
			}
			holder, found, err := e.cfg.ARP.Conflict(ctx, e.cfg.Spec, ConflictTimeout)
			stillHeld := found && holder.MAC.String() == by.MAC.String()
			if stillHeld || err != nil {
				continue // A failed probe does not show that the address is free.
			}
			e.mu.Lock()
			if ctx.Err() == nil {
				e.clearHolderLocked()
			}
			e.mu.Unlock()
			e.cfg.Log.Info("address conflict resolved: the other machine no longer uses the virtual IP",
				"vip", e.cfg.Spec.Address, "mac", by.MAC.String())
			e.cfg.Wake()
			return
		}
	})
}

// AddEligibility adds to a resource snapshot why this node cannot hold the VIP, and when it last did.
func (a *Address) AddEligibility(res reconcile.Resource) reconcile.Resource {
	res.Ineligible, res.AddressConflict = a.eligibility.ineligibleReason(a.cfg.Clock())
	// The time of the failure still applies while the VIP is being removed, but not to a new start.
	if res.State == cluster.StateFailed && res.Action != reconcile.ActStart {
		res.FailedAt = a.eligibility.failedAt(res.FailedAt)
	}
	if res.State != cluster.StateOnline { // While the VIP is online, this time would change with every check.
		res.LastHeld, _ = a.eligibility.lastHeld()
	}
	return res
}

// TakeCauseResolved returns true once after the cause of the VIP's failure has gone. The VIP may then start again
// without backoff.
func (a *Address) TakeCauseResolved() bool {
	resolved := a.eligibility.isFailureResolved()
	if resolved {
		a.eligibility.setOfflineWithCause(false)
	}
	return resolved
}

// IsOrphaned reports whether the last status check found the VIP offline but still configured, so that it
// must be removed or started again. This happens behind a closed filter, on the wrong interface, after
// duplicate address detection has disabled it, or when it was added externally.
func (a *Address) IsOrphaned() bool { return a.orphaned.Load() }
