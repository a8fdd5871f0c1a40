// Package address manages the virtual IPs (VIPs) of one node. It does not decide where a VIP belongs: the
// reconcile loop starts and stops VIPs like any other resource.
//
//   - Address is the resource driver of one VIP.
//   - Filter maintains the nftables filter that silences a VIP when its lease expires.
//   - Renewer extends the filter entries and kernel lifetimes of all VIPs.
//   - Drainer lets open connections finish on the old owner after a switchover.
//   - Finisher lets running requests finish before planned work stops a web server or its VIP.
//   - ConnReplicator and Tickler reset the clients of a lost owner after a takeover.
//
// DESIGN.md explains how they work together.
package address

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/resources"
	"hacluster/vip"
	"hacluster/vip/filter"
)

// maxStartAttempts limits how often Start tries to add a VIP when too little of the lease is left each time.
const maxStartAttempts = 20

// Config configures an Address. Fields are required unless they are marked as optional.
type Config struct {
	Spec      vip.Spec
	VIPs      *vip.Manager
	ARP       *vip.Announcer
	Filter    *Filter
	Leases    Leases
	Clock     clock.Clock
	Log       *slog.Logger
	Wake      func()        // triggers the reconcile loop
	Limiter   Limiter       // optional; shared by all VIPs of the node
	AddRate   *rate.Limiter // optional; shared by all VIPs of the node
	SetupRate *rate.Limiter // optional; shared like AddRate, but limits only groups that have never moved
	// Carrier is optional. Without it, a VIP fails as soon as its interface loses the carrier.
	Carrier CarrierPolicy

	PossibleOwner bool   // this node may own the group
	IsNodeAddress bool   // the VIP is misconfigured: peers use it to reach this node
	AddedAtEpoch  uint64 // the group's epoch when this node first learned of the VIP

	Drain  Drain  // optional; without it, removing the VIP always resets its connections
	Tickle Tickle // optional; without it, clients of a lost owner wait for their own timeouts
}

// Leases provides this node's leases. It is implemented by heartbeat.Keeper. Times are on the boot-time
// clock.
type Leases interface {
	// Expiry returns when the current lease for the group expires, or false if there is no lease.
	Expiry(group string) (time.Time, bool)
	// Renew requests a new lease, waits for it, and returns its expiry.
	Renew(ctx context.Context, group string) (time.Time, error)
	// WasHeldByLastOwner reports whether the previous owner held the group's VIPs until just now, and no
	// longer holds them.
	WasHeldByLastOwner(group string) bool
}

// CarrierPolicy provides the current tolerance for link failures.
type CarrierPolicy interface {
	// CarrierDelay returns how long a VIP stays online after its interface has lost the carrier.
	CarrierDelay() time.Duration
}

// Drain lets open connections finish on the node that releases a VIP. It is implemented by Drainer.
type Drain interface {
	// TakeOver sets up forwarding to the old owner. It is called before this node answers for the VIP.
	TakeOver()
	// HandOver closes the filter to everything except open connections. If it returns false, no drain has
	// started and the caller must remove the VIP.
	HandOver(epoch uint64) bool
	// IsDraining reports whether the VIP remains on this node only so that open connections can finish.
	IsDraining() bool
	// End aborts the current drain, if any, because the VIP is being removed.
	End()
	// Close stops the background work. The kernel keeps forwarding, and the next Drain adopts its rules.
	Close()
}

// Tickle makes the clients of a lost owner notice that their connections are gone. It is implemented by
// Tickler.
type Tickle interface {
	// Prepare returns the number of clients to tickle in the epoch, and a function that sends the packets.
	// That function blocks until it is done or ctx is canceled. It is nil if there is nothing to send.
	Prepare(ctx context.Context, epoch uint64) (clients int, send func())
}

