package netutil

import (
	"net"
	"net/netip"
	"slices"
)

// MissingAddresses returns those of the addresses that no interface of this machine has. lo has one loopback address, and
// receives what is sent to any.
func MissingAddresses(addresses []netip.Addr) []netip.Addr {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool {
		return a.IsLoopback() || slices.ContainsFunc(all, func(has net.Addr) bool {
			p, err := netip.ParsePrefix(has.String())
			return err == nil && p.Addr().Unmap().WithZone("") == a
		})
	})
}
