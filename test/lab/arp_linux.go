package lab

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

const arpLen = 42 // Ethernet header and an IPv4 ARP packet (RFC 826)

// ARP operations.
const (
	arpRequest = 1
	arpReply   = 2
)

// arpPreamble is the constant part of an ARP frame for IPv4 over Ethernet: EtherType, hardware type, protocol
// type and the two address lengths.
var arpPreamble = []byte{0x08, 0x06, 0, 1, 0x08, 0, 6, 4}

// unknownMAC is the target hardware address of an ARP request.
var unknownMAC = net.HardwareAddr{0, 0, 0, 0, 0, 0}

var broadcastMAC = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// arpFrame builds a broadcast ARP frame. op is arpRequest or arpReply.
func arpFrame(op uint16, from net.HardwareAddr, fromIP netip.Addr, to net.HardwareAddr, toIP netip.Addr) []byte {
	b := make([]byte, 0, arpLen)
	b = append(b, broadcastMAC...)
	b = append(b, from...)
	b = append(b, arpPreamble...)
	b = binary.BigEndian.AppendUint16(b, op)
	b = append(append(b, from...), fromIP.AsSlice()...)
	return append(append(b, to...), toIP.AsSlice()...)
}

// parseARP returns the operation and the sender address of an ARP frame for IPv4 over Ethernet.
func parseARP(b []byte) (op uint16, ip netip.Addr, ok bool) {
	if len(b) < arpLen || !bytes.Equal(b[12:20], arpPreamble) {
		return 0, netip.Addr{}, false
	}
	ip, _ = netip.AddrFromSlice(b[28:32])
	return binary.BigEndian.Uint16(b[20:]), ip, true
}

// Announce sends one gratuitous ARP request (IPv4) or unsolicited neighbor advertisement (IPv6) for an
// address from the node's first interface.
func (n *Node) Announce(a netip.Addr) error {
	p := n.ports[0]
	frame := arpFrame(arpRequest, p.mac, a, unknownMAC, a)
	if a.Is6() {
		allNodesMAC := net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}
		frame = advertisementFrame(allNodesMAC, p.mac, naOverride, a, netip.MustParseAddr("ff02::1"))
	}
	return n.Do(func() error {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("announcing %s: %w", a, err)
		}
		defer unix.Close(fd)
		if err := unix.Sendto(fd, frame, 0, &unix.SockaddrLinklayer{Ifindex: p.ethIndex, Halen: 6}); err != nil {
			return fmt.Errorf("announcing %s: %w", a, err)
		}
		return nil
	})
}

// MoveVIP moves an address between nodes without a cluster manager and announces it once. The resulting
// downtime is the lower bound for any failover.
func (l *Lab) MoveVIP(p netip.Prefix, from, to string) error {
	a, b := l.Node(from), l.Node(to)
	if a == nil || b == nil {
		return fmt.Errorf("moving %s: no such nodes: %q, %q", p, from, to)
	}
	if err := a.DelAddr(p); err != nil {
		return err
	}
	if err := b.AddAddr(p); err != nil {
		return err
	}
	return b.Announce(p.Addr())
}
