package vip

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// probes is how often an address is asked for within the wait; a single lost frame must not hide a holder.
const probes = 3

// Conflict is Conflicts for one address.
func (a *Announcer) Conflict(ctx context.Context, s Spec, wait time.Duration) (Holder, bool, error) {
	held, err := a.Conflicts(ctx, []Spec{s}, wait)
	by, found := held[s.Address.Addr()]
	return by, found, err
}

// Conflicts asks the network which of the addresses other machines hold: IPv4 by ARP probes (RFC 5227), IPv6 by
// solicitations in the way of duplicate address detection (RFC 4862). It returns when each has been answered for, or
// after wait. No answer does not prove that an address is free: the holder may be unreachable from here. A second node
// that probes at the same moment is not a holder. The error is about addresses that could not be asked for; the
// result is valid for the others.
func (a *Announcer) Conflicts(ctx context.Context, specs []Spec, wait time.Duration) (map[netip.Addr]Holder,
	error) {
	v, err := a.vips.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("probing for other holders: %w", err)
	}
	// One socket serves a link and a family: the kernel hands each frame to every socket there.
	type wire struct {
		index int
		v4    bool
	}
	links, wanted := map[wire]Link{}, map[wire][]netip.Addr{}
	var errs []error
	for _, s := range specs {
		link, err := v.Resolve(s)
		if err == nil {
			err = talks(link)
		}
		if w := (wire{link.Index, s.Address.Addr().Is4()}); err != nil {
			errs = append(errs, fmt.Errorf("probing for another holder of VIP %s: %w", s, err))
		} else if !link.NoARP {
			links[w], wanted[w] = link, append(wanted[w], s.Address.Addr())
		}
	}
	held := map[netip.Addr]Holder{}
	var mu sync.Mutex
	var asked sync.WaitGroup
	for w, link := range links {
		asked.Go(func() {
			found, err := a.ask(ctx, link, v.MACs(), wanted[w], wait)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(held, found)
			if err != nil {
				errs = append(errs, fmt.Errorf("probing for other holders on %s: %w", link.Name, err))
			}
		})
	}
	asked.Wait()
	return held, errors.Join(errs...)
}

// ask is Conflicts for addresses of one family on one link.
func (a *Announcer) ask(ctx context.Context, link Link, own map[string]bool, ips []netip.Addr,
	wait time.Duration) (map[netip.Addr]Holder, error) {
	l, err := a.listen(ctx, link, own, ips...)
	if err != nil {
		return nil, err
	}
	defer l.close()
	held := map[netip.Addr]Holder{}
	for range probes {
		for ip := range l.wanted {
			if err := l.send(probe(ip, link)); err != nil {
				return held, errors.Join(ctx.Err(), err)
			}
		}
		for until := time.Now().Add(wait / probes); len(l.wanted) > 0; {
			ip, by, err := l.next(ctx, until)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			} else if err != nil {
				return held, err
			}
			held[ip] = by
			delete(l.wanted, ip)
		}
	}
	return held, nil
}

// listener is a packet socket that hears other machines use some addresses of one family on one link.
type listener struct {
	file   *os.File
	link   Link
	wanted map[netip.Addr]bool
	own    map[string]bool // link-layer addresses of this node
	stop   func() bool     // ends the watch of the context
}

// listen opens a listener. When ctx ends, so do its calls.
func (a *Announcer) listen(ctx context.Context, link Link, own map[string]bool, ips ...netip.Addr) (*listener,
	error) {
	protocol := uint16(etherTypeIPv6)
	if ips[0].Is4() {
		protocol = etherTypeARP
	}
	fd, err := a.packetSocket()
	if err != nil {
		return nil, err
	}
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, answersOnly(ips))
	if protocol == etherTypeIPv6 && err == nil {
		// The filter of the network card must also pass the all-nodes group where the kernel does not use IPv6 itself.
		err = unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &unix.PacketMreq{
			Ifindex: int32(link.Index), Type: unix.PACKET_MR_MULTICAST, Alen: 6, Address: [8]byte{0x33, 0x33, 0, 0, 0, 1}})
	}
	if err == nil {
		// The socket is bound last: from here on frames are queued, already filtered.
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: networkOrder(protocol), Ifindex: link.Index})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listening on %s: %w", link.Name, err), unix.Close(fd))
	}
	l := &listener{file: os.NewFile(uintptr(fd), "packet socket"), link: link, own: own, wanted: map[netip.Addr]bool{}}
	for _, ip := range ips {
		l.wanted[ip] = true
	}
	l.stop = context.AfterFunc(ctx, func() { _ = l.file.SetDeadline(time.Unix(1, 0)) })
	return l, nil
}

