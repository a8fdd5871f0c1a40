package runner

import "net/netip"

// listenersOf returns nil, because Windows cannot keep requests away from a port.
func listenersOf(int) []netip.AddrPort { return nil }
