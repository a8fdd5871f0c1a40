package viptest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
)

const (
	// Port is the port of the echo servers.
	Port = 7
	// NoReplyTimeout is how long a client waits when no reply is expected.
	NoReplyTimeout = 150 * time.Millisecond
	// ReplyTimeout is how long a client waits for an expected reply. It only keeps a failing test from hanging.
	ReplyTimeout = 30 * time.Second
)

// Addrs returns the IPv4 and the IPv6 VIP.
func (nw *Network) Addrs() []netip.Addr {
	return []netip.Addr{V4.Addr(), V6.Addr()}
}

// FromNow returns a deadline d from now on the boot-time clock.
func FromNow(d time.Duration) time.Time { return clock.Now().Add(d) }

// Serve echoes UDP and TCP on every address of a namespace.
func (nw *Network) Serve(ns string) {
	nw.T.Helper()
	var tcp net.Listener
	nw.In(ns, func() (err error) {
		tcp, err = net.Listen("tcp", fmt.Sprintf(":%d", Port))
		return err
	})
	nw.T.Cleanup(func() { tcp.Close() })
	go echoTCP(tcp)

	// Each VIP gets its own UDP socket, because a wildcard socket would reply from the node's own address.
	for _, a := range nw.Addrs() {
		var udp net.PacketConn
		nw.In(ns, func() (err error) {
			lc := net.ListenConfig{Control: freebind}
			udp, err = lc.ListenPacket(context.Background(), "udp", netip.AddrPortFrom(a, Port).String())
			return err
		})
		nw.T.Cleanup(func() { udp.Close() })
		nw.growReceiveBuffer(udp.(*net.UDPConn))
		go nw.echoUDP(udp)
	}
}

// growReceiveBuffer makes room for several seconds of a Stream. The default buffer overflows if its reader is delayed
// briefly, which would look like packets that the filter has dropped.
func (nw *Network) growReceiveBuffer(c *net.UDPConn) {
	nw.T.Helper()
	raw, err := c.SyscallConn()
	Must(nw.T, err)
	Must(nw.T, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20) }))
	Must(nw.T, err)
}

func echoTCP(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			b := make([]byte, 64)
			for {
				n, err := c.Read(b)
				if err != nil {
					return
				}
				c.Write(b[:n])
			}
		}()
	}
}

func (nw *Network) echoUDP(c net.PacketConn) {
	b := make([]byte, 64)
	for {
		n, from, err := c.ReadFrom(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil {
			nw.Received.Add(1)
			c.WriteTo(b[:n], from)
		}
	}
}

// Connect opens a TCP connection from a namespace.
func (nw *Network) Connect(ns string, a netip.Addr, timeout time.Duration) (net.Conn, error) {
	var c net.Conn
	var err error
	nw.In(ns, func() error {
		c, err = net.DialTimeout("tcp", netip.AddrPortFrom(a, Port).String(), timeout)
		return nil
	})
	return c, err
}

// CanConnect reports whether a TCP connection to the echo server succeeds within the timeout.
func (nw *Network) CanConnect(ns string, a netip.Addr, timeout time.Duration) bool {
	c, err := nw.Connect(ns, a, timeout)
	if err == nil {
		c.Close()
	}
	return err == nil
}

// HasRetransmitted reports whether c has sent any TCP segment twice, including its SYN. Unlike a slow response, this
// tells a lost packet from a delayed test.
func HasRetransmitted(t *testing.T, c net.Conn) bool {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	Must(t, err)
	var info *unix.TCPInfo
	Must(t, raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.SOL_TCP, unix.TCP_INFO) }))
	Must(t, err)
	return info.Total_retrans > 0
}

// Echo writes text and reports whether it comes back within the timeout.
func Echo(t *testing.T, c net.Conn, text string, timeout time.Duration) bool {
	t.Helper()
	Must(t, c.SetDeadline(time.Now().Add(timeout)))
	if _, err := c.Write([]byte(text)); err != nil {
		t.Logf("writing: %v", err)
		return false
	}
	return Receives(c, text)
}

