//go:build !windows

package netutil

import (
	"net"
	"net/netip"
)

// LocalAddresses returns the unicast addresses of all interfaces, without zones.
func LocalAddresses() (addresses []netip.Addr, err error) {
	all, err := net.InterfaceAddrs()
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			addresses = append(addresses, p.Addr().Unmap())
		}
	}
	return addresses, err
}
