package viptest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
	"hacluster/internal/testutil"
)

const (
	// Port is the port of the echo servers of a World.
	Port = 7
	// NoReplyTimeout is how long a client waits where no answer is expected.
	NoReplyTimeout = 150 * time.Millisecond
)

// Addrs are the two VIPs without their prefix.
func (w *Network) Addrs() []netip.Addr {
	return []netip.Addr{V4.Addr(), V6.Addr()}
}

// FromNow returns an instant of the clock by which leases end.
func FromNow(d time.Duration) time.Time { return clock.Now().Add(d) }

// Serve echoes UDP and TCP on every address of a namespace.
func (w *Network) Serve(ns string) {
	w.T.Helper()
	var tcp net.Listener
	w.In(ns, func() (err error) {
		tcp, err = net.Listen("tcp", fmt.Sprintf(":%d", Port))
		return err
	})
	w.T.Cleanup(func() { tcp.Close() })
	go func() {
		for {
			c, err := tcp.Accept()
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
	}()
	// One UDP socket for each address: a wildcard socket would answer IPv4 from the node's own address.
	for _, a := range w.Addrs() {
		var udp net.PacketConn
		w.In(ns, func() (err error) {
			lc := net.ListenConfig{Control: freebind}
			udp, err = lc.ListenPacket(context.Background(), "udp", netip.AddrPortFrom(a, Port).String())
			return err
		})
		w.T.Cleanup(func() { udp.Close() })
		go func() {
			b := make([]byte, 64)
			for {
				n, from, err := udp.ReadFrom(b)
				if err != nil {
					if opErr, ok := err.(*net.OpError); ok && opErr.Err == net.ErrClosed {
						return
					}
					if udp.SetReadDeadline(time.Time{}) != nil {
						return
					}
					continue
				}
				w.Received.Add(1)
				udp.WriteTo(b[:n], from)
			}
		}()
	}
}

// Connect opens a TCP connection from a namespace.
func (w *Network) Connect(ns string, a netip.Addr, bound time.Duration) (net.Conn, error) {
	var c net.Conn
	var err error
	w.In(ns, func() error {
		c, err = net.DialTimeout("tcp", netip.AddrPortFrom(a, Port).String(), bound)
		return nil
	})
	return c, err
}

// CanConnect reports whether a connection can be opened.
func (w *Network) CanConnect(ns string, a netip.Addr, bound time.Duration) bool {
	c, err := w.Connect(ns, a, bound)
	if err == nil {
		c.Close()
	}
	return err == nil
}

// Echo reports whether the written text is returned within the bound.
func Echo(t *testing.T, c net.Conn, text string, bound time.Duration) bool {
	t.Helper()
	Must(t, c.SetDeadline(time.Now().Add(bound)))
	if _, err := c.Write([]byte(text)); err != nil {
		t.Logf("writing: %v", err)
		return false
	}
	return Receives(c, text)
}

// Receives reports whether a text is received.
func Receives(c net.Conn, text string) bool {
	b := make([]byte, len(text))
	for got := 0; got < len(b); {
		n, err := c.Read(b[got:])
		if err != nil {
			return false
		}
		got += n
	}
	return string(b) == text
}

// Stream is a client that sends numbered datagrams at a steady rate and records the echoes.
type Stream struct {
	conn net.Conn
	Sent atomic.Int64
	Got  atomic.Int64
	Last atomic.Int64 // boot time of the last echo
	stop chan struct{}
	done sync.WaitGroup
}

// Stream starts a stream from the client.
func (w *Network) Stream(a netip.Addr, pace time.Duration) *Stream {
	w.T.Helper()
	s := &Stream{stop: make(chan struct{})}
	w.In(w.Client, func() (err error) {
		s.conn, err = net.Dial("udp", netip.AddrPortFrom(a, Port).String())
		return err
	})
	s.done.Go(func() {
		tick := time.NewTicker(pace)
		defer tick.Stop()
		for {
			select {
			case <-s.stop:
				return
			case <-tick.C:
			}
			if _, err := s.conn.Write([]byte("?")); err == nil {
				s.Sent.Add(1)
			}
		}
	})
	go func() {
		b := make([]byte, 16)
		for {
			if _, err := s.conn.Read(b); err != nil {
				if s.conn.SetReadDeadline(time.Time{}) != nil {
					return
				}
				continue // an ICMP error
			}
			s.Last.Store(clock.Now().UnixNano())
			s.Got.Add(1)
		}
	}()
	w.T.Cleanup(func() { s.Stop(); s.conn.Close() })
	return s
}

// Stop stops sending; echoes are still received.
func (s *Stream) Stop() {
	select {
	case <-s.stop:
	default:
		close(s.stop)
	}
	s.done.Wait()
}

// Capture counts the frames from a link-layer address that carry one of the VIPs anywhere, as the client sees them.
func (w *Network) Capture(from string) *atomic.Int64 {
	w.T.Helper()
	mac, err := net.ParseMAC(from)
	Must(w.T, err)
	var fd int
	w.In(w.Client, func() (err error) {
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
			for _, a := range w.Addrs() {
				if bytes.Contains(b[14:n], a.AsSlice()) {
					seen.Add(1)
				}
			}
		}
	})
	w.T.Cleanup(func() { close(stop); done.Wait(); unix.Close(fd) })
	return &seen
}

// NFT runs the command-line tool in a namespace, independent of the tested library.
func (w *Network) NFT(ns string, args ...string) string {
	w.T.Helper()
	return testutil.Run(w.T, "ip", append([]string{"netns", "exec", ns, "nft"}, args...)...)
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
