package vip

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
)

// These tests change the addresses of testInterface. Under Wine they prove nothing about Windows itself. See
// fixture_windows_test.go and fixture_wine_test.go.

// newManager returns a Manager and a VIP for testInterface.
func newManager(t *testing.T) (*Manager, Spec) {
	t.Helper()
	prepareInterface(t)
	m, err := Open(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s := Spec{Group: "web", Resource: "ip", Address: netip.MustParsePrefix("198.18.77.100/24")}
	testutil.Eventually(t, "the interface", func() bool {
		l, err := m.Resolve(s)
		return err == nil && l.Name == testInterface && l.Up && l.Carrier && l.InSubnet && l.Ethernet
	})
	t.Cleanup(func() {
		if err := m.Remove(s); err != nil {
			t.Error(err)
		}
	})
	return m, s
}

// checkHeld checks whether the node has a managed copy of the VIP.
func checkHeld(t *testing.T, m *Manager, s Spec, want bool) {
	t.Helper()
	if ok, err := m.Present(s); ok != want || err != nil {
		t.Errorf("present: %t, %v; want %t", ok, err, want)
	}
	held, err := m.Held()
	if here := slices.ContainsFunc(held, func(h Held) bool { return h.Address == s.hostPrefix() }); err != nil ||
		here != want {
		t.Errorf("held: %v, %v; want it there: %t", held, err, want)
	}
}

func TestAddRenewRemove(t *testing.T) {
	m, s := newManager(t)
	if err := m.Renew([]Spec{s}, time.Minute); !errors.Is(err, ErrGone) {
		t.Errorf("renewing a missing address: %v", err)
	}
	checkHeld(t, m, s, false)
	for range 2 { // Add is idempotent
		if err := m.Add(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		checkHeld(t, m, s, true)
	}
	if err := m.Renew([]Spec{s}, time.Minute); err != nil {
		t.Error(err)
	}
	for range 2 {
		if err := m.Remove(s); err != nil {
			t.Error(err)
		}
		checkHeld(t, m, s, false)
	}
	if err := m.Add(s, time.Second/2); !errors.Is(err, ErrLifetime) {
		t.Errorf("added for half a second: %v", err)
	}
}

// S1: an address whose lease has expired while it was added or renewed is removed again.
func TestLateChangeIsUndone(t *testing.T) {
	m, s := newManager(t)
	if err := m.Add(s, time.Minute); err != nil {
		t.Fatal(err)
	}
	all, err := readAddressRows()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := verifyChange(all, s.Address.Addr(), clock.Now()); !errors.Is(err, ErrLate) {
		t.Errorf("read back after the lease: %v", err)
	}
	checkHeld(t, m, s, false)
}

// S1: the supervisor must find a VIP even if the agent was killed before it recorded the creation time.
func TestAnotherProcessSweepsManagedAddress(t *testing.T) {
	m, s := newManager(t)
	if err := m.Add(s, time.Minute); err != nil {
		t.Fatal(err)
	}
	copies, err := findCopies(s.Address.Addr())
	if err != nil || len(copies) != 1 {
		t.Fatal(copies, err)
	}
	if err := copies[0].mark(creationPending); err != nil {
		t.Error(err)
	}
	swept, err := (&Manager{log: m.log}).Sweep(func(netip.Prefix) bool { return false })
	if err != nil || len(swept) != 1 || swept[0].Address != s.hostPrefix() || swept[0].Interface != testInterface {
		t.Errorf("swept %v, %v", swept, err)
	}
	checkHeld(t, m, s, false)
}

// A manually added address is foreign even if a stale mark exists for it.
func TestForeignAddressIsNotManaged(t *testing.T) {
	m, s := newManager(t)
	addForeignAddress(t, s.hostPrefix())
	var copies []addressRow
	testutil.Eventually(t, "the address", func() bool {
		copies, _ = findCopies(s.Address.Addr())
		return len(copies) == 1
	})
	if ok, err := m.Present(s); ok || !errors.Is(err, ErrForeign) {
		t.Errorf("present: %t, %v", ok, err)
	}
	if err := copies[0].mark(copies[0].creationTime() - 1); err != nil {
		t.Error(err)
	}
	if ok, err := m.Present(s); ok || !errors.Is(err, ErrForeign) {
		t.Errorf("present, with the mark of an older one: %t, %v", ok, err)
	}
	if swept, err := m.Sweep(func(netip.Prefix) bool { return false }); err != nil || len(swept) > 0 {
		t.Errorf("swept %v, %v", swept, err)
	}
	if err := m.Add(s, time.Minute); err != nil {
		t.Error(err)
	}
	checkHeld(t, m, s, true)
}

func TestWatch(t *testing.T) {
	m, s := newManager(t)
	ctx, cancel := context.WithCancel(t.Context())
	seen, ended := make(chan bool, 100), make(chan error, 1)
	go func() { ended <- m.Watch(ctx, func(links bool) { seen <- links }) }()
	next := func(want bool) {
		t.Helper()
		select {
		case got := <-seen:
			if got != want {
				t.Errorf("interfaces have changed: %v, want %v", got, want)
			}
		case <-time.After(20 * time.Second):
			t.Fatal("nothing was reported")
		}
	}
	next(true)
	for range 2 { // the second time it is only renewed
		if err := m.Add(s, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	next(false)
	if err := m.Remove(s); err != nil {
		t.Fatal(err)
	}
	next(false)
	if disconnectInterface(t) {
		next(true)
	}
	cancel()
	if <-ended != nil {
		t.Error("it did not end with its context")
	}
}

func TestAnnounceNeedsNoKnownNeighbor(t *testing.T) {
	m, s := newManager(t)
	if err := m.Add(s, time.Minute); err != nil {
		t.Fatal(err)
	}
	a := NewAnnouncer(m)
	if err := errors.Join(a.Announce(s), a.Close()); err != nil {
		t.Error(err)
	}
	checkHeld(t, m, s, true)
}

func TestAnnounceIPv6(t *testing.T) {
	if !hasICMPv6Sockets {
		t.Skip("needs raw ICMPv6 sockets, which Wine lacks")
	}
	m, _ := newManager(t)
	s := Spec{Address: netip.MustParsePrefix("fd00:77::100/64"), Interface: testInterface}
	if err := m.Add(s, time.Minute); err != nil {
		t.Fatal(err)
	}
	defer m.Remove(s)
	testutil.EventuallySucceeds(t, "the address is usable", func() error {
		c, err := net.ListenUDP("udp6", net.UDPAddrFromAddrPort(netip.AddrPortFrom(s.Address.Addr(), 0)))
		if err != nil {
			return err
		}
		return c.Close()
	})
	if err := NewAnnouncer(m).Announce(s); err != nil {
		t.Error(err)
	}
	if present, err := m.Present(s); !present {
		t.Errorf("the announcement has disabled the address: %v", err)
	}
}
