package netutil

import (
	"net"
	"net/netip"
	"slices"
)

// MissingAddresses returns the addresses that are not assigned to any local interface, or nil if the
// interfaces cannot be listed. Loopback addresses are never missing, because the loopback interface accepts
// all of them.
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
