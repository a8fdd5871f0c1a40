package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"

	"golang.org/x/sys/unix"
)

// Announcer announces the VIPs of a Manager and detects address conflicts, with ARP for IPv4 and neighbor
// discovery for IPv6. It is safe for concurrent use.
type Announcer struct {
	vips *Manager

	// The packet socket is opened on first use and kept open. Closing one waits for an RCU grace period,
	// which would add 15 ms to a takeover.
	mu     sync.Mutex
	fd     int
	open   bool
	closed bool
}

// NewAnnouncer returns an Announcer for the VIPs of a Manager.
func NewAnnouncer(vips *Manager) *Announcer { return &Announcer{vips: vips} }

// Close closes the socket. Call it after all other calls have returned.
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

// Announce updates the neighbors' caches with a gratuitous ARP request and reply (IPv4) or an unsolicited
// neighbor advertisement (IPv6). It sends them once, and does nothing on loopback and NOARP interfaces.
//
// If this node does not hold the VIP, Announce sends nothing and returns ErrGone or ErrForeign.
func (a *Announcer) Announce(s Spec) error {
	if err := a.announce(s); err != nil {
		return fmt.Errorf("announcing VIP %s: %w", s, err)
	}
	return nil
}

func (a *Announcer) announce(s Spec) error {
	snap, err := a.vips.Snapshot()
	if err != nil {
		return err
	}
	//safeguard:announce-unheld
	link, err := snap.HeldLink(s)
	if err != nil {
		return err
	}
	if link.NoARP {
		return nil
	}
	if err := checkEthernet(link); err != nil {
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

// checkEthernet returns an error for an interface that resolves neighbors but is not Ethernet.
func checkEthernet(link Link) error {
	if !link.NoARP && !link.Ethernet {
		return fmt.Errorf("interface %s is not an Ethernet interface: %w", link.Name, errors.ErrUnsupported)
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
		fd, err := a.openPacketSocket()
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

// openPacketSocket opens an AF_PACKET socket, which receives nothing until it is bound to a protocol.
func (a *Announcer) openPacketSocket() (fd int, err error) {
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
