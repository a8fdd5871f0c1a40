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

// holdAt lists when a packet is forwarded again, in milliseconds after its arrival: the new owner drops it while its
// gate is closed.
var holdAt = []time.Duration{2, 4, 8, 14, 20, 28, 36, 48, 64, 96, 128, 256}

const (
	holdMost = 4096                 // packets held at once
	holdTick = 2 * time.Millisecond // longest time between two checks
)

// held is a packet that opens a connection, and how often it was forwarded.
type held struct {
	packet []byte
	came   time.Time
	times  int
}

// RelaySYNs receives the packets that open connections to an address, from right before DrainTo. The caller must
// call run, which sends each packet to the new owner several times until ctx ends. Without it, packets that arrive
// before the new owner has opened its gate would be lost, and the client would retry only after a second. This node
// answers none of them, so only the owner with the open gate does. own lists the connections that this node has right
// after DrainTo: the packets that opened those are not forwarded.
func (f *Forwarder) RelaySYNs(s vip.Spec, to vip.Peer) (run func(ctx context.Context, own []Conn) error,
	err error) {
	link, err := f.vips.Resolve(s)
	if err != nil {
		return nil, err
	}
	fd, err := f.holdSocket(s.Address.Addr(), link.Index)
	if err != nil {
		return nil, fmt.Errorf("hearing what opens connections to %s: %w", s.Address.Addr(), err)
	}
	return func(ctx context.Context, own []Conn) error {
		defer unix.Close(fd)
		if err := hold(ctx, fd, own, holdTo(s.Address.Addr(), link.Index, to.MAC)); err != nil {
			return fmt.Errorf("holding what opens connections to %s: %w", s.Address.Addr(), err)
		}
		return nil
	}, nil
}

func hold(ctx context.Context, fd int, own []Conn, dest *unix.SockaddrLinklayer) error {
	mine := map[string]bool{}
	for _, k := range own {
		mine[string(k.Key())] = true
	}
	var all []held
	buf := make([]byte, 2048)
	for ctx.Err() == nil {
		n, _, err := unix.Recvfrom(fd, buf, 0)
		switch {
		//safeguard:hold-sends-own
		case err == nil && len(all) < holdMost && sumTCP(buf[:n]) && !mine[opens(buf[:n])]:
			all = append(all, held{packet: append([]byte(nil), buf[:n]...), came: time.Now()})
		case err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
			return err
		}
		kept := all[:0]
		for _, h := range all {
			if time.Since(h.came) >= holdAt[h.times]*time.Millisecond {
				_ = unix.Sendto(fd, h.packet, 0, dest) // an error costs only this try
				h.times++
			}
			//safeguard:hold-once
			if h.times < len(holdAt) {
				kept = append(kept, h)
			}
		}
		all = kept
	}
	return nil
}

func holdTo(a netip.Addr, index int, mac net.HardwareAddr) *unix.SockaddrLinklayer {
	to := &unix.SockaddrLinklayer{Protocol: etherType(a), Ifindex: index, Halen: 6}
	copy(to.Addr[:], mac)
	return to
}

// etherType is in network byte order.
func etherType(a netip.Addr) uint16 {
	kind := uint16(unix.ETH_P_IPV6)
	if a.Is4() {
		kind = unix.ETH_P_IP
	}
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, kind))
}

// holdSocket receives the packets that open TCP connections to the address, without the link's header.
func (f *Forwarder) holdSocket(a netip.Addr, index int) (fd int, err error) {
	err = f.vips.Namespace().Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0) // receives nothing until it is bound
		return err
	})
	if err != nil {
		return -1, err
	}
	filter := holdFilter(a)
	timeout := unix.NsecToTimeval(int64(holdTick))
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

// holdFilter accepts TCP to the address with SYN and without ACK.
func holdFilter(a netip.Addr) []unix.SockFilter {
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

// opens returns the connection that a packet opens, in the form of tcp.Conn.Key.
func opens(p []byte) string {
	if p[0]>>4 == 4 {
		head := int(p[0]&15) * 4
		return string(p[12:20]) + string(p[head:head+4])
	}
	return string(p[8:44])
}

// sumTCP fills in the checksum. A sender on the same machine leaves it to the hardware, which is not involved here.
// It returns false for an incomplete packet.
func sumTCP(p []byte) bool {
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
