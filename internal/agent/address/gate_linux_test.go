//go:build integration

package address

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/lease"
	"hacluster/internal/testutil"
	"hacluster/vip"
	"hacluster/vip/filter"
)

// filterFixture is a Filter in its own network namespace.
type benchOfGate struct {
	*Filter
	t  *testing.T
	ns string
	a  netip.Addr

	vips *vip.Manager
}

func newBenchOfGate(t *testing.T, prepare ...string) *benchOfGate {
	t.Helper()
	testutil.RequireIsolatedNetwork(t, "ip", "nft")
	b := &benchOfGate{t: t, ns: testutil.NewNamespace(t, "filter"), a: theVIP.Addr()}
	testutil.Run(t, "ip", "-n", b.ns, "link", "add", "d0", "type", "veth", "peer", "name", "d1")
	testutil.Run(t, "ip", "-n", b.ns, "addr", "add", "198.18.0.1/24", "dev", "d0")
	testutil.Run(t, "ip", "-n", b.ns, "link", "set", "d0", "up")
	for _, args := range prepare {
		b.nft(args)
	}
	s := openIn(t, b.ns)
	b.vips = s.VIPs
	b.Filter = NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: s.VIPs, Rules: s.Filter, Conns: s.Conns,
		Clock: clock.Now,
		Log:   slog.New(slog.DiscardHandler), Forwarder: s.Forwarder})
	return b
}

func (b *benchOfGate) nft(text string) {
	b.t.Helper()
	testutil.Run(b.t, "ip", "netns", "exec", b.ns, "nft", text)
}

// assertState checks the VIP's state in the kernel: "open", "closed", "unguarded" or "no filter".
func (b *benchOfGate) is(want string) {
	b.t.Helper()
	entries, err := b.cfg.Rules.Entries()
	got := "no filter"
	if err == nil {
		got = "unguarded"
	}
	for _, e := range entries {
		got = "closed"
		if e.Alive {
			got = "open"
		}
	}
	if got != want {
		b.t.Errorf("the address is %s, want %s (%v)", got, want, err)
	}
}

func (b *benchOfGate) leased(d time.Duration) FilterTarget {
	return FilterTarget{Addr: b.a, PossibleOwner: true, Until: clock.Now().Add(d), Owned: true}
}

