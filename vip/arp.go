package vip

import "net"

// Holder is another machine that uses a VIP, as detected by ARP or IPv6 neighbor discovery.
type Holder struct {
	MAC       net.HardwareAddr
	Interface string // the local interface that received the holder's frame
}
