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
type draining struct {
	address.DrainState
	ending bool // the remaining connections are being reset
}

// isDraining reports whether the VIP remains on this node only so that established connections can finish.
func (s *runner) silent() bool { return s.drain != nil && s.drain.Outgoing }

// isVIPOnline reports whether VIP i is present and not draining, so that its filter timeout has to be
// renewed.
func (p *proc) online(i int) bool {
	return p.m.things[i].on && (!p.runners[i].silent() || p.w.opt.Weak == WeakDrainRenewed)
}

// appearsRunning reports whether the driver would report resource i as running. A draining VIP counts as
// stopped as long as the filter blocks it.
func (p *proc) here(i int) bool {
	t := &p.m.things[i]
	return t.on && (!p.runners[i].silent() || p.m.passes(t) && p.w.opt.Weak != WeakDrainOpen)
}

// startOutgoingDrain closes the VIP's filter except for established connections. The drain timeout counts
// from this call.
func (p *proc) giveAway(c *call, plan *cluster.Drain) {
	w, i, s := p.w, c.i, &p.runners[c.i]
	s.drain = nil // Discard the incoming drain of the previous switchover.
	d := &draining{DrainState: address.NewOutgoingDrain(plan, p.m.clock())}
	if w.opt.Weak == WeakDrainOutlives {
		d.Until = d.Until.Add(time.Hour)
	}
	w.after(w.between(time.Millisecond/2, 3*time.Millisecond), &p.actor, func() {
		if c.cancelled {
			return
		}
		if p.m.things[i].on {
			p.m.lifetime(i, d.Until.Add(address.DrainGracePeriod))
		}
		w.after(w.upTo(gateHandled), &p.actor, func() {
			if c.cancelled {
				return
			}
			if p.shutDrain(i, w.byName[plan.To], plan.Timeout) != nil {
				s.last = &cluster.DrainReport{Epoch: plan.Epoch, Done: true, Failure: "there is no gate"}
				p.removed(i, s, "it could not be given away with its connections")
				p.end(c, nil)
				return
			}
			d.RecordFilterClosed(len(p.m.lane(i).sockets), p.m.clock())
			w.log("%s gives %s/address away to %s; %d connections may finish for %s", p.m.name, plan.Node, plan.To,
				d.Report.Total, plan.Timeout)
			p.begin(i, s, d)
			p.end(c, nil)
		})
	})
}

// startIncomingDrain sets up forwarding to the previous owner, if a drain is planned, before this node adds
// VIP i. It returns false if an earlier drain is just ending and the caller has to retry.
func (p *proc) takeOver(i int, s *runner) bool {
	if s.drain != nil && s.drain.ending {
		return false
	}
	plan := address.IncomingDrainPlan(address.GroupWithDrainPlan(p.state, p.w.keys[i].group), p.m.name)
	old := s.drain
	s.drain = nil
	switch {
	case plan != nil:
		p.m.takeFrom(i, p.w.byName[plan.Node], plan.Timeout)
		p.begin(i, s, &draining{DrainState: address.NewIncomingDrain(plan, p.m.clock())})
	case old != nil:
		p.m.endDrain(i)
	}
	return true
}

// adoptDrains continues the drains of the previous process.
func (p *proc) adoptDrains() {
	for i := range p.w.keys {
		l, now := p.m.things[i].lane, p.m.ticks()
		if l == nil || l.thereEnd <= now && l.backEnd <= now || p.w.opt.Weak == WeakDrainForgot {
			continue
		}
		left := time.Duration(float64(max(l.thereEnd, l.backEnd)-now) * p.m.rate) // on this machine's clock
		giving := l.there != nil && l.thereEnd > now
		p.begin(i, &p.runners[i], &draining{DrainState: address.AdoptDrain(giving, len(l.sockets), left, p.m.clock())})
	}
}

// trackDrain polls a drain until it has ended.
func (p *proc) begin(i int, s *runner, d *draining) {
	s.drain, s.last = d, nil
	p.syncSoon(i, s, d)
	p.kickAct()
}

func (p *proc) syncSoon(i int, s *runner, d *draining) {
	p.w.timer(p.m.span(address.DrainPollInterval), &p.actor, func() {
		if s.drain == d {
			p.sync(i, s, d)
		}
	})
}

// pollDrain steps the drain's state machine once and carries out its decision.
func (p *proc) sync(i int, s *runner, d *draining) {
	seen := address.DrainInput{Node: p.m.name, IsGuarded: func() bool { return p.gate.IsGuarded(addressOf(i)) },
		Count: func() (int, error) { return len(p.m.lane(i).sockets), nil }}
	seen.Group, seen.CaughtUp = address.GroupWithDrainPlan(p.state, p.w.keys[i].group), p.ready
	switch d.Step(seen, p.m.clock()) {
	case address.DrainUpdateReport:
		p.kickAct()
		p.syncSoon(i, s, d)
		return
	case address.DrainWait:
		p.syncSoon(i, s, d)
		return
	case address.DrainStopForwarding:
		p.m.endDrain(i)
		s.drain = nil
		return
	case address.DrainLeaveForwarding:
		s.drain = nil
		return
	}
	d.ending = true
	p.w.after(p.w.upTo(2*time.Millisecond), &p.actor, func() {
		if s.drain == d {
			p.cut(i, s, d)
		}
	})
}

// finishDrain resets the remaining connections, removes the VIP and reports the result.
func (p *proc) cut(i int, s *runner, d *draining) {
	cut := len(p.m.lane(i).sockets)
	s.drain = nil
	p.removed(i, s, "its time has expired, or its move")
	last := d.FinalReport(cut)
	s.last = &last
	p.w.log("%s: of %d connections %d were cut", p.m.name, last.Total, cut)
	p.kickAct()
}

// removeVIPNow closes the filter, ends any drain, resets the connections and removes VIP i.
func (p *proc) removed(i int, s *runner, why string) {
	p.gate.Shut(addressOf(i))
	if l := p.m.things[i].lane; l != nil {
		s.drain = nil
		p.m.endDrain(i)
		p.m.things[i].open = 0
		p.m.reset(i, why)
	}
	p.m.turnOff(i, why)
	p.gate.ClearOutlivesLease(addressOf(i))
}

// addDrainReports adds the link address and the drain progress of each hot standby group to the report.
func (p *proc) drainReports(r *cluster.Report) {
	for i := range p.w.keys {
		k := &p.w.keys[i]
		if !k.address || !k.hot {
			continue
		}
		g := r.Groups[k.group]
		if p.timing.Layer == lease.Filter {
			g.Links = p.w.links(k.resource, p.m)
		}
		s := &p.runners[i]
		if s.silent() {
			report := s.drain.Report
			g.Drain = &report
		} else {
			g.Drain = s.last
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