// Address is the resource driver of one VIP. Unlike other drivers, it needs a lease at every moment. The VIP
// is added with a lifetime derived from the lease, so the kernel removes it if the agent stops renewing it.
type Address struct {
	cfg         Config
	eligibility *eligibility
	announcer   *announcer

	foreign atomic.Pointer[vip.Held] // a copy of the VIP that was configured outside the cluster, or nil
	peer    atomic.Pointer[string]   // see Peer
	// orphaned is set by Status. See IsOrphaned.
	orphaned atomic.Bool
	// isDuplicate is set by Status if duplicate address detection has disabled the VIP.
	isDuplicate atomic.Bool
	duplicates  duplicateHistory
	// noDADInterface is set by Status to the name of the VIP's interface if vip.IsDADDisabled, and otherwise to nil.
	noDADInterface atomic.Pointer[string]
	// lifetimeMu is held during a renewal, which must not overwrite the longer lifetime that a drain sets.
	lifetimeMu sync.Mutex

	mu        sync.Mutex
	online    bool // the VIP was online in the previous reconcile pass
	removed   bool // this process has removed the VIP since the last start
	lastStart startRecord
}

// startRecord describes the latest start.
type startRecord struct {
	epoch   uint64
	tickled int // number of clients of the previous owner
}

// New returns the driver of a VIP. It changes nothing until Start is called.
func New(c Config) *Address {
	a := &Address{cfg: c}
	a.eligibility = &eligibility{cfg: &a.cfg}
	a.announcer = &announcer{
		cfg:           &a.cfg,
		conflictFound: make(chan struct{}, 1),
		restart:       make(chan struct{}, 1),
	}
	return a
}

// Spec returns the VIP that this driver manages.
func (a *Address) Spec() vip.Spec { return a.cfg.Spec }

// IsTickleEnabled reports whether the clients of a lost owner are sent tickle ACKs from this VIP.
func (a *Address) IsTickleEnabled() bool { return a.cfg.Tickle != nil }

// Start adds the VIP and announces it. Because the kernel counts lifetimes in whole seconds, Start may have
// to wait for a lease with enough time left. It fails if the interface is unusable or another machine has the
// address.
func (a *Address) Start(ctx context.Context, epoch uint64) error {
	first := a.recordStartEpoch(epoch)
	a.eligibility.setOfflineWithCause(false)
	if err := a.eligibility.waitForInterface(ctx); err != nil {
		return err
	}
	wasDuplicate := a.isDuplicate.Swap(false)
	if wasDuplicate {
		if err := a.handleDuplicate(ctx); err != nil {
			return err
		}
	}
	if first && epoch == 1 && a.cfg.SetupRate != nil {
		_ = a.cfg.SetupRate.Wait(ctx) // It fails immediately if the start would time out, and only AddRate applies then.
	}

	//safeguard:conflict-not-probed
	if a.eligibility.needsConflictProbe(epoch, first) {
		if err := a.eligibility.probeForConflict(ctx); err != nil {
			return err
		}
	}
	if err := a.acquireWithRetry(ctx); err != nil {
		return err
	}
	a.eligibility.setOnline(a.cfg.Clock())
	if err := a.cfg.ARP.Announce(a.cfg.Spec); err != nil {
		a.cfg.Log.Warn("failed to announce virtual IP", "vip", a.cfg.Spec.Address, "err", err)
	}
	announcing := a.startAnnouncing()
	if send := a.prepareTickles(announcing, epoch); send != nil {
		a.announcer.tasks.Go(send)
	}
	return nil
}

// acquireWithRetry makes the VIP reachable. If this process was delayed until too little of the lease was left, it
// tries again with a new lease. It also tries again if duplicate address detection has disabled the VIP immediately. It
// removes the VIP after each failed attempt.
func (a *Address) acquireWithRetry(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		if a.cfg.Drain != nil {
			a.cfg.Drain.TakeOver()
		}
		err := a.acquire(ctx)
		if err == nil {
			return nil
		}
		err = errors.Join(err, a.remove())
		leaseTooShort := errors.Is(err, vip.ErrLate) || errors.Is(err, vip.ErrLifetime) || errors.Is(err, filter.ErrLate)
		isDuplicate := errors.Is(err, vip.ErrDuplicate)
		canRetry := leaseTooShort || isDuplicate
		if !canRetry || attempt == maxStartAttempts || ctx.Err() != nil {
			return err
		}
		if isDuplicate {
			if err := a.handleDuplicate(ctx); err != nil {
				return err
			}
		}
		if _, err := a.cfg.Leases.Renew(ctx, a.cfg.Spec.Group); err != nil {
			return fmt.Errorf("waiting for a lease: %w", err)
		}
	}
}

