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
	// synRelayTimeout bounds how long packets that open a connection are sent to the new owner repeatedly.
	synRelayTimeout = 2 * time.Second
	// synRelayGracePeriod is how long that goes on after the group was given to the new owner.
	synRelayGracePeriod = 300 * time.Millisecond
)

// DrainerConfig of Connections. All of it is required.
type DrainerConfig struct {
	Spec      vip.Spec
	VIPs      *vip.Manager
	Filter    *Filter
	Forwarder *conns.Forwarder
	Conns     *conns.Table
	Node      string // this one
	Clock     clock.Clock
	Log       *slog.Logger
	Wake      func() // has the act loop report changes

	// Plan is the state of the group with the plan for its connections; known is false while this node's copy of it may
	// be old.
	Plan func() (gs cluster.GroupState, known bool)
}

// Drainer are the connections of one floating address that a planned move leaves on two nodes.
type Drainer struct {
	DrainerConfig
	tasks sync.WaitGroup

	mu         sync.Mutex
	active     *activeDrain         // in progress; nil: none
	lastReport *cluster.DrainReport // of the drain that ended last, until the next one
}

// NewDrainer adopts what the previous process began.
func NewDrainer(c DrainerConfig) *Drainer {
	out := &Drainer{DrainerConfig: c}
	out.adopt()
	return out
}

// parsePeers reads from a plan how two nodes reach each other.
func (c *Drainer) parsePeers(d *cluster.Drain) (from, to vip.Peer, err error) {
	from, err = vip.ParsePeer(d.Links[d.Node][c.Spec.Resource])
	if err == nil {
		to, err = vip.ParsePeer(d.Links[d.To][c.Spec.Resource])
	}
	return from, to, err
}

// HandOver lets connections finish here if that is the plan. False: the address must be removed.
func (c *Drainer) HandOver(epoch uint64) bool {
	gs, _ := c.Plan()
	plan := OutgoingDrainPlan(gs, c.Node, epoch)
	if plan == nil {
		return false
	}
	c.stopPolling() // of the move that brought the address here
	err := c.startDraining(plan)
	if err == nil {
		return true
	}
	c.Log.Error("connections cannot finish here", "vip", c.Spec.Address, "err", err)
	c.stopForwarding()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastReport = &cluster.DrainReport{Epoch: epoch, Done: true, Failure: err.Error()}
	return false
}

// startDraining closes the gate for everything but open connections, which may go on until the plan's time has expired. The
// address stays on this node but answers no question for it: it is no longer held.
func (c *Drainer) startDraining(plan *cluster.Drain) error {
	addr := c.Spec.Address.Addr()
	from, to, err := c.parsePeers(plan)
	if err != nil {
		return err
	}
	d := NewOutgoingDrain(plan, c.Clock())
	d.Report.Until = time.Now().Add(plan.Timeout)
	// Before the gate closes: with the lifetime of its lease the address would be removed while its connections are
	// open.
	c.Filter.MarkOutlivesLease(addr)
	//safeguard:drain-short-life
	if err := c.VIPs.RenewBy([]vip.Spec{c.Spec}, d.Until.Add(DrainGracePeriod)); err != nil {
		return err
	}
	if err := c.Forwarder.Ready(); err != nil {
		return err
	}
	held, err := c.Forwarder.RelaySYNs(c.Spec, to)
	if err != nil {
		c.Log.Warn("new connections that come before the new owner is ready take a second longer",
			"vip", c.Spec.Address, "err", err)
		held = func(context.Context, []conns.Conn) error { return nil }
	}
	err = c.Filter.ShutForDrain(addr, func() error { return c.Forwarder.DrainTo(addr, from, to, plan.Timeout+DrainGracePeriod) })
	if err != nil {
		return errors.Join(err, held(canceledContext(), nil))
	}
	//safeguard:drain-flushed
	c.mute(plan.Timeout + DrainGracePeriod)
	conns, err := c.Conns.Connections(addr)
	if err != nil {
		c.Log.Warn("counting connections", "err", err)
		held(canceledContext(), nil) // this node's own packets must not be sent on
	} else {
		c.relaySYNs(held, conns)
	}
	d.RecordFilterClosed(len(conns), c.Clock())
	c.Log.Info("open connections may finish here", "vip", c.Spec.Address, "connections", len(conns), "for", plan.Timeout)
	c.startPolling(d)
	return nil
}

