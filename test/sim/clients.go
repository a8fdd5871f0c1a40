package sim

import (
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/core/cluster"
)

// Simulated clients keep short and long connections to a VIP and open new ones during a switchover. Each
// client sends its packets to the node whose announcement it received last.

// client is a host that connects to one VIP. If late is set, announcements reach it with a delay.
type client struct {
	late       bool
	owner      *machine // the node in the client's neighbor table
	unanswered int      // consecutive packets without a reply
	conns      []*conn
}

// conn is one client connection.
type conn struct {
	vip             int // index into World.specs
	client          *client
	closeAt         time.Duration // when the client closes the connection
	connectDeadline time.Duration // when the client gives up connecting
	lastReply       time.Duration // 0 until the connection is established
	node            *machine      // the node that accepted the connection
	deadline        time.Duration // end of the drain, after which it may be reset; 0 for none
	excused         bool          // it may break because of an event that no guarantee covers
	closed          bool
}

// clientPool holds the clients of one VIP.
type clientPool struct {
	clients         [2]client
	until           time.Duration // new connections are opened until then
	ticking         bool
	lastUnreachable time.Duration // the last time that no node accepted connections
}

const (
	packetInterval  = 20 * time.Millisecond
	connHangTimeout = time.Second // time without replies, on a reachable VIP, that counts as a hang
)

// clientPool returns the clients of VIP i, and creates them on first use.
func (w *World) clientPool(i int) *clientPool {
	if w.clientPools == nil {
		w.clientPools = make([]*clientPool, len(w.specs))
	}
	if w.clientPools[i] == nil {
		w.clientPools[i] = &clientPool{}
		w.clientPools[i].clients[1].late = true
	}
	return w.clientPools[i]
}

// startTraffic opens connections to a VIP that is about to move. Some of them outlast the drain timeout.
func (w *World) startTraffic(i int, timeout time.Duration) {
	c := w.clientPool(i)
	for range 2 + w.drainRNG.IntN(3) {
		duration := timeout/10 + w.drainUpTo(timeout)
		w.connect(c, i, duration)
	}
	c.until = max(c.until, w.now+timeout)
	if !c.ticking {
		c.ticking = true
		w.tickClients(i, c)
	}
}

// connect opens a connection to VIP i that a random client keeps for the given duration.
func (w *World) connect(c *clientPool, i int, duration time.Duration) {
	cl := &c.clients[w.drainRNG.IntN(len(c.clients))]
	k := &conn{vip: i, client: cl, closeAt: w.now + duration, connectDeadline: w.now + 3*time.Second,
		excused: w.now < w.connsExcusedUntil}
	cl.conns = append(cl.conns, k)
	w.sendPacket(k)
}

// tickClients sends a packet on every connection and sometimes opens a new one. It repeats until the traffic
// has ended.
func (w *World) tickClients(i int, c *clientPool) {
	w.checkSingleResponder(i)
	if w.now < c.until && w.drainRNG.IntN(4) == 0 {
		w.connect(c, i, w.drainUpTo(300*time.Millisecond))
	}
	left := 0
	for at := range c.clients {
		cl := &c.clients[at]
		open := cl.conns[:0]
		for _, k := range cl.conns {
			if !k.closed {
				w.sendPacket(k)
			}
			if !k.closed {
				open = append(open, k)
			}
		}
		clear(cl.conns[len(open):])
		cl.conns = open
		left += len(open)
	}
	c.ticking = left > 0 || w.now < c.until
	if c.ticking {
		w.after(packetInterval, nil, func() { w.tickClients(i, c) })
	}
}

// sendPacket sends one packet on a connection. After three packets without a reply, the client resolves the
// VIP again.
func (w *World) sendPacket(c *conn) {
	cl := c.client
	if cl.owner == nil || cl.unanswered >= 3 {
		cl.unanswered = 0
		for _, m := range w.nodes {
			if m.acceptsConns(c.vip) {
				cl.owner = m
			}
		}
	}
	if cl.owner == nil {
		cl.owner = w.nodes[0]
	}
	r, by := w.routePacket(c, cl.owner, c.lastReply == 0)
	switch {
	case r == replyNone:
		cl.unanswered++
		if c.lastReply == 0 && w.now >= c.connectDeadline {
			c.closed = true
		} else if c.lastReply > 0 && w.now-max(c.lastReply, w.clientPools[c.vip].lastUnreachable) > connHangTimeout {
			w.breakConn(c, "gets no replies")
		}
		return
	case r == replyReset:
		w.breakConn(c, "is reset by "+by.name+", which has no socket for it")
		return
	case c.lastReply == 0:
		gs := w.latestState().Groups[w.specs[c.vip].group]
		c.node = by
		if gs.Phase == cluster.PhaseReleasing && gs.Drain == nil {
			c.excused = true // A switchover without a drain is already under way.
		}
	}
	cl.unanswered = 0
	c.lastReply = w.now
	if w.now >= c.closeAt {
		by.connRules(c.vip).removeSocket(c)
		c.closed = true
		w.Stats.FinishedConns++
	}
}

