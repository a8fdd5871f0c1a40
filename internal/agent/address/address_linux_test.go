//go:build integration

package address

import (
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/agent/address/addresstest"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/vip"
	"hacluster/vip/conns"
	"hacluster/vip/filter"
	"hacluster/vip/stack"
)

var testVIP = netip.MustParsePrefix("198.18.0.100/24")

func TestMain(m *testing.M) {
	testutil.IsolateNetwork()
	os.Exit(m.Run())
}

// newAddress returns a VIP in the namespace mine, which is connected to the namespace other.
func newAddress(t *testing.T) (a *Address, mine, other string) {
	t.Helper()
	testutil.RequireIsolatedNetwork(t, "ip", "nft")
	mine, other = testutil.NewNamespacePair(t)
	testutil.Run(t, "ip", "-n", mine, "addr", "add", "198.18.0.1/24", "dev", "eth0")
	s, log := openStack(t, mine), slog.New(slog.DiscardHandler)
	m, vipFilter := s.VIPs, NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: s.VIPs, Rules: s.Filter, Conns: s.Conns,
		Clock: clock.Now, Log: log})
	a = New(Config{VIPs: m, ARP: s.ARP, Filter: vipFilter, Spec: vip.Spec{Group: "web", Resource: "ip",
		Address: testVIP}, Leases: fakeLeases{heldByLastOwner: true}, Clock: clock.Now, Log: log, PossibleOwner: true, Wake: func() {}})
	t.Cleanup(func() {
		a.Close()
		if _, err := m.Sweep(func(netip.Prefix) bool { return false }); err != nil {
			t.Error(err)
		}
	})
	testutil.EventuallySucceeds(t, "the link is up", func() error {
		if link, err := m.Resolve(a.cfg.Spec); err != nil || !link.Carrier {
			return errors.Join(err, errors.New("no carrier"))
		}
		return nil
	})
	return a, mine, other
}

// openStack opens the network stack of a namespace.
func openStack(t *testing.T, ns string) (s *stack.Stack) {
	t.Helper()
	if err := testutil.InNamespace(ns, func() (err error) {
		s, err = stack.Open(slog.New(slog.DiscardHandler))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// assertAbsent fails the test if the VIP is configured in the kernel.
func assertAbsent(t *testing.T, a *Address) {
	t.Helper()
	if present, err := a.cfg.VIPs.Present(a.cfg.Spec); err != nil || present {
		t.Errorf("after it the address is here: %v, %v", present, err)
	}
}

// The conflict probe is skipped if the previous owner is proven to have released the VIP. Any answer then
// comes from a stale entry in a switch, and clients must not wait for it.
func TestStartFailsOnAddressConflict(t *testing.T) {
	a, _, other := newAddress(t)
	testutil.Run(t, "ip", "-n", other, "addr", "add", testVIP.String(), "dev", "eth0")
	a.cfg.Leases = fakeLeases{heldByLastOwner: false}
	if err := a.Start(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "is in use by") {
		t.Errorf("starting an address that another machine has: %v", err)
	}
	assertAbsent(t, a)
	a.cfg.Leases = fakeLeases{heldByLastOwner: true}
	if err := a.Start(t.Context(), 2); err != nil {
		t.Errorf("starting an address whose last owner has proven to be out: %v", err)
	}
}

// The lease can end between the check and the moment at which the VIP is added (S1).
func TestStartRemovesVIPIfLeaseEnds(t *testing.T) {
	a, _, _ := newAddress(t)
	seen := false
	always := a.cfg.Leases.Expiry
	expiry := func(group string) (time.Time, bool) { // The lease is revoked after the first check.
		if seen {
			return time.Time{}, false
		}
		seen = true
		return always(group)
	}
	a.cfg.Leases = fakeLeases{heldByLastOwner: true, expiry: expiry}
	if err := a.Start(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "the lease expired") {
		t.Errorf("started: %v", err)
	}
	assertAbsent(t, a)
}

// If takeovers rely on the filter, no node may hold a VIP without it (S1).
func TestStartFailsWithoutRequiredFilter(t *testing.T) {
	a, mine, _ := newAddress(t)
	a.cfg.Leases = fakeLeases{heldByLastOwner: true}
	a.cfg.Filter.Configure(true, true, 0)
	testutil.Run(t, "ip", "netns", "exec", mine, "nft", "add table inet had; add chain inet had theirs")
	if err := a.Start(t.Context(), 1); !errors.Is(err, ErrFilterRequired) {
		t.Errorf("started: %v", err)
	}
	assertAbsent(t, a)
	a.cfg.Filter.Configure(true, false, 0) // The kernel lifetime now enforces the lease.
	if err := a.Start(t.Context(), 2); err != nil {
		t.Error(err)
	}
}

// testAddress is a virtual IP in a test network.
type testAddress struct {
	*addresstest.Network
	*Address
}

func newTestAddress(t *testing.T) *testAddress {
	b := addresstest.New(t)
	m, log := b.Stack.VIPs, slog.New(slog.DiscardHandler)
	vipFilter := NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: m, Rules: b.Stack.Filter, Conns: b.Stack.Conns,
		Clock: clock.Now, Log: log,
		Forwarder: b.Stack.Forwarder})
	a := New(Config{VIPs: m, ARP: b.Stack.ARP, Filter: vipFilter,
		Spec: addresstest.Spec, Leases: addresstest.EndlessLeases{}, Clock: clock.Now, Log: log,
		PossibleOwner: true, Wake: func() {}})
	a.cfg.Filter.Configure(true, true, 0)
	t.Cleanup(func() { a.Close() })
	return &testAddress{b, a}
}

// When the VIP of a paused machine expires, the kernel keeps its sockets. The agent must destroy them, or a
// client that reconnects from the same port would be mistaken for its old connection.
func TestStopDestroysSocketsOfExpiredVIP(t *testing.T) {
	b := newTestAddress(t)
	if err := b.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	b.Dial()
	if err := b.cfg.VIPs.Remove(b.cfg.Spec); err != nil {
		t.Fatal(err)
	}
	if open, err := b.Stack.Conns.Connections(addresstest.Address.Addr()); err != nil || len(open) != 1 {
		t.Fatalf("%v, %v: this test shows nothing", open, err)
	}
	if err := b.Stop(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if open, err := b.Stack.Conns.Connections(addresstest.Address.Addr()); err != nil || len(open) != 0 {
		t.Errorf("%v, %v", open, err)
	}
}

// slowResetter times out a number of times before it works.
type slowResetter struct {
	ConnResetter
	timeouts int
}

func (r *slowResetter) Reset(a netip.Addr) (int, error) {
	if r.timeouts > 0 {
		r.timeouts--
		return 0, conns.ErrResetTimeout
	}
	return r.ConnResetter.Reset(a)
}

// Without a reset, a client would wait for the old owner until its own timeout.
func TestStopResetsConnectionsOnBusyMachine(t *testing.T) {
	t.Parallel()
	a := newTestAddress(t)
	a.cfg.Filter.cfg.Conns = &slowResetter{ConnResetter: a.Stack.Conns, timeouts: 2}
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	client := a.Dial()

	if err := a.Stop(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	a.AssertReset(client)
}
