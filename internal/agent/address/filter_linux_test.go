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

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/lease"
	"hacluster/vip"
	"hacluster/vip/filter"
)

// filterFixture is a Filter in its own network namespace.
type filterFixture struct {
	*Filter
	t    *testing.T
	ns   string
	addr netip.Addr

	vips *vip.Manager
}

func newFilterFixture(t *testing.T, prepare ...string) *filterFixture {
	t.Helper()
	testutil.RequireIsolatedNetwork(t, "ip", "nft")
	b := &filterFixture{t: t, ns: testutil.NewNamespace(t, "filter"), addr: testVIP.Addr()}
	testutil.Run(t, "ip", "-n", b.ns, "link", "add", "d0", "type", "veth", "peer", "name", "d1")
	testutil.Run(t, "ip", "-n", b.ns, "addr", "add", "198.18.0.1/24", "dev", "d0")
	testutil.Run(t, "ip", "-n", b.ns, "link", "set", "d0", "up")
	for _, args := range prepare {
		b.nft(args)
	}
	s := openStack(t, b.ns)
	b.vips = s.VIPs
	b.Filter = NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: s.VIPs, Rules: s.Filter, Conns: s.Conns,
		Clock: clock.Now,
		Log:   slog.New(slog.DiscardHandler), Forwarder: s.Forwarder})
	return b
}

func (b *filterFixture) nft(text string) {
	b.t.Helper()
	testutil.Run(b.t, "ip", "netns", "exec", b.ns, "nft", text)
}