// mute keeps the address silent between a flush of the packet rules and the look that notices it (S1).
func (c *Drainer) mute(d time.Duration) {
	if err := c.Forwarder.Mute(c.Spec.Address.Addr(), conns.MuteDraining, d); err != nil {
		c.Log.Warn("do not flush the packet rules while connections finish", "vip", c.Spec.Address, "err", err)
	}
}

// canceledContext is an expired context.
func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// relaySYNs keeps packets that open a connection from being lost between the two gates.
func (c *Drainer) relaySYNs(run func(context.Context, []conns.Conn) error, own []conns.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), synRelayTimeout)
	c.tasks.Go(func() {
		defer cancel()
		c.tasks.Go(func() { // not after the new owner has the group and had time to open its gate
			for clock.Sleep(ctx, synRelayGracePeriod/10) {
				if gs, _ := c.Plan(); gs.Phase == cluster.PhaseOwned {
					time.AfterFunc(synRelayGracePeriod, cancel)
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
func (c *Drainer) TakeOver() {
	addr := c.Spec.Address.Addr()
	//safeguard:mute-stays
	defer c.Forwarder.Unmute(addr, conns.MuteDraining) // also of a drain that nobody has adopted
	gs, _ := c.Plan()
	plan := IncomingDrainPlan(gs, c.Node)
	//safeguard:drain-left-behind
	if plan == nil && c.current() == nil && !c.isKernelForwarding() {
		return
	}
	//safeguard:drain-beside-drain 2 lines
	c.stopPolling()
	if plan == nil { // this node's own connections, of an earlier move, need no forwarding any more
		c.stopForwarding()
		return
	}
	from, _, err := c.parsePeers(plan)
	if err == nil {
		err = c.Forwarder.TakeFrom(addr, from, plan.Timeout+DrainGracePeriod)
	}
	if err != nil {
		c.Log.Error("connections cannot finish on the old owner", "vip", c.Spec.Address, "err", err)
		c.stopForwarding() // else new ones would go where this node gave the address before
		return
	}
	c.startPolling(NewIncomingDrain(plan, c.Clock()))
}

// isKernelForwarding reports whether the kernel forwards connections of the address. The end of a drain may have failed.
func (c *Drainer) isKernelForwarding() bool {
	all, _ := c.Forwarder.Drains() // a kernel that cannot be asked cannot be told either
	return slices.ContainsFunc(all, func(k conns.Drain) bool { return k.Address == c.Spec.Address.Addr() })
}

// adopt continues what the previous process began.
func (c *Drainer) adopt() {
	all, err := c.Forwarder.Drains()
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
		d := AdoptDrain(giving, open, k.Remaining, c.Clock())
		if giving {
			d.Report.Until = time.Now().Add(k.Remaining - DrainGracePeriod)
		}
		c.startPolling(d)
	}
}

// current is the drain in progress; nil: none.
func (c *Drainer) current() *activeDrain {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active
}

// IsDraining reports that the address is here only for connections that finish.
func (c *Drainer) IsDraining() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active != nil && c.active.Outgoing
}

// End forgets the connections of an address that is being removed.
func (c *Drainer) End() {
	if c.current() == nil {
		return
	}
	c.stopPolling()
	c.stopForwarding()
}

// Cut resets the connections that finish here. An agent that stops for good takes the address with it, and they would
// hang.
func (c *Drainer) Cut() {
	d := c.current()
	if d == nil || !c.IsDraining() {
		return
	}
	if c.stopPolling(); c.Report() != nil { // it has just ended on its own
		return
	}
	conns, err := c.Conns.Connections(c.Spec.Address.Addr())
	if err != nil {
		c.Log.Warn("counting connections", "err", err)
	}
	c.resetAndRemove(d, conns)
}

func (c *Drainer) stopForwarding() {
	if err := c.Forwarder.EndDrain(c.Spec.Address.Addr()); err != nil {
		c.Log.Warn("ending the forwarding of connections", "vip", c.Spec.Address, "err", err)
	}
}

// Close ends this process's part. The kernel goes on forwarding: the next Connections adopt that.
func (c *Drainer) Close() {
	c.mu.Lock()
	if c.active != nil {
		c.active.stop()
	}
	c.mu.Unlock()
	c.tasks.Wait()
}
