// Package addresstest provides a test network on a real kernel, with a server that can hold a virtual IP and
// clients that connect to it. It requires root.
package addresstest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/vip"
	"hacluster/vip/stack"
)

// ioTimeout bounds waits that normally end immediately. It is shorter than the drain timeouts of the tests.
const ioTimeout = 30 * time.Second

// Address is the virtual IP of every Network.
var Address = netip.MustParsePrefix("198.18.0.100/24")

// Spec describes Address as a resource.
var Spec = vip.Spec{Group: "web", Resource: "ip", Address: Address}

// Network is a pair of connected network namespaces. ServerNS has the address 198.18.0.1 and runs a line echo
// server on port 8. ClientNS has the address 198.18.0.2.
type Network struct {
	Stack              *stack.Stack // operates on ServerNS
	T                  *testing.T
	ServerNS, ClientNS string
}

// New creates a Network that is removed when the test ends. It does not add the virtual IP.
func New(t *testing.T) *Network {
	t.Helper()
	testutil.RequireIsolatedNetwork(t, "ip", "nft")
	b := &Network{T: t}
	b.ServerNS, b.ClientNS = testutil.NewNamespacePair(t)
	testutil.Run(t, "ip", "-n", b.ServerNS, "addr", "add", "198.18.0.1/24", "dev", "eth0")
	testutil.Run(t, "ip", "-n", b.ClientNS, "addr", "add", "198.18.0.2/24", "dev", "eth0")
	log := slog.New(slog.DiscardHandler)
	b.inNamespace(b.ServerNS, func() (err error) {
		b.Stack, err = stack.Open(log)
		return err
	})
	if err := b.Stack.Forwarder.Supported(); err != nil {
		t.Skip("needs a kernel that can duplicate packets:", err)
	}
	m := b.Stack.VIPs
	t.Cleanup(func() {
		if _, err := m.Sweep(func(netip.Prefix) bool { return false }); err != nil {
			t.Error(err)
		}
		if err := b.Stack.Close(); err != nil {
			t.Error(err)
		}
	})
	testutil.EventuallySucceeds(t, "the link is up", func() error {
		if link, err := m.Resolve(Spec); err != nil || !link.Carrier {
			return errors.Join(err, errors.New("no carrier"))
		}
		return nil
	})
	go b.echo(b.Listen(8))
	return b
}

func (n *Network) inNamespace(ns string, f func() error) {
	n.T.Helper()
	if err := testutil.InNamespace(ns, f); err != nil {
		n.T.Fatal(err)
	}
}

// Listen opens a TCP listener in ServerNS.
func (n *Network) Listen(port int) (ln net.Listener) {
	n.T.Helper()
	n.inNamespace(n.ServerNS, func() (err error) {
		ln, err = net.Listen("tcp4", fmt.Sprintf(":%d", port))
		return err
	})
	n.T.Cleanup(func() { ln.Close() })
	return ln
}

func (n *Network) echo(ln net.Listener) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			for in := bufio.NewScanner(c); in.Scan(); {
				fmt.Fprintln(c, in.Text())
			}
		}()
	}
}

// DialPort connects from ClientNS to a port of the virtual IP.
func (n *Network) DialPort(port uint16) (c net.Conn) {
	n.T.Helper()
	n.inNamespace(n.ClientNS, func() (err error) {
		dialer := net.Dialer{Timeout: ioTimeout, KeepAlive: -1} // A keepalive probe could cause the reset that a test expects.
		c, err = dialer.Dial("tcp4", netip.AddrPortFrom(Address.Addr(), port).String())
		return err
	})
	n.T.Cleanup(func() { c.Close() })
	return c
}

// CanDialPort reports whether ClientNS gets a connection to a port of the virtual IP within the timeout.
func (n *Network) CanDialPort(port uint16, timeout time.Duration) (isConnected bool) {
	n.inNamespace(n.ClientNS, func() error {
		c, err := net.DialTimeout("tcp4", netip.AddrPortFrom(Address.Addr(), port).String(), timeout)
		if isConnected = err == nil; isConnected {
			return c.Close()
		}
		return nil
	})
	return isConnected
}

// Dial connects to the echo server through the virtual IP and checks that it responds.
func (n *Network) Dial() net.Conn {
	n.T.Helper()
	c := n.DialPort(8)
	n.AssertAlive(c)
	return c
}

// AssertAlive fails the test unless the echo server responds on the connection.
func (n *Network) AssertAlive(c net.Conn) {
	n.T.Helper()
	err := c.SetDeadline(time.Now().Add(ioTimeout))
	if err == nil {
		_, err = fmt.Fprintln(c, "?")
	}
	if err == nil {
		_, err = c.Read(make([]byte, 2))
	}
	if err != nil {
		n.T.Errorf("the connection does not go on: %v", err)
	}
}

// AssertReset fails the test unless the server resets the connection.
func (n *Network) AssertReset(c net.Conn) {
	n.T.Helper()
	err := c.SetDeadline(time.Now().Add(ioTimeout))
	if err == nil {
		_, err = c.Read(make([]byte, 1))
	}
	if !errors.Is(err, unix.ECONNRESET) {
		n.T.Errorf("the connection got %v, want a reset", err)
	}
}

// EndlessLeases implements address.Leases with leases that always have one minute left.
type EndlessLeases struct{}

// Expiry returns the time one minute from now.
func (EndlessLeases) Expiry(string) (time.Time, bool) { return clock.Now().Add(time.Minute), true }

// Renew returns the time one minute from now.
func (EndlessLeases) Renew(context.Context, string) (time.Time, error) {
	return clock.Now().Add(time.Minute), nil
}

// WasHeldByLastOwner returns true, so that the first start in an epoch skips the conflict probe.
func (EndlessLeases) WasHeldByLastOwner(string) bool { return true }
