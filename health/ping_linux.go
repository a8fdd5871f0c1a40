package health

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// sendEchoRequests pings to until it gets a reply (RFC 792, RFC 4443). If ctx ends first, the error wraps
// errNoEchoReply. Any other error means that a request could not be sent or was rejected on its way.
func sendEchoRequests(ctx context.Context, to netip.Addr) error {
	socket, err := openEchoSocket(to)
	if err != nil {
		return fmt.Errorf("opening an ICMP socket to %s: %w", to, err)
	}
	defer socket.file.Close()
	stop := context.AfterFunc(ctx, func() { _ = socket.file.SetDeadline(time.Unix(1, 0)) })
	defer stop()

	deadline, hasDeadline := ctx.Deadline()
	for {
		if err := socket.sendRequest(); err != nil {
			return fmt.Errorf("sending an echo request to %s: %w", to, err)
		}
		waitUntil := time.Now().Add(echoInterval)
		if hasDeadline && deadline.Before(waitUntil) {
			waitUntil = deadline
		}
		err := socket.awaitReply(waitUntil)
		if err == nil {
			return nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("waiting for an echo reply from %s: %w", to, err)
		}
		// The read deadline can fire just before the context notices its own.
		expired := hasDeadline && !time.Now().Before(deadline)
		if expired || ctx.Err() != nil {
			return noEchoReplyError(to, socket.sent)
		}
	}
}

// echoSocket exchanges ICMP echo messages with one host.
type echoSocket struct {
	file   *os.File
	isIPv6 bool
	isRaw  bool
	// payload is random and identifies our replies. The ID cannot, because the kernel replaces it on unprivileged sockets.
	payload []byte
	sent    int // number of requests so far, which is also the last sequence number
}

// openEchoSocket opens an unprivileged ICMP socket (net.ipv4.ping_group_range), or else a raw one (CAP_NET_RAW).
//
// It does not use icmp.ListenPacket, because the socket must be connected: only then does the kernel drop the packets of
// other hosts and report ICMP errors.
func openEchoSocket(to netip.Addr) (*echoSocket, error) {
	family, proto, sa, err := icmpSockaddr(to)
	if err != nil {
		return nil, err
	}
	socket := &echoSocket{isIPv6: to.Is6(), payload: make([]byte, 16)}
	_, _ = rand.Read(socket.payload) // crypto/rand never fails.

	// os.File only supports deadlines on a non-blocking descriptor.
	const flags = unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|flags, proto)
	if err != nil {
		socket.isRaw = true
		fd, err = unix.Socket(family, unix.SOCK_RAW|flags, proto)
	}
	if err != nil {
		return nil, err
	}
	if err := unix.Connect(fd, sa); err != nil {
		unix.Close(fd)
		return nil, err
	}
	socket.file = os.NewFile(uintptr(fd), "icmp")
	return socket, nil
}

// icmpSockaddr returns the arguments of socket(2) and connect(2) for pinging to.
func icmpSockaddr(to netip.Addr) (family, proto int, sa unix.Sockaddr, err error) {
	if to.Is4() {
		return unix.AF_INET, unix.IPPROTO_ICMP, &unix.SockaddrInet4{Addr: to.As4()}, nil
	}
	sa6 := &unix.SockaddrInet6{Addr: to.As16()}
	if to.Zone() != "" {
		nic, err := net.InterfaceByName(to.Zone())
		if err != nil {
			return 0, 0, nil, err
		}
		sa6.ZoneId = uint32(nic.Index)
	}
	return unix.AF_INET6, unix.IPPROTO_ICMPV6, sa6, nil
}

func (s *echoSocket) messageTypes() (request, reply icmp.Type) {
	if s.isIPv6 {
		return ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply
	}
	return ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply
}

func (s *echoSocket) sendRequest() error {
	s.sent++
	requestType, _ := s.messageTypes()
	request := icmp.Message{Type: requestType, Body: &icmp.Echo{ID: os.Getpid(), Seq: s.sent, Data: s.payload}}
	packet, err := request.Marshal(nil) // The kernel computes the ICMPv6 checksum.
	if err != nil {
		return err
	}
	_, err = s.file.Write(packet)
	return err
}

// awaitReply reads until a reply arrives. At the deadline it returns os.ErrDeadlineExceeded.
func (s *echoSocket) awaitReply(deadline time.Time) error {
	if err := s.file.SetReadDeadline(deadline); err != nil {
		return err
	}
	packet := make([]byte, 1500)
	for {
		n, err := s.file.Read(packet)
		if err != nil {
			return err
		}
		if s.isReply(packet[:n]) {
			return nil
		}
	}
}

// isReply reports whether packet is the reply to any of the requests sent so far.
func (s *echoSocket) isReply(packet []byte) bool {
	if s.isRaw && !s.isIPv6 { // A raw IPv4 socket also delivers the IP header.
		header, err := ipv4.ParseHeader(packet)
		if err != nil {
			return false
		}
		packet = packet[header.Len:]
	}
	_, replyType := s.messageTypes()
	message, err := icmp.ParseMessage(replyType.Protocol(), packet)
	if err != nil || message.Type != replyType || message.Code != 0 {
		return false
	}
	echo, ok := message.Body.(*icmp.Echo)
	if !ok {
		return false
	}
	wasSent := 1 <= echo.Seq && echo.Seq <= s.sent
	return wasSent && bytes.Equal(echo.Data, s.payload)
}
