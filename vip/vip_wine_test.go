//go:build windows && wine

package vip

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/testutil"
)

// What follows shows what the Manager does with the answers of the system, which here are those of wine and of the ip
// program of the host. It is no evidence for Windows.

// host runs ip on the host, and does not wait for it.
func host(args string) {
	_ = exec.Command("start", append([]string{"/unix", "/usr/sbin/ip"}, strings.Fields(args)...)...).Run()
}

const own = "hadwine0" // the interface of these tests

func TestMain(m *testing.M) {
	host("link add " + own + " type veth peer name hadwine1")
	for _, args := range []string{"link set hadwine1 up", "link set " + own + " up",
		"address add 198.18.77.1/24 dev " + own} {
		host(args)
	}
	code := m.Run()
	host("link del " + own)
	os.Exit(code)
}

// bench is a Manager, and an address for that interface.
func bench(t *testing.T) (*Manager, Spec) {
	t.Helper()
	m, err := Open(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s := Spec{Group: "web", Resource: "ip", Address: netip.MustParsePrefix("198.18.77.100/24")}
	testutil.Eventually(t, "the interface", func() bool {
		l, err := m.Resolve(s)
		return err == nil && l.Name == own && l.Up && l.Carrier && l.InSubnet && l.Ethernet
	})
	t.Cleanup(func() {
		if err := m.Remove(s); err != nil {
			t.Error(err)
		}
	})
	return m, s
}

// holds checks whether the address is here, and ours.
func holds(t *testing.T, m *Manager, s Spec, want bool) {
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
	m, s := bench(t)
	if err := m.Renew([]Spec{s}, time.Minute); !errors.Is(err, ErrGone) {
		t.Errorf("renewing a missing address: %v", err)
	}
	holds(t, m, s, false)
	for range 2 { // the second time it is there already
		if err := m.Add(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		holds(t, m, s, true)
	}
	if err := m.Renew([]Spec{s}, time.Minute); err != nil {
		t.Error(err)
	}
	for range 2 {
		if err := m.Remove(s); err != nil {
			t.Error(err)
		}
		holds(t, m, s, false)
	}
	if err := m.Add(s, time.Second/2); !errors.Is(err, ErrLifetime) {
		t.Errorf("added for half a second: %v", err)
	}
}

// S1: an address whose lease has expired while it was added or renewed is removed again.
func TestWhatComesLateGoes(t *testing.T) {
	m, s := bench(t)
	if err := m.Add(s, time.Minute); err != nil {
		t.Fatal(err)
	}
	all, err := rows()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := readBack(all, s.Address.Addr(), clock.Now()); !errors.Is(err, ErrLate) {
		t.Errorf("read back after the lease: %v", err)
	}
	holds(t, m, s, false)
}

// S1: the supervisor is another process, and the agent may have been killed before it could note when Windows created
// the address.
func TestAnotherProcessRemovesOurs(t *testing.T) {
	m, s := bench(t)
	if err := m.Add(s, time.Minute); err != nil {
		t.Fatal(err)
	}
	there, err := find(s.Address.Addr())
	if err != nil || len(there) != 1 {
		t.Fatal(there, err)
	}
	if err := there[0].mark(anyTime); err != nil {
		t.Error(err)
	}
	swept, err := (&Manager{log: m.log}).Sweep(func(netip.Prefix) bool { return false })
	if err != nil || len(swept) != 1 || swept[0].Address != s.hostPrefix() || swept[0].Interface != own {
		t.Errorf("swept %v, %v", swept, err)
	}
	holds(t, m, s, false)
}

// An address that was set by hand is not ours, also if we had it before.
func TestSetByHand(t *testing.T) {
	m, s := bench(t)
	host("address add " + s.hostPrefix().String() + " dev " + own)
	var there []row
	testutil.Eventually(t, "the address", func() bool {
		there, _ = find(s.Address.Addr())
		return len(there) == 1
	})
	if ok, err := m.Present(s); ok || !errors.Is(err, ErrForeign) {
		t.Errorf("present: %t, %v", ok, err)
	}
	if err := there[0].mark(there[0].created() - 1); err != nil {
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
	holds(t, m, s, true)
}

func TestWatch(t *testing.T) {
	m, s := bench(t)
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
	host("link set " + own + " down")
	defer host("link set " + own + " up")
	next(true)
	if cancel(); <-ended != nil {
		t.Error("it did not end with its context")
	}
}
