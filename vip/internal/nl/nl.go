// Package nl provides network namespaces and a blocking netlink(7) socket, for the requests that
// vishvananda/netlink and google/nftables cannot make. Messages and attributes are those of mdlayher/netlink.
package nl

import "net/netip"

// Canonical returns an address as the kernel stores it: without a zone, and not IPv4-mapped.
func Canonical(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }
