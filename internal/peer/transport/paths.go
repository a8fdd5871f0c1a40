package transport

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"hacluster/internal/peer/pki"
)

// Paths tracks which addresses are down because a local or remote interface has no carrier, and aborts the
// Raft and lease connections that use them. TCP itself would notice only after the dead peer timeout.
//
// A connection is aborted only if its peer has another usable address, so a flapping link does no harm to a
// node with a single network. The information is only a hint: an address that is down is still dialed last,
// and a peer's address counts as up again once it responds.
//
// The zero value is ready to use. A Paths must not be copied.
type Paths struct {
	Resolve func(node string) []string // same as Dialer.Resolve; if nil, no connection is aborted

	mu        sync.Mutex
	conns     map[*Conn]struct{}
	localDown []netip.Addr
	peerDown  map[string][]netip.Addr // by node

	source func(to string) netip.Addr // replaces sourceAddrFor in tests
}

// SetLocalDown replaces the set of local addresses whose interface has no carrier.
func (p *Paths) SetLocalDown(addrs []netip.Addr) {
	p.mu.Lock()
	p.localDown = slices.Clone(addrs)
	p.mu.Unlock()
	p.abortWhere(func(c *Conn) bool { return slices.Contains(addrs, addrOf(c.LocalAddr())) })
}

// SetPeerDown replaces the set of addresses that a peer reports as down.
func (p *Paths) SetPeerDown(node string, addrs []netip.Addr) {
	p.mu.Lock()
	if p.peerDown == nil {
		p.peerDown = map[string][]netip.Addr{}
	}
	p.peerDown[node] = slices.Clone(addrs)
	if len(addrs) == 0 {
		delete(p.peerDown, node)
	}
	p.mu.Unlock()
	p.abortWhere(func(c *Conn) bool { return c.peer.Name == node && slices.Contains(addrs, addrOf(c.RemoteAddr())) })
}

// abortRelayed aborts the relayed connections to a node.
func (p *Paths) abortRelayed(node string) {
	if p == nil {
		return
	}
	p.abortWhere(func(c *Conn) bool { return c.relay != "" && c.peer.Name == node })
}

// addTrackedTo adds the tracked connections to conns and returns it.
func (p *Paths) addTrackedTo(conns map[*Conn]struct{}) map[*Conn]struct{} {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		maps.Copy(conns, p.conns)
	}
	return conns
}

// abortWhere aborts each matching connection whose peer has a usable address.
func (p *Paths) abortWhere(matches func(*Conn) bool) {
	var candidates []*Conn
	p.mu.Lock()
	for c := range p.conns {
		if matches(c) {
			candidates = append(candidates, c)
		}
	}
	p.mu.Unlock()
	hasAlternative := map[string]bool{}
	for _, c := range candidates {
		node := c.peer.Name
		if _, checked := hasAlternative[node]; !checked {
			hasAlternative[node] = p.hasUsableAddr(node)
		}
		if hasAlternative[node] {
			c.abort()
		}
	}
}

// hasUsableAddr reports whether a node has an address that is not known to be down.
func (p *Paths) hasUsableAddr(node string) bool {
	if p.Resolve == nil {
		return false
	}
	return slices.ContainsFunc(p.Resolve(node), func(a string) bool { return !p.isDown(node, a) })
}

// isDown reports whether a node's address (host:port), or the local address that is used to reach it, is
// known to be down.
func (p *Paths) isDown(node, addr string) bool {
	p.mu.Lock()
	localDown, peerDown := p.localDown, p.peerDown[node]
	p.mu.Unlock()
	if len(peerDown) > 0 {
		if at, err := netip.ParseAddrPort(addr); err == nil && slices.Contains(peerDown, normalizeAddr(at.Addr())) {
			return true
		}
	}
	if len(localDown) == 0 {
		return false
	}
	source := p.source
	if source == nil {
		source = sourceAddrFor
	}
	sourceAddr := source(addr)
	return sourceAddr.IsValid() && slices.Contains(localDown, sourceAddr)
}

// sortDownLast moves the addresses that are down to the end and otherwise preserves the order.
func (p *Paths) sortDownLast(node string, addrs []string) []string {
	if p == nil {
		return addrs
	}
	var up, down []string
	for _, a := range addrs {
		if p.isDown(node, a) {
			down = append(down, a)
		} else {
			up = append(up, a)
		}
	}
	return append(up, down...)
}

// track tracks a Raft, lease or mirror connection until untrack is called, and marks the peer's address as up. It
// ignores other connections.
func (p *Paths) track(c *Conn, alpn string) (untrack func()) {
	isNode := c.peer != pki.Identity{}
	isTrackedProtocol := alpn == ALPNRaft || alpn == ALPNLease || alpn == ALPNMirror
	if p == nil || !isNode || !isTrackedProtocol {
		return func() {}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns == nil {
		p.conns = map[*Conn]struct{}{}
	}
	p.conns[c] = struct{}{}
	if i := slices.Index(p.peerDown[c.peer.Name], addrOf(c.RemoteAddr())); i >= 0 {
		p.peerDown[c.peer.Name] = slices.Delete(slices.Clone(p.peerDown[c.peer.Name]), i, i+1)
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.conns, c)
	}
}

// sourceAddrFor returns the local address that the kernel would use to reach IP:port, or the zero Addr if
// there is no route. It sends no packet.
func sourceAddrFor(to string) netip.Addr {
	at, err := netip.ParseAddrPort(to)
	if err != nil {
		return netip.Addr{} // Resolving a host name could block.
	}
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(at))
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	return addrOf(c.LocalAddr())
}

func addrOf(a net.Addr) netip.Addr {
	ap, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return netip.Addr{}
	}
	return normalizeAddr(ap.Addr())
}

func normalizeAddr(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }
