package sim

import (
	"slices"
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
	res := &m.resources[i]
	if res.conns == nil {
		res.conns = &connRules{local: map[*conn]bool{}, forwarded: map[*conn]bool{}}
	}
	return res.conns
}

// isDraining reports whether the kernel has VIP i only for established connections.
func (m *machine) isDraining(i int) bool {
	rules := m.resources[i].conns
	return rules != nil && rules.draining && m.resources[i].present
}

// acceptsConns reports whether the machine responds to address resolution and accepts new connections for
// resource i.
func (m *machine) acceptsConns(i int) bool {
	if m.isActive(i) {
		return true
	}
	if m.world.opt.Weak != WeakDrainAccepts || !m.isAwake() {
		return false
	}
	res := &m.resources[i]
	return res.present && res.conns != nil && res.conns.passUntil > m.ticks()
}

// drainTo closes the filter except for established connections, and forwards new connections to the given
// node. It returns false if no filter is installed.
func (m *machine) drainTo(i int, to *machine, timeout time.Duration) bool {
	if !m.filterInstalled || m.flushed {
		return false
	}
	res := &m.resources[i]
	rules := m.connRules(i)
	end := m.ticks() + m.simDuration(timeout+address.DrainGracePeriod)
	clear(rules.forwarded)
	rules.newOwner = to
	rules.newOwnerUntil = end
	rules.passUntil = end
	if rules.oldOwnerUntil > m.ticks() { // The drain of the previous owner continues too.
		rules.oldOwnerUntil, rules.peerUntil[rules.oldOwner.index] = end, end
	}
	rules.peerUntil[to.index] = end
	rules.draining = true
	rules.drainDeadline = end + jiffy
	switch m.world.opt.Weak {
	case WeakDrainOpen:
	case WeakDrainNoTimeout:
		rules.passUntil = end + time.Hour
		res.openUntil = 0
	default:
		res.openUntil = 0
	}
	for _, c := range rules.sockets {
		c.deadline = m.world.now + m.simDuration(timeout) - jiffy
	}
	return true
}

// forwardUnknownTo forwards the packets of connections that have no local socket to the previous owner.
func (m *machine) forwardUnknownTo(i int, old *machine, timeout time.Duration) {
	rules := m.connRules(i)
	end := m.ticks() + m.simDuration(timeout+address.DrainGracePeriod)
	rules.newOwner = nil
	rules.newOwnerUntil = 0
	clear(rules.local)
	if m.world.opt.Weak != WeakDrainForwardsLocal {
		for _, c := range rules.sockets {
			rules.local[c] = true
		}
	}
	rules.oldOwner = old
	rules.oldOwnerUntil = end
	rules.peerUntil[old.index] = end
}

// endDrain removes the rules that drainTo and forwardUnknownTo have added.
func (m *machine) endDrain(i int) {
	if rules := m.resources[i].conns; rules != nil {
		rules.clearForwarding()
		rules.passUntil = 0
	}
}

func (l *connRules) clearForwarding() {
	l.newOwner = nil
	l.oldOwner = nil
	l.newOwnerUntil = 0
	l.oldOwnerUntil = 0
	l.peerUntil = [maxNodes]time.Duration{}
	clear(l.local)
	clear(l.forwarded)
}

// endDrains removes the forwarding rules of all VIPs. If includingFilter is set, it also removes the filter's
// exception for established connections.
func (m *machine) endDrains(includingFilter bool) {
	for i := range m.resources {
		if rules := m.resources[i].conns; rules != nil {
			rules.clearForwarding()
			if includingFilter {
				rules.passUntil = 0
			}
		}
	}
}

// resetConns closes all sockets of VIP i. The clients receive a reset only if the VIP is still present.
func (m *machine) resetConns(i int, why string) {
	rules := m.resources[i].conns
	if rules == nil {
		return
	}
	all := rules.sockets
	rules.sockets = nil
	for _, c := range all {
		if m.resources[i].present {
			m.world.breakConn(c, "is reset by "+m.name+": "+why)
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
		if !at.isAwake() {
			return replyNone, nil
		}
		next := w.nextHop(c, at, from, opens)
		if next == nil {
			return w.deliverPacket(c, at, opens), at
		}
		from = at
		at = next
	}
	return replyNone, nil
}

// nextHop applies the forwarding rules of the node at. It returns nil if the packet is delivered locally.
// from is nil for a packet that comes directly from the client.
func (w *World) nextHop(c *conn, at, from *machine, opens bool) *machine {
	rules, now := at.connRules(c.vip), at.ticks()
	newOwner, oldOwner := rules.newOwner, rules.oldOwner
	if rules.newOwnerUntil <= now {
		newOwner = nil
	}
	if rules.oldOwnerUntil <= now || w.opt.Weak == WeakDrainNoForwarding {
		oldOwner = nil
	}
	mayForward := from == nil || rules.peerUntil[from.index] <= now
	switch {
	case opens:
		if newOwner != nil {
			rules.forwarded[c] = true
			if mayForward {
				return newOwner
			}
		}
		if oldOwner != nil {
			rules.local[c] = true
		}
	case rules.forwarded[c] && mayForward && newOwner != nil:
		return newOwner
	case rules.local[c]:
	case mayForward && oldOwner != nil:
		return oldOwner
	}
	return nil
}

// deliverPacket passes a packet through a node's filter to its sockets, and returns the reply.
func (w *World) deliverPacket(c *conn, at *machine, opens bool) reply {
	res := &at.resources[c.vip]
	rules := at.connRules(c.vip)
	switch through := at.filterAllows(res); {
	case !res.present:
		return replyNone
	case opens:
		if !at.acceptsConns(c.vip) {
			return replyNone
		}
		rules.sockets = append(rules.sockets, c)
		return replyOK
	case !through && rules.passUntil <= at.ticks():
		return replyNone
	case !through && rules.draining && at.ticks() > rules.drainDeadline:
		w.violate("S1: %s still replies on a draining VIP of group %s "+
			"after the drain timeout", at.name, w.specs[c.vip].group)
	}
	if slices.Contains(rules.sockets, c) {
		return replyOK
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