// recordStartEpoch records the epoch of a start and reports whether this is the first start in that epoch.
func (a *Address) recordStartEpoch(epoch uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := a.lastStart.epoch != epoch
	if first {
		a.lastStart.epoch = epoch
		a.lastStart.tickled = 0
	}
	return first
}

// LastStart returns the epoch of the latest start, and how many clients of a lost owner were tickled.
func (a *Address) LastStart() (epoch uint64, tickled int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lastStart.epoch, a.lastStart.tickled
}

// prepareTickles returns a function that tickles the clients of a lost owner, or nil if there are none.
func (a *Address) prepareTickles(ctx context.Context, epoch uint64) (send func()) {
	if a.cfg.Tickle == nil {
		return nil
	}
	clients, send := a.cfg.Tickle.Prepare(ctx, epoch)
	if clients > 0 {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.lastStart.tickled = clients
	}
	return send
}

// leaseGrant holds the deadlines under which a VIP may be added.
type leaseGrant struct {
	filtered    bool
	expiry      time.Time // when the lease expires
	lifetimeEnd time.Time // when the kernel should remove the VIP
}

// waitForLease puts the VIP behind the filter and waits for a lease that is long enough to add it. On
// success, the caller holds a slot of the Limiter and must release it.
func (a *Address) waitForLease(ctx context.Context) (grant leaseGrant, err error) {
	if a.cfg.AddRate != nil {
		if err := a.cfg.AddRate.Wait(ctx); err != nil {
			return grant, fmt.Errorf("waiting for other virtual IP operations to finish: %w", err)
		}
	}
	addr := a.cfg.Spec.Address.Addr()
	leased := false
	for {
		if err := a.cfg.Limiter.acquire(ctx); err != nil {
			return grant, fmt.Errorf("waiting for other virtual IP operations to finish: %w", err)
		}
		// The lease may have been renewed during the wait for a slot.
		if expiry, ok := a.cfg.Leases.Expiry(a.cfg.Spec.Group); ok {
			grant.expiry = expiry
			leased = true
		}
		grant.filtered, err = a.cfg.Filter.Guard(addr)
		if err != nil {
			a.cfg.Limiter.release()
			return grant, err
		}
		grant.lifetimeEnd, _ = a.cfg.Filter.LifetimeEnd(grant.expiry, addr)
		now := a.cfg.Clock()
		if leased && now.Before(grant.expiry) && lease.KernelLifetime(now, grant.lifetimeEnd) > 0 {
			return grant, nil
		}
		a.cfg.Limiter.release()
		grant.expiry, err = a.cfg.Leases.Renew(ctx, a.cfg.Spec.Group)
		if err != nil {
			return grant, fmt.Errorf("waiting for a lease: %w", err)
		}
		leased = true
	}
}

// acquire adds the VIP behind the closed filter and then opens the filter. After an error, the caller must
// remove the VIP.
func (a *Address) acquire(ctx context.Context) error {
	grant, err := a.waitForLease(ctx)
	if err != nil {
		return err
	}
	defer a.cfg.Limiter.release()
	if err := a.cfg.VIPs.AddBy(a.cfg.Spec, grant.lifetimeEnd); err != nil {
		return err
	}
	if grant.filtered {
		if err := a.cfg.Filter.Open(a.cfg.Spec.Address.Addr(), grant.expiry); err != nil {
			return err
		}
	}
	// The process may have been paused since it checked the lease, so check again (S1).
	_, leased := a.cfg.Leases.Expiry(a.cfg.Spec.Group)
	//safeguard:add-after-lease
	if !leased || !a.cfg.Clock().Before(grant.expiry) || ctx.Err() != nil {
		return fmt.Errorf("adding %s: %w", a.cfg.Spec.Address, resources.ErrNoLease)
	}
	return nil
}

