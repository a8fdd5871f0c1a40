package address

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/testutil"
	"hacluster/vip"
	"hacluster/vip/filter"
	"hacluster/vip/stack"
)

var theVIP = netip.MustParsePrefix("198.18.0.100/24")

func TestMain(m *testing.M) {
	testutil.IsolateNetwork()
	os.Exit(m.Run())
}

// leased is a lease that is always there; proven says that nobody of the cluster can hold the address.
func leased(proven bool) Leases {
	end := func() time.Time { return clock.Now().Add(time.Minute) }
	return Leases{Expiry: func(string) (time.Time, bool) { return end(), true },
		Renew:              func(context.Context, string) (time.Time, error) { return end(), nil },
		WasHeldByLastOwner: func(string) bool { return proven }}
}

// newAddress makes an address in the namespace mine, with a cable to the namespace other.
func newAddress(t *testing.T) (a *Address, mine, other string) {
	t.Helper()
	testutil.RequireIsolatedNetwork(t, "ip", "nft")
	mine, other = testutil.NewNamespacePair(t)
	testutil.Run(t, "ip", "-n", mine, "addr", "add", "198.18.0.1/24", "dev", "eth0")
	s, log := openIn(t, mine), slog.New(slog.DiscardHandler)
	m, front := s.VIPs, NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: s.VIPs, Rules: s.Filter, Conns: s.Conns,
		Clock: clock.Now, Log: log})
	a = New(Config{VIPs: m, ARP: s.ARP, Filter: front, Spec: vip.Spec{Group: "web", Resource: "ip",
		Address: theVIP}, Lease: leased(true), Clock: clock.Now, Log: log, PossibleOwner: true, Wake: func() {},
		Record: func(cluster.Step) {}})
	t.Cleanup(func() {
		a.Close()
		if _, err := m.Sweep(func(netip.Prefix) bool { return false }); err != nil {
			t.Error(err)
		}
	})
	testutil.EventuallySucceeds(t, "the link is up", func() error {
		if link, err := m.Resolve(a.Spec); err != nil || !link.Carrier {
			return errors.Join(err, errors.New("no carrier"))
		}
		return nil
	})
	return a, mine, other
}

// openIn opens what the kernel has for the addresses of a namespace.
func openIn(t *testing.T, ns string) (s *stack.Stack) {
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

// absent checks that the kernel does not have the address.
func absent(t *testing.T, a *Address) {
	t.Helper()
	if present, err := a.VIPs.Present(a.Spec); err != nil || present {
		t.Errorf("after it the address is here: %v, %v", present, err)
	}
}

// An address that another machine answers for is not added, unless the old owner's word or the end of its lease has
// proven that it has let go: what still answers then is a stale entry of a switch, and clients must not wait for it.
func TestAnAddressThatSomebodyElseHasIsNotTaken(t *testing.T) {
	a, _, other := newAddress(t)
	testutil.Run(t, "ip", "-n", other, "addr", "add", theVIP.String(), "dev", "eth0")
	a.Lease = leased(false)
	if err := a.Start(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "is in use by") {
		t.Errorf("starting an address that another machine has: %v", err)
	}
	absent(t, a)
	a.Lease = leased(true)
	if err := a.Start(t.Context(), 2); err != nil {
		t.Errorf("starting an address whose last owner has proven to be out: %v", err)
	}
}

// Between the look at the lease and the address lies time: a lease that is gone by then covers nothing (S1).
func TestAnAddressWhoseLeaseEndsWhileItIsAddedGoesAgain(t *testing.T) {
	a, _, _ := newAddress(t)
	seen := false
	always := a.Lease.Expiry
	a.Lease.Expiry = func(group string) (time.Time, bool) { // it is taken back once somebody has seen it
		if seen {
			return time.Time{}, false
		}
		seen = true
		return always(group)
	}
	if err := a.Start(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "the lease ended") {
		t.Errorf("started: %v", err)
	}
	absent(t, a)
}

// Where the takeover wait counts on the gate, an address without one is held by nobody (S1).
func TestAnAddressIsNotHeldWithoutItsGate(t *testing.T) {
	a, mine, _ := newAddress(t)
	a.Lease = leased(true)
	a.Filter.Configure(true, true, 0)
	testutil.Run(t, "ip", "netns", "exec", mine, "nft", "add table inet had; add chain inet had theirs")
	if err := a.Start(t.Context(), 1); !errors.Is(err, ErrFilterRequired) {
		t.Errorf("started: %v", err)
	}
	absent(t, a)
	a.Filter.Configure(true, false, 0) // the lifetime of the address is what ends the lease
	if err := a.Start(t.Context(), 2); err != nil {
		t.Error(err)
	}
}
