package sim

import (
	"errors"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
)

// perform passes an action to the runner of its resource. Sometimes the agent is paused just before a start.
func (p *agentProcess) perform(a reconcile.Action) {
	inst := p.reconciler.Target(a)
	if inst == nil {
		return
	}
	i := settingsOf(inst).resource
	paused := false
	if a.Kind == reconcile.ActStart && !p.pausedInPass {
		paused = p.maybePauseBeforeSyscall()
	}
	if paused {
		p.pausedInPass = true
		p.world.after(0, &p.actor, func() {
			p.pausedInPass = false
			p.requestAction(i, a)
			p.wakeReconciler()
		})
		return
	}
	p.requestAction(i, a)
}

func (p *agentProcess) requestAction(i int, a reconcile.Action) {
	out := p.runners[i].fsm.Step(reconcile.ActionRequested{Action: a}, p.machine.clock(), p.holdsLease(i))
	if out.Accepted && a.Kind != reconcile.ActThaw {
		p.checkStopIsJustified(i, a.Kind)
	}
	p.applyEffects(i, out)
}

// callDriver starts a simulated driver call. The call takes time and may fail, but it always returns.
func (p *agentProcess) callDriver(c *driverCall) {
	w := p.world
	address := w.specs[c.resource].isVIP
	switch {
	case address && c.Kind == reconcile.ActStart:
		w.after(w.between(time.Millisecond, 4*time.Millisecond), &p.actor, func() { p.addAddress(c, w.now) })
	case address && c.Kind == reconcile.ActStop:
		p.stopAddress(c)
	case address:
		p.removeAddress(c)
	case c.Kind == reconcile.ActStart:
		p.startService(c)
	case c.Kind == reconcile.ActFreeze:
		p.freezeService(c)
	case c.Kind == reconcile.ActThaw:
		p.thawService(c)
	case c.Kind == reconcile.ActStop && !p.machine.resources[c.resource].freeze.Active():
		p.stopService(c)
	default:
		p.killService(c)
	}
}

// maxStartJobDelay is the longest time that the init system needs to launch a service. It launches the
// service even if the driver call has been canceled.
const maxStartJobDelay = 2 * time.Millisecond

// startService submits a start job to the init system. If the service has a probe, the call returns once the process
// exists. Otherwise it returns when the startup has succeeded or failed.
func (p *agentProcess) startService(c *driverCall) {
	w, m, i := p.world, p.machine, c.resource
	if m.resources[i].unkillable {
		p.finishCall(c, errors.New("the previous process cannot be killed"))
		return
	}
	m.triedInstallation = m.installations
	if err := m.startError(); err != nil {
		w.afterAwake(time.Second, &p.actor, func() { p.finishCall(c, err) })
		return
	}
	settings := settingsOf(p.runners[i].instance)
	job := w.upTo(maxStartJobDelay)
	c.effectiveAt = w.now + job
	w.afterAwake(job, m.init, func() {
		// Killing a unit also cancels its pending start job.
		machineWasPaused := w.now-c.effectiveAt > maxStartJobDelay
		killedBySupervisor := !p.isRunning() && !m.clock().Before(p.lease.Until())
		if p.driversClosed || machineWasPaused || killedBySupervisor {
			return
		}
		w.checkNoPredecessor(m, settings)
		res := &m.resources[i]
		res.command = settings.command
		res.deploymentFailed = m.installation == brokenApplication
		// Cancel a stop that a previous agent began.
		res.stopGen = res.stopGen + 1
		res.stopsAt = 0
		m.activate(i, c.Epoch) // A process is active from its launch, long before it is ready.
		if w.hasProbe(i) {
			res.readyAt = w.now + w.livenessBetween(w.startupRange[0], w.startupRange[1])
		}
	})
	if w.hasProbe(i) {
		w.afterAwake(job+time.Millisecond, &p.actor, func() { p.finishCall(c, nil) })
		return
	}
	bad := w.faultChance(w.rates.failedStart)
	w.afterAwake(w.between(50*time.Millisecond, w.timing.ExtendedLease), &p.actor, func() {
		if c.canceled {
			return
		}
		if m.isBusy() && w.chance(0.3) { // The call fails although the service is running.
			p.finishCall(c, errNoResponse)
			return
		}
		if bad {
			m.crash(i, "start failed")
			p.finishCall(c, errors.New("start failed"))
			return
		}
		p.finishCall(c, nil)
	})
}

