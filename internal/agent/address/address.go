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

// leaseTries bounds how often a start waits for another lease because too little was left of the one before.
const leaseTries = 20

// together is how much later than the supervisor the agent may begin to remove an address at the end of a lease, and
// still count as having given it up itself.
const together = 250 * time.Millisecond

// Config of an Address. Everything is required unless its comment has a "nil".
type Config struct {
	Spec    vip.Spec
	VIPs    *vip.Manager
	ARP     *vip.Announcer
	Gate    *KeeperOfGate
	Lease   Lease
	Clock   clock.Clock
	Log     *slog.Logger
	Wake    func()             // has the address checked: something about it has changed
	Record  func(cluster.Step) // writes to the cluster's history
	Limiter Limiter            // of all addresses of the node; nil: none
	AddRate *rate.Limiter      // shared by all addresses of the node; nil: unlimited
	// CarrierDelay returns how long an address stays online after its interface has lost the carrier; nil: not at all.
	CarrierDelay func() time.Duration

	Possible bool   // this node may own its group
	Own      bool   // members reach this node by it
	Born     uint64 // epoch of the group when this node first knew of the address

	Drain  Drain  // nil: open connections end with the address here
	Tickle Tickle // nil: clients of a lost owner wait for their own timeouts
}

// Lease reports until when an address may stay. All three are required.
type Lease struct {
	// Until is the end of the lease in force for a group.
	Until func(group string) (time.Time, bool)
	// Fresh asks for a new lease and waits for it.
	Fresh func(ctx context.Context, group string) (time.Time, error)
	// Proven reports whether the last owner of a group had the addresses just before, and no longer holds them.
	Proven func(group string) bool
}

// Drain lets open connections finish on the node that releases the address.
type Drain interface {
	// TakeOver comes before this node answers for the address.
	TakeOver()
	// GiveAway closes the gate for all but open connections. False: the address must be removed.
	GiveAway(epoch uint64) bool
	// Finishing reports that the address is here only for connections that finish.
	Finishing() bool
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
	fit   *fitness
	voice *voice

	hand atomic.Pointer[vip.Held] // at the last check: settings of it on this node that were made by hand; nil: none
	peer atomic.Pointer[string]   // how others reach this node on that link; empty: it cannot forward connections
	// at the last check it was on this node behind a closed gate: it serves nobody, and must go
	lingers atomic.Bool
	// held while a renewal is on its way: it would replace the longer lifetime that a drain sets meanwhile
	lifetime sync.Mutex

	mu      sync.Mutex
	online  bool      // at the last check of the act loop
	removed bool      // by this process, since the last start
	gone    time.Time // wall clock: when its removal began; zero: not since the last start
	newest  moments
}

// moments are the times of the newest start, by this node's clock. Zero: not reached.
type moments struct {
	epoch     uint64
	opened    time.Time // added and reachable
	announced time.Time // for the first time
	tickled   int       // clients of the previous owner
}

// New makes an address. It does nothing before Start.
func New(c Config) *Address {
	a := &Address{Config: c}
	a.fit, a.voice = &fitness{Config: &a.Config}, &voice{Config: &a.Config, begun: make(chan struct{}, 1),
		again: make(chan struct{}, 1)}
	return a
}

