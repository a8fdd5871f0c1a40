package conns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/netutil"
	"hacluster/vip"
)

// relaySchedule lists when a SYN is sent to the new owner, in milliseconds after its arrival. It is repeated
// because the new owner drops it until its filter opens.
var relaySchedule = []time.Duration{2, 4, 8, 14, 20, 28, 36, 48, 64, 96, 128, 256}

const (
	maxPendingSYNs    = 4096
	relayPollInterval = 2 * time.Millisecond

	minIPv4HeaderLen = 20
	ipv6HeaderLen    = 40
)

// pendingSYN is a captured SYN packet that is still being relayed.
type pendingSYN struct {
	packet  []byte
	arrived time.Time
	sends   int
}

// RelaySYNs starts capturing the SYN packets for a VIP. Call it just before DrainTo. It covers the gap in
// which the filters of both nodes are closed: a SYN that is dropped then would cost the client a one-second
// retransmission.
//
// The caller must call run, which sends each captured SYN to the new owner several times, and closes the
// socket when ctx is canceled. own lists this node's connections right after DrainTo. Their SYNs were already
// answered here and are not relayed.
func (f *Forwarder) RelaySYNs(s vip.Spec, to vip.Peer) (run func(ctx context.Context, own []Conn) error,
	err error) {
	link, err := f.vips.Resolve(s)
	if err != nil {
		return nil, err
	}
	fd, err := f.openSYNSocket(s.Address.Addr(), link.Index)
	if err != nil {
		return nil, fmt.Errorf("capturing new connections to %s: %w", s.Address.Addr(), err)
	}
	return func(ctx context.Context, own []Conn) error {
		if err := relay(ctx, fd, own, linkLayerDest(s.Address.Addr(), link.Index, to.MAC)); err != nil {
			return fmt.Errorf("buffering new connections to %s: %w", s.Address.Addr(), err)
		}
		return nil
	}, nil
}

// relay reads SYNs from fd and sends them to dest until ctx is canceled, and then closes fd. It skips those of the
// connections own.
func relay(ctx context.Context, fd int, own []Conn, dest *unix.SockaddrLinklayer) error {
	// os.File reads through Go's poller. With GOMAXPROCS=1, a blocking read would stall the goroutines that move the VIP.
	socket := os.NewFile(uintptr(fd), "packet socket")
	defer socket.Close()

	accepted := map[string]bool{}
	for _, c := range own {
		accepted[string(c.Key())] = true
	}
	var pending []pendingSYN
	buf := make([]byte, 2048)
	for ctx.Err() == nil {
		if err := socket.SetReadDeadline(time.Now().Add(relayPollInterval)); err != nil {
			return err
		}
		n, err := socket.Read(buf)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if err == nil && len(pending) < maxPendingSYNs {
			packet := slices.Clone(buf[:n])
			complete := fillTCPChecksum(packet)
			if complete && !accepted[connKeyOf(packet)] {
				pending = append(pending, pendingSYN{packet: packet, arrived: time.Now()})
			}
		}
		pending = sendDueSYNs(fd, pending, dest)
	}
	return nil
}

// sendDueSYNs sends the SYNs that are due according to relaySchedule, and returns those that have sends left.
func sendDueSYNs(fd int, pending []pendingSYN, dest *unix.SockaddrLinklayer) []pendingSYN {
	kept := pending[:0]
	for _, syn := range pending {
		if time.Since(syn.arrived) >= relaySchedule[syn.sends]*time.Millisecond {
			_ = unix.Sendto(fd, syn.packet, 0, dest) // an error costs only this attempt
			syn.sends++
		}
		if syn.sends < len(relaySchedule) {
			kept = append(kept, syn)
		}
	}
	return kept
}

func linkLayerDest(a netip.Addr, index int, mac net.HardwareAddr) *unix.SockaddrLinklayer {
	to := &unix.SockaddrLinklayer{Protocol: etherType(a), Ifindex: index, Halen: 6}
	copy(to.Addr[:], mac)
	return to
}