// breakConn records that an established connection was reset or hangs. If only switchovers and agent restarts
// have happened, that is a violation unless the drain timeout has passed.
func (w *World) breakConn(c *conn, how string) {
	if c.closed || c.lastReply == 0 {
		return
	}
	c.closed = true
	w.Stats.BrokenConns++
	drainExpired := c.deadline != 0 && w.now >= c.deadline
	if w.verifyConns && !c.excused && !drainExpired {
		w.violate("switchover: a connection to group %s that %s accepted %s (drain deadline %.3fs)",
			w.specs[c.vip].group, c.node.name, how, c.deadline.Seconds())
	}
}

// announceVIP updates the clients' neighbor tables to point to m, some of them late.
func (w *World) announceVIP(i int, m *machine) {
	if w.clientPools == nil || w.clientPools[i] == nil {
		return
	}
	for at := range w.clientPools[i].clients {
		cl := &w.clientPools[i].clients[at]
		d := w.drainUpTo(time.Millisecond)
		if cl.late {
			latest := address.MinDrainDuration - 50*time.Millisecond
			d = pick(w.drainRNG, 50*time.Millisecond, 250*time.Millisecond, latest)
		}
		w.after(d, nil, func() {
			if m.acceptsConns(i) {
				cl.owner = m
			}
		})
	}
	if rules := m.resources[i].conns; rules != nil { // The VIP has returned, so its local connections no longer drain.
		for _, c := range rules.sockets {
			c.deadline = 0
		}
	}
}

// checkSingleResponder checks that at most one node accepts connections to VIP i (S1), and notes if none
// does.
func (w *World) checkSingleResponder(i int) {
	for _, m := range w.nodes {
		if m.acceptsConns(i) {
			counted := w.Stats.ExcusedVIPOverlaps
			w.checkSingleInstance(m, i)
			w.Stats.ExcusedVIPOverlaps = counted // An overlap was already counted when it began.
			return
		}
	}
	w.clientPools[i].lastUnreachable = w.now
}

// updateConnExpectations excuses the connections that an applied command may break. A drain protects only
// connections on the two nodes of the switchover, and only while no node is lost and the configuration is
// unchanged.
func (w *World) updateConnExpectations(before *cluster.State, c *cluster.Proposal) {
	switch c.Kind() {
	case cluster.CmdRelease:
		if c.Drain() == nil {
			break
		}
		w.Stats.Drains++
		if before.Groups[c.Group()].Drain != nil {
			w.Stats.OverlappingDrains++
		}
		w.excuseConns(c.Group(), func(m *machine) bool { return m.name != c.Drain().Node && m.name != c.Drain().To })
		w.shortenConnDeadlines(c)
		return
	case cluster.CmdReleased:
		if d := before.Groups[c.Group()].Drain; d != nil && d.To == c.Node() { // The group reached the planned target.
			return
		}
	case cluster.CmdTakeover, cluster.CmdGroupAdmin:
	case cluster.CmdConfig, cluster.CmdNodeSeen:
		w.excuseConns("", func(*machine) bool { return true })
		return
	default:
		return
	}
	w.excuseConns(c.Group(), func(*machine) bool { return true })
}

// excuseConnsForLostLease excuses the connections to VIP i on this machine, unless they are draining. A drain
// needs no lease.
func (m *machine) excuseConnsForLostLease(i int) {
	if !m.isDraining(i) {
		m.world.excuseConns(m.world.specs[i].group, func(on *machine) bool { return on == m })
	}
}

// shortenConnDeadlines handles a node that gets a group back and has to release it again before its filter
// has opened. Its earlier drain continues, and the earlier of the two deadlines applies.
func (w *World) shortenConnDeadlines(c *cluster.Proposal) {
	m := w.byName[c.Drain().Node]
	i := w.resourceIndex(c.Group(), "address")
	if !m.isDraining(i) {
		return
	}
	for _, k := range m.connRules(i).sockets {
		k.deadline = min(k.deadline, w.now+m.simDuration(c.Drain().Timeout)-jiffy)
	}
}

// excuseConnsForElection excuses all current connections and those opened soon, because an owner may lose its
// lease during an election.
func (w *World) excuseConnsForElection() {
	w.connsExcusedUntil = w.now + 3*w.longestLease()
	w.excuseConns("", func(*machine) bool { return true })
}

// excuseConns allows a group's connections to break on the nodes that on selects. An empty group means all
// groups.
func (w *World) excuseConns(group string, on func(*machine) bool) {
	for i, c := range w.clientPools {
		if c == nil || group != "" && w.specs[i].group != group {
			continue
		}
		for at := range c.clients {
			for _, k := range c.clients[at].conns {
				if k.node != nil && on(k.node) {
					k.excused = true
				}
			}
		}
	}
}
