package sim

import (
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/cluster"
)

// Simulated clients keep short and long connections to a VIP and open new ones during a switchover. Each
// client sends its packets to the node whose announcement it received last.

// client is a host that connects to one VIP. If late is set, announcements reach it with a delay.
type client struct {
	late  bool
	owner *machine // the node in the client's neighbor table
	deaf  int      // consecutive packets without a reply
	conns []*conn
}

// conn is one client connection.
type conn struct {
	key      int // index into World.specs
	client   *client
	end      time.Duration // when the client closes the connection
	patience time.Duration // when the client gives up connecting
	heard    time.Duration // 0 until the connection is established
	node     *machine      // the node that accepted the connection
	deadline time.Duration // end of the drain, after which it may be reset; 0 for none
	excused  bool          // it may break because of an event that no guarantee covers
	over     bool
}

// clientPool holds the clients of one VIP.
type crowd struct {
	clients [2]client
	until   time.Duration // new connections are opened until then
	ticking bool
	nobody  time.Duration // the last time that no node accepted connections
}

const (
	packetEvery = 20 * time.Millisecond
	hangsFor    = time.Second // time without replies, on a reachable VIP, that counts as a hang
)

// clientPool returns the clients of VIP i, and creates them on first use.
func (w *World) crowd(i int) *crowd {
	if w.crowds == nil {
		w.crowds = make([]*crowd, len(w.keys))
	}
	if w.crowds[i] == nil {
		w.crowds[i] = &crowd{}
		w.crowds[i].clients[1].late = true
	}
	return w.crowds[i]
}

// startTraffic opens connections to a VIP that is about to move. Some of them outlast the drain timeout.
func (w *World) arrive(i int, timeout time.Duration) {
	c := w.crowd(i)
	for range 2 + w.drng.IntN(3) {
		long := timeout/10 + time.Duration(w.drng.Int64N(int64(timeout)))
		w.connect(c, i, long)
	}
	c.until = max(c.until, w.now+timeout)
	if !c.ticking {
		c.ticking = true
		w.crowdTick(i, c)
	}
}

// connect opens a connection to VIP i that a random client keeps for the given duration.
func (w *World) connect(c *crowd, i int, long time.Duration) {
	cl := &c.clients[w.drng.IntN(len(c.clients))]
	k := &conn{key: i, client: cl, end: w.now + long, patience: w.now + 3*time.Second, excused: w.now < w.shaken}
	cl.conns = append(cl.conns, k)
	w.use(k)
}

// tickClients sends a packet on every connection and sometimes opens a new one. It repeats until the traffic
// has ended.
func (w *World) crowdTick(i int, c *crowd) {
	w.checkAnswers(i)
	if w.now < c.until && w.drng.IntN(4) == 0 {
		w.connect(c, i, time.Duration(w.drng.Int64N(int64(300*time.Millisecond))))
	}
	left := 0
	for at := range c.clients {
		cl := &c.clients[at]
		open := cl.conns[:0]
		for _, k := range cl.conns {
			if !k.over {
				w.use(k)
			}
			if !k.over {
				open = append(open, k)
			}
		}
		clear(cl.conns[len(open):])
		cl.conns = open
		left += len(open)
	}
	if c.ticking = left > 0 || w.now < c.until; c.ticking {
		w.after(packetEvery, nil, func() { w.crowdTick(i, c) })
	}
}

// sendPacket sends one packet on a connection. After three packets without a reply, the client resolves the
// VIP again.
func (w *World) use(k *conn) {
	cl := k.client
	if cl.owner == nil || cl.deaf >= 3 {
		cl.deaf = 0
		for _, m := range w.nodes {
			if m.answers(k.key) {
				cl.owner = m
			}
		}
	}
	if cl.owner == nil {
		cl.owner = w.nodes[0]
	}
	r, by := w.packet(k, cl.owner, k.heard == 0)
	switch {
	case r == nothing:
		if cl.deaf++; k.heard == 0 && w.now >= k.patience {
			k.over = true
		} else if k.heard > 0 && w.now-max(k.heard, w.crowds[k.key].nobody) > hangsFor {
			w.failed(k, "is answered by nobody")
		}
		return
	case r == refused:
		w.failed(k, "is reset by "+by.name+", which does not have it")
		return
	case k.heard == 0:
		gs := w.latest().Groups[w.keys[k.key].group]
		k.node, k.excused = by, k.excused || gs.Phase == cluster.PhaseReleasing && gs.Drain == nil
	}
	cl.deaf, k.heard = 0, w.now
	if w.now >= k.end {
		by.lane(k.key).closed(k)
		k.over = true
		w.Stats.Finished++
	}
}

