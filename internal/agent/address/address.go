// Package address drives a floating address as a resource of this node: it adds the address under a lease, announces
// it on the network and removes it. It decides nothing: its callers say when to add and remove it. The optional
// packages drain and tickle handle the clients when an address moves.
package address

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/resources"
	"hacluster/vip"
	"hacluster/vip/filter"
)

// maxStartAttempts bounds how often a start waits for another lease because too little was left of the one before.
const maxStartAttempts = 20

// removalTolerance is how much later than the supervisor the agent may begin to remove an address at the end of a lease, and
// still count as having given it up itself.
const removalTolerance = 250 * time.Millisecond

// Config of an Address. Everything is required unless its comment has a "nil".
type Config struct {
	Spec    vip.Spec
	VIPs    *vip.Manager
	ARP     *vip.Announcer
	Filter  *Filter
	Lease   Leases
	Clock   clock.Clock
	Log     *slog.Logger
	Wake    func()             // has the address checked: something about it has changed
	Record  func(cluster.Step) // writes to the cluster's history
	Limiter Limiter            // of all addresses of the node; nil: none
	AddRate *rate.Limiter      // shared by all addresses of the node; nil: unlimited
	// CarrierDelay returns how long an address stays online after its interface has lost the carrier; nil: not at all.
	CarrierDelay func() time.Duration

	PossibleOwner bool   // this node may own its group
	IsNodeAddress bool   // members reach this node by it
	AddedAtEpoch  uint64 // epoch of the group when this node first knew of the address

	Drain  Drain  // nil: open connections end with the address here
	Tickle Tickle // nil: clients of a lost owner wait for their own timeouts
}

// Leases reports until when an address may stay. All three are required.
type Leases struct {
	// Expiry is the end of the lease in force for a group.
	Expiry func(group string) (time.Time, bool)
	// Renew asks for a new lease and waits for it.
	Renew func(ctx context.Context, group string) (time.Time, error)
	// WasHeldByLastOwner reports whether the last owner of a group had the addresses just before, and no longer holds them.
	WasHeldByLastOwner func(group string) bool
}

// Drain lets open connections finish on the node that releases the address.
type Drain interface {
	// TakeOver comes before this node answers for the address.
	TakeOver()
	// HandOver closes the gate for all but open connections. False: the address must be removed.
	HandOver(epoch uint64) bool
	// IsDraining reports that the address is here only for connections that finish.
	IsDraining() bool
	// End forgets the connections of an address that is being removed.
	End()
	// Close ends this process's work on them. The kernel's part goes on: the next Drain adopts it.
	Close()
}

// Tickle makes clients of a lost owner notice the loss.
type Tickle interface {
	// Prepare finds the clients of an epoch. Send may take long, and ends with ctx; nil: there is nothing to send.
	Prepare(ctx context.Context, epoch uint64) (clients int, send func())
}

// Address is one floating address. It is the only driver that must hold a lease at every moment: the address is added
// with the remaining lifetime, and the kernel removes it automatically when nobody renews it.
type Address struct {
	Config
	eligibility *eligibility
	announcer   *announcer

	foreign atomic.Pointer[vip.Held] // at the last check: settings of it on this node that were made by hand; nil: none
	peer    atomic.Pointer[string]   // how others reach this node on that link; empty: it cannot forward connections
	// at the last check it was on this node behind a closed gate: it serves nobody, and must go
	orphaned atomic.Bool
	// held while a renewal is on its way: it would replace the longer lifetime that a drain sets meanwhile
	lifetimeMu sync.Mutex

	mu             sync.Mutex
	online         bool      // at the last check of the act loop
	removed        bool      // by this process, since the last start
	removalStarted time.Time // wall clock: when its removal began; zero: not since the last start
	lastStart      startRecord
}

// startRecord are the times of the newest start, by this node's clock. Zero: not reached.
type startRecord struct {
	epoch     uint64
	opened    time.Time // added and reachable
	announced time.Time // for the first time
	tickled   int       // clients of the previous owner
}

// New makes an address. It does nothing before Start.
func New(c Config) *Address {
	a := &Address{Config: c}
	a.eligibility, a.announcer = &eligibility{Config: &a.Config}, &announcer{Config: &a.Config, conflictFound: make(chan struct{}, 1),
		restart: make(chan struct{}, 1)}
	return a
}

