package netutil

import (
	"net/netip"
	"slices"
)

// MissingAddresses returns the addresses that are not assigned to any local interface, or nil if the
// interfaces cannot be listed. Loopback addresses are never missing, because the loopback interface accepts
// all of them.
func MissingAddresses(addresses []netip.Addr) []netip.Addr {
	all, err := LocalAddresses()
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool {
		return a.IsLoopback() || slices.Contains(all, a)
	})
}
