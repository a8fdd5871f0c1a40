//go:build linux || windows

package protect

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"hacluster/internal/app/tomcatlint"
	"hacluster/resources"
)

// proxyPrograms are the process names of Apache, nginx and HAProxy.
var proxyPrograms = []string{"apache2", "httpd", "httpd-prefork", "nginx", "haproxy"}

// readTomcat adds the configuration of Tomcat, if the service runs one. s.Listeners must be set.
func (s *Service) readTomcat(service tomcatlint.Service) error {
	if tomcat, isTomcat := tomcatlint.ReadTomcat(service); isTomcat {
		s.Kind, s.Tomcat = resources.KindTomcat, tomcat
	}
	isListening := func(c tomcatlint.Connector) bool { return s.listensOn(c.Port) }
	if len(s.Tomcat.Connectors) > 0 && !slices.ContainsFunc(s.Tomcat.Connectors, isListening) {
		return ErrNotListening
	}
	return nil
}

// sortListeners sorts addresses by port, and removes duplicates.
func sortListeners(found []netip.AddrPort) []netip.AddrPort {
	slices.SortFunc(found, func(a, b netip.AddrPort) int { return cmp.Or(cmp.Compare(a.Port(), b.Port()), a.Compare(b)) })
	return slices.Compact(found)
}

// listNetworks returns Machine.Networks.
func listNetworks() (networks []netip.Prefix) {
	addrs, _ := net.InterfaceAddrs() // The leader checks the virtual IP again.
	for _, addr := range addrs {
		if p, err := netip.ParsePrefix(addr.String()); err == nil && !p.Addr().IsLoopback() {
			networks = append(networks, p.Masked())
		}
	}
	slices.SortFunc(networks, netip.Prefix.Compare)
	return slices.Compact(networks)
}
