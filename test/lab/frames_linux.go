package lab

import (
	"encoding/binary"
	"net"
	"net/netip"

	"hacluster/internal/base/netutil"

	"golang.org/x/sys/unix"
)

// Message types of ICMP (RFC 792) and ICMPv6 (RFC 4443, RFC 4861).
const (
	icmpEcho                   = 8
	icmpEchoReply              = 0
	icmp6Echo                  = 128
	icmp6EchoReply             = 129
	icmp6NeighborSolicitation  = 135
	icmp6NeighborAdvertisement = 136
)

const (
	ethLen   = 14
	protoARP = 0x0806
	protoIP4 = 0x0800
	protoIP6 = 0x86dd
	// allProtocols is ETH_P_ALL in network byte order, as packet sockets require.
	allProtocols = unix.ETH_P_ALL<<8&0xff00 | unix.ETH_P_ALL>>8
)

func ethernetHeader(to, from net.HardwareAddr, proto uint16) []byte {
	return binary.BigEndian.AppendUint16(append(append(make([]byte, 0, 96), to...), from...), proto)
}

// unicastARPFrame builds an ARP frame that is addressed to dst only.
func unicastARPFrame(dst net.HardwareAddr, op uint16, from net.HardwareAddr, fromIP netip.Addr, to net.HardwareAddr,
	toIP netip.Addr) []byte {
	b := arpFrame(op, from, fromIP, to, toIP)
	copy(b, dst)
	return b
}

// icmp6Frame wraps an ICMPv6 message in IPv6 and Ethernet headers and fills in its checksum.
func icmp6Frame(dst, src net.HardwareAddr, from, to netip.Addr, hops byte, icmp []byte) []byte {
	b := append(ethernetHeader(dst, src, protoIP6), 0x60, 0, 0, 0, 0, byte(len(icmp)), unix.IPPROTO_ICMPV6, hops)
	b = append(append(b, from.AsSlice()...), to.AsSlice()...)
	icmp[2], icmp[3] = 0, 0
	// The checksum covers a pseudo-header of addresses, length and next header (RFC 8200, section 8.1).
	binary.BigEndian.PutUint16(icmp[2:], netutil.Checksum(len(icmp)+unix.IPPROTO_ICMPV6, b[22:54], icmp))
	return append(b, icmp...)
}

// solicitationFrame builds a neighbor solicitation for target (RFC 4861, section 4.3). The packet is
// addressed to the solicited-node multicast group, but the frame goes to dst only.
func solicitationFrame(dst, src net.HardwareAddr, from, target netip.Addr) []byte {
	group := netip.MustParseAddr("ff02::1:ff00:0").As16()
	t := target.As16()
	copy(group[13:], t[13:])
	icmp := append([]byte{icmp6NeighborSolicitation, 0, 0, 0, 0, 0, 0, 0}, t[:]...)
	icmp = append(append(icmp, 1, 1), src...) // option: source link-layer address
	return icmp6Frame(dst, src, from, netip.AddrFrom16(group), 255, icmp)
}

// Flags of a neighbor advertisement (RFC 4861, section 4.4).
const (
	naSolicited = 0x40
	naOverride  = 0x20
)

// advertisementFrame builds a neighbor advertisement that maps target to the MAC address src.
func advertisementFrame(dst, src net.HardwareAddr, flags byte, target, to netip.Addr) []byte {
	icmp := append([]byte{icmp6NeighborAdvertisement, 0, 0, 0, flags, 0, 0, 0}, target.AsSlice()...)
	icmp = append(append(icmp, 2, 1), src...) // option: target link-layer address
	return icmp6Frame(dst, src, target, to, 255, icmp)
}