// etherType returns the EtherType of the address family, in network byte order.
func etherType(a netip.Addr) uint16 {
	kind := uint16(unix.ETH_P_IPV6)
	if a.Is4() {
		kind = unix.ETH_P_IP
	}
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, kind))
}

// openSYNSocket opens a packet socket that receives the SYNs for an address, without link-layer headers.
func (f *Forwarder) openSYNSocket(a netip.Addr, index int) (fd int, err error) {
	err = f.vips.Namespace().Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0) // silent until it is bound
		return err
	})
	if err != nil {
		return -1, err
	}
	filter := synFilter(a)
	err = errors.Join(unix.SetsockoptSockFprog(fd,
		unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: etherType(a), Ifindex: index})
	}
	if err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// synFilter returns a BPF program that accepts TCP segments to the address with SYN set and ACK clear.
func synFilter(a netip.Addr) []unix.SockFilter {
	const (
		tcpFlagsOffset = 13
		syn, ack       = 0x02, 0x10
		toReject       = 0xff // a placeholder for the jump to the last instruction
	)
	load := func(mode uint16, offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | mode, K: offset}
	}
	require := func(value uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jf: toReject}
	}
	protocolOffset, destOffset := uint32(6), uint32(24)
	loadHeaderLen := unix.SockFilter{Code: unix.BPF_LDX | unix.BPF_IMM, K: ipv6HeaderLen}
	if a.Is4() {
		protocolOffset, destOffset = 9, 16
		loadHeaderLen = unix.SockFilter{Code: unix.BPF_LDX | unix.BPF_B | unix.BPF_MSH}
	}

	prog := []unix.SockFilter{load(unix.BPF_ABS|unix.BPF_B, protocolOffset), require(unix.IPPROTO_TCP)}
	for word := range slices.Chunk(a.AsSlice(), 4) {
		prog = append(prog, load(unix.BPF_ABS|unix.BPF_W, destOffset), require(binary.BigEndian.Uint32(word)))
		destOffset += 4
	}
	prog = append(prog,
		loadHeaderLen,
		load(unix.BPF_IND|unix.BPF_B, tcpFlagsOffset),
		unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: syn | ack},
		require(syn),
		unix.SockFilter{Code: unix.BPF_RET, K: 0xffff}, // accept
		unix.SockFilter{Code: unix.BPF_RET},            // reject
	)
	for i := range prog {
		if prog[i].Jf == toReject {
			prog[i].Jf = uint8(len(prog) - 2 - i)
		}
	}
	return prog
}

// connKeyOf returns the Conn.Key of a complete IPv4 or IPv6 TCP packet.
func connKeyOf(p []byte) string {
	if p[0]>>4 == 4 {
		head := int(p[0]&15) * 4
		return string(p[12:20]) + string(p[head:head+4])
	}
	return string(p[8:44])
}

// fillTCPChecksum recomputes the TCP checksum of an IP packet. A sender on the same host leaves it to
// checksum offload, which a relayed packet bypasses. It returns false if the packet is truncated.
func fillTCPChecksum(p []byte) bool {
	if len(p) < minIPv4HeaderLen {
		return false
	}
	var headerLen, totalLen int
	var addresses []byte // source and destination, for the pseudo header
	switch {
	case p[0]>>4 == 4:
		headerLen = int(p[0]&15) * 4
		totalLen = int(binary.BigEndian.Uint16(p[2:]))
		addresses = p[12:20]
	case len(p) >= ipv6HeaderLen:
		headerLen = ipv6HeaderLen
		totalLen = ipv6HeaderLen + int(binary.BigEndian.Uint16(p[4:]))
		addresses = p[8:40]
	default:
		return false
	}
	if headerLen < minIPv4HeaderLen || totalLen < headerLen+tcpLen || totalLen > len(p) {
		return false
	}
	body := p[headerLen:totalLen]
	binary.BigEndian.PutUint16(body[16:], 0)
	binary.BigEndian.PutUint16(body[16:], netutil.Checksum(unix.IPPROTO_TCP+len(body), addresses, body))
	return true
}
