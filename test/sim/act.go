package sim

import (
	"errors"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/reconcile"
)

// perform passes an action to the runner of its resource. Sometimes the agent is paused just before a start.
func (p *proc) perform(a reconcile.Action) {
	inst := p.reconciler.Target(a)
	if inst == nil {
		return
	}
	i := settingsOf(inst).resource
	if a.Kind == reconcile.ActStart && !p.within && p.unlucky() {
		p.within = true
		p.w.after(0, &p.actor, func() {
			p.within = false
			p.asked(i, a)
			p.kickAct()
		})
		return
	}
	p.asked(i, a)
}

func (p *proc) asked(i int, a reconcile.Action) {
	out := p.runners[i].Step(reconcile.ActionRequested{Action: a}, p.m.clock(), p.holdsLease(i))
	if out.Accepted && a.Kind != reconcile.ActThaw {
		p.checkSpared(i, a.Kind)
	}
	p.carry(i, out)
}

// callDriver starts a simulated driver call. The call takes time and may fail, but it always returns.
func (p *proc) call(c *call) {
	w := p.w
	address := w.keys[c.i].address
	switch {
	case address && c.Kind == reconcile.ActStart:
		w.after(w.between(time.Millisecond, 4*time.Millisecond), &p.actor, func() { p.addAddress(c, w.now) })
	case address && c.Kind == reconcile.ActStop:
		p.stopAddress(c)
	case address:
		p.removeAddress(c)
	case c.Kind == reconcile.ActStart:
		p.start(c)
	case c.Kind == reconcile.ActFreeze:
		p.freezeService(c)
	case c.Kind == reconcile.ActThaw:
		p.thawService(c)
	case c.Kind == reconcile.ActStop && !p.m.things[c.i].freeze.Active():
		p.stop(c)
	default:
		p.kill(c)
	}
}

// maxStartJobDelay is the longest time that the init system needs to launch a service. It launches the
// service even if the driver call has been canceled.
const startJob = 2 * time.Millisecond

func (p *proc) start(c *call) {
	w, m, i := p.w, p.m, c.i
	if m.things[i].stuck {
		p.end(c, errors.New("what ran before does not die"))
		return
	}
	settings := settingsOf(p.runners[i].instance)
	job := w.upTo(startJob)
	c.up = w.now + job
	w.timer(job, m.init, func() {
		if p.ended || w.now-c.up > startJob || !p.runs() && !m.clock().Before(p.lease.Until()) {
			return
		}
		w.checkNoPredecessor(m, settings)
		t := &m.things[i]
		t.command = settings.command
		t.gen, t.ends = t.gen+1, 0 // Cancel a stop that a previous agent began.
		m.turnOn(i, c.Epoch)       // A process is active from its launch, long before it is ready.
		if w.probed(i) {
			t.warm = w.now + w.drawn(w.starts[0], w.starts[1])
		}
	})
	if w.probed(i) {
		w.timer(job+time.Millisecond, &p.actor, func() { p.end(c, nil) })
		return
	}
	bad := !w.quiet && w.chance(w.faults.badStart)
	w.timer(w.between(50*time.Millisecond, w.timing.Patient), &p.actor, func() {
		if c.cancelled {
			return
		}
		if m.busy() && w.chance(0.3) { // The call fails although the service is running.
			p.end(c, errNoAnswer)
			return
		}
		if bad {
			m.crash(i, "its start failed")
			p.end(c, errors.New("its start failed"))
			return
		}
		p.end(c, nil)
	})
}

