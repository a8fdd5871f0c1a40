package sim

import (
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// address.DrainState makes the decisions about a drain. The code below carries them out, as package address
// does in production.

// activeDrain is the agent's state for a VIP that has connections on two nodes.
type activeDrain struct {
	state  address.DrainState
	ending bool // the remaining connections are being reset
}

// isDraining reports whether the VIP remains on this node only so that established connections can finish.
func (r *runner) isDraining() bool { return r.drain != nil && r.drain.state.Outgoing }

// isVIPOnline reports whether VIP i is present and not draining, so that its filter timeout has to be
// renewed.
func (p *agentProcess) isVIPOnline(i int) bool {
	return p.machine.resources[i].present && (!p.runners[i].isDraining() || p.world.opt.Weak == WeakDrainRenewed)
}

// appearsRunning reports whether the driver would report resource i as running. A draining VIP counts as
// stopped as long as the filter blocks it.
func (p *agentProcess) appearsRunning(i int) bool {
	res := &p.machine.resources[i]
	if !p.runners[i].isDraining() {
		return res.present
	}
	return res.present && p.machine.filterAllows(res) && p.world.opt.Weak != WeakDrainOpen
}

// startOutgoingDrain closes the VIP's filter except for established connections. The drain timeout counts
// from this call.
func (p *agentProcess) startOutgoingDrain(c *driverCall, plan *cluster.Drain) {
	w, i, r := p.world, c.resource, &p.runners[c.resource]
	r.drain = nil // Discard the incoming drain of the previous switchover.
	d := &activeDrain{state: address.NewOutgoingDrain(plan, p.machine.clock())}
	if w.opt.Weak == WeakDrainNoTimeout {
		d.state.Until = d.state.Until.Add(time.Hour)
	}
	w.after(w.between(time.Millisecond/2, 3*time.Millisecond), &p.actor, func() {
		if c.canceled {
			return
		}
		if p.machine.resources[i].present {
			p.machine.setLifetime(i, d.state.Until.Add(address.DrainGracePeriod))
		}
		w.after(w.upTo(filterUpdateLatency), &p.actor, func() {
			if c.canceled {
				return
			}
			if err := p.shutFilterForDrain(i, w.byName[plan.To], plan.Timeout); err != nil {
				r.lastDrain = &cluster.DrainReport{Epoch: plan.Epoch, Done: true, Failure: "the filter is not installed"}
				p.removeVIPNow(i, r, "failed to start the drain")
				p.finishCall(c, nil)
				return
			}
			d.state.RecordFilterClosed(len(p.machine.connRules(i).sockets), p.machine.clock())
			w.log("%s drains %s to %s: %d connections have %s to finish", p.machine.name, w.specs[i], plan.To,
				d.state.Report.Total, plan.Timeout)
			p.trackDrain(i, r, d)
			p.finishCall(c, nil)
		})
	})
}

// startIncomingDrain sets up forwarding to the previous owner, if a drain is planned, before this node adds
// VIP i. It returns false if an earlier drain is just ending and the caller has to retry.
func (p *agentProcess) startIncomingDrain(i int, r *runner) bool {
	if r.drain != nil && r.drain.ending {
		return false
	}
	plan := address.IncomingDrainPlan(address.GroupWithDrainPlan(p.state, p.world.specs[i].group), p.machine.name)
	old := r.drain
	r.drain = nil
	switch {
	case plan != nil:
		p.machine.forwardUnknownTo(i, p.world.byName[plan.Node], plan.Timeout)
		p.trackDrain(i, r, &activeDrain{state: address.NewIncomingDrain(plan, p.machine.clock())})
	case old != nil:
		p.machine.endDrain(i)
	}
	return true
}

// adoptDrains continues the drains of the previous process.
func (p *agentProcess) adoptDrains() {
	for i := range p.world.specs {
		rules, now := p.machine.resources[i].conns, p.machine.ticks()
		forwarding := rules != nil && max(rules.newOwnerUntil, rules.oldOwnerUntil) > now
		if !forwarding || p.world.opt.Weak == WeakDrainNotAdopted {
			continue
		}
		ticksLeft := max(rules.newOwnerUntil, rules.oldOwnerUntil) - now
		left := time.Duration(float64(ticksLeft) * p.machine.clockRate) // on this machine's clock
		outgoing := rules.newOwner != nil && rules.newOwnerUntil > now
		p.trackDrain(i, &p.runners[i], &activeDrain{state: address.AdoptDrain(outgoing, len(rules.sockets), left,
			p.machine.clock())})
	}
}

// trackDrain polls a drain until it has ended.
func (p *agentProcess) trackDrain(i int, r *runner, d *activeDrain) {
	r.drain = d
	r.lastDrain = nil
	p.scheduleDrainPoll(i, r, d)
	p.wakeReconciler()
}

func (p *agentProcess) scheduleDrainPoll(i int, r *runner, d *activeDrain) {
	p.world.afterAwake(p.machine.simDuration(address.DrainPollInterval), &p.actor, func() {
		if r.drain == d {
			p.pollDrain(i, r, d)
		}
	})
}

// pollDrain steps the drain's state machine once and carries out its decision.
func (p *agentProcess) pollDrain(i int, r *runner, d *activeDrain) {
	seen := address.DrainInput{Node: p.machine.name, IsGuarded: func() bool { return p.filter.IsGuarded(addressOf(i)) },
		Count: func() (int, error) { return len(p.machine.connRules(i).sockets), nil }}
	seen.Group = address.GroupWithDrainPlan(p.state, p.world.specs[i].group)
	seen.CaughtUp = p.caughtUp
	switch d.state.Step(seen, p.machine.clock()) {
	case address.DrainUpdateReport:
		p.wakeReconciler()
		p.scheduleDrainPoll(i, r, d)
		return
	case address.DrainWait:
		p.scheduleDrainPoll(i, r, d)
		return
	case address.DrainStopForwarding:
		p.machine.endDrain(i)
		r.drain = nil
		return
	case address.DrainLeaveForwarding:
		r.drain = nil
		return
	}
	d.ending = true
	p.world.after(p.world.upTo(2*time.Millisecond), &p.actor, func() {
		if r.drain == d {
			p.finishDrain(i, r, d)
		}
	})
}

// finishDrain resets the remaining connections, removes the VIP and reports the result.
func (p *agentProcess) finishDrain(i int, r *runner, d *activeDrain) {
	cut := len(p.machine.connRules(i).sockets)
	r.drain = nil
	p.removeVIPNow(i, r, "the drain has ended")
	last := d.state.FinalReport(cut)
	r.lastDrain = &last
	p.world.log("%s: drain of %d connections ended, %d were reset", p.machine.name, last.Total, cut)
	p.wakeReconciler()
}

// removeVIPNow closes the filter, ends any drain, resets the connections and removes VIP i.
func (p *agentProcess) removeVIPNow(i int, r *runner, why string) {
	p.filter.Shut(addressOf(i))
	if rules := p.machine.resources[i].conns; rules != nil {
		r.drain = nil
		p.machine.endDrain(i)
		p.machine.resources[i].openUntil = 0
		p.machine.resetConns(i, why)
	}
	p.machine.deactivate(i, why)
	p.filter.ClearOutlivesLease(addressOf(i))
}

// addDrainReports adds the link address and the drain progress of each hot standby group to the report.
func (p *agentProcess) addDrainReports(r *cluster.Report) {
	for i := range p.world.specs {
		spec := &p.world.specs[i]
		if !spec.isVIP || !spec.hotStandby {
			continue
		}
		g := r.Groups[spec.group]
		if p.timing.Layer == lease.Filter {
			g.Links = p.world.links(spec.resource, p.machine)
		}
		s := &p.runners[i]
		if s.isDraining() {
			report := s.drain.state.Report
			g.Drain = &report
		} else {
			g.Drain = s.lastDrain
		}
		r.Groups[spec.group] = g
	}
}

// links returns the link addresses that a machine reports. The node name stands in for the MAC address.
func (w *World) links(resource string, m *machine) map[string]string {
	if m.links == nil {
		m.links = map[string]string{resource: m.name}
	}
	return m.links
}
