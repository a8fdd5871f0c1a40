package transport

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"hacluster/internal/pki"
)

// Paths knows which addresses cannot be reached because a cable is out, here or at a peer, and ends the connections
// that use them: of a connection whose packets go nowhere TCP says nothing for DeadPeerTimeout, and this node knows at
// once.
//
// A connection is ended only where its peer has another address that may work: whoever has one network only loses
// nothing to a link that flaps. All of it is a hint. An address that is out is still tried, last, and one that
// answers counts as in.
//
// It tracks Raft and lease connections, and leaves others alone. The zero value is ready. It must not be copied.
type Paths struct {
	Resolve func(node string) []string // as of the Dialer; nil: nobody has another address

	mu        sync.Mutex
	conns     map[*Conn]struct{}
	localDown []netip.Addr            // this node's addresses that are out
	peerDown  map[string][]netip.Addr // node -> those of its own

	source func(to string) netip.Addr // tests only: by which address of this node packets leave; nil: asked of the kernel
}

// SetLocalDown says which addresses of this node are on interfaces without a carrier now; all others are in.
func (p *Paths) SetLocalDown(addrs []netip.Addr) {
	p.mu.Lock()
	p.localDown = slices.Clone(addrs)
	p.mu.Unlock()
	p.abortWhere(func(c *Conn) bool { return slices.Contains(addrs, addrOf(c.LocalAddr())) })
}

// SetPeerDown says the same of a peer, by its own word.
func (p *Paths) SetPeerDown(node string, addrs []netip.Addr) {
	p.mu.Lock()
	if p.peerDown == nil {
		p.peerDown = map[string][]netip.Addr{}
	}
	if p.peerDown[node] = slices.Clone(addrs); len(addrs) == 0 {
		delete(p.peerDown, node)
	}
	p.mu.Unlock()
	p.abortWhere(func(c *Conn) bool { return c.peer.Name == node && slices.Contains(addrs, addrOf(c.RemoteAddr())) })
}

// abortRelayed ends the connections to a node that another one carries.
func (p *Paths) abortRelayed(node string) {
	if p == nil {
		return
	}
	p.abortWhere(func(c *Conn) bool { return c.relay != "" && c.peer.Name == node })
}

// addTrackedTo adds the tracked connections to a set.
func (p *Paths) addTrackedTo(conns map[*Conn]struct{}) map[*Conn]struct{} {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		maps.Copy(conns, p.conns)
	}
	return conns
}

// abortWhere ends the connections that go nowhere, where there is another way.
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

// hasUsableAddr says that a node has an address that is not known to be out.
func (p *Paths) hasUsableAddr(node string) bool {
	if p.Resolve == nil {
		return false
	}
	return slices.ContainsFunc(p.Resolve(node), func(a string) bool { return !p.isDown(node, a) })
}

// isDown says that a node cannot be reached at an address (host:port), as far as is known.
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

// sortDownLast puts the addresses that are out behind the others; the order is kept otherwise.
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

// track tracks a connection whose handshake is done, until forget is called. The peer's address has answered, so it no
// longer counts as out.
func (p *Paths) track(c *Conn, alpn string) (untrack func()) {
	if p == nil || c.peer == (pki.Identity{}) || alpn != ALPNRaft && alpn != ALPNLease {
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

// sourceAddrFor asks the kernel by which address of this node packets to host:port leave; no packet is sent. The zero
// Addr: by none.
func sourceAddrFor(to string) netip.Addr {
	at, err := netip.ParseAddrPort(to)
	if err != nil {
		return netip.Addr{} // a name: nobody is asked for it here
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
