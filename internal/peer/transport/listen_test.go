package transport

import (
	"io"
	"net"
	"sync"
	"testing"
)

// startProxy starts a TCP proxy to the given address and returns the proxy's address.
func startProxy(t *testing.T, to string) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			far, err := net.Dial("tcp", to)
			if err != nil {
				t.Error(err)
				return
			}
			wg.Go(func() { io.Copy(far, near); far.Close() })
			wg.Go(func() { io.Copy(near, far); near.Close() })
		}
	})
	t.Cleanup(func() { ln.Close(); wg.Wait() })
	return ln.Addr().String()
}

// An attacker with a witness's keys can gossip their own machine as a member's address. That entry would
// outlast the removal of the witness.
func TestProxyAtUntrustedAddressIsRejected(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1"), Hosts: NewHostCache(nil)})
	w.serveGreeting(m, ALPNLease)
	between := startProxy(t, addr)
	recorded := []string{"n1.example.org:7400"}
	dialer := func(addr string) *Dialer {
		d := w.dialer("n2", addr)
		d.TrustedAddresses = func(string) []string { return recorded }
		return d
	}
	if c, err := dialer(between).Dial(t.Context(), "n1", ALPNLease); err == nil {
		c.Close()
		t.Error("n1 was reached by way of an address that it does not have")
	}
	mustGreet(t, dialer(addr), "n1", ALPNLease, ALPNLease+" for n2") // n1 really has this address.
	recorded = []string{between}
	mustGreet(t, dialer(between), "n1", ALPNLease, ALPNLease+" for n2") // A trusted address may go through NAT.
}

// With port 0, every bind yields a new address, which stands in for a changed IP.
func TestListenerRebindsWhenHostNameMoves(t *testing.T) {
	w := newFixture(t)
	const name = "localhost:0"
	hosts := NewHostCache(nil)
	m, err := Listen([]string{name}, Config{Credentials: w.creds("n1"), Hosts: hosts})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	w.serveGreeting(m, ALPNLease)
	former := m.Addrs()[0].String()
	for why, has := range map[string]bool{"the machine still has its IP": true, "it has neither IP": false} {
		m.rebindIfMoved(t.Context(), 0, name, func(string) bool { return has })
		if m.Addrs()[0].String() != former {
			t.Fatalf("the port has moved, although %s", why)
		}
	}
	m.rebindIfMoved(t.Context(), 0, name, func(ip string) bool { return ip != former })
	now := m.Addrs()[0].String()
	if now == former || hosts.IP(name) != now {
		t.Fatalf("from %s to %s; the last known IP is %s", former, now, hosts.IP(name))
	}
	mustGreet(t, w.dialer("n2", now), "n1", ALPNLease, ALPNLease+" for n2")
	if c, err := net.Dial("tcp", former); err == nil {
		c.Close()
		t.Error("the former socket is still open")
	}
}
