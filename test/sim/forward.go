package sim

import (
	"time"

	"hacluster/internal/agent/address"
)

// During a drain, kernel rules decide which connections pass the closed filter and which packets are
// forwarded to the other node. The code below models the rules of packages conns and filter, in the same
// order.

// connRules holds the drain rules and the sockets of one VIP on one machine. All times are in ticks, which
// stop during suspend.
type lane struct {
	there, back       *machine // forwarding targets for new and for unknown connections
	thereEnd, backEnd time.Duration
	pass              time.Duration           // established connections pass the closed filter until then
	from              [maxNodes]time.Duration // by node: its packets are not forwarded again until then
	mine, theirs      map[*conn]bool          // connections that were kept here, and that went to newOwner
	sockets           []*conn                 // connections that were accepted here
	gave              bool                    // the VIP is present only for established connections
	silent            time.Duration           // replying after this time violates S1
}

// connRules returns the rules of VIP i, and creates them on first use.
func (m *machine) lane(i int) *lane {
	t := &m.things[i]
	if t.lane == nil {
		t.lane = &lane{mine: map[*conn]bool{}, theirs: map[*conn]bool{}}
	}
	return t.lane
}

// isDraining reports whether the kernel has VIP i only for established connections.
func (m *machine) gave(i int) bool {
	l := m.things[i].lane
	return l != nil && l.gave && m.things[i].on
}

// acceptsConns reports whether the machine responds to address resolution and accepts new connections for
// resource i.
func (m *machine) answers(i int) bool {
	t := &m.things[i]
	return m.serves(i) || m.w.opt.Weak == WeakDrainAccepts && m.up && m.asleep <= m.w.now && t.on && t.lane != nil &&
		t.lane.pass > m.ticks()
}

// drainTo closes the filter except for established connections, and forwards new connections to the given
// node. It returns false if no filter is installed.
func (m *machine) drainTo(i int, to *machine, timeout time.Duration) bool {
	if !m.gate || m.flushed {
		return false
	}
	t, l, end := &m.things[i], m.lane(i), m.ticks()+m.span(timeout+address.DrainGracePeriod)
	clear(l.theirs)
	l.there, l.thereEnd, l.pass = to, end, end
	if l.backEnd > m.ticks() { // The drain of the previous owner continues too.
		l.backEnd, l.from[l.back.i] = end, end
	}
	l.from[to.i] = end
	l.gave, l.silent = true, end+jiffy
	switch m.w.opt.Weak {
	case WeakDrainOpen:
	case WeakDrainOutlives:
		l.pass, t.open = end+time.Hour, 0
	default:
		t.open = 0
	}
	for _, c := range l.sockets {
		c.deadline = m.w.now + m.span(timeout) - jiffy
	}
	return true
}

// forwardUnknownTo forwards the packets of connections that have no local socket to the previous owner.
func (m *machine) takeFrom(i int, old *machine, timeout time.Duration) {
	l, end := m.lane(i), m.ticks()+m.span(timeout+address.DrainGracePeriod)
	l.there, l.thereEnd = nil, 0
	clear(l.mine)
	if m.w.opt.Weak != WeakDrainOwn {
		for _, c := range l.sockets {
			l.mine[c] = true
		}
	}
	l.back, l.backEnd, l.from[old.i] = old, end, end
}

// endDrain removes the rules that drainTo and forwardUnknownTo have added.
func (m *machine) endDrain(i int) {
	if l := m.things[i].lane; l != nil {
		l.forget()
		l.pass = 0
	}
}

func (l *lane) forget() {
	l.there, l.back, l.thereEnd, l.backEnd, l.from = nil, nil, 0, 0, [maxNodes]time.Duration{}
	clear(l.mine)
	clear(l.theirs)
}

// endDrains removes the forwarding rules of all VIPs. If includingFilter is set, it also removes the filter's
// exception for established connections.
func (m *machine) endDrains(gate bool) {
	for i := range m.things {
		if l := m.things[i].lane; l != nil {
			l.forget()
			if gate {
				l.pass = 0
			}
		}
	}
}

// resetConns closes all sockets of VIP i. The clients receive a reset only if the VIP is still present.
func (m *machine) reset(i int, why string) {
	l := m.things[i].lane
	if l == nil {
		return
	}
	all := l.sockets
	l.sockets = nil
	for _, c := range all {
		if m.things[i].on {
			m.w.failed(c, "is cut by "+m.name+": "+why)
		}
	}
}

// reply is what a client receives in response to a packet.
type reply int

const (
	nothing reply = iota
	answered
	refused // the node does not know the connection
)

// routePacket sends a packet to a node and follows any forwarding. opens marks the first packet of a
// connection. It returns the reply and the node that handled the packet.
func (w *World) packet(c *conn, at *machine, opens bool) (r reply, by *machine) {
	var from *machine
	for hops := 8; hops > 0; hops-- {
		if !at.up || at.asleep > w.now {
			return nothing, nil
		}
		next := w.forwarded(c, at, from, opens)
		if next == nil {
			return w.received(c, at, opens), at
		}
		from, at = at, next
	}
	return nothing, nil
}

// nextHop applies the forwarding rules of the node at. It returns nil if the packet is delivered locally.
// from is nil for a packet that comes directly from the client.
func (w *World) forwarded(c *conn, at, from *machine, opens bool) *machine {
	l, now := at.lane(c.key), at.ticks()
	there, back := l.there, l.back
	if l.thereEnd <= now {
		there = nil
	}
	if l.backEnd <= now || w.opt.Weak == WeakDrainStrays {
		back = nil
	}
	stranger := from == nil || l.from[from.i] <= now
	switch {
	case opens:
		if there != nil {
			l.theirs[c] = true
			if stranger {
				return there
			}
		}
		if back != nil {
			l.mine[c] = true
		}
	case l.theirs[c] && stranger && there != nil:
		return there
	case l.mine[c]:
	case stranger && back != nil:
		return back
	}
	return nil
}

// deliverPacket passes a packet through a node's filter to its sockets, and returns the reply.
func (w *World) received(c *conn, at *machine, opens bool) reply {
	t := &at.things[c.key]
	l := at.lane(c.key)
	switch through := at.passes(t); {
	case !t.on:
		return nothing
	case opens:
		if !at.answers(c.key) {
			return nothing
		}
		l.sockets = append(l.sockets, c)
		return answered
	case !through && l.pass <= at.ticks():
		return nothing
	case !through && l.gave && at.ticks() > l.silent:
		w.broken("S1: %s still serves connections to an address of group %s that it gave away, "+
			"after the time for them has expired", at.name, w.keys[c.key].group)
	}
	for _, k := range l.sockets {
		if k == c {
			return answered
		}
	}
	return refused
}

func (l *lane) closed(c *conn) {
	for at, k := range l.sockets {
		if k == c {
			l.sockets = append(l.sockets[:at], l.sockets[at+1:]...)
			return
		}
	}
}