// Start adds the address and announces it. It waits for a lease that is long enough for the kernel's whole seconds.
func (a *Address) Start(ctx context.Context, epoch uint64) error {
	first := a.recordStartEpoch(epoch)
	a.eligibility.setFailed(false)
	if err := a.eligibility.waitForInterface(ctx); err != nil {
		return err
	}
	//safeguard:conflict-not-probed
	if a.eligibility.needsConflictProbe(epoch, first) {
		if err := a.eligibility.probeForConflict(ctx); err != nil {
			return err
		}
	}
	for try := 1; ; try++ {
		if a.Drain != nil {
			a.Drain.TakeOver()
		}
		err := a.acquire(ctx)
		if err == nil {
			break
		}
		// Late: this process was held up and the lease has expired, or nearly. With another one it may be quick enough.
		if err = errors.Join(err, a.remove()); try == maxStartAttempts || ctx.Err() != nil ||
			!errors.Is(err, vip.ErrLate) && !errors.Is(err, vip.ErrLifetime) && !errors.Is(err, filter.ErrLate) {
			return err
		}
		if _, err := a.Lease.Renew(ctx, a.Spec.Group); err != nil {
			return fmt.Errorf("waiting for a lease: %w", err)
		}
	}
	opened := a.Clock()
	a.eligibility.setOnline(opened)
	if err := a.ARP.Announce(a.Spec); err != nil {
		a.Log.Warn("announcing address", "vip", a.Spec.Address, "err", err)
	}
	announced := a.Clock()
	if send := a.prepareTickles(a.startAnnouncing(), epoch); send != nil {
		a.announcer.tasks.Go(send)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lastStart.opened, a.lastStart.announced = opened, announced
	return nil
}

// recordStartEpoch notes the epoch of a start, and reports whether it is the first one in it.
func (a *Address) recordStartEpoch(epoch uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := a.lastStart.epoch != epoch
	if first {
		a.lastStart.epoch, a.lastStart.tickled = epoch, 0
	}
	return first
}

// StartTimes returns when the newest start had the address reachable and announced, by this node's clock, and how many
// clients of a lost owner it tickled.
func (a *Address) StartTimes() (epoch uint64, opened, announced time.Time, tickled int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lastStart.epoch, a.lastStart.opened, a.lastStart.announced, a.lastStart.tickled
}

// prepareTickles returns what sends to the clients of a lost owner; nil: there is nothing to send.
func (a *Address) prepareTickles(ctx context.Context, epoch uint64) (send func()) {
	if a.Tickle == nil {
		return nil
	}
	clients, send := a.Tickle.Prepare(ctx, epoch)
	if clients > 0 {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.lastStart.tickled = clients
	}
	return send
}

// leaseGrant holds the times by which an address is added.
type leaseGrant struct {
	filtered    bool
	expiry      time.Time // end of the lease
	lifetimeEnd time.Time // base of its lifetime in the kernel
}

// waitForLease guards the address and waits for a lease that is long enough to add it. Without an error the caller has a turn
// of the Limiter.
func (c *Config) waitForLease(ctx context.Context) (r leaseGrant, err error) {
	if c.AddRate != nil {
		if err := c.AddRate.Wait(ctx); err != nil {
			return r, fmt.Errorf("waiting for other addresses: %w", err)
		}
	}
	var ok bool
	for {
		if err := c.Limiter.acquire(ctx); err != nil {
			return r, fmt.Errorf("waiting for other addresses: %w", err)
		}
		if until, now := c.Lease.Expiry(c.Spec.Group); now || !ok { // it may have been renewed meanwhile
			r.expiry, ok = until, now
		}
		if r.filtered, err = c.Filter.Guard(c.Spec.Address.Addr()); err != nil {
			c.Limiter.release()
			return r, err
		}
		r.lifetimeEnd, _ = c.Filter.LifetimeEnd(r.expiry, c.Spec.Address.Addr())
		now := c.Clock()
		if ok && now.Before(r.expiry) && lease.KernelLifetime(now, r.lifetimeEnd) > 0 {
			return r, nil
		}
		c.Limiter.release()
		if r.expiry, err = c.Lease.Renew(ctx, c.Spec.Group); err != nil {
			return r, fmt.Errorf("waiting for a lease: %w", err)
		}
		ok = true
	}
}

// acquire adds the address behind its gate and opens the gate. After an error the address must be removed.
func (a *Address) acquire(ctx context.Context) error {
	r, err := a.waitForLease(ctx)
	if err != nil {
		return err
	}
	defer a.Limiter.release()
	if err := a.VIPs.AddBy(a.Spec, r.lifetimeEnd); err != nil {
		return err
	}
	if r.filtered {
		if err := a.Filter.Open(a.Spec.Address.Addr(), r.expiry); err != nil {
			return err
		}
	}
	// The clock was read before the address was added; the time since then must not count as a lease.
	//safeguard:add-after-lease
	if _, ok := a.Lease.Expiry(a.Spec.Group); !ok || !a.Clock().Before(r.expiry) || ctx.Err() != nil {
		return fmt.Errorf("adding %s: %w", a.Spec.Address, resources.ErrNoLease)
	}
	return nil
}

// Stop removes the address. nil means that the OS no longer has it, or has it only for open connections.
func (a *Address) Stop(_ context.Context, epoch uint64) error {
	defer a.eligibility.setReleased()
	//safeguard:drain-stopped-again 2 lines
	if a.isDraining() {
		return nil
	}
	if a.Drain == nil {
		return a.removeThrottled()
	}
	a.lifetimeMu.Lock()
	drains := a.Drain.HandOver(epoch)
	a.lifetimeMu.Unlock()
	if !drains {
		return a.removeThrottled()
	}
	a.stopAnnouncing()
	return nil
}

// isDraining reports that the address is here only for connections that finish.
func (a *Address) isDraining() bool { return a.Drain != nil && a.Drain.IsDraining() }

// Kill removes the address, also from under its open connections.
func (a *Address) Kill(context.Context) error { return a.removeThrottled() }

// removeThrottled is remove for the address's own goroutines. The act loop does not wait for a turn, because others wait
// for its renewals.
func (a *Address) removeThrottled() error {
	a.mu.Lock()
	if a.removalStarted.IsZero() {
		a.removalStarted = time.Now()
	}
	a.mu.Unlock()
	a.Limiter.acquire(context.Background())
	defer a.Limiter.release()
	return a.remove()
}

// stopAnnouncing ends the announcements.
func (a *Address) stopAnnouncing() {
	a.eligibility.setOffline()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.announcer.stop()
	a.removed = true
}

// startAnnouncing announces the address from now on. The context ends when the address is released, or announced anew.
func (a *Address) startAnnouncing() context.Context {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.removed, a.removalStarted = false, time.Time{}
	return a.announcer.start()
}

func (a *Address) remove() error {
	a.stopAnnouncing()
	if a.Drain != nil {
		a.Drain.End()
	}
	a.Filter.Shut(a.Spec.Address.Addr())
	//safeguard:move-unreset
	a.Filter.ResetConnections(a.Spec.Address.Addr())
	err := a.VIPs.Remove(a.Spec)
	if err == nil {
		a.Filter.ClearOutlivesLease(a.Spec.Address.Addr())
	}
	return err
}

// Close ends the background work of an address that this object no longer drives. The address stays.
func (a *Address) Close() error {
	a.announcer.stop()
	a.eligibility.clearHolder()
	if a.Drain != nil {
		a.Drain.Close()
	}
	a.announcer.tasks.Wait()
	a.eligibility.tasks.Wait()
	return nil
}

// WarnIfRemovedExternally reports, once, who removed the address if it was not this process: it was online and is not, while this node may
// hold it. At the end of the lease it is the supervisor. Only the act loop calls it.
func (a *Address) WarnIfRemovedExternally(state cluster.ResourceState, owned bool, leased time.Time) {
	held := owned && leased.After(a.Clock())
	a.mu.Lock()
	gone := a.online && held && state == cluster.StateOffline && !a.removed
	a.online = held && state == cluster.StateOnline
	a.mu.Unlock()
	if gone && !a.orphaned.Load() {
		a.Log.Warn("a floating address was removed behind our back; putting it back", "vip", a.Spec.Address,
			"usually", vip.DescribeRemovers(os.DirFS("/"), a.Spec.Interface))
	}
}

// WasRemovedByAgent reports whether this agent removed the address itself when the supervisor did.
func (a *Address) WasRemovedByAgent(addr netip.Addr, at time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Spec.Address.Addr() == addr && !a.removalStarted.IsZero() && !a.removalStarted.After(at.Add(removalTolerance))
}
