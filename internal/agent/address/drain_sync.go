package address

import (
	"context"
	"errors"

	"hacluster/internal/clock"
	"hacluster/vip/conns"
)

// maxResetAttempts limits how often a connection reset is attempted when it times out on a busy machine.
const maxResetAttempts = 10

// activeDrain is a drain in progress, with the handles of the goroutine that polls it.
type activeDrain struct {
	state DrainState
	stop  context.CancelFunc
	done  chan struct{}
}

// startPolling starts a goroutine that polls the drain until this node's part in it is complete.
func (c *Drainer) startPolling(state DrainState) {
	ctx, cancel := context.WithCancel(context.Background())
	d := &activeDrain{state: state, stop: cancel, done: make(chan struct{})}
	c.mu.Lock()
	c.active = d
	c.lastReport = nil
	c.mu.Unlock()
	c.tasks.Go(func() {
		defer close(d.done)
		for clock.Sleep(ctx, DrainPollInterval) {
			if c.poll(d) {
				return
			}
		}
	})
	c.cfg.Wake()
}

// stopPolling stops the polling goroutine and forgets the drain. It leaves the kernel's rules in place.
func (c *Drainer) stopPolling() {
	if d := c.current(); d != nil {
		d.stop()
		<-d.done
		c.mu.Lock()
		c.active = nil
		c.mu.Unlock()
	}
}

// poll advances the drain by one step and reports whether this node's part in it is complete.
func (c *Drainer) poll(d *activeDrain) bool {
	addr := c.cfg.Spec.Address.Addr()
	var open []conns.Conn
	input := DrainInput{Node: c.cfg.Node}
	input.IsGuarded = func() bool { return c.cfg.Filter.IsGuarded(addr) }
	input.Count = func() (n int, err error) {
		open, err = c.cfg.Conns.Connections(addr)
		return len(open), err
	}
	input.Group, input.CaughtUp = c.cfg.Plans.DrainPlan(c.cfg.Spec.Group)
	state := d.state // Step works on a copy, so that mu is not held while it queries the kernel.
	next := state.Step(input, c.cfg.Clock())
	c.mu.Lock()
	d.state = state
	c.mu.Unlock()
	switch next {
	case DrainWait:
		return false
	case DrainUpdateReport:
		c.cfg.Wake()
		return false
	case DrainCut:
		c.resetAndRemove(d, open)
	case DrainStopForwarding:
		c.stopForwarding()
	}
	return true
}

// retryReset calls reset until it finishes in time, at most maxAttempts times. It retries only while the VIP
// is guarded. Without the filter, this node would answer for the VIP alongside its new owner (S1), so the VIP
// must be removed immediately.
func retryReset(reset func() (timedOut bool), isGuarded func() bool, maxAttempts int) {
	for attempt := 1; ; attempt++ {
		timedOut := reset()
		//safeguard:drain-reset-without-gate
		if !timedOut || attempt >= maxAttempts || !isGuarded() {
			return
		}
	}
}

// resetAndRemove ends an outgoing drain. It resets the connections that are still open and removes the VIP.
func (c *Drainer) resetAndRemove(d *activeDrain, open []conns.Conn) {
	addr := c.cfg.Spec.Address.Addr()
	if len(open) > 0 {
		reset := func() bool { return c.cfg.Filter.ResetConnections(addr) }
		isGuarded := func() bool { return c.cfg.Filter.IsGuarded(addr) }
		retryReset(reset, isGuarded, maxResetAttempts)
	}
	err := c.cfg.VIPs.Remove(c.cfg.Spec) // Remove the VIP first, because EndDrain unmutes it.
	if err == nil {
		c.cfg.Filter.ClearOutlivesLease(addr)
	}
	if err = errors.Join(err, c.cfg.Forwarder.EndDrain(addr)); err != nil {
		c.cfg.Log.Error("ending a drain", "vip", c.cfg.Spec.Address, "err", err)
	}
	last := d.state.FinalReport(len(open))
	c.mu.Lock()
	c.lastReport = &last
	c.active = nil
	c.mu.Unlock()
	c.cfg.Log.Info("connections of the planned move have ended", "vip", c.cfg.Spec.Address, "finished", last.Total-last.Cut,
		"cut", last.Cut)
	c.cfg.Wake()
}
