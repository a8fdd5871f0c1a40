// Package addresstest provides a floating address on a real kernel, and clients of it, for the tests of the optional
// packages below floatingip.
package addresstest

import (
	"bufio"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/testutil"
	"hacluster/vip"
	"hacluster/vip/stack"
)

// Address is the floating address of a Bench.
var Address = netip.MustParsePrefix("198.18.0.100/24")

// Spec describes Address as a resource.
var Spec = vip.Spec{Group: "web", Resource: "ip", Address: Address}

// Network is an address behind its gate in the namespace Here, which has 198.18.0.1 and answers lines at port 8. Its
// clients are in the namespace Other, which has 198.18.0.2.
type Network struct {
	Stack              *stack.Stack // of Here
	T                  *testing.T
	ServerNS, ClientNS string
}

// New makes a Bench. The address is not started.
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

func (b *Network) inNamespace(ns string, f func() error) {
	b.T.Helper()
	if err := testutil.InNamespace(ns, f); err != nil {
		b.T.Fatal(err)
	}
}

// Listen listens in the namespace of the address.
func (b *Network) Listen(port int) (ln net.Listener) {
	b.T.Helper()
	b.inNamespace(b.ServerNS, func() (err error) {
		ln, err = net.Listen("tcp4", fmt.Sprintf(":%d", port))
		return err
	})
	b.T.Cleanup(func() { ln.Close() })
	return ln
}

func (b *Network) echo(ln net.Listener) {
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

// DialPort opens a connection to a port of the address.
func (b *Network) DialPort(port uint16) (c net.Conn) {
	b.T.Helper()
	b.inNamespace(b.ClientNS, func() (err error) {
		c, err = net.DialTimeout("tcp4", netip.AddrPortFrom(Address.Addr(), port).String(), 5*time.Second)
		return err
	})
	b.T.Cleanup(func() { c.Close() })
	return c
}

// Dial opens a connection that is served.
func (b *Network) Dial() net.Conn {
	b.T.Helper()
	c := b.DialPort(8)
	b.AssertAlive(c)
	return c
}

// AssertAlive checks that a connection is served.
func (b *Network) AssertAlive(c net.Conn) {
	b.T.Helper()
	err := c.SetDeadline(time.Now().Add(2 * time.Second))
	if err == nil {
		_, err = fmt.Fprintln(c, "?")
	}
	if err == nil {
		_, err = c.Read(make([]byte, 2))
	}
	if err != nil {
		b.T.Errorf("the connection does not go on: %v", err)
	}
}

// AssertReset waits until the other side has reset a connection.
func (b *Network) AssertReset(c net.Conn, bound time.Duration) {
	b.T.Helper()
	err := c.SetDeadline(time.Now().Add(bound))
	if err == nil {
		_, err = c.Read(make([]byte, 1))
	}
	if !errors.Is(err, unix.ECONNRESET) {
		b.T.Errorf("the connection got %v, want a reset", err)
	}
}
