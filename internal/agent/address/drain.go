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
	// synRelayTimeout limits how long the old owner keeps resending SYN packets to the new owner.
	synRelayTimeout = 2 * time.Second
	// synRelayGracePeriod is how long SYN packets are still resent after the group has its new owner.
	synRelayGracePeriod = 300 * time.Millisecond
)

// DrainerConfig configures a Drainer. All fields are required.
type DrainerConfig struct {
	Spec      vip.Spec
	VIPs      *vip.Manager
	Filter    *Filter
	Forwarder *conns.Forwarder
	Conns     *conns.Table
	Node      string // the name of this node
	Clock     clock.Clock
	Log       *slog.Logger
	Wake      func() // triggers the reconcile loop, which reports the progress
	Plans     DrainPlanSource
}

// DrainPlanSource provides the replicated state that controls a drain.
type DrainPlanSource interface {
	// DrainPlan returns the state of a group, as GroupWithDrainPlan does. caughtUp is false while this node's copy
	// may be stale.
	DrainPlan(group string) (gs cluster.GroupState, caughtUp bool)
}

// Drainer lets the open TCP connections of one VIP finish on the old owner after a switchover, while the new
// owner forwards their packets. It implements both roles. See "Connection draining" in DESIGN.md.
type Drainer struct {
	cfg   DrainerConfig
	tasks sync.WaitGroup

	mu         sync.Mutex
	active     *activeDrain         // nil if no drain is in progress
	lastReport *cluster.DrainReport // the result of the previous drain, until the next one starts
}

// NewDrainer returns a Drainer. If the kernel has a drain that a previous agent process started, the Drainer
// continues it.
func NewDrainer(c DrainerConfig) *Drainer {
	out := &Drainer{cfg: c}
	out.adopt()
	return out
}

// parsePeers returns the addresses of the old and the new owner on the VIP's link.
func (c *Drainer) parsePeers(d *cluster.Drain) (from, to vip.Peer, err error) {
	from, err = vip.ParsePeer(d.Links[d.Node][c.cfg.Spec.Resource])
	if err == nil {
		to, err = vip.ParsePeer(d.Links[d.To][c.cfg.Spec.Resource])
	}
	return from, to, err
}

// HandOver starts draining if the release of this epoch includes a drain. If it returns false, no drain has
// started and the caller must remove the VIP.
func (c *Drainer) HandOver(epoch uint64) bool {
	gs, _ := c.cfg.Plans.DrainPlan(c.cfg.Spec.Group)
	plan := OutgoingDrainPlan(gs, c.cfg.Node, epoch)
	if plan == nil {
		return false
	}
	c.stopPolling() // The drain of the previous switchover may still be running.
	err := c.startDraining(plan)
	if err == nil {
		return true
	}
	c.cfg.Log.Error("connections cannot finish here", "vip", c.cfg.Spec.Address, "err", err)
	c.stopForwarding()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastReport = &cluster.DrainReport{Epoch: epoch, Done: true, Failure: err.Error()}
	return false
}

// startDraining closes the filter to everything except open connections, which may continue until the plan's
// timeout. The VIP stays configured, but this node no longer answers ARP requests or new connections for it.
func (c *Drainer) startDraining(plan *cluster.Drain) error {
	addr := c.cfg.Spec.Address.Addr()
	from, to, err := c.parsePeers(plan)
	if err != nil {
		return err
	}
	d := NewOutgoingDrain(plan, c.cfg.Clock())
	d.Report.Until = time.Now().Add(plan.Timeout)
	// Extend the lifetime before closing the filter. Otherwise the kernel would remove the VIP at the end of
	// the lease, while connections are still open.
	c.cfg.Filter.MarkOutlivesLease(addr)
	if err := c.cfg.VIPs.RenewBy([]vip.Spec{c.cfg.Spec}, d.Until.Add(DrainGracePeriod)); err != nil {
		return err
	}
	if err := c.cfg.Forwarder.Ready(); err != nil {
		return err
	}
	relay, err := c.cfg.Forwarder.RelaySYNs(c.cfg.Spec, to)
	if err != nil {
		c.cfg.Log.Warn("new connections that come before the new owner is ready take a second longer",
			"vip", c.cfg.Spec.Address, "err", err)
		relay = func(context.Context, []conns.Conn) error { return nil }
	}
	err = c.cfg.Filter.ShutForDrain(addr, func() error { return c.cfg.Forwarder.DrainTo(addr, from, to, plan.Timeout+DrainGracePeriod) })
	if err != nil {
		return errors.Join(err, relay(canceledContext(), nil))
	}
	//safeguard:drain-flushed
	c.mute(plan.Timeout + DrainGracePeriod)
	open, err := c.cfg.Conns.Connections(addr)
	if err != nil {
		c.cfg.Log.Warn("counting connections", "err", err)
		relay(canceledContext(), nil) // Without the list, packets of this node's own connections might be relayed.
	} else {
		c.relaySYNs(relay, open)
	}
	d.RecordFilterClosed(len(open), c.cfg.Clock())
	c.cfg.Log.Info("open connections may finish here", "vip", c.cfg.Spec.Address, "connections", len(open), "for", plan.Timeout)
	c.startPolling(d)
	return nil
}

// mute keeps the VIP silent between a flush of the nftables ruleset and the poll that detects the flush (S1).
func (c *Drainer) mute(d time.Duration) {
	if err := c.cfg.Forwarder.Mute(c.cfg.Spec.Address.Addr(), conns.MuteDraining, d); err != nil {
		c.cfg.Log.Warn("do not flush the packet rules while connections finish", "vip", c.cfg.Spec.Address, "err", err)
	}
}

