package vip

import (
	"fmt"
	"net"
	"net/netip"
)

// Peer is the address of a node on the network of a VIP.
type Peer struct {
	Address netip.Addr       // the node's own address, in the family of the VIP
	MAC     net.HardwareAddr // Ethernet
}

// String returns the form that ParsePeer reads.
func (p Peer) String() string { return p.Address.String() + " " + p.MAC.String() }

// ParsePeer reads the output of Peer.String.
func ParsePeer(s string) (p Peer, err error) {
	var addr, mac string
	if _, err := fmt.Sscan(s, &addr, &mac); err != nil {
		return p, fmt.Errorf("peer %q: expected an IP address and a MAC address: %w", s, err)
	}
	if p.Address, err = netip.ParseAddr(addr); err != nil {
		return p, err
	}
	p.MAC, err = net.ParseMAC(mac)
	return p, err
}

// ValidateFor returns an error if packets for the VIP a cannot be forwarded to the peer.
func (p Peer) ValidateFor(a netip.Addr) error {
	if p.Address.Is4() != a.Is4() || len(p.MAC) != 6 {
		return fmt.Errorf("cannot forward to peer %s for VIP %s: the peer needs an IP address of the same family "+
			"and an Ethernet MAC address", p, a)
	}
	return nil
}
