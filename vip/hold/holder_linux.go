package hold

import (
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"
)

const (
	// maxHoldTime limits how long a port is held. Its connections are then reset.
	maxHoldTime = 120 * time.Second
	// maxWaiting limits the connections that wait on one node.
	maxWaiting = 4096
	// browserPatience is just below the 30 s after which browsers give up on a TLS handshake.
	browserPatience = 28 * time.Second
	// joinsPerSecond protects a service that has just started.
	joinsPerSecond = 200
	sweepInterval  = 250 * time.Millisecond
)

// holder is the state of the holder process.
type holder struct {
	ports    holderPorts
	joinRate *rate.Limiter

	mu        sync.Mutex
	agent     net.Conn                     // nil while no agent is connected
	heldUntil map[netip.AddrPort]time.Time // a port stays here after its hold has ended, so that the hold does not begin again
	open      []netip.AddrPort
	waiting   []*client // oldest first
	joined    int       // includes those that are still connecting
	counts    map[netip.Addr]*Counts
}

// client is a connection that waits. Nothing has been read from it.
type client struct {
	fd          int
	address     netip.Addr
	service     netip.AddrPort
	since       time.Time
	isInspected bool // its ClientHello, if any, has been checked
	upstream    int  // the bound socket of a join that the agent has been sent, or -1
}

func newHolder(ports holderPorts) *holder {
	return &holder{ports: ports, joinRate: rate.NewLimiter(joinsPerSecond, joinsPerSecond/4), counts: map[netip.Addr]*Counts{}}
}

// runHolder returns when there is no agent, no held port and no connection.
func runHolder() error {
	h := newHolder(holderPorts{Listener4: localAddr(fdListener4).Port(), Listener6: localAddr(fdListener6).Port(),
		Closed: localAddr(fdClosedPort).Port()})
	control, err := net.FileListener(os.NewFile(fdControl, "control"))
	if err != nil {
		return err
	}
	go h.acceptClients(fdListener4)
	if h.ports.Listener6 != 0 {
		go h.acceptClients(fdListener6)
	}

	// The agent has connected before it started this process.
	h.acceptAgent(control)
	go func() {
		for {
			h.acceptAgent(control)
		}
	}()

	for {
		time.Sleep(sweepInterval)
		h.mu.Lock()
		h.sweep(time.Now())
		if h.isFinished(time.Now()) {
			return nil
		}
		h.mu.Unlock()
	}
}

func (h *holder) isFinished(now time.Time) bool {
	for _, until := range h.heldUntil {
		if until.After(now) {
			return false
		}
	}
	return h.agent == nil && len(h.waiting)+h.joined == 0
}

