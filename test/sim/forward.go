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
type connRules struct {
	newOwner, oldOwner           *machine // forwarding targets for new and for unknown connections
	newOwnerUntil, oldOwnerUntil time.Duration
	passUntil                    time.Duration           // established connections pass the closed filter until then
	peerUntil                    [maxNodes]time.Duration // by node: its packets are not forwarded again until then
	local, forwarded             map[*conn]bool          // connections that were kept here, and that went to newOwner
	sockets                      []*conn                 // connections that were accepted here
	draining                     bool                    // the VIP is present only for established connections
	drainDeadline                time.Duration           // replying after this time violates S1
}

// connRules returns the rules of VIP i, and creates them on first use.
func (m *machine) connRules(i int) *connRules {
	t := &m.resources[i]
	if t.conns == nil {
		t.conns = &connRules{local: map[*conn]bool{}, forwarded: map[*conn]bool{}}
	}
	return t.conns
}

// isDraining reports whether the kernel has VIP i only for established connections.
func (m *machine) isDraining(i int) bool {
	l := m.resources[i].conns
	return l != nil && l.draining && m.resources[i].present
}

// acceptsConns reports whether the machine responds to address resolution and accepts new connections for
// resource i.
func (m *machine) acceptsConns(i int) bool {
	t := &m.resources[i]
	return m.isActive(i) || m.world.opt.Weak == WeakDrainAccepts && m.up && m.suspendedUntil <= m.world.now && t.present && t.conns != nil &&
		t.conns.passUntil > m.ticks()
}

// drainTo closes the filter except for established connections, and forwards new connections to the given
// node. It returns false if no filter is installed.
func (m *machine) drainTo(i int, to *machine, timeout time.Duration) bool {
	if !m.filterInstalled || m.flushed {
		return false
	}
	t, l, end := &m.resources[i], m.connRules(i), m.ticks()+m.simDuration(timeout+address.DrainGracePeriod)
	clear(l.forwarded)
	l.newOwner, l.newOwnerUntil, l.passUntil = to, end, end
	if l.oldOwnerUntil > m.ticks() { // The drain of the previous owner continues too.
		l.oldOwnerUntil, l.peerUntil[l.oldOwner.index] = end, end
	}
	l.peerUntil[to.index] = end
	l.draining, l.drainDeadline = true, end+jiffy
	switch m.world.opt.Weak {
	case WeakDrainOpen:
	case WeakDrainNoTimeout:
		l.passUntil, t.openUntil = end+time.Hour, 0
	default:
		t.openUntil = 0
	}
	for _, c := range l.sockets {
		c.deadline = m.world.now + m.simDuration(timeout) - jiffy
	}
	return true
}

// forwardUnknownTo forwards the packets of connections that have no local socket to the previous owner.
func (m *machine) forwardUnknownTo(i int, old *machine, timeout time.Duration) {
	l, end := m.connRules(i), m.ticks()+m.simDuration(timeout+address.DrainGracePeriod)
	l.newOwner, l.newOwnerUntil = nil, 0
	clear(l.local)
	if m.world.opt.Weak != WeakDrainForwardsLocal {
		for _, c := range l.sockets {
			l.local[c] = true
		}
	}
	l.oldOwner, l.oldOwnerUntil, l.peerUntil[old.index] = old, end, end
}

// endDrain removes the rules that drainTo and forwardUnknownTo have added.
func (m *machine) endDrain(i int) {
	if l := m.resources[i].conns; l != nil {
		l.clearForwarding()
		l.passUntil = 0
	}
}

func (l *connRules) clearForwarding() {
	l.newOwner, l.oldOwner, l.newOwnerUntil, l.oldOwnerUntil, l.peerUntil = nil, nil, 0, 0, [maxNodes]time.Duration{}
	clear(l.local)
	clear(l.forwarded)
}

// endDrains removes the forwarding rules of all VIPs. If includingFilter is set, it also removes the filter's
// exception for established connections.
func (m *machine) endDrains(includingFilter bool) {
	for i := range m.resources {
		if l := m.resources[i].conns; l != nil {
			l.clearForwarding()
			if includingFilter {
				l.passUntil = 0
			}
		}
	}
}

// resetConns closes all sockets of VIP i. The clients receive a reset only if the VIP is still present.
func (m *machine) resetConns(i int, why string) {
	l := m.resources[i].conns
	if l == nil {
		return
	}
	all := l.sockets
	l.sockets = nil
	for _, c := range all {
		if m.resources[i].present {
			m.world.breakConn(c, "is cut by "+m.name+": "+why)
		}
	}
}

// reply is what a client receives in response to a packet.
type reply int

const (
	replyNone reply = iota
	replyOK
	replyReset // the node does not know the connection
)

// routePacket sends a packet to a node and follows any forwarding. opens marks the first packet of a
// connection. It returns the reply and the node that handled the packet.
func (w *World) routePacket(c *conn, at *machine, opens bool) (r reply, by *machine) {
	var from *machine
	for hops := 8; hops > 0; hops-- {
		if !at.up || at.suspendedUntil > w.now {
			return replyNone, nil
		}
		next := w.nextHop(c, at, from, opens)
		if next == nil {
			return w.deliverPacket(c, at, opens), at
		}
		from, at = at, next
	}
	return replyNone, nil
}

// nextHop applies the forwarding rules of the node at. It returns nil if the packet is delivered locally.
// from is nil for a packet that comes directly from the client.
func (w *World) nextHop(c *conn, at, from *machine, opens bool) *machine {
	l, now := at.connRules(c.vip), at.ticks()
	newOwner, oldOwner := l.newOwner, l.oldOwner
	if l.newOwnerUntil <= now {
		newOwner = nil
	}
	if l.oldOwnerUntil <= now || w.opt.Weak == WeakDrainNoForwarding {
		oldOwner = nil
	}
	mayForward := from == nil || l.peerUntil[from.index] <= now
	switch {
	case opens:
		if newOwner != nil {
			l.forwarded[c] = true
			if mayForward {
				return newOwner
			}
		}
		if oldOwner != nil {
			l.local[c] = true
		}
	case l.forwarded[c] && mayForward && newOwner != nil:
		return newOwner
	case l.local[c]:
	case mayForward && oldOwner != nil:
		return oldOwner
	}
	return nil
}

// deliverPacket passes a packet through a node's filter to its sockets, and returns the reply.
func (w *World) deliverPacket(c *conn, at *machine, opens bool) reply {
	t := &at.resources[c.vip]
	l := at.connRules(c.vip)
	switch through := at.filterAllows(t); {
	case !t.present:
		return replyNone
	case opens:
		if !at.acceptsConns(c.vip) {
			return replyNone
		}
		l.sockets = append(l.sockets, c)
		return replyOK
	case !through && l.passUntil <= at.ticks():
		return replyNone
	case !through && l.draining && at.ticks() > l.drainDeadline:
		w.violate("S1: %s still serves connections to an address of group %s that it gave away, "+
			"after the time for them has expired", at.name, w.specs[c.vip].group)
	}
	for _, k := range l.sockets {
		if k == c {
			return replyOK
		}
	}
	return replyReset
}

func (l *connRules) removeSocket(c *conn) {
	for at, k := range l.sockets {
		if k == c {
			l.sockets = append(l.sockets[:at], l.sockets[at+1:]...)
			return
		}
	}
}
