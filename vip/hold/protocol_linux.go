package hold

import (
	"net/netip"
	"time"
)

// The agent sends a request and the holder replies, each as JSON. The holder may be of the previous version of had.

type request struct {
	Held, Open []netip.AddrPort // see Goal
	// IsMapped means that the kernel has the joins of the previous reply. Otherwise their connections continue to wait.
	IsMapped bool
}

type reply struct {
	Ports holderPorts
	// Remaining says for how long each held port may still send connections. It is empty while the holder is full.
	Remaining map[netip.AddrPort]time.Duration
	Joins     []join
	Counts    map[netip.Addr]Counts // the totals count from the previous reply
	Joined    int                   // the connections that the holder is relaying
}

// holderPorts are the ports of a holder's own sockets.
type holderPorts struct {
	Listener4, Listener6 uint16 // Listener6 is 0 if the kernel has no IPv6
	// Closed is bound on all addresses, but accepts nothing. A connection to it gets anywhere only through the rules.
	Closed uint16
}

func (p holderPorts) listenerFor(vip netip.Addr) uint16 {
	if vip.Is4() {
		return p.Listener4
	}
	return p.Listener6
}

// join is a connection that the holder is about to open, from SourcePort to the closed port of the service's VIP.
type join struct {
	SourcePort uint16
	Client     netip.Addr
	Service    netip.AddrPort
}
