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

// probeCount is the number of probes for each address, so that one lost frame does not hide a holder.
const probeCount = 3

// Conflict is Conflicts for one address.
func (a *Announcer) Conflict(ctx context.Context, s Spec, wait time.Duration) (Holder, bool, error) {
	held, err := a.Conflicts(ctx, []Spec{s}, wait)
	holder, found := held[s.Address.Addr()]
	return holder, found, err
}

// Conflicts probes the network and returns the VIPs that other machines hold (RFC 5227 for IPv4, RFC 4862 for
// IPv6). It returns as soon as every VIP has a holder, or after wait. A missing reply does not prove that an
// address is free, because its holder may be unreachable.
//
// The error covers the VIPs that could not be probed. The result is still valid for the others.
func (a *Announcer) Conflicts(ctx context.Context, specs []Spec, wait time.Duration) (map[netip.Addr]Holder,
	error) {
	snap, err := a.vips.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("checking for address conflicts: %w", err)
	}
	// The kernel copies each frame to every packet socket, so VIPs with the same interface and family share
	// one.
	type socketKey struct {
		index int
		v4    bool
	}
	links := map[socketKey]Link{}
	wanted := map[socketKey][]netip.Addr{}
	var errs []error
	for _, s := range specs {
		link, err := snap.Resolve(s)
		if err == nil {
			err = checkEthernet(link)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("checking VIP %s for an address conflict: %w", s, err))
		} else if !link.NoARP {
			key := socketKey{index: link.Index, v4: s.Address.Addr().Is4()}
			links[key] = link
			wanted[key] = append(wanted[key], s.Address.Addr())
		}
	}
	held := map[netip.Addr]Holder{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for key, link := range links {
		wg.Go(func() {
			found, err := a.probeLink(ctx, link, snap.MACs(), wanted[key], wait, probeFrame)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(held, found)
			if err != nil {
				errs = append(errs, fmt.Errorf("checking for address conflicts on %s: %w", link.Name, err))
			}
		})
	}
	wg.Wait()
	return held, errors.Join(errs...)
}

// probeLink probes for addresses of one family on one interface. request builds the frame for an address.
func (a *Announcer) probeLink(ctx context.Context, link Link, localMACs map[string]bool, ips []netip.Addr,
	wait time.Duration, request func(netip.Addr, Link) []byte) (map[netip.Addr]Holder, error) {
	l, err := a.listen(ctx, link, localMACs, ips...)
	if err != nil {
		return nil, err
	}
	defer l.close()
	held := map[netip.Addr]Holder{}
	for range probeCount {
		for ip := range l.wanted {
			if err := l.send(request(ip, link)); err != nil {
				return held, errors.Join(ctx.Err(), err)
			}
		}
		for until := time.Now().Add(wait / probeCount); len(l.wanted) > 0; {
			ip, holder, err := l.next(ctx, until)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			} else if err != nil {
				return held, err
			}
			held[ip] = holder
			delete(l.wanted, ip)
		}
	}
	return held, nil
}

// listener receives the frames in which other machines claim the wanted addresses. It covers one address
// family on one interface.
type listener struct {
	file          *os.File
	link          Link
	wanted        map[netip.Addr]bool
	localMACs     map[string]bool
	stopAfterFunc func() bool // detaches the listener from its context
}

// listen opens a listener. Canceling ctx interrupts its reads and writes.
func (a *Announcer) listen(ctx context.Context, link Link, localMACs map[string]bool, ips ...netip.Addr) (*listener,
	error) {
	protocol := uint16(etherTypeIPv6)
	if ips[0].Is4() {
		protocol = etherTypeARP
	}
	fd, err := a.openPacketSocket()
	if err != nil {
		return nil, err
	}
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, claimFilter(ips))
	if protocol == etherTypeIPv6 && err == nil {
		// Replies go to the all-nodes group, which the interface has not joined if IPv6 is disabled on it.
		err = unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &unix.PacketMreq{
			Ifindex: int32(link.Index), Type: unix.PACKET_MR_MULTICAST, Alen: 6, Address: [8]byte{0x33, 0x33, 0, 0, 0, 1}})
	}
	if err == nil {
		// Binding starts the delivery of frames, so it must come after the filter is attached.
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: networkOrder(protocol), Ifindex: link.Index})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listening on %s: %w", link.Name, err), unix.Close(fd))
	}
	l := &listener{file: os.NewFile(uintptr(fd), "packet socket"), link: link, localMACs: localMACs,
		wanted: map[netip.Addr]bool{}}
	for _, ip := range ips {
		l.wanted[ip] = true
	}
	l.stopAfterFunc = context.AfterFunc(ctx, func() { _ = l.file.SetDeadline(time.Unix(1, 0)) })
	return l, nil
}

// close closes the socket after a delay. Closing a packet socket blocks for about 10 ms. The agent runs with GOMAXPROCS=1,
// so an immediate close would stall the goroutines that move the VIP.
func (l *listener) close() {
	const delay = 250 * time.Millisecond
	l.stopAfterFunc()
	time.AfterFunc(delay, func() { _ = l.file.Close() }) // nothing is buffered
}

// send writes a frame. It blocks while the send buffer is full.
func (l *listener) send(frame []byte) error {
	if _, err := l.file.Write(frame); err != nil {
		return fmt.Errorf("sending on %s: %w", l.link.Name, err)
	}
	return nil
}

