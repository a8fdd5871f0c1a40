package vip

import (
	"fmt"
	"net/netip"
	"slices"
)

// Unplugged returns the addresses of this node that exist only on interfaces that are down or have no
// carrier.
func (m *Manager) Unplugged() ([]netip.Addr, error) {
	v, err := m.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("asking for interfaces without a carrier: %w", err)
	}
	return unpluggedAddrs(v.links, v.addrs.all), nil
}

func unpluggedAddrs(links map[int]kernelLink, addrs []kernelAddr) (out []netip.Addr) {
	works := map[netip.Addr]bool{}
	for _, a := range addrs {
		l, known := links[a.index]
		works[a.prefix.Addr()] = works[a.prefix.Addr()] || !known || l.isUp() && l.hasCarrier()
	}
	for a, w := range works {
		if !w {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}