// Stop releases the VIP. If it returns nil, the VIP is either gone or remains only for draining connections.
func (a *Address) Stop(_ context.Context, epoch uint64) error {
	defer a.eligibility.setReleased()
	if a.isDraining() {
		return nil
	}
	if a.cfg.Drain == nil {
		return a.removeThrottled()
	}
	a.lifetimeMu.Lock()
	drains := a.cfg.Drain.HandOver(epoch)
	a.lifetimeMu.Unlock()
	if !drains {
		return a.removeThrottled()
	}
	a.stopAnnouncing()
	return nil
}

func (a *Address) isDraining() bool { return a.cfg.Drain != nil && a.cfg.Drain.IsDraining() }

// Kill removes the VIP, even if connections are still draining.
func (a *Address) Kill(context.Context) error { return a.removeThrottled() }

// removeThrottled removes the VIP while holding a slot of the Limiter, and retries a reset that times out. The reconcile
// loop calls remove instead, because waiting would delay the renewal of the other VIPs.
func (a *Address) removeThrottled() error {
	a.cfg.Limiter.acquire(context.Background())
	defer a.cfg.Limiter.release()
	if a.cfg.Limiter.isFull() { // Retries would delay the VIPs that wait for a slot.
		return a.remove()
	}
	return a.resetAndRemove(maxResetAttempts)
}

func (a *Address) remove() error { return a.resetAndRemove(1) }

// stopAnnouncing stops the announcements and records that this process released the VIP.
func (a *Address) stopAnnouncing() {
	a.eligibility.setOffline()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.announcer.stop()
	a.removed = true
}

// startAnnouncing starts a new series of announcements. The returned context is canceled when the VIP is
// released or another series starts.
func (a *Address) startAnnouncing() context.Context {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.removed = false
	return a.announcer.start()
}

// resetAndRemove closes the filter, resets the open connections and deletes the VIP from the kernel, in that order.
func (a *Address) resetAndRemove(resetAttempts int) error {
	a.stopAnnouncing()
	if a.cfg.Drain != nil {
		a.cfg.Drain.End()
	}
	a.cfg.Filter.Shut(a.cfg.Spec.Address.Addr())
	a.cfg.Filter.ResetConnections(a.cfg.Spec.Address.Addr(), resetAttempts)
	err := a.cfg.VIPs.Remove(a.cfg.Spec)
	if err == nil {
		a.cfg.Filter.ClearOutlivesLease(a.cfg.Spec.Address.Addr())
	}
	return err
}

// Close stops the driver's goroutines and waits for them. It leaves the VIP in the kernel.
func (a *Address) Close() error {
	a.announcer.stop()
	a.eligibility.clearHolder()
	if a.cfg.Drain != nil {
		a.cfg.Drain.Close()
	}
	a.announcer.tasks.Wait()
	a.eligibility.tasks.Wait()
	return nil
}

// WarnIfRemovedExternally logs a warning when an online VIP has disappeared although this node may hold it
// and did not remove it. Removal after the lease has expired is expected, and not logged. Only the reconcile
// loop may call it.
func (a *Address) WarnIfRemovedExternally(state cluster.ResourceState, owned bool, leaseExpiry time.Time) {
	held := owned && leaseExpiry.After(a.cfg.Clock())
	a.mu.Lock()
	gone := a.online && held && state == cluster.StateOffline && !a.removed
	a.online = held && state == cluster.StateOnline
	a.mu.Unlock()
	if gone && !a.orphaned.Load() {
		a.cfg.Log.Warn("virtual IP was removed by another process; restoring it", "vip", a.cfg.Spec.Address)
	}
}
