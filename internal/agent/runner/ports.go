package runner

import (
	"net/netip"
	"slices"
)

// WebPorts returns the ports of a virtual IP on which a web server of a group accepts requests. An empty resource stands for
// all web servers of the group. WebPorts reads /proc, and is safe for concurrent use.
func (s *Set) WebPorts(group, resource string, vip netip.Addr) (ports []netip.AddrPort) {
	s.listsMu.Lock()
	runners := slices.Concat(s.active, s.retiring)
	s.listsMu.Unlock()

	for _, r := range runners {
		server := r.cfg.Resource
		if r.cfg.Group != group || !server.IsWebServer || resource != "" && server.Name != resource {
			continue
		}

		// Users may use a connector that no probe checks, such as HTTPS beside a probe with HTTP.
		r.mu.Lock()
		pid := r.machine.PID()
		r.mu.Unlock()
		for _, port := range selectPorts(listenersOf(pid), server.WebPorts, vip) {
			ports = append(ports, netip.AddrPortFrom(vip, port))
		}
	}
	return ports
}

// selectPorts returns the ports of the listeners that accept connections to vip. It adds the probed ports that have no known
// listener, as when a script has started the server.
func selectPorts(listeners []netip.AddrPort, probed []uint16, vip netip.Addr) []uint16 {
	ports := slices.DeleteFunc(slices.Clone(probed), func(port uint16) bool {
		return slices.ContainsFunc(listeners, func(l netip.AddrPort) bool { return l.Port() == port })
	})
	for _, l := range listeners {
		if l.Addr().IsUnspecified() || l.Addr() == vip {
			ports = append(ports, l.Port())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