func (l *listener) close() {
	l.stop()
	_ = l.file.Close() // nothing is buffered
}

// send waits while the network card is behind.
func (l *listener) send(frame []byte) error {
	if _, err := l.file.Write(frame); err != nil {
		return fmt.Errorf("sending on %s: %w", l.link.Name, err)
	}
	return nil
}

// next waits for a frame in which another machine uses one of the addresses as its own. os.ErrDeadlineExceeded: none
// has come in time.
func (l *listener) next(ctx context.Context, until time.Time) (netip.Addr, Holder, error) {
	err := l.file.SetReadDeadline(until)
	buf := make([]byte, 2048)
	for err == nil && ctx.Err() == nil {
		var n int
		n, err = l.file.Read(buf)
		if ip, mac := speaker(buf[:n]); l.wanted[ip] && !l.own[string(mac)] {
			return ip, Holder{MAC: slices.Clone(mac), Interface: l.link.Name}, nil
		}
	}
	if ctx.Err() != nil {
		return netip.Addr{}, Holder{}, ctx.Err()
	}
	return netip.Addr{}, Holder{}, fmt.Errorf("listening for answers: %w", err)
}

// speaker is the address that the sender of a frame uses as its own, and its link-layer address; zero: none.
func speaker(frame []byte) (netip.Addr, []byte) {
	if p, ok := parseARP(frame); ok {
		return p.SenderIP, p.SenderMAC
	}
	a, _ := parseNA(frame)
	return a.Target, a.MAC
}

// answersOnly accepts frames that can show a user of one of the addresses: ARP with it as the sender's, or a neighbour
// advertisement with it as the target. Busy servers receive far more IPv6 frames than these. It compares the bits in
// which all addresses agree.
func answersOnly(ips []netip.Addr) *unix.SockFprog {
	const nextHeader, icmpType, icmpTarget, arpSender = etherLen + 6, etherLen + ipv6Len,
		//safeguard:conflict-deaf-nd
		//safeguard:conflict-deaf
		etherLen + ipv6Len + 8, etherLen + 14
	type test struct{ size, at, mask, want uint32 }
	tests, at := []test(nil), uint32(arpSender)
	if ips[0].Is6() {
		tests, at = []test{{unix.BPF_B, nextHeader, 0xff, icmpv6}, {unix.BPF_B, icmpType, 0xff, icmpv6NeighborAdv}},
			icmpTarget
	}
	for i := 0; i < ips[0].BitLen()/8; i += 4 {
		first, mask := binary.BigEndian.Uint32(ips[0].AsSlice()[i:]), ^uint32(0)
		for _, ip := range ips {
			mask &^= first ^ binary.BigEndian.Uint32(ip.AsSlice()[i:])
		}
		tests = append(tests, test{unix.BPF_W, at + uint32(i), mask, first & mask})
	}
	var prog []unix.SockFilter
	for i, x := range tests {
		prog = append(prog, unix.SockFilter{Code: uint16(unix.BPF_LD | unix.BPF_ABS | x.size), K: x.at},
			unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: x.mask},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: uint8(3*(len(tests)-1-i) + 1), K: x.want})
	}
	prog = append(prog, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 2048},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 0})
	return &unix.SockFprog{Len: uint16(len(prog)), Filter: &prog[0]}
}