// breakConn records that an established connection was reset or hangs. If only switchovers and agent restarts
// have happened, that is a violation unless the drain timeout has passed.
func (w *World) failed(k *conn, how string) {
	if k.over || k.heard == 0 {
		return
	}
	k.over = true
	w.Stats.Cut++
	if w.gentle && !k.excused && (k.deadline == 0 || w.now < k.deadline) {
		w.broken("planned move: a connection to group %s that %s accepted %s, and it had time until %.3fs",
			w.keys[k.key].group, k.node.name, how, k.deadline.Seconds())
	}
}

// announceVIP updates the clients' neighbor tables to point to m, some of them late.
func (w *World) announce(i int, m *machine) {
	if w.crowds == nil || w.crowds[i] == nil {
		return
	}
	for at := range w.crowds[i].clients {
		cl := &w.crowds[i].clients[at]
		d := time.Duration(w.drng.Int64N(int64(time.Millisecond)))
		if cl.late {
			latest := address.MinDrainDuration - 50*time.Millisecond
			d = []time.Duration{50 * time.Millisecond, 250 * time.Millisecond, latest}[w.drng.IntN(3)]
		}
		w.after(d, nil, func() {
			if m.answers(i) {
				cl.owner = m
			}
		})
	}
	if l := m.things[i].lane; l != nil { // The VIP has returned, so its local connections no longer drain.
		for _, c := range l.sockets {
			c.deadline = 0
		}
	}
}

// checkSingleResponder checks that at most one node accepts connections to VIP i (S1), and notes if none
// does.
func (w *World) checkAnswers(i int) {
	for _, m := range w.nodes {
		if m.answers(i) {
			counted := w.Stats.ExcusedHeld
			w.checkAlone(m, i)
			w.Stats.ExcusedHeld = counted // An overlap was already counted when it began.
			return
		}
	}
	w.crowds[i].nobody = w.now
}

// updateConnExpectations excuses the connections that an applied command may break. A drain protects only
// connections on the two nodes of the switchover, and only while no node is lost and the configuration is
// unchanged.
func (w *World) moved(before *cluster.State, c *cluster.Proposal) {
	switch c.Kind() {
	case cluster.CmdRelease:
		if c.Drain() == nil {
			break
		}
		w.Stats.Drained++
		if before.Groups[c.Group()].Drain != nil {
			w.Stats.Overtaken++
		}
		w.excuse(c.Group(), func(m *machine) bool { return m.name != c.Drain().Node && m.name != c.Drain().To })
		w.shorten(c)
		return
	case cluster.CmdReleased:
		if d := before.Groups[c.Group()].Drain; d != nil && d.To == c.Node() { // The group reached the planned target.
			return
		}
	case cluster.CmdTakeover, cluster.CmdGroupAdmin:
	case cluster.CmdConfig, cluster.CmdNodeSeen:
		w.excuse("", func(*machine) bool { return true })
		return
	default:
		return
	}
	w.excuse(c.Group(), func(*machine) bool { return true })
}

// excuseConnsForLostLease excuses the connections to VIP i on this machine, unless they are draining. A drain
// needs no lease.
func (m *machine) unleased(i int) {
	if !m.gave(i) {
		m.w.excuse(m.w.keys[i].group, func(on *machine) bool { return on == m })
	}
}

// shortenConnDeadlines handles a node that gets a group back and has to release it again before its filter
// has opened. Its earlier drain continues, and the earlier of the two deadlines applies.
func (w *World) shorten(c *cluster.Proposal) {
	m, i := w.byName[c.Drain().Node], w.index(c.Group(), "address")
	if !m.gave(i) {
		return
	}
	for _, k := range m.lane(i).sockets {
		k.deadline = min(k.deadline, w.now+m.span(c.Drain().Timeout)-jiffy)
	}
}

// excuseConnsForElection excuses all current connections and those opened soon, because an owner may lose its
// lease during an election.
func (w *World) shake() {
	w.shaken = w.now + 3*w.longest()
	w.excuse("", func(*machine) bool { return true })
}

// excuseConns allows a group's connections to break on the nodes that on selects. An empty group means all
// groups.
func (w *World) excuse(group string, on func(*machine) bool) {
	for i, c := range w.crowds {
		if c == nil || group != "" && w.keys[i].group != group {
			continue
		}
		for at := range c.clients {
			for _, k := range c.clients[at].conns {
				k.excused = k.excused || k.node != nil && on(k.node)
			}
		}
	}
}