// next waits for another machine to claim a wanted address. On timeout it returns os.ErrDeadlineExceeded.
func (l *listener) next(ctx context.Context, until time.Time) (netip.Addr, Holder, error) {
	err := l.file.SetReadDeadline(until)
	buf := make([]byte, 2048)
	for err == nil && ctx.Err() == nil {
		var n int
		n, err = l.file.Read(buf)
		if ip, mac := claimedAddress(buf[:n]); l.wanted[ip] && !l.localMACs[string(mac)] {
			return ip, Holder{MAC: slices.Clone(mac), Interface: l.link.Name}, nil
		}
	}
	if ctx.Err() != nil {
		return netip.Addr{}, Holder{}, ctx.Err()
	}
	return netip.Addr{}, Holder{}, fmt.Errorf("waiting for ARP or NDP replies: %w", err)
}

// claimedAddress returns the IP and MAC address that the sender of a frame claims, or zero values.
func claimedAddress(frame []byte) (netip.Addr, []byte) {
	if p, ok := parseARP(frame); ok {
		return p.SenderIP, p.SenderMAC
	}
	a, _ := parseNA(frame)
	return a.Target, a.MAC
}

// claimFilter returns a BPF program that accepts ARP packets from, or neighbor advertisements for, one of the
// addresses. It keeps the other traffic of a busy server out of the socket. The program compares only the
// bits that all addresses share, so the reader must check the address again.
func claimFilter(ips []netip.Addr) *unix.SockFprog {
	// Offsets in the frame.
	const (
		nextHeader = etherLen + 6
		icmpType   = etherLen + ipv6Len
		//safeguard:conflict-deaf-nd
		icmpTarget = etherLen + ipv6Len + 8
		//safeguard:conflict-deaf
		arpSender = etherLen + 14
	)
	type comparison struct{ size, offset, mask, want uint32 }
	var tests []comparison
	addrOffset := uint32(arpSender)
	if ips[0].Is6() {
		addrOffset = icmpTarget
		tests = []comparison{
			{size: unix.BPF_B, offset: nextHeader, mask: 0xff, want: icmpv6},
			{size: unix.BPF_B, offset: icmpType, mask: 0xff, want: icmpv6NeighborAdv},
		}
	}
	for i := 0; i < ips[0].BitLen()/8; i += 4 {
		first := binary.BigEndian.Uint32(ips[0].AsSlice()[i:])
		mask := ^uint32(0)
		for _, ip := range ips {
			mask &^= first ^ binary.BigEndian.Uint32(ip.AsSlice()[i:])
		}
		tests = append(tests, comparison{size: unix.BPF_W, offset: addrOffset + uint32(i), mask: mask, want: first & mask})
	}
	// Each comparison takes three instructions. A mismatch jumps to the last instruction, which rejects the frame.
	var prog []unix.SockFilter
	for i, x := range tests {
		prog = append(prog, unix.SockFilter{Code: uint16(unix.BPF_LD | unix.BPF_ABS | x.size), K: x.offset},
			unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: x.mask},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: uint8(3*(len(tests)-1-i) + 1), K: x.want})
	}
	prog = append(prog, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 2048},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 0})
	return &unix.SockFprog{Len: uint16(len(prog)), Filter: &prog[0]}
}

// WatchConflicts calls onConflict for each frame in which another machine claims the VIP: an announcement, a
// request with the VIP as sender, or a reply to Probe. It returns nil when ctx is canceled.
func (a *Announcer) WatchConflicts(ctx context.Context, s Spec, onConflict func(Holder)) error {
	link, localMACs, err := a.resolveLink(s)
	if err != nil {
		return fmt.Errorf("monitoring VIP %s for address conflicts: %w", s, err)
	}
	if link.NoARP {
		<-ctx.Done()
		return nil
	}
	l, err := a.listen(ctx, link, localMACs, s.Address.Addr())
	if err != nil {
		return fmt.Errorf("monitoring VIP %s for address conflicts: %w", s, err)
	}
	defer l.close()
	for {
		_, holder, err := l.next(ctx, time.Now().Add(time.Hour))
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			onConflict(holder)
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return fmt.Errorf("monitoring VIP %s for address conflicts: %w", s, err)
		}
	}
}

// Probe sends one probe for a VIP that this node holds. WatchConflicts reports any replies.
func (a *Announcer) Probe(s Spec) error {
	link, _, err := a.resolveLink(s)
	if err == nil && !link.NoARP {
		err = a.send(link, [][]byte{probeFrame(s.Address.Addr(), link)})
	}
	if err != nil {
		return fmt.Errorf("checking VIP %s for an address conflict: %w", s, err)
	}
	return nil
}

// resolveLink returns the interface for a VIP and all MAC addresses of this node. A second local interface on
// the same network may reply for the VIP, which is not a conflict.
func (a *Announcer) resolveLink(s Spec) (link Link, localMACs map[string]bool, err error) {
	snap, err := a.vips.Snapshot()
	if err != nil {
		return Link{}, nil, err
	}
	link, err = snap.Resolve(s)
	if err != nil {
		return Link{}, nil, err
	}
	return link, snap.MACs(), checkEthernet(link)
}

// probeFrame returns a frame that makes a holder of ip reply, without claiming the address.
func probeFrame(ip netip.Addr, link Link) []byte {
	if ip.Is4() {
		return arpProbe(ip, link.MAC)
	}
	return dadSolicitation(ip, link.MAC)
}
