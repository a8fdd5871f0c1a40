package address

import (
	"context"
	"errors"

	"hacluster/internal/clock"
	"hacluster/vip/conns"
)

// cutTries is how often connections are reset on a machine that is too busy to reset all of them within the bound.
const cutTries = 10

// draining is this node's part in a drain: the connections of an address are on two nodes. Its steps are in
// internal/agent/address/DESIGN.md.
type draining struct {
	DrainOfProgress
	stop  context.CancelFunc
	ended chan struct{}
}

// begin runs sync on a drain until it is complete.
func (c *Connections) begin(part DrainOfProgress) {
	ctx, cancel := context.WithCancel(context.Background())
	d := &draining{DrainOfProgress: part, stop: cancel, ended: make(chan struct{})}
	c.mu.Lock()
	c.drain, c.last = d, nil
	c.mu.Unlock()
	c.tasks.Go(func() {
		defer close(d.ended)
		for clock.Sleep(ctx, Every) {
			if c.sync(d) {
				return
			}
		}
	})
	c.Wake()
}

// end stops this process's part; the kernel's part goes on.
func (c *Connections) end() {
	if d := c.drained(); d != nil {
		d.stop()
		<-d.ended
		c.mu.Lock()
		c.drain = nil
		c.mu.Unlock()
	}
}

// sync checks once the connections that are on two nodes; true when this node's part has ended.
func (c *Connections) sync(d *draining) bool {
	addr, open := c.Spec.Address.Addr(), []conns.Conn(nil)
	seen := Seen{Node: c.Node}
	seen.Stands = func() bool { return c.Gate.Stands(addr) }
	seen.Count = func() (n int, err error) {
		open, err = c.Conns.Connections(addr)
		return len(open), err
	}
	seen.Group, seen.Known = c.Plan()
	part := d.DrainOfProgress
	next := part.Look(seen, c.Clock())
	c.mu.Lock()
	d.DrainOfProgress = part
	c.mu.Unlock()
	switch next {
	case Wait:
		return false
	case Tell:
		c.Wake()
		return false
	case Cut:
		c.cut(d, open)
	case End:
		c.forwardNoMore()
	}
	return true
}

// insist repeats a late reset, as often as tries, and only while the gate stands. Without the gate this node answers
// for the address beside its owner (S1), so the address must go at once.
func insist(late, stands func() bool, tries int) {
	//safeguard:drain-reset-without-gate
	for try := 1; late() && try < tries && stands(); try++ {
	}
}

// cut ends the drain: it resets the connections that are still open and removes the address.
func (c *Connections) cut(d *draining, conns []conns.Conn) {
	addr := c.Spec.Address.Addr()
	//safeguard:drain-uncut 2 lines
	if len(conns) > 0 {
		insist(func() bool { return c.Gate.Reset(addr) }, func() bool { return c.Gate.Stands(addr) }, cutTries)
	}
	err := c.VIPs.Remove(c.Spec) // while it is still muted
	if err == nil {
		c.Gate.Strict(addr)
	}
	if err = errors.Join(err, c.Forwards.EndDrain(addr)); err != nil {
		c.Log.Error("ending a drain", "vip", c.Spec.Address, "err", err)
	}
	last := d.Ended(len(conns))
	c.mu.Lock()
	c.last, c.drain = &last, nil
	c.mu.Unlock()
	c.Log.Info("connections of the planned move have ended", "vip", c.Spec.Address, "finished", last.Total-last.Cut,
		"cut", last.Cut)
	c.Wake()
}