func TestKeeper(t *testing.T) {
	absent := func(b *benchOfGate) FilterTarget { return FilterTarget{Addr: b.a, PossibleOwner: true, Absent: true} }
	for name, run := range map[string]func(b *benchOfGate){
		"guards an absent VIP before it is added": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			b.is("closed")
		},
		"does not touch the kernel on a node that can own nothing": func(b *benchOfGate) {
			begun := clock.Now()
			b.Sync([]FilterTarget{{Addr: b.a, Absent: true}})
			b.is("no filter")
			if !b.observedAt.Before(begun) {
				b.t.Error("the kernel was asked")
			}
		},
		"unguards a VIP that the node can no longer own": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{{Addr: b.a, Absent: true}})
			b.is("unguarded")
		},
		"opens an online VIP when guarding it": func(b *benchOfGate) {
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("open")
		},
		"leaves an unleased VIP unguarded if the filter is optional": func(b *benchOfGate) {
			b.Sync([]FilterTarget{{Addr: b.a, PossibleOwner: true}})
			b.is("unguarded")
		},
		"closes an unleased VIP if the filter is required": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{{Addr: b.a, PossibleOwner: true}})
			b.is("closed")
		},
		"does not open without a lease": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{{Addr: b.a, PossibleOwner: true, Owned: true}})
			b.is("closed")
		},
		"does not open with an expired lease": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{b.leased(-time.Millisecond)})
			b.is("closed")
		},
		"does not reopen during a release": func(b *benchOfGate) {
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.Shut(b.a)
			f := b.leased(2 * time.Minute)
			f.Owned = false
			if again := b.Sync([]FilterTarget{f}); len(again) != 0 {
				b.t.Errorf("opened again: %v", again)
			}
			b.is("closed")
		},
		"reopens under a valid lease": func(b *benchOfGate) {
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.Shut(b.a)
			if again := b.Sync([]FilterTarget{b.leased(time.Minute)}); len(again) != 1 {
				b.t.Errorf("opened again: %v", again)
			}
			b.is("open")
		},
		"keeps an entry of the previous process open": func(b *benchOfGate) {
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			next := NewFilter(b.cfg)
			next.Sync([]FilterTarget{{Addr: b.a, PossibleOwner: true}}) // The VIP is online, but there is no lease yet.
			b.is("open")
			if !next.outlivesLease[b.a] {
				b.t.Error("the lifetime that the previous process gave is taken for a strict one")
			}
		},
		"unguards a deleted VIP only after its removal": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			if err := b.vips.Add(vip.Spec{Address: theVIP}, time.Minute); err != nil {
				b.t.Fatal(err)
			}
			b.Sync(nil)
			b.is("closed")
			if err := b.vips.Remove(vip.Spec{Address: theVIP}); err != nil {
				b.t.Fatal(err)
			}
			b.Sync(nil)
			b.is("unguarded")
		},
		"stays until the lifetime ends with the lease": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			if end, outlivesLease := b.LifetimeEnd(clock.Now(), b.a); !outlivesLease || end.Before(clock.Now().Add(BackupLifetime-time.Second)) {
				b.t.Errorf("the lifetime ends in %v, outlivesLease %v", end.Sub(clock.Now()), outlivesLease)
			}
			b.Configure(false, false, 0)
			if _, outlivesLease := b.LifetimeEnd(clock.Now(), b.a); outlivesLease {
				b.t.Error("a lifetime beyond the lease although the filter is not the kernel lease")
			}
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("open")
			b.ClearOutlivesLease(b.a)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("no filter")
		},
		"stays for leases that relied on it": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.Configure(false, false, time.Minute)
			b.ClearOutlivesLease(b.a)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("open")
			b.Configure(true, true, 0)
			b.Configure(false, false, 0)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("no filter")
		},
		"stays for leases acquired before the first configuration": func(b *benchOfGate) {
			c := b.cfg
			c.Required = true
			b.Filter = NewFilter(c)
			b.Configure(false, false, time.Minute)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("open")
		},
		"shortens the lifetime for such leases if it is unsupported": func(b *benchOfGate) {
			c, until := b.cfg, clock.Now().Add(time.Minute)
			c.Required, c.Unsupported = true, errors.ErrUnsupported
			b.Filter = NewFilter(c)
			b.Configure(false, false, time.Minute)
			if end, _ := b.LifetimeEnd(until, b.a); until.Sub(end) != lease.LinuxRemovalDelay {
				b.t.Errorf("the lifetime ends %v before the lease", until.Sub(end))
			}
		},
		"opens a guarded VIP after it is disabled, then unguards it": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{absent(b)})
			b.Configure(false, false, 0) // The VIP starts before the next Sync.
			filtered, err := b.Guard(b.a)
			if err != nil || !filtered {
				b.t.Fatalf("a start behind a closed filter would go on without opening it: %v, %v", filtered, err)
			}
			if err := b.Open(b.a, clock.Now().Add(time.Minute)); err != nil {
				b.t.Fatal(err)
			}
			b.is("open")
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("no filter")
			if filtered, err := b.Guard(b.a); filtered || err != nil {
				b.t.Errorf("a start without the filter: %v, %v", filtered, err)
			}
		},
		"gives an unguarded VIP no lifetime beyond the lease": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			until := clock.Now()
			if end, outlivesLease := b.LifetimeEnd(until, b.a); outlivesLease || !end.Equal(until) {
				b.t.Errorf("ends %v behind the lease, outlivesLease %v", end.Sub(until), outlivesLease)
			}
		},
		"reports a VIP as unprotected when a required filter breaks": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			f := b.leased(200 * time.Millisecond)
			b.Sync([]FilterTarget{f})
			b.nft("delete table inet had; add table inet had; add chain inet had mine")
			f.Until = f.Until.Add(time.Minute) // The lease is still being renewed.
			b.Sync([]FilterTarget{f})
			if lost := b.Unprotected([]FilterTarget{f}); len(lost) != 0 {
				b.t.Errorf("lost before the end: %v", lost)
			}
			testutil.EventuallySucceeds(b.t, "what was armed has expired", func() error {
				if len(b.Unprotected([]FilterTarget{f})) == 0 {
					return fmt.Errorf("not lost")
				}
				return nil
			})
			if ok, err := b.Guard(b.a); ok || err == nil {
				b.t.Errorf("a start without the filter: %v, %v", ok, err)
			}
			if ok, why := b.IsUsable(); ok || !strings.Contains(why, "not had's") {
				b.t.Errorf("carries %v, %q", ok, why)
			}
			b.Configure(true, false, 0)
			if ok, err := b.Guard(b.a); ok || err != nil {
				b.t.Errorf("a start where it is not required: %v, %v", ok, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { run(newBenchOfGate(t)) })
	}
}

// Callers must share queries even on one thread, where each query finishes before another goroutine runs.
func TestQuestionsToTheGateAreShared(t *testing.T) {
	b := newBenchOfGate(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	queries := map[time.Time]bool{}
	var all sync.WaitGroup
	for range 100 {
		all.Go(func() {
			_, err := b.IsPassing(b.a)
			b.mu.Lock()
			defer b.mu.Unlock()
			queries[b.observedAt] = true
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if len(queries) > 20 {
		t.Errorf("%d queries for a hundred questions", len(queries))
	}
	t.Logf("%d queries", len(queries))
}

func TestWhatALongerLeaseDoesNotCover(t *testing.T) {
	b := newBenchOfGate(t)
	b.Configure(true, true, 0)
	f := b.leased(time.Minute)
	b.Sync([]FilterTarget{f})
	later, other := f.Until.Add(time.Minute), netip.MustParseAddr("198.18.0.101")
	for _, c := range []struct {
		name string
		ends map[netip.Addr]time.Time
		want bool
	}{
		{"a later end", map[netip.Addr]time.Time{b.a: later}, true},
		{"an address that was shut", map[netip.Addr]time.Time{b.a: later, other: later}, false},
		{"a lease that has expired", map[netip.Addr]time.Time{b.a: {}}, false},
		{"a lease that was cut", map[netip.Addr]time.Time{b.a: f.Until}, false},
	} {
		if got := b.Extend(c.ends); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
