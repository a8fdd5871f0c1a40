package conns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/netutil"
	"hacluster/vip"
)

// relaySchedule lists when a SYN is sent to the new owner, in milliseconds after its arrival. It is repeated
// because the new owner drops it until its filter opens.
var relaySchedule = []time.Duration{2, 4, 8, 14, 20, 28, 36, 48, 64, 96, 128, 256}

const (
	maxPendingSYNs    = 4096
	relayPollInterval = 2 * time.Millisecond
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
		return nil, fmt.Errorf("hearing what opens connections to %s: %w", s.Address.Addr(), err)
	}
	return func(ctx context.Context, own []Conn) error {
		defer unix.Close(fd)
		if err := relay(ctx, fd, own, linkLayerDest(s.Address.Addr(), link.Index, to.MAC)); err != nil {
			return fmt.Errorf("holding what opens connections to %s: %w", s.Address.Addr(), err)
		}
		return nil
	}, nil
}

func relay(ctx context.Context, fd int, own []Conn, dest *unix.SockaddrLinklayer) error {
	mine := map[string]bool{}
	for _, k := range own {
		mine[string(k.Key())] = true
	}
	var all []pendingSYN
	buf := make([]byte, 2048)
	for ctx.Err() == nil {
		n, _, err := unix.Recvfrom(fd, buf, 0)
		switch {
		//safeguard:hold-sends-own
		case err == nil && len(all) < maxPendingSYNs && fillTCPChecksum(buf[:n]) && !mine[connKeyOf(buf[:n])]:
			all = append(all, pendingSYN{packet: append([]byte(nil), buf[:n]...), arrived: time.Now()})
		case err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
			return err
		}
		kept := all[:0]
		for _, h := range all {
			if time.Since(h.arrived) >= relaySchedule[h.sends]*time.Millisecond {
				_ = unix.Sendto(fd, h.packet, 0, dest) // an error costs only this try
				h.sends++
			}
			//safeguard:hold-once
			if h.sends < len(relaySchedule) {
				kept = append(kept, h)
			}
		}
		all = kept
	}
	return nil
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
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0) // receives nothing until it is bound
		return err
	})
	if err != nil {
		return -1, err
	}
	filter := synFilter(a)
	timeout := unix.NsecToTimeval(int64(relayPollInterval))
	err = errors.Join(unix.SetsockoptSockFprog(fd,
		unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout),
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
	const load, byteAt, wordAt, jump = unix.BPF_LD | unix.BPF_ABS, unix.BPF_B, unix.BPF_W,
		unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	var f []unix.SockFilter
	want := func(code uint16, offset, value uint32) {
		// the jump to the end is inserted below
		f = append(f, unix.SockFilter{Code: code, K: offset}, unix.SockFilter{Code: jump, K: value, Jf: 0xff})
	}
	proto, dest := uint32(6), uint32(24)
	if a.Is4() {
		proto, dest = 9, 16
	}
	want(load|byteAt, proto, unix.IPPROTO_TCP)
	for i, b := uint32(0), a.AsSlice(); int(i) < len(b); i += 4 {
		want(load|wordAt, dest+i, binary.BigEndian.Uint32(b[i:]))
	}
	if a.Is4() { // the header's length is its first byte's lower half, in words
		f = append(f, unix.SockFilter{Code: unix.BPF_LDX | unix.BPF_B | unix.BPF_MSH})
	} else {
		f = append(f, unix.SockFilter{Code: unix.BPF_LDX | unix.BPF_IMM, K: 40})
	}
	f = append(f, unix.SockFilter{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_IND, K: 13},
		unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: 0x12},
		unix.SockFilter{Code: jump, K: 0x02, Jf: 0xff}, unix.SockFilter{Code: unix.BPF_RET, K: 0xffff},
		unix.SockFilter{Code: unix.BPF_RET})
	for i := range f {
		if f[i].Jf == 0xff {
			f[i].Jf = uint8(len(f) - 2 - i)
		}
	}
	return f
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
	if len(p) < 20 {
		return false
	}
	head, size, pseudo := int(p[0]&15)*4, 0, []byte(nil)
	if p[0]>>4 == 4 {
		size, pseudo = int(binary.BigEndian.Uint16(p[2:])), p[12:20]
	} else if len(p) >= 40 {
		head, size, pseudo = 40, 40+int(binary.BigEndian.Uint16(p[4:])), p[8:40]
	}
	if head < 20 || size < head+20 || size > len(p) {
		return false
	}
	body := p[head:size]
	binary.BigEndian.PutUint16(body[16:], 0)
	binary.BigEndian.PutUint16(body[16:], netutil.Checksum(unix.IPPROTO_TCP+len(body), pseudo, body))
	return true
}
