// This file lets open TCP connections finish on the node that releases a floating address, while the new owner
// forwards their packets. See "Open connections after a planned move" in internal/agent/address/DESIGN.md.

package address

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/vip"
	"hacluster/vip/conns"
)

const (
	// holdFor bounds how long packets that open a connection are sent to the new owner repeatedly.
	holdFor = 2 * time.Second
	// holdOn is how long that goes on after the group was given to the new owner.
	holdOn = 300 * time.Millisecond
)

// ConfigOfDrain of Connections. All of it is required.
type ConfigOfDrain struct {
	Spec     vip.Spec
	VIPs     *vip.Manager
	Gate     *KeeperOfGate
	Forwards *conns.Forwarder
	Conns    *conns.Table
	Node     string // this one
	Clock    clock.Clock
	Log      *slog.Logger
	Wake     func() // has the act loop report changes

	// Plan is the state of the group with the plan for its connections; known is false while this node's copy of it may
	// be old.
	Plan func() (gs cluster.GroupState, known bool)
}

// Connections are the connections of one floating address that a planned move leaves on two nodes.
type Connections struct {
	ConfigOfDrain
	tasks sync.WaitGroup

	mu    sync.Mutex
	drain *draining            // in progress; nil: none
	last  *cluster.DrainReport // of the drain that ended last, until the next one
}

// NewOfDrain adopts what the previous process began.
func NewOfDrain(c ConfigOfDrain) *Connections {
	out := &Connections{ConfigOfDrain: c}
	out.adopt()
	return out
}

// peers reads from a plan how two nodes reach each other.
func (c *Connections) peers(d *cluster.Drain) (from, to vip.Peer, err error) {
	from, err = vip.ParsePeer(d.Links[d.Node][c.Spec.Resource])
	if err == nil {
		to, err = vip.ParsePeer(d.Links[d.To][c.Spec.Resource])
	}
	return from, to, err
}

// GiveAway lets connections finish here if that is the plan. False: the address must be removed.
func (c *Connections) GiveAway(epoch uint64) bool {
	gs, _ := c.Plan()
	plan := Given(gs, c.Node, epoch)
	if plan == nil {
		return false
	}
	c.end() // of the move that brought the address here
	err := c.giveAway(plan)
	if err == nil {
		return true
	}
	c.Log.Error("connections cannot finish here", "vip", c.Spec.Address, "err", err)
	c.forwardNoMore()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = &cluster.DrainReport{Epoch: epoch, Done: true, Failure: err.Error()}
	return false
}

// giveAway closes the gate for everything but open connections, which may go on until the plan's time has expired. The
// address stays on this node but answers no question for it: it is no longer held.
func (c *Connections) giveAway(plan *cluster.Drain) error {
	addr := c.Spec.Address.Addr()
	from, to, err := c.peers(plan)
	if err != nil {
		return err
	}
	d := Give(plan, c.Clock())
	d.Report.Until = time.Now().Add(plan.Timeout)
	// Before the gate closes: with the lifetime of its lease the address would be removed while its connections are
	// open.
	c.Gate.Lasting(addr)
	//safeguard:drain-short-life
	if err := c.VIPs.RenewBy([]vip.Spec{c.Spec}, d.Until.Add(Overtime)); err != nil {
		return err
	}
	if err := c.Forwards.Ready(); err != nil {
		return err
	}
	held, err := c.Forwards.RelaySYNs(c.Spec, to)
	if err != nil {
		c.Log.Warn("new connections that come before the new owner is ready take a second longer",
			"vip", c.Spec.Address, "err", err)
		held = func(context.Context, []conns.Conn) error { return nil }
	}
	err = c.Gate.GiveAway(addr, func() error { return c.Forwards.DrainTo(addr, from, to, plan.Timeout+Overtime) })
	if err != nil {
		return errors.Join(err, held(ended(), nil))
	}
	//safeguard:drain-flushed
	c.mute(plan.Timeout + Overtime)
	conns, err := c.Conns.Connections(addr)
	if err != nil {
		c.Log.Warn("counting connections", "err", err)
		held(ended(), nil) // this node's own packets must not be sent on
	} else {
		c.hold(held, conns)
	}
	d.Closed(len(conns), c.Clock())
	c.Log.Info("open connections may finish here", "vip", c.Spec.Address, "connections", len(conns), "for", plan.Timeout)
	c.begin(d)
	return nil
}

