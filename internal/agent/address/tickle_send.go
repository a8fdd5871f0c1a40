package address

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/vip"
	"hacluster/vip/conns"
)

// tickleSchedule are the times at which each client is sent a tickle, from the announcement on. The first ones may come
// before the client has received the announcement. Where the client's hardware address is not known yet the kernel
// queues few packets for it, and asks again after a second (RETRANS_TIMER of RFC 4861 10). A surplus tickle does not
// affect a client that has noticed the loss or has connected again.
var tickleSchedule = []time.Duration{0, 250 * time.Millisecond, 500 * time.Millisecond, time.Second, 1500 * time.Millisecond,
	2 * time.Second, 3 * time.Second}

const (
	tickleSpread    = 200 * time.Millisecond // over which the packets of one time are spread
	tickleBatchSize = 64                     // packets without a pause, and without another check of the lease
)

// errTickleInterrupted: the right to the address ended before the last packet.
var errTickleInterrupted = errors.New("ended before all were sent")

// tickleSender is a tcp.Tickler, or a test.
type tickleSender interface {
	Send(conns []conns.Conn) (sent int, first error)
}

// TicklerConfig of Clients. All of it is required.
type TicklerConfig struct {
	Spec   vip.Spec
	VIPs   *vip.Manager
	Conns  *conns.Table
	Filter *Filter
	Until  func(group string) (time.Time, bool) // the end of the lease in force
	Clock  clock.Clock
	Log    *slog.Logger
	// Lost are the connections that the owner of an earlier epoch has left behind.
	Lost func(s vip.Spec, epoch uint64) []conns.Conn
}

// Tickler are the clients of one address that a lost owner has left behind.
type Tickler struct {
	TicklerConfig

	mu    sync.Mutex
	epoch uint64 // of this node, for which they were tickled
	done  bool   // else it begins again when the address is announced anew
}

// NewTickler has tickled nobody yet.
func NewTickler(c TicklerConfig) *Tickler { return &Tickler{TicklerConfig: c} }

// Prepare finds the clients to tickle, once for each epoch. Send tickles them until ctx ends; nil: there are none.
func (c *Tickler) Prepare(ctx context.Context, epoch uint64) (clients int, send func()) {
	c.mu.Lock()
	if c.epoch != epoch {
		c.epoch, c.done = epoch, false
	}
	done := c.done
	c.mu.Unlock()
	//safeguard:tickle-each-start
	if done {
		return 0, nil
	}
	lost := c.Lost(c.Spec, epoch)
	if len(lost) == 0 {
		c.markDone(epoch)
		return 0, nil
	}
	//safeguard:tickle-own
	lost, err := c.Conns.Unknown(c.Spec.Address.Addr(), lost) // without clients that are connected again
	var from *conns.Tickler
	if err == nil {
		from, err = c.Conns.Tickler(c.Spec.Address.Addr())
	}
	if err != nil {
		c.Log.Warn("clients of the lost owner wait for their own timeouts", "vip", c.Spec.Address, "err", err)
		return 0, nil
	}
	return len(lost), func() {
		defer from.Close()
		begun := time.Now()
		sent, err := c.sendAllRounds(ctx, from, lost)
		//safeguard:tickle-given-up
		if !errors.Is(err, errTickleInterrupted) {
			c.markDone(epoch)
		}
		c.Log.Info(fmt.Sprintf("tickled %d clients of the lost owner", len(lost)), "vip", c.Spec.Address, "packets", sent,
			"took", time.Since(begun))
		if err != nil {
			c.Log.Warn("tickling clients of the lost owner", "vip", c.Spec.Address, "err", err)
		}
	}
}

// markDone notes that an epoch is complete.
func (c *Tickler) markDone(epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.epoch == epoch {
		c.done = true
	}
}

// sendAllRounds sends to all of them, several times. A time that the lease or the gate does not allow is skipped. The error
// is that of the first packet that was not sent, or why the last time was skipped.
func (c *Tickler) sendAllRounds(ctx context.Context, from tickleSender, lost []conns.Conn) (sent int, err error) {
	begun := time.Now()
	var first, ended error
	//safeguard:tickle-once
	for _, after := range tickleSchedule {
		one, err := c.sendRound(ctx, from, lost, begun.Add(after))
		//safeguard:tickle-broken-off
		if sent += one; ctx.Err() != nil {
			return sent, err
		}
		if ended = nil; errors.Is(err, errTickleInterrupted) {
			ended = err
		} else if first == nil {
			first = err
		}
	}
	if ended != nil {
		return sent, ended
	}
	return sent, first
}

// sendRound sends to all of them that have not connected again.
func (c *Tickler) sendRound(ctx context.Context, from tickleSender, lost []conns.Conn, at time.Time) (sent int, first error) {
	if err := c.waitAndCheckLease(ctx, at); err != nil {
		return 0, err
	}
	left, err := c.Conns.Unknown(c.Spec.Address.Addr(), lost)
	if err == nil {
		err = c.checkHeld()
	}
	if err != nil {
		return 0, err
	}
	done := 0
	for some := range slices.Chunk(left, tickleBatchSize) {
		//safeguard:tickle-burst
		if err := c.waitAndCheckLease(ctx, at.Add(tickleSpread*time.Duration(done)/time.Duration(len(left)))); err != nil {
			return sent, err
		}
		one, err := from.Send(some)
		if sent, done = sent+one, done+len(some); first == nil {
			first = err
		}
	}
	return sent, first
}

// waitAndCheckLease waits until the next packets are due and checks whether they may be sent (S1). It checks the lease as an
// announcement does; for each packet the kernel checks that the address is here and its gate is open.
func (c *Tickler) waitAndCheckLease(ctx context.Context, until time.Time) error {
	wait := time.NewTimer(time.Until(until))
	defer wait.Stop()
	select {
	case <-ctx.Done():
	case <-wait.C:
	}
	//safeguard:tickle-on-and-on
	if ctx.Err() != nil {
		return fmt.Errorf("%w: it is given up, or announced anew", errTickleInterrupted)
	}
	//safeguard:tickle-unleased
	if end, ok := c.Until(c.Spec.Group); !ok || !c.Clock().Before(end) {
		return fmt.Errorf("%w: the lease has expired", errTickleInterrupted)
	}
	return nil
}

// checkHeld checks that the address is here and that this node answers for it.
func (c *Tickler) checkHeld() error {
	present, err := c.VIPs.Present(c.Spec)
	if err != nil {
		return err
	}
	passes, err := c.Filter.IsPassing(c.Spec.Address.Addr())
	//safeguard:tickle-unheld
	if err == nil && (!present || !passes) {
		err = fmt.Errorf("%w: the address is here: %v, its gate is open: %v", errTickleInterrupted, present, passes)
	}
	return err
}
