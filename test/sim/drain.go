package sim

import (
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// address.DrainState makes the decisions about a drain. The code below carries them out, as package address
// does in production.

// activeDrain is the agent's state for a VIP that has connections on two nodes.
type activeDrain struct {
	state  address.DrainState
	ending bool // the remaining connections are being reset
}

// isDraining reports whether the VIP remains on this node only so that established connections can finish.
func (s *runner) isDraining() bool { return s.drain != nil && s.drain.state.Outgoing }

// isVIPOnline reports whether VIP i is present and not draining, so that its filter timeout has to be
// renewed.
func (p *agentProcess) isVIPOnline(i int) bool {
	return p.machine.resources[i].present && (!p.runners[i].isDraining() || p.world.opt.Weak == WeakDrainRenewed)
}

// appearsRunning reports whether the driver would report resource i as running. A draining VIP counts as
// stopped as long as the filter blocks it.
func (p *agentProcess) appearsRunning(i int) bool {
	t := &p.machine.resources[i]
	return t.present && (!p.runners[i].isDraining() || p.machine.filterAllows(t) && p.world.opt.Weak != WeakDrainOpen)
}

// startOutgoingDrain closes the VIP's filter except for established connections. The drain timeout counts
// from this call.
func (p *agentProcess) startOutgoingDrain(c *driverCall, plan *cluster.Drain) {
	w, i, s := p.world, c.resource, &p.runners[c.resource]
	s.drain = nil // Discard the incoming drain of the previous switchover.
	d := &activeDrain{state: address.NewOutgoingDrain(plan, p.machine.clock())}
	if w.opt.Weak == WeakDrainNoTimeout {
		d.state.Until = d.state.Until.Add(time.Hour)
	}
	w.after(w.between(time.Millisecond/2, 3*time.Millisecond), &p.actor, func() {
		if c.cancelled {
			return
		}
		if p.machine.resources[i].present {
			p.machine.setLifetime(i, d.state.Until.Add(address.DrainGracePeriod))
		}
		w.after(w.upTo(filterUpdateLatency), &p.actor, func() {
			if c.cancelled {
				return
			}
			if p.shutFilterForDrain(i, w.byName[plan.To], plan.Timeout) != nil {
				s.lastDrain = &cluster.DrainReport{Epoch: plan.Epoch, Done: true, Failure: "there is no gate"}
				p.removeVIPNow(i, s, "it could not be given away with its connections")
				p.finishCall(c, nil)
				return
			}
			d.state.RecordFilterClosed(len(p.machine.connRules(i).sockets), p.machine.clock())
			w.log("%s gives %s/address away to %s; %d connections may finish for %s", p.machine.name, plan.Node, plan.To,
				d.state.Report.Total, plan.Timeout)
			p.trackDrain(i, s, d)
			p.finishCall(c, nil)
		})
	})
}

// startIncomingDrain sets up forwarding to the previous owner, if a drain is planned, before this node adds
// VIP i. It returns false if an earlier drain is just ending and the caller has to retry.
func (p *agentProcess) startIncomingDrain(i int, s *runner) bool {
	if s.drain != nil && s.drain.ending {
		return false
	}
	plan := address.IncomingDrainPlan(address.GroupWithDrainPlan(p.state, p.world.specs[i].group), p.machine.name)
	old := s.drain
	s.drain = nil
	switch {
	case plan != nil:
		p.machine.forwardUnknownTo(i, p.world.byName[plan.Node], plan.Timeout)
		p.trackDrain(i, s, &activeDrain{state: address.NewIncomingDrain(plan, p.machine.clock())})
	case old != nil:
		p.machine.endDrain(i)
	}
	return true
}

// adoptDrains continues the drains of the previous process.
func (p *agentProcess) adoptDrains() {
	for i := range p.world.specs {
		l, now := p.machine.resources[i].conns, p.machine.ticks()
		if l == nil || l.newOwnerUntil <= now && l.oldOwnerUntil <= now || p.world.opt.Weak == WeakDrainNotAdopted {
			continue
		}
		left := time.Duration(float64(max(l.newOwnerUntil, l.oldOwnerUntil)-now) * p.machine.clockRate) // on this machine's clock
		outgoing := l.newOwner != nil && l.newOwnerUntil > now
		p.trackDrain(i, &p.runners[i], &activeDrain{state: address.AdoptDrain(outgoing, len(l.sockets), left, p.machine.clock())})
	}
}

// trackDrain polls a drain until it has ended.
func (p *agentProcess) trackDrain(i int, s *runner, d *activeDrain) {
	s.drain, s.lastDrain = d, nil
	p.scheduleDrainPoll(i, s, d)
	p.wakeReconciler()
}

func (p *agentProcess) scheduleDrainPoll(i int, s *runner, d *activeDrain) {
	p.world.afterAwake(p.machine.simDuration(address.DrainPollInterval), &p.actor, func() {
		if s.drain == d {
			p.pollDrain(i, s, d)
		}
	})
}

// pollDrain steps the drain's state machine once and carries out its decision.
func (p *agentProcess) pollDrain(i int, s *runner, d *activeDrain) {
	seen := address.DrainInput{Node: p.machine.name, IsGuarded: func() bool { return p.filter.IsGuarded(addressOf(i)) },
		Count: func() (int, error) { return len(p.machine.connRules(i).sockets), nil }}
	seen.Group, seen.CaughtUp = address.GroupWithDrainPlan(p.state, p.world.specs[i].group), p.caughtUp
	switch d.state.Step(seen, p.machine.clock()) {
	case address.DrainUpdateReport:
		p.wakeReconciler()
		p.scheduleDrainPoll(i, s, d)
		return
	case address.DrainWait:
		p.scheduleDrainPoll(i, s, d)
		return
	case address.DrainStopForwarding:
		p.machine.endDrain(i)
		s.drain = nil
		return
	case address.DrainLeaveForwarding:
		s.drain = nil
		return
	}
	d.ending = true
	p.world.after(p.world.upTo(2*time.Millisecond), &p.actor, func() {
		if s.drain == d {
			p.finishDrain(i, s, d)
		}
	})
}

// finishDrain resets the remaining connections, removes the VIP and reports the result.
func (p *agentProcess) finishDrain(i int, s *runner, d *activeDrain) {
	cut := len(p.machine.connRules(i).sockets)
	s.drain = nil
	p.removeVIPNow(i, s, "its time has expired, or its move")
	last := d.state.FinalReport(cut)
	s.lastDrain = &last
	p.world.log("%s: of %d connections %d were cut", p.machine.name, last.Total, cut)
	p.wakeReconciler()
}

// removeVIPNow closes the filter, ends any drain, resets the connections and removes VIP i.
func (p *agentProcess) removeVIPNow(i int, s *runner, why string) {
	p.filter.Shut(addressOf(i))
	if l := p.machine.resources[i].conns; l != nil {
		s.drain = nil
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
		k := &p.world.specs[i]
		if !k.isVIP || !k.hotStandby {
			continue
		}
		g := r.Groups[k.group]
		if p.timing.Layer == lease.Filter {
			g.Links = p.world.links(k.resource, p.machine)
		}
		s := &p.runners[i]
		if s.isDraining() {
			report := s.drain.state.Report
			g.Drain = &report
		} else {
			g.Drain = s.lastDrain
		}
		r.Groups[k.group] = g
	}
}

// links returns the link addresses that a machine reports. The node name stands in for the MAC address.
func (w *World) links(resource string, m *machine) map[string]string {
	if m.links == nil {
		m.links = map[string]string{resource: m.name}
	}
	return m.links
}