// mute keeps the address silent between a flush of the packet rules and the look that notices it (S1).
func (c *Connections) mute(d time.Duration) {
	if err := c.Forwards.Mute(c.Spec.Address.Addr(), conns.MuteDraining, d); err != nil {
		c.Log.Warn("do not flush the packet rules while connections finish", "vip", c.Spec.Address, "err", err)
	}
}

// ended is an expired context.
func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// hold keeps packets that open a connection from being lost between the two gates.
func (c *Connections) hold(run func(context.Context, []conns.Conn) error, own []conns.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), holdFor)
	c.tasks.Go(func() {
		defer cancel()
		c.tasks.Go(func() { // not after the new owner has the group and had time to open its gate
			for clock.Sleep(ctx, holdOn/10) {
				if gs, _ := c.Plan(); gs.Phase == cluster.PhaseOwned {
					time.AfterFunc(holdOn, cancel)
					return
				}
			}
		})
		if err := run(ctx, own); err != nil {
			c.Log.Warn("sending new connections to the new owner", "vip", c.Spec.Address, "err", err)
		}
	})
}

// TakeOver makes this node forward the packets of the old owner's connections, before it answers for the address. An
// error costs those connections, not the move.
func (c *Connections) TakeOver() {
	addr := c.Spec.Address.Addr()
	//safeguard:mute-stays
	defer c.Forwards.Unmute(addr, conns.MuteDraining) // also of a drain that nobody has adopted
	gs, _ := c.Plan()
	plan := Taken(gs, c.Node)
	//safeguard:drain-left-behind
	if plan == nil && c.drained() == nil && !c.forwards() {
		return
	}
	//safeguard:drain-beside-drain 2 lines
	c.end()
	if plan == nil { // this node's own connections, of an earlier move, need no forwarding any more
		c.forwardNoMore()
		return
	}
	from, _, err := c.peers(plan)
	if err == nil {
		err = c.Forwards.TakeFrom(addr, from, plan.Timeout+Overtime)
	}
	if err != nil {
		c.Log.Error("connections cannot finish on the old owner", "vip", c.Spec.Address, "err", err)
		c.forwardNoMore() // else new ones would go where this node gave the address before
		return
	}
	c.begin(Take(plan, c.Clock()))
}

// forwards reports whether the kernel forwards connections of the address. The end of a drain may have failed.
func (c *Connections) forwards() bool {
	all, _ := c.Forwards.Drains() // a kernel that cannot be asked cannot be told either
	return slices.ContainsFunc(all, func(k conns.Drain) bool { return k.Address == c.Spec.Address.Addr() })
}

// adopt continues what the previous process began.
func (c *Connections) adopt() {
	all, err := c.Forwards.Drains()
	if err != nil {
		c.Log.Warn("asking which connections are forwarded", "err", err)
	}
	for _, k := range all {
		//safeguard:drain-unadopted
		if k.Address != c.Spec.Address.Addr() {
			continue
		}
		giving, open := k.NewOwner.IsValid(), 0
		if giving {
			c.mute(k.Remaining)
			conns, _ := c.Conns.Connections(k.Address)
			open = len(conns)
		}
		d := Adopt(giving, open, k.Remaining, c.Clock())
		if giving {
			d.Report.Until = time.Now().Add(k.Remaining - Overtime)
		}
		c.begin(d)
	}
}

// drained is the drain in progress; nil: none.
func (c *Connections) drained() *draining {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.drain
}

// Finishing reports that the address is here only for connections that finish.
func (c *Connections) Finishing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.drain != nil && c.drain.Giving
}

// End forgets the connections of an address that is being removed.
func (c *Connections) End() {
	if c.drained() == nil {
		return
	}
	c.end()
	c.forwardNoMore()
}

// Cut resets the connections that finish here. An agent that stops for good takes the address with it, and they would
// hang.
func (c *Connections) Cut() {
	d := c.drained()
	if d == nil || !c.Finishing() {
		return
	}
	if c.end(); c.Report() != nil { // it has just ended on its own
		return
	}
	conns, err := c.Conns.Connections(c.Spec.Address.Addr())
	if err != nil {
		c.Log.Warn("counting connections", "err", err)
	}
	c.cut(d, conns)
}

func (c *Connections) forwardNoMore() {
	if err := c.Forwards.EndDrain(c.Spec.Address.Addr()); err != nil {
		c.Log.Warn("ending the forwarding of connections", "vip", c.Spec.Address, "err", err)
	}
}

// Close ends this process's part. The kernel goes on forwarding: the next Connections adopt that.
func (c *Connections) Close() {
	c.mu.Lock()
	if c.drain != nil {
		c.drain.stop()
	}
	c.mu.Unlock()
	c.tasks.Wait()
}