// Start adds the address and announces it. It waits for a lease that is long enough for the kernel's whole seconds.
func (a *Address) Start(ctx context.Context, epoch uint64) error {
	first := a.startsIn(epoch)
	a.fit.fail(false)
	if err := a.fit.interfaceFor(ctx); err != nil {
		return err
	}
	//safeguard:conflict-not-probed
	if a.fit.asks(epoch, first) {
		if err := a.fit.unclaimed(ctx); err != nil {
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
		if err = errors.Join(err, a.remove()); try == leaseTries || ctx.Err() != nil ||
			!errors.Is(err, vip.ErrLate) && !errors.Is(err, vip.ErrLifetime) && !errors.Is(err, filter.ErrLate) {
			return err
		}
		if _, err := a.Lease.Fresh(ctx, a.Spec.Group); err != nil {
			return fmt.Errorf("waiting for a lease: %w", err)
		}
	}
	opened := a.Clock()
	a.fit.serves(opened)
	if err := a.ARP.Announce(a.Spec); err != nil {
		a.Log.Warn("announcing address", "vip", a.Spec.Address, "err", err)
	}
	announced := a.Clock()
	if send := a.tickle(a.speak(), epoch); send != nil {
		a.voice.tasks.Go(send)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.newest.opened, a.newest.announced = opened, announced
	return nil
}

// startsIn notes the epoch of a start, and reports whether it is the first one in it.
func (a *Address) startsIn(epoch uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := a.newest.epoch != epoch
	if first {
		a.newest.epoch, a.newest.tickled = epoch, 0
	}
	return first
}

// StartTimes returns when the newest start had the address reachable and announced, by this node's clock, and how many
// clients of a lost owner it tickled.
func (a *Address) StartTimes() (epoch uint64, opened, announced time.Time, tickled int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.newest.epoch, a.newest.opened, a.newest.announced, a.newest.tickled
}

// tickle returns what sends to the clients of a lost owner; nil: there is nothing to send.
func (a *Address) tickle(ctx context.Context, epoch uint64) (send func()) {
	if a.Tickle == nil {
		return nil
	}
	clients, send := a.Tickle.Prepare(ctx, epoch)
	if clients > 0 {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.newest.tickled = clients
	}
	return send
}

// right holds the times by which an address is added.
type right struct {
	gated bool
	lease time.Time // end of the lease
	life  time.Time // base of its lifetime in the kernel
}

// right guards the address and waits for a lease that is long enough to add it. Without an error the caller has a turn
// of the Limiter.
func (c *Config) right(ctx context.Context) (r right, err error) {
	if c.AddRate != nil {
		if err := c.AddRate.Wait(ctx); err != nil {
			return r, fmt.Errorf("waiting for other addresses: %w", err)
		}
	}
	var ok bool
	for {
		if err := c.Limiter.take(ctx); err != nil {
			return r, fmt.Errorf("waiting for other addresses: %w", err)
		}
		if until, now := c.Lease.Until(c.Spec.Group); now || !ok { // it may have been renewed meanwhile
			r.lease, ok = until, now
		}
		if r.gated, err = c.Gate.Guard(c.Spec.Address.Addr()); err != nil {
			c.Limiter.give()
			return r, err
		}
		r.life, _ = c.Gate.Deadline(r.lease, c.Spec.Address.Addr())
		now := c.Clock()
		if ok && now.Before(r.lease) && lease.KernelLifetime(now, r.life) > 0 {
			return r, nil
		}
		c.Limiter.give()
		if r.lease, err = c.Lease.Fresh(ctx, c.Spec.Group); err != nil {
			return r, fmt.Errorf("waiting for a lease: %w", err)
		}
		ok = true
	}
}

// acquire adds the address behind its gate and opens the gate. After an error the address must be removed.
func (a *Address) acquire(ctx context.Context) error {
	r, err := a.right(ctx)
	if err != nil {
		return err
	}
	defer a.Limiter.give()
	if err := a.VIPs.AddBy(a.Spec, r.life); err != nil {
		return err
	}
	if r.gated {
		if err := a.Gate.Open(a.Spec.Address.Addr(), r.lease); err != nil {
			return err
		}
	}
	// The clock was read before the address was added; the time since then must not count as a lease.
	//safeguard:add-after-lease
	if _, ok := a.Lease.Until(a.Spec.Group); !ok || !a.Clock().Before(r.lease) || ctx.Err() != nil {
		return fmt.Errorf("adding %s: %w", a.Spec.Address, resources.ErrNoLease)
	}
	return nil
}

// Stop removes the address. nil means that the OS no longer has it, or has it only for open connections.
func (a *Address) Stop(_ context.Context, epoch uint64) error {
	defer a.fit.gives()
	//safeguard:drain-stopped-again 2 lines
	if a.finishing() {
		return nil
	}
	if a.Drain == nil {
		return a.removeInTurn()
	}
	a.lifetime.Lock()
	drains := a.Drain.GiveAway(epoch)
	a.lifetime.Unlock()
	if !drains {
		return a.removeInTurn()
	}
	a.silence()
	return nil
}

// finishing reports that the address is here only for connections that finish.
func (a *Address) finishing() bool { return a.Drain != nil && a.Drain.Finishing() }

// Kill removes the address, also from under its open connections.
func (a *Address) Kill(context.Context) error { return a.removeInTurn() }

// removeInTurn is remove for the address's own goroutines. The act loop does not wait for a turn, because others wait
// for its renewals.
func (a *Address) removeInTurn() error {
	a.mu.Lock()
	if a.gone.IsZero() {
		a.gone = time.Now()
	}
	a.mu.Unlock()
	a.Limiter.take(context.Background())
	defer a.Limiter.give()
	return a.remove()
}

// silence ends the announcements.
func (a *Address) silence() {
	a.fit.setOffline()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.voice.stop()
	a.removed = true
}

// speak announces the address from now on. The context ends when the address is released, or announced anew.
func (a *Address) speak() context.Context {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.removed, a.gone = false, time.Time{}
	return a.voice.start()
}

func (a *Address) remove() error {
	a.silence()
	if a.Drain != nil {
		a.Drain.End()
	}
	a.Gate.Shut(a.Spec.Address.Addr())
	//safeguard:move-unreset
	a.Gate.Reset(a.Spec.Address.Addr())
	err := a.VIPs.Remove(a.Spec)
	if err == nil {
		a.Gate.Strict(a.Spec.Address.Addr())
	}
	return err
}

// Close ends the background work of an address that this object no longer drives. The address stays.
func (a *Address) Close() error {
	a.voice.stop()
	a.fit.forget()
	if a.Drain != nil {
		a.Drain.Close()
	}
	a.voice.tasks.Wait()
	a.fit.tasks.Wait()
	return nil
}

// Miss reports, once, who removed the address if it was not this process: it was online and is not, while this node may
// hold it. At the end of the lease it is the supervisor. Only the act loop calls it.
func (a *Address) Miss(state cluster.ResourceState, owned bool, leased time.Time) {
	held := owned && leased.After(a.Clock())
	a.mu.Lock()
	gone := a.online && held && state == cluster.StateOffline && !a.removed
	a.online = held && state == cluster.StateOnline
	a.mu.Unlock()
	if gone && !a.lingers.Load() {
		a.Log.Warn("a floating address was removed behind our back; putting it back", "vip", a.Spec.Address,
			"usually", vip.DescribeRemovers(os.DirFS("/"), a.Spec.Interface))
	}
}

// GaveUp reports whether this agent removed the address itself when the supervisor did.
func (a *Address) GaveUp(addr netip.Addr, at time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Spec.Address.Addr() == addr && !a.gone.IsZero() && !a.gone.After(at.Add(together))
}