// addAddress adds a VIP, retrying until five seconds after since if the node has no sufficient lease. The
// lease check and the addition are atomic here. With the filter, the ticket guarantees that. Without it, the
// race between them is a documented limit (docs/reference/limitations.md).
func (p *agentProcess) addAddress(c *driverCall, since time.Duration) {
	if c.canceled {
		return
	}
	i := c.resource
	m, spec := p.machine, &p.world.specs[i]
	gs := p.state.Groups[spec.group]
	if gs.Owner != m.name || gs.Phase != cluster.PhaseOwned {
		p.finishCall(c, errors.New("this node no longer owns the group"))
		return
	}
	if why := m.ineligibleReason(i); why != "" {
		p.finishCall(c, errors.New(why))
		return
	}
	retry := func() {
		if p.world.now-since > 5*time.Second {
			p.finishCall(c, errors.New("no lease"))
			return
		}
		p.stepLease(lease.HeartbeatRequested{})
		p.world.afterAwake(p.world.between(5*time.Millisecond, 20*time.Millisecond), &p.actor,
			func() { p.addAddress(c, since) })
	}
	until, _, ok := p.lease.GroupLease(gs.Owner, gs.TakeoverIndex)
	if !ok || !p.caughtUp {
		retry()
		return
	}
	if started := p.startIncomingDrain(i, &p.runners[i]); !started {
		retry()
		return
	}
	p.world.after(p.world.upTo(filterUpdateLatency), &p.actor, func() {
		if c.canceled {
			return
		}
		if err := p.addGuardedVIP(i, c.Epoch, until); errors.Is(err, address.ErrFilterRequired) {
			p.finishCall(c, err)
		} else if err != nil {
			retry()
		} else {
			p.world.announceVIP(i, m)
			p.finishCall(c, nil)
		}
	})
}

// maybePauseBeforeSyscall sometimes pauses the agent between reading the clock and making a system call. It
// reports whether it attempted a pause.
func (p *agentProcess) maybePauseBeforeSyscall() bool {
	if !p.world.faultChance(p.world.rates.pauseBeforeSyscall) {
		return false
	}
	p.world.countFault("agent paused before a system call")
	m, w, d := p.machine, p.world, p.timing.ExtendedLease
	if w.chance(0.5) {
		w.freezeRandomScope(m, w.between(time.Millisecond, 3*d))
		return true
	}
	// A short pause delays the system call, and a long pause then keeps the agent from correcting its effect.
	short := w.between(time.Millisecond, d)
	if w.freezeRandomScope(m, short) {
		w.after(short+3*time.Millisecond, nil, func() {
			if !w.faultsOff {
				w.freezeRandomScope(m, w.between(d, 4*d))
			}
		})
	}
	return true
}

// stopAddress removes a VIP, or starts to drain it if the switchover has a drain plan.
func (p *agentProcess) stopAddress(c *driverCall) {
	w, r := p.world, &p.runners[c.resource]
	plan := address.OutgoingDrainPlan(address.GroupWithDrainPlan(p.state, w.specs[c.resource].group), p.machine.name,
		c.Epoch)
	switch {
	case r.isDraining():
		w.after(w.between(time.Millisecond/2, 2*time.Millisecond), &p.actor, func() { p.finishCall(c, nil) })
	case plan != nil:
		p.startOutgoingDrain(c, plan)
	default:
		p.removeAddress(c)
	}
}

func (p *agentProcess) removeAddress(c *driverCall) {
	w := p.world
	w.after(w.between(time.Millisecond/2, 3*time.Millisecond), &p.actor, func() {
		if c.canceled {
			return
		}
		if c.Kind == reconcile.ActKill {
			p.machine.excuseConnsForLostLease(c.resource)
		}
		p.removeVIPNow(c.resource, &p.runners[c.resource], string(c.Kind))
		p.finishCall(c, nil)
	})
}

// stopService stops a service gracefully. The call fails if the service is still running after pending_timeout.
func (p *agentProcess) stopService(c *driverCall) {
	w, limit := p.world, p.world.specs[c.resource].policy.PendingTimeout
	takes := w.between(20*time.Millisecond, w.timing.ExtendedLease)
	if w.chance(w.rates.longStop) {
		takes = w.between(limit/2, 3*limit)
	}
	if !p.machine.resources[c.resource].unkillable {
		p.machine.stopAfter(c.resource, takes, "stopped")
	}
	w.afterAwake(min(takes, limit)+time.Millisecond, &p.actor, func() {
		if c.canceled {
			return
		}
		if p.machine.resources[c.resource].present {
			p.finishCall(c, errors.New("stop timed out"))
			return
		}
		p.finishCall(c, nil)
	})
}

// killService kills a service. The call fails if the service is unkillable.
func (p *agentProcess) killService(c *driverCall) {
	w, res := p.world, &p.machine.resources[c.resource]
	res.failed = false
	if !res.present {
		w.after(w.upTo(time.Millisecond), &p.actor, func() { p.finishCall(c, nil) })
		return
	}
	takes, dies := p.machine.kill(c.resource)
	if !dies {
		w.afterAwake(w.specs[c.resource].policy.KillTimeout, &p.actor, func() {
			p.finishCall(c, errors.New("kill timed out"))
		})
		return
	}
	w.afterAwake(takes+time.Millisecond, &p.actor, func() {
		if res.present { // The kill is taking longer than expected.
			w.afterAwake(takes, &p.actor, func() { p.finishCall(c, nil) })
			return
		}
		p.finishCall(c, nil)
	})
}