// assertState checks the VIP's state in the kernel: "open", "closed", "unguarded" or "no filter".
func (b *filterFixture) assertState(want string) {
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

func (b *filterFixture) leasedTarget(d time.Duration) FilterTarget {
	return FilterTarget{Addr: b.addr, PossibleOwner: true, Until: clock.Now().Add(d), Owned: true}
}

func TestFilterSync(t *testing.T) {
	absent := func(b *filterFixture) FilterTarget {
		return FilterTarget{Addr: b.addr, PossibleOwner: true, Absent: true}
	}
	for name, run := range map[string]func(b *filterFixture){
		"guards an absent VIP before it is added": func(b *filterFixture) {
			b.Sync([]FilterTarget{absent(b)})
			b.assertState("closed")
		},
		"does not touch the kernel on a node that can own nothing": func(b *filterFixture) {
			begun := clock.Now()
			b.Sync([]FilterTarget{{Addr: b.addr, Absent: true}})
			b.assertState("no filter")
			if !b.observedAt.Before(begun) {
				b.t.Error("the kernel was asked")
			}
		},
		"unguards a VIP that the node can no longer own": func(b *filterFixture) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{{Addr: b.addr, Absent: true}})
			b.assertState("unguarded")
		},
		"opens an online VIP when guarding it": func(b *filterFixture) {
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.assertState("open")
		},
		"leaves an unleased VIP unguarded if the filter is optional": func(b *filterFixture) {
			b.Sync([]FilterTarget{{Addr: b.addr, PossibleOwner: true}})
			b.assertState("unguarded")
		},
		"closes an unleased VIP if the filter is required": func(b *filterFixture) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{{Addr: b.addr, PossibleOwner: true}})
			b.assertState("closed")
		},
		"does not open without a lease": func(b *filterFixture) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{{Addr: b.addr, PossibleOwner: true, Owned: true}})
			b.assertState("closed")
		},
		"does not open with an expired lease": func(b *filterFixture) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{b.leasedTarget(-time.Millisecond)})
			b.assertState("closed")
		},
		"does not reopen during a release": func(b *filterFixture) {
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.Shut(b.addr)
			f := b.leasedTarget(2 * time.Minute)
			f.Owned = false
			if again := b.Sync([]FilterTarget{f}); len(again) != 0 {
				b.t.Errorf("opened again: %v", again)
			}
			b.assertState("closed")
		},
		"reopens under a valid lease": func(b *filterFixture) {
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.Shut(b.addr)
			if again := b.Sync([]FilterTarget{b.leasedTarget(time.Minute)}); len(again) != 1 {
				b.t.Errorf("opened again: %v", again)
			}
			b.assertState("open")
		},
		"keeps an entry of the previous process open": func(b *filterFixture) {
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			next := NewFilter(b.cfg)
			next.Sync([]FilterTarget{{Addr: b.addr, PossibleOwner: true}}) // The VIP is online, but there is no lease yet.
			b.assertState("open")
			if !next.outlivesLease[b.addr] {
				b.t.Error("the lifetime that the previous process gave is taken for a strict one")
			}
		},
		"unguards a deleted VIP only after its removal": func(b *filterFixture) {
			b.Sync([]FilterTarget{absent(b)})
			if err := b.vips.Add(vip.Spec{Address: testVIP}, time.Minute); err != nil {
				b.t.Fatal(err)
			}
			b.Sync(nil)
			b.assertState("closed")
			if err := b.vips.Remove(vip.Spec{Address: testVIP}); err != nil {
				b.t.Fatal(err)
			}
			b.Sync(nil)
			b.assertState("unguarded")
		},
		"stays until the lifetime ends with the lease": func(b *filterFixture) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			now := clock.Now()
			if end, outlivesLease := b.LifetimeEnd(now, b.addr); !outlivesLease || end.Before(now.Add(BackupLifetime-time.Second)) {
				b.t.Errorf("the lifetime ends in %v, outlivesLease %v", end.Sub(clock.Now()), outlivesLease)
			}
			b.Configure(false, false, 0)
			if _, outlivesLease := b.LifetimeEnd(clock.Now(), b.addr); outlivesLease {
				b.t.Error("a lifetime beyond the lease although the filter is not the kernel lease")
			}
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.assertState("open")
			b.ClearOutlivesLease(b.addr)
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.assertState("no filter")
		},
		"stays for leases that relied on it": func(b *filterFixture) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.Configure(false, false, time.Minute)
			b.ClearOutlivesLease(b.addr)
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.assertState("open")
			b.Configure(true, true, 0)
			b.Configure(false, false, 0)
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.assertState("no filter")
		},
		"stays for leases acquired before the first configuration": func(b *filterFixture) {
			c := b.cfg
			c.Required = true
			b.Filter = NewFilter(c)
			b.Configure(false, false, time.Minute)
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.assertState("open")
		},
		"shortens the lifetime for such leases if it is unsupported": func(b *filterFixture) {
			c, until := b.cfg, clock.Now().Add(time.Minute)
			c.Required, c.Unsupported = true, errors.ErrUnsupported
			b.Filter = NewFilter(c)
			b.Configure(false, false, time.Minute)
			if end, _ := b.LifetimeEnd(until, b.addr); until.Sub(end) != lease.LinuxRemovalDelay {
				b.t.Errorf("the lifetime ends %v before the lease", until.Sub(end))
			}
		},
		"opens a guarded VIP after it is disabled, then unguards it": func(b *filterFixture) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{absent(b)})
			b.Configure(false, false, 0) // The VIP starts before the next Sync.
			filtered, err := b.Guard(b.addr)
			if err != nil || !filtered {
				b.t.Fatalf("a start behind a closed filter would go on without opening it: %v, %v", filtered, err)
			}
			if err := b.Open(b.addr, clock.Now().Add(time.Minute)); err != nil {
				b.t.Fatal(err)
			}
			b.assertState("open")
			b.Sync([]FilterTarget{b.leasedTarget(time.Minute)})
			b.assertState("no filter")
			if filtered, err := b.Guard(b.addr); filtered || err != nil {
				b.t.Errorf("a start without the filter: %v, %v", filtered, err)
			}
		},
		"gives an unguarded VIP no lifetime beyond the lease": func(b *filterFixture) {
			b.Configure(true, true, 0)
			until := clock.Now()
			if end, outlivesLease := b.LifetimeEnd(until, b.addr); outlivesLease || !end.Equal(until) {
				b.t.Errorf("ends %v behind the lease, outlivesLease %v", end.Sub(until), outlivesLease)
			}
		},
		"reports a VIP as unprotected when a required filter breaks": func(b *filterFixture) {
			b.Configure(true, true, 0)
			f := b.leasedTarget(time.Minute)
			b.Sync([]FilterTarget{f})
			b.nft("delete table inet had; add table inet had; add chain inet had mine")
			f.Until = f.Until.Add(time.Hour) // The lease is still being renewed.
			b.Sync([]FilterTarget{f})
			if lost := b.Unprotected([]FilterTarget{f}); len(lost) != 0 {
				b.t.Errorf("lost before the end: %v", lost)
			}
			b.cfg.Clock = func() time.Time { return clock.Now().Add(time.Minute) }
			testutil.EventuallySucceeds(b.t, "what was armed has expired", func() error {
				if len(b.Unprotected([]FilterTarget{f})) == 0 {
					return fmt.Errorf("not lost")
				}
				return nil
			})
			if ok, err := b.Guard(b.addr); ok || err == nil {
				b.t.Errorf("a start without the filter: %v, %v", ok, err)
			}
			if ok, why := b.IsUsable(); ok || !strings.Contains(why, "not created by had") {
				b.t.Errorf("carries %v, %q", ok, why)
			}
			b.Configure(true, false, 0)
			if ok, err := b.Guard(b.addr); ok || err != nil {
				b.t.Errorf("a start where it is not required: %v, %v", ok, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { run(newFilterFixture(t)) })
	}
}

// Callers must share queries even on one thread, where each query finishes before another goroutine runs.
func TestIsPassingSharesKernelQueries(t *testing.T) {
	b := newFilterFixture(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	queries := map[time.Time]bool{}
	var all sync.WaitGroup
	for range 100 {
		all.Go(func() {
			_, err := b.IsPassing(b.addr)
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

func TestExtendAcceptsOnlyLaterExpiryOfOpenVIPs(t *testing.T) {
	b := newFilterFixture(t)
	b.Configure(true, true, 0)
	f := b.leasedTarget(time.Minute)
	b.Sync([]FilterTarget{f})
	later, other := f.Until.Add(time.Minute), netip.MustParseAddr("198.18.0.101")
	for _, c := range []struct {
		name string
		ends map[netip.Addr]time.Time
		want bool
	}{
		{"a later end", map[netip.Addr]time.Time{b.addr: later}, true},
		{"an address that was shut", map[netip.Addr]time.Time{b.addr: later, other: later}, false},
		{"a lease that has expired", map[netip.Addr]time.Time{b.addr: {}}, false},
		{"a lease that was cut", map[netip.Addr]time.Time{b.addr: f.Until}, false},
	} {
		if got := b.Extend(c.ends); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