// addAddress adds a VIP, retrying until five seconds after since if the node has no sufficient lease. The
// lease check and the addition are atomic here. With the filter, the ticket guarantees that. Without it, the
// race between them is a documented limit (docs/limits.md).
func (p *proc) addAddress(c *call, since time.Duration) {
	if c.cancelled {
		return
	}
	i := c.i
	m, k := p.m, &p.w.keys[i]
	gs := p.state.Groups[k.group]
	if gs.Owner != m.name || gs.Phase != cluster.PhaseOwned {
		p.end(c, errors.New("this node no longer owns the group"))
		return
	}
	if why := m.unfit(i); why != "" {
		p.end(c, errors.New(why))
		return
	}
	again := func() {
		if p.w.now-since > 5*time.Second {
			p.end(c, errors.New("no lease"))
			return
		}
		p.step(lease.HeartbeatRequested{})
		p.w.timer(p.w.between(5*time.Millisecond, 20*time.Millisecond), &p.actor,
			func() { p.addAddress(c, since) })
	}
	until, _, ok := p.lease.GroupLease(gs.Owner, gs.TakeoverIndex)
	if !ok || !p.ready || !p.takeOver(i, &p.runners[i]) {
		again()
		return
	}
	p.w.after(p.w.upTo(gateHandled), &p.actor, func() {
		if c.cancelled {
			return
		}
		if err := p.add(i, c.Epoch, until); errors.Is(err, address.ErrFilterRequired) {
			p.end(c, err)
		} else if err != nil {
			again()
		} else {
			p.w.announce(i, m)
			p.end(c, nil)
		}
	})
}

// maybePauseBeforeSyscall sometimes pauses the agent between reading the clock and making a system call. It
// reports whether it attempted a pause.
func (p *proc) unlucky() bool {
	if p.w.quiet || !p.w.chance(p.w.faults.unlucky) {
		return false
	}
	p.w.inject("agent stopped between clock and system call")
	m, w, d := p.m, p.w, p.timing.Patient
	if w.chance(0.5) {
		w.stopSomehow(m, w.between(time.Millisecond, 3*d))
		return true
	}
	// A short pause delays the system call, and a long pause then keeps the agent from correcting its effect.
	short := w.between(time.Millisecond, d)
	if w.stopSomehow(m, short) {
		w.after(short+3*time.Millisecond, nil, func() {
			if !w.quiet {
				w.stopSomehow(m, w.between(d, 4*d))
			}
		})
	}
	return true
}

// stopAddress removes a VIP, or starts to drain it if the switchover has a drain plan.
func (p *proc) stopAddress(c *call) {
	w, s := p.w, &p.runners[c.i]
	plan := address.OutgoingDrainPlan(address.GroupWithDrainPlan(p.state, w.keys[c.i].group), p.m.name, c.Epoch)
	switch {
	case s.silent():
		w.after(w.between(time.Millisecond/2, 2*time.Millisecond), &p.actor, func() { p.end(c, nil) })
	case plan != nil:
		p.giveAway(c, plan)
	default:
		p.removeAddress(c)
	}
}

func (p *proc) removeAddress(c *call) {
	w := p.w
	w.after(w.between(time.Millisecond/2, 3*time.Millisecond), &p.actor, func() {
		if c.cancelled {
			return
		}
		if c.Kind == reconcile.ActKill {
			p.m.unleased(c.i)
		}
		p.removed(c.i, &p.runners[c.i], string(c.Kind))
		p.end(c, nil)
	})
}

func (p *proc) stop(c *call) {
	w, limit := p.w, p.w.keys[c.i].policy.PendingTimeout
	takes := w.between(20*time.Millisecond, w.timing.Patient)
	if w.chance(w.faults.longStop) {
		takes = w.between(limit/2, 3*limit)
	}
	if !p.m.things[c.i].stuck {
		p.m.end(c.i, takes, "stopped")
	}
	w.timer(min(takes, limit)+time.Millisecond, &p.actor, func() {
		if c.cancelled {
			return
		}
		if p.m.things[c.i].on {
			p.end(c, errors.New("it does not stop"))
			return
		}
		p.end(c, nil)
	})
}

// killService kills a service. The call fails if the service is unkillable.
func (p *proc) kill(c *call) {
	w, t := p.w, &p.m.things[c.i]
	t.failed = false
	if !t.on {
		w.after(w.upTo(time.Millisecond), &p.actor, func() { p.end(c, nil) })
		return
	}
	takes, dies := p.m.kill(c.i)
	if !dies {
		w.timer(w.keys[c.i].policy.StopBudget, &p.actor, func() { p.end(c, errors.New("it does not die")) })
		return
	}
	w.timer(takes+time.Millisecond, &p.actor, func() {
		if t.on { // The kill is taking longer than expected.
			w.timer(takes, &p.actor, func() { p.end(c, nil) })
			return
		}
		p.end(c, nil)
	})
}
