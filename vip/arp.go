// This file handles the neighbours of this node for floating addresses: it announces an address, asks who has it,
// and reports other machines that use it. For IPv4 that is ARP, for IPv6 neighbour discovery.

package vip

import "net"

// Holder is another machine that answers for an address.
type Holder struct {
	MAC       net.HardwareAddr
	Interface string // ours, on which the answer came
}