// Receives reports whether the next bytes read from c equal text.
func Receives(c net.Conn, text string) bool {
	b := make([]byte, len(text))
	_, err := io.ReadFull(c, b)
	return err == nil && string(b) == text
}

// Stream is a client that sends datagrams at a steady rate and counts the echoes.
type Stream struct {
	conn net.Conn
	Sent atomic.Int64
	Got  atomic.Int64
	Last atomic.Int64 // when the last echoed datagram was sent, in nanoseconds of boot time
	stop chan struct{}
	done sync.WaitGroup
}

// Stream starts a stream from the client.
func (nw *Network) Stream(a netip.Addr, interval time.Duration) *Stream {
	nw.T.Helper()
	s := &Stream{stop: make(chan struct{})}
	nw.In(nw.Client, func() (err error) {
		s.conn, err = net.Dial("udp", netip.AddrPortFrom(a, Port).String())
		return err
	})
	nw.growReceiveBuffer(s.conn.(*net.UDPConn))
	s.done.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-s.stop:
				return
			case <-tick.C:
			}
			// Unlike the time of reading the echo, the send time does not look late when the machine is busy.
			sentAt := binary.BigEndian.AppendUint64(nil, uint64(clock.Now().UnixNano()))
			if _, err := s.conn.Write(sentAt); err == nil {
				s.Sent.Add(1)
			}
		}
	})
	go func() {
		b := make([]byte, 16)
		for {
			if _, err := s.conn.Read(b); err != nil {
				if errors.Is(err, net.ErrClosed) {
					return
				}
				continue // an ICMP error
			}
			s.Last.Store(int64(binary.BigEndian.Uint64(b)))
			s.Got.Add(1)
		}
	}()
	nw.T.Cleanup(func() { s.Stop(); s.conn.Close() })
	return s
}

// Stop stops sending. Echoes are still counted.
func (s *Stream) Stop() {
	select {
	case <-s.stop:
	default:
		close(s.stop)
	}
	s.done.Wait()
}

// Capture counts the frames that reach the client from the given MAC address and contain a VIP.
func (nw *Network) Capture(from string) *atomic.Int64 {
	nw.T.Helper()
	mac, err := net.ParseMAC(from)
	Must(nw.T, err)
	var fd int
	nw.In(nw.Client, func() (err error) {
		const all = unix.ETH_P_ALL<<8 | unix.ETH_P_ALL>>8
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, all)
		if err != nil {
			return err
		}
		return unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 50_000})
	})
	var seen atomic.Int64
	stop := make(chan struct{})
	var done sync.WaitGroup
	done.Go(func() {
		b := make([]byte, 2048)
		for {
			select {
			case <-stop:
				return
			default:
			}
			n, _, err := unix.Recvfrom(fd, b, 0)
			if err != nil || n < 14 || !bytes.Equal(b[6:12], mac) {
				continue
			}
			for _, a := range nw.Addrs() {
				if bytes.Contains(b[14:n], a.AsSlice()) {
					seen.Add(1)
				}
			}
		}
	})
	nw.T.Cleanup(func() { close(stop); done.Wait(); unix.Close(fd) })
	return &seen
}

// NFT runs the command-line tool in a namespace, independent of the tested library.
func (nw *Network) NFT(ns string, args ...string) string {
	nw.T.Helper()
	return testutil.Run(nw.T, "ip", append([]string{"netns", "exec", ns, "nft"}, args...)...)
}

// freebind allows a socket on an address that is not on this node.
func freebind(network, _ string, c syscall.RawConn) error {
	level, option := unix.SOL_IP, unix.IP_FREEBIND
	if network == "udp6" {
		level, option = unix.SOL_IPV6, unix.IPV6_FREEBIND
	}
	var set error
	err := c.Control(func(fd uintptr) { set = unix.SetsockoptInt(int(fd), level, option, 1) })
	return errors.Join(err, set)
}