// acceptAgent waits for the next agent, which replaces the previous one.
func (h *holder) acceptAgent(control net.Listener) {
	conn, err := control.Accept()
	if err != nil {
		time.Sleep(sweepInterval)
		return
	}
	if !isRoot(conn.(*net.UnixConn)) {
		conn.Close()
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.agent != nil {
		h.agent.Close()
	}
	h.agent = conn
	go h.serveAgent(conn)
}

func (h *holder) serveAgent(conn net.Conn) {
	for requests := json.NewDecoder(conn); ; {
		var req request
		if requests.Decode(&req) != nil {
			break
		}
		h.mu.Lock()
		r := h.handle(req, time.Now())
		h.mu.Unlock()

		// The agent decodes each reply separately, so no newline may follow.
		if data, err := json.Marshal(r); err == nil {
			_, _ = conn.Write(data) // After an error, the next read fails too.
		}
	}

	conn.Close()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.agent == conn {
		h.agent = nil
	}
}

func (h *holder) acceptClients(listener int) {
	_ = unix.SetNonblock(listener, false)
	for {
		fd, peer, err := unix.Accept4(listener, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
		if err != nil {
			time.Sleep(10 * time.Millisecond) // The process may be out of descriptors.
			continue
		}
		h.mu.Lock()
		h.add(&client{fd: fd, address: fromSockaddr(peer).Addr(), service: localAddr(fd), since: time.Now(), upstream: -1})
		h.mu.Unlock()
	}
}

// add lets a connection wait. The caller holds mu, as for all of the following methods.
func (h *holder) add(c *client) {
	switch {
	case c.service.Addr().IsLoopback(): // A local program has connected to the listener itself.
		resetSocket(c.fd)
	case len(h.waiting) >= maxWaiting: // The agent removes the rule within a moment.
		resetSocket(c.fd)
		h.countsOf(c).Reset++
	default:
		h.waiting = append(h.waiting, c)
		h.countsOf(c).Waiting++
	}
}

func (h *holder) countsOf(c *client) *Counts {
	vip := c.service.Addr()
	if h.counts[vip] == nil {
		h.counts[vip] = &Counts{}
	}
	return h.counts[vip]
}

// handle carries out a request of the agent.
func (h *holder) handle(req request, now time.Time) reply {
	previous := h.heldUntil
	h.heldUntil, h.open = map[netip.AddrPort]time.Time{}, req.Open
	for _, port := range req.Held {
		if h.heldUntil[port] = previous[port]; previous[port].IsZero() {
			h.heldUntil[port] = now.Add(maxHoldTime)
		}
	}

	// The request of a client that has given up must not be executed, so the sweep comes directly before the joins.
	h.sweep(now)
	h.beginJoins(req.IsMapped)

	r := reply{Ports: h.ports, Joins: h.prepareJoins(now), Joined: h.joined,
		Remaining: map[netip.AddrPort]time.Duration{}, Counts: map[netip.Addr]Counts{}}
	for port, until := range h.heldUntil {
		if until.After(now) && len(h.waiting) < maxWaiting {
			r.Remaining[port] = until.Sub(now)
		}
	}
	for vip, counts := range h.counts {
		r.Counts[vip], *counts = *counts, Counts{Waiting: counts.Waiting}
	}
	return r
}

// sweep closes the connections that must not wait any longer.
func (h *holder) sweep(now time.Time) {
	polled := make([]unix.PollFd, len(h.waiting))
	for i, c := range h.waiting {
		polled[i] = unix.PollFd{Fd: int32(c.fd), Events: unix.POLLRDHUP}
	}
	for {
		if _, err := unix.Poll(polled, 0); !errors.Is(err, unix.EINTR) {
			break
		}
	}

	var staying []*client
	for i, c := range h.waiting {
		// Without an agent, the connections of an open port cannot be joined.
		mayWait := h.heldUntil[c.service].After(now) || slices.Contains(h.open, c.service) && now.Sub(c.since) < 2*maxHoldTime
		isDue := !c.isInspected && now.Sub(c.since) >= browserPatience
		c.isInspected = c.isInspected || isDue

		counts := h.countsOf(c)
		switch {
		case polled[i].Revents != 0 && !c.wasResetLocally():
			counts.GaveUp++
		case polled[i].Revents != 0, !mayWait:
			counts.Reset++
		case isDue && c.isBrowser():
			// The browser connects again, and its user sees no error.
		default:
			staying = append(staying, c)
			continue
		}
		counts.Waiting--
		c.cancelJoin()
		resetSocket(c.fd)
	}
	h.waiting = staying
}

// wasResetLocally reports whether the agent has destroyed the socket, as it does when the VIP leaves the node.
func (c *client) wasResetLocally() bool {
	errno, _ := unix.GetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_ERROR)
	return unix.Errno(errno) == unix.ECONNABORTED
}

func (c *client) isBrowser() bool {
	data := make([]byte, maxHelloSize)
	n, _, err := unix.Recvfrom(c.fd, data, unix.MSG_PEEK)
	return err == nil && isBrowserHello(data[:n])
}

func (c *client) cancelJoin() {
	if c.upstream >= 0 {
		unix.Close(c.upstream)
		c.upstream = -1
	}
}

// prepareJoins binds a socket for each of the next connections of the open ports.
func (h *holder) prepareJoins(now time.Time) (joins []join) {
	for _, c := range h.waiting {
		if !slices.Contains(h.open, c.service) {
			continue
		}
		if !h.joinRate.AllowN(now, 1) {
			break
		}
		if fd, port, err := bindSocket(c.service.Addr(), nil); err == nil { // The VIP may be missing for a moment.
			c.upstream = fd
			joins = append(joins, join{SourcePort: port, Client: c.address, Service: c.service})
		}
	}
	return joins
}

// beginJoins connects the sockets that prepareJoins has bound, if the kernel has their mappings.
func (h *holder) beginJoins(isMapped bool) {
	h.waiting = slices.DeleteFunc(h.waiting, func(c *client) bool {
		if c.upstream < 0 || !isMapped || !slices.Contains(h.open, c.service) {
			c.cancelJoin()
			return false
		}
		if err := beginConnect(c.upstream, netip.AddrPortFrom(c.service.Addr(), h.ports.Closed)); err != nil {
			c.cancelJoin()
			return false
		}
		h.joined++
		go h.serve(c)
		return true
	})
}

// serve relays a connection whose join has begun, until both sides have closed it.
func (h *holder) serve(c *client) {
	update := func(change func(*Counts)) {
		h.mu.Lock()
		defer h.mu.Unlock()
		change(h.countsOf(c))
	}
	p, err := newPair(c.fd, c.upstream)
	if err != nil {
		update(func(n *Counts) { n.Waiting, n.Reset, h.joined = n.Waiting-1, n.Reset+1, h.joined-1 })
		return
	}
	update(func(n *Counts) { n.Waiting, n.Served = n.Waiting-1, n.Served+1 })
	p.relay(func() { update(func(*Counts) { h.joined-- }) })
}
