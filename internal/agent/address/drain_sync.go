package address

import (
	"context"
	"errors"

	"hacluster/internal/clock"
	"hacluster/vip/conns"
)

// maxResetAttempts is how often connections are reset on a machine that is too busy to reset all of them within the bound.
const maxResetAttempts = 10

// activeDrain is this node's part in a drain: the connections of an address are on two nodes. Its steps are in
// internal/agent/address/DESIGN.md.
type activeDrain struct {
	DrainState
	stop context.CancelFunc
	done chan struct{}
}

// startPolling runs sync on a drain until it is complete.
func (c *Drainer) startPolling(part DrainState) {
	ctx, cancel := context.WithCancel(context.Background())
	d := &activeDrain{DrainState: part, stop: cancel, done: make(chan struct{})}
	c.mu.Lock()
	c.active, c.lastReport = d, nil
	c.mu.Unlock()
	c.tasks.Go(func() {
		defer close(d.done)
		for clock.Sleep(ctx, DrainPollInterval) {
			if c.poll(d) {
				return
			}
		}
	})
	c.Wake()
}

// stopPolling stops this process's part; the kernel's part goes on.
func (c *Drainer) stopPolling() {
	if d := c.current(); d != nil {
		d.stop()
		<-d.done
		c.mu.Lock()
		c.active = nil
		c.mu.Unlock()
	}
}

// poll checks once the connections that are on two nodes; true when this node's part has ended.
func (c *Drainer) poll(d *activeDrain) bool {
	addr, open := c.Spec.Address.Addr(), []conns.Conn(nil)
	seen := DrainInput{Node: c.Node}
	seen.IsGuarded = func() bool { return c.Filter.IsGuarded(addr) }
	seen.Count = func() (n int, err error) {
		open, err = c.Conns.Connections(addr)
		return len(open), err
	}
	seen.Group, seen.CaughtUp = c.Plan()
	part := d.DrainState
	next := part.Step(seen, c.Clock())
	c.mu.Lock()
	d.DrainState = part
	c.mu.Unlock()
	switch next {
	case DrainWait:
		return false
	case DrainUpdateReport:
		c.Wake()
		return false
	case DrainCut:
		c.resetAndRemove(d, open)
	case DrainStopForwarding:
		c.stopForwarding()
	}
	return true
}

// retryReset repeats a late reset, as often as tries, and only while the gate stands. Without the gate this node answers
// for the address beside its owner (S1), so the address must go at once.
func retryReset(late, stands func() bool, tries int) {
	//safeguard:drain-reset-without-gate
	for try := 1; late() && try < tries && stands(); try++ {
	}
}

// resetAndRemove ends the drain: it resets the connections that are still open and removes the address.
func (c *Drainer) resetAndRemove(d *activeDrain, conns []conns.Conn) {
	addr := c.Spec.Address.Addr()
	//safeguard:drain-uncut 2 lines
	if len(conns) > 0 {
		retryReset(func() bool { return c.Filter.ResetConnections(addr) }, func() bool { return c.Filter.IsGuarded(addr) }, maxResetAttempts)
	}
	err := c.VIPs.Remove(c.Spec) // while it is still muted
	if err == nil {
		c.Filter.ClearOutlivesLease(addr)
	}
	if err = errors.Join(err, c.Forwarder.EndDrain(addr)); err != nil {
		c.Log.Error("ending a drain", "vip", c.Spec.Address, "err", err)
	}
	last := d.FinalReport(len(conns))
	c.mu.Lock()
	c.lastReport, c.active = &last, nil
	c.mu.Unlock()
	c.Log.Info("connections of the planned move have ended", "vip", c.Spec.Address, "finished", last.Total-last.Cut,
		"cut", last.Cut)
	c.Wake()
}
