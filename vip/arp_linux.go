package vip

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Announcer announces and probes the addresses of a Manager. It is safe for concurrent use.
type Announcer struct {
	vips *Manager

	// The packet socket for announcements is opened at the first one and kept. Closing a packet socket waits for an RCU
	// grace period, which would cost 15 ms during a takeover.
	mu     sync.Mutex
	fd     int
	open   bool
	closed bool
}

// NewAnnouncer prepares an Announcer. It opens no socket yet.
func NewAnnouncer(vips *Manager) *Announcer { return &Announcer{vips: vips} }

// Close frees the socket; call it once, after Rivals and Conflict have returned.
func (a *Announcer) Close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	if !a.open {
		return nil
	}
	a.open = false
	return unix.Close(a.fd)
}

// Announce tells the neighbours that the address lives here: IPv4 by a gratuitous ARP request and reply, IPv6 by an
// unsolicited neighbour advertisement with the override flag. One set per call; the caller repeats. It returns
// vip.ErrGone when this node does not hold the address, because clients would be sent to the wrong node. Interfaces
// without neighbours (loopback, NOARP) have nothing to announce.
func (a *Announcer) Announce(s Spec) error {
	if err := a.announce(s); err != nil {
		return fmt.Errorf("announcing VIP %s: %w", s, err)
	}
	return nil
}

func (a *Announcer) announce(s Spec) error {
	v, err := a.vips.Snapshot()
	if err != nil {
		return err
	}
	//safeguard:announce-unheld
	link, err := v.HeldLink(s)
	if err == nil {
		err = talks(link)
	}
	if err != nil || link.NoARP {
		return err
	}
	var frames [][]byte
	if ip := s.Address.Addr(); ip.Is4() {
		frames = gratuitousARP(ip, link.MAC)
	} else {
		frames = append(frames, unsolicitedNA(ip, link.MAC))
	}
	return a.send(link, frames)
}

// talks refuses an interface that has neighbours but is no Ethernet.
func talks(link Link) error {
	if !link.NoARP && !link.Ethernet {
		return fmt.Errorf("interface %s is not an Ethernet: %w", link.Name, errors.ErrUnsupported)
	}
	return nil
}

func (a *Announcer) send(link Link, frames [][]byte) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return net.ErrClosed
	}
	if !a.open {
		fd, err := a.packetSocket()
		if err != nil {
			return err
		}
		a.fd, a.open = fd, true
	}
	var errs []error
	for _, f := range frames {
		errs = append(errs, sendFrame(a.fd, link, f))
	}
	return errors.Join(errs...)
}

// packetSocket opens an AF_PACKET socket that receives nothing until it is bound to a protocol.
func (a *Announcer) packetSocket() (fd int, err error) {
	err = a.vips.Namespace().Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		return err
	})
	if err != nil {
		return -1, fmt.Errorf("opening a packet socket: %w", err)
	}
	return fd, nil
}

func sendFrame(fd int, link Link, frame []byte) error {
	to := unix.SockaddrLinklayer{Ifindex: link.Index,
		Protocol: networkOrder(binary.BigEndian.Uint16(frame[12:])), Halen: 6}
	copy(to.Addr[:], frame[:6])
	if err := unix.Sendto(fd, frame, 0, &to); err != nil {
		return fmt.Errorf("sending on %s: %w", link.Name, err)
	}
	return nil
}

// networkOrder is htons(3).
func networkOrder(v uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, v))
}

// wire is the interface on the link of an address, and the link-layer addresses of this node: a second interface on
// the same link may answer for the address.
func (a *Announcer) wire(s Spec) (link Link, own map[string]bool, err error) {
	v, err := a.vips.Snapshot()
	if err == nil {
		link, err = v.Resolve(s)
	}
	if err == nil {
		err = talks(link)
	}
	return link, v.MACs(), err
}

// probe asks who has an address without claiming it.
func probe(ip netip.Addr, link Link) []byte {
	if ip.Is4() {
		return arpProbe(ip, link.MAC)
	}
	return dadSolicitation(ip, link.MAC)
}

// WatchConflicts calls heard for every frame in which another machine uses the address, until ctx ends; then it returns nil.
// Such a frame is an announcement, a request with the address as sender, or the answer to Probe.
func (a *Announcer) WatchConflicts(ctx context.Context, s Spec, heard func(Holder)) error {
	link, own, err := a.wire(s)
	if err != nil {
		return fmt.Errorf("listening for other holders of VIP %s: %w", s, err)
	}
	if link.NoARP {
		<-ctx.Done()
		return nil
	}
	l, err := a.listen(ctx, link, own, s.Address.Addr())
	if err != nil {
		return fmt.Errorf("listening for other holders of VIP %s: %w", s, err)
	}
	defer l.close()
	for {
		_, by, err := l.next(ctx, time.Now().Add(time.Hour))
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			heard(by)
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return fmt.Errorf("listening for other holders of VIP %s: %w", s, err)
		}
	}
}

// Probe asks once who has an address that this node holds. Its own kernel does not answer.
func (a *Announcer) Probe(s Spec) error {
	link, _, err := a.wire(s)
	if err == nil && !link.NoARP {
		err = a.send(link, [][]byte{probe(s.Address.Addr(), link)})
	}
	if err != nil {
		return fmt.Errorf("probing for another holder of VIP %s: %w", s, err)
	}
	return nil
}