// canceledContext returns a context that makes a SYN relay release its resources without sending anything.
func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// relaySYNs resends to the new owner the SYN packets that arrive while neither node accepts connections.
// Otherwise those clients would wait a second to retransmit. The connections in own are not relayed.
func (c *Drainer) relaySYNs(run func(context.Context, []conns.Conn) error, own []conns.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), synRelayTimeout)
	c.tasks.Go(func() {
		defer cancel()
		c.tasks.Go(func() { // Stop once the new owner has had time to open its filter.
			for clock.Sleep(ctx, synRelayGracePeriod/10) {
				if gs, _ := c.cfg.Plans.DrainPlan(c.cfg.Spec.Group); gs.Phase == cluster.PhaseOwned {
					time.AfterFunc(synRelayGracePeriod, cancel)
					return
				}
			}
		})
		if err := run(ctx, own); err != nil {
			c.cfg.Log.Warn("sending new connections to the new owner", "vip", c.cfg.Spec.Address, "err", err)
		}
	})
}

// TakeOver makes this node forward the packets of the old owner's connections. It must be called before this
// node answers for the VIP. A failure is only logged: it breaks those connections, but not the switchover.
func (c *Drainer) TakeOver() {
	addr := c.cfg.Spec.Address.Addr()
	//safeguard:mute-stays
	defer c.cfg.Forwarder.Unmute(addr, conns.MuteDraining) // A drain that was never adopted may have muted the VIP.
	gs, _ := c.cfg.Plans.DrainPlan(c.cfg.Spec.Group)
	plan := IncomingDrainPlan(gs, c.cfg.Node)
	//safeguard:drain-left-behind
	if plan == nil && c.current() == nil && !c.isKernelForwarding() {
		return
	}
	//safeguard:drain-beside-drain 2 lines
	c.stopPolling()
	if plan == nil { // Connections left from an earlier switchover are local again.
		c.stopForwarding()
		return
	}
	from, _, err := c.parsePeers(plan)
	if err == nil {
		err = c.cfg.Forwarder.TakeFrom(addr, from, plan.Timeout+DrainGracePeriod)
	}
	if err != nil {
		c.cfg.Log.Error("connections cannot finish on the old owner", "vip", c.cfg.Spec.Address, "err", err)
		c.stopForwarding() // Stale rules would send new connections to an earlier owner.
		return
	}
	c.startPolling(NewIncomingDrain(plan, c.cfg.Clock()))
}

// isKernelForwarding reports whether the kernel has drain rules for the VIP. They remain if removing them
// failed.
func (c *Drainer) isKernelForwarding() bool {
	all, _ := c.cfg.Forwarder.Drains() // If the query fails, removing the rules would fail too.
	return slices.ContainsFunc(all, func(rule conns.Drain) bool { return rule.Address == c.cfg.Spec.Address.Addr() })
}

// adopt continues a drain that a previous agent process left in the kernel.
func (c *Drainer) adopt() {
	all, err := c.cfg.Forwarder.Drains()
	if err != nil {
		c.cfg.Log.Warn("asking which connections are forwarded", "err", err)
	}
	for _, rule := range all {
		if rule.Address != c.cfg.Spec.Address.Addr() {
			continue
		}
		outgoing := rule.NewOwner.IsValid()
		count := 0
		if outgoing {
			c.mute(rule.Remaining)
			open, _ := c.cfg.Conns.Connections(rule.Address)
			count = len(open)
		}
		d := AdoptDrain(outgoing, count, rule.Remaining, c.cfg.Clock())
		if outgoing {
			d.Report.Until = time.Now().Add(rule.Remaining - DrainGracePeriod)
		}
		c.startPolling(d)
	}
}

// current returns the drain in progress, or nil.
func (c *Drainer) current() *activeDrain {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active
}

// IsDraining reports whether the VIP remains on this node only so that open connections can finish.
func (c *Drainer) IsDraining() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active != nil && c.active.state.Outgoing
}

// End aborts the current drain, if any, because the VIP is being removed.
func (c *Drainer) End() {
	if c.current() == nil {
		return
	}
	c.stopPolling()
	c.stopForwarding()
}

// Cut resets the connections that are draining on this node and removes the VIP. An agent that stops
// permanently calls it, because the connections would otherwise hang.
func (c *Drainer) Cut() {
	d := c.current()
	if d == nil || !c.IsDraining() {
		return
	}
	c.stopPolling()
	if c.Report() != nil { // The drain has just finished by itself.
		return
	}
	open, err := c.cfg.Conns.Connections(c.cfg.Spec.Address.Addr())
	if err != nil {
		c.cfg.Log.Warn("counting connections", "err", err)
	}
	c.resetAndRemove(d, open)
}

func (c *Drainer) stopForwarding() {
	if err := c.cfg.Forwarder.EndDrain(c.cfg.Spec.Address.Addr()); err != nil {
		c.cfg.Log.Warn("ending the forwarding of connections", "vip", c.cfg.Spec.Address, "err", err)
	}
}

// Close stops the Drainer's goroutines and waits for them. The kernel keeps forwarding, and the next Drainer
// adopts its rules.
func (c *Drainer) Close() {
	c.mu.Lock()
	if c.active != nil {
		c.active.stop()
	}
	c.mu.Unlock()
	c.tasks.Wait()
}