// echoFrame builds an ICMP or ICMPv6 echo request.
func echoFrame(dst, src net.HardwareAddr, from, to netip.Addr, id, seq uint16) []byte {
	icmp := make([]byte, 8)
	binary.BigEndian.PutUint16(icmp[4:], id)
	binary.BigEndian.PutUint16(icmp[6:], seq)
	if to.Is6() {
		icmp[0] = icmp6Echo
		return icmp6Frame(dst, src, from, to, 64, icmp)
	}
	icmp[0] = icmpEcho
	binary.BigEndian.PutUint16(icmp[2:], netutil.Checksum(0, icmp))
	// The IPv4 header specifies 28 bytes in total, no fragmentation, a TTL of 64 and ICMP.
	ip := []byte{0x45, 0, 0, 28, 0, 0, 0x40, 0, 64, 1, 0, 0}
	ip = append(append(ip, from.AsSlice()...), to.AsSlice()...)
	binary.BigEndian.PutUint16(ip[10:], netutil.Checksum(0, ip))
	return append(append(ethernetHeader(dst, src, protoIP4), ip...), icmp...)
}

// A receivedFrame is either an answer to a probe or a request to resolve an address.
type receivedFrame struct {
	kind     uint8      // answeredARP or answeredEcho; 0 for a request
	addr     netip.Addr // the address that answered, or that is to be resolved
	from     netip.Addr // the sender of a request
	dst, src net.HardwareAddr
	id, seq  uint16 // set for an echo reply
}

func (frame receivedFrame) isRequest() bool { return frame.kind == 0 }

// parseFrame parses ARP, neighbor discovery and echo reply frames. ok is false for all other frames.
func parseFrame(b []byte) (frame receivedFrame, ok bool) {
	if len(b) < ethLen {
		return frame, false
	}
	frame.dst, frame.src = net.HardwareAddr(b[:6]), net.HardwareAddr(b[6:12])
	switch binary.BigEndian.Uint16(b[12:]) {
	case protoARP:
		op, ip, ok := parseARP(b)
		if ok && op == arpReply {
			frame.kind, frame.addr = answeredARP, ip
			return frame, true
		}
		if ok && op == arpRequest {
			frame.from = ip
			frame.addr, _ = netip.AddrFromSlice(b[38:42])
			return frame, true
		}
	case protoIP4:
		p := b[ethLen:]
		if len(p) < 28 {
			return frame, false
		}
		isICMP := p[0] == 0x45 && p[9] == unix.IPPROTO_ICMP // 0x45 is IPv4 with a 20-byte header.
		if !isICMP || p[20] != icmpEchoReply {
			return frame, false
		}
		frame.kind = answeredEcho
		frame.addr, _ = netip.AddrFromSlice(p[12:16])
		frame.id, frame.seq = binary.BigEndian.Uint16(p[24:]), binary.BigEndian.Uint16(p[26:])
		return frame, true
	case protoIP6:
		p := b[ethLen:]
		if len(p) < 48 || p[6] != unix.IPPROTO_ICMPV6 {
			return frame, false
		}
		return frame.parseICMP6(p)
	}
	return frame, false
}

// parseICMP6 completes frame from an IPv6 packet with a 40-byte header and at least 8 bytes of ICMPv6.
func (frame receivedFrame) parseICMP6(packet []byte) (receivedFrame, bool) {
	from, _ := netip.AddrFromSlice(packet[8:24])
	msg := packet[40:]
	switch {
	case msg[0] == icmp6EchoReply:
		frame.kind, frame.addr = answeredEcho, from
		frame.id, frame.seq = binary.BigEndian.Uint16(msg[4:]), binary.BigEndian.Uint16(msg[6:])
		return frame, true
	case msg[0] == icmp6NeighborAdvertisement && len(msg) >= 24:
		frame.kind = answeredARP
		frame.addr, _ = netip.AddrFromSlice(msg[8:24])
		return frame, true
	case msg[0] == icmp6NeighborSolicitation && len(msg) >= 24:
		frame.from = from
		frame.addr, _ = netip.AddrFromSlice(msg[8:24])
		return frame, true
	}
	return frame, false
}
