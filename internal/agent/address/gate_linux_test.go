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
	"hacluster/vip/stack"
)

var theVIPOfGate = netip.MustParsePrefix("198.18.0.100/24")

// benchOfGate is a keeper over the kernel of a namespace of its own.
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
	b := &benchOfGate{t: t, ns: testutil.NewNamespace(t, "gate"), a: theVIPOfGate.Addr()}
	testutil.Run(t, "ip", "-n", b.ns, "link", "add", "d0", "type", "veth", "peer", "name", "d1")
	testutil.Run(t, "ip", "-n", b.ns, "addr", "add", "198.18.0.1/24", "dev", "d0")
	testutil.Run(t, "ip", "-n", b.ns, "link", "set", "d0", "up")
	for _, args := range prepare {
		b.nft(args)
	}
	var s *stack.Stack
	if err := testutil.InNamespace(b.ns, func() (err error) {
		s, err = stack.Open(slog.New(slog.DiscardHandler))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	b.vips = s.VIPs
	b.Filter = NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: s.VIPs, Rules: s.Filter, Conns: s.Conns,
		Clock: clock.Now,
		Log:   slog.New(slog.DiscardHandler), Down: s.Forwarder.TakeDown})
	return b
}

func (b *benchOfGate) nft(text string) {
	b.t.Helper()
	testutil.Run(b.t, "ip", "netns", "exec", b.ns, "nft", text)
}

// is checks what the kernel has of the address: "open", "closed", "unguarded" or "no gate".
func (b *benchOfGate) is(want string) {
	b.t.Helper()
	entries, err := b.Rules.Entries()
	got := "no gate"
	if err == nil {
		got = "unguarded"
	}
	for _, e := range entries {
		if got = "closed"; e.Alive {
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
		"an address that is not here is guarded before it comes": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			b.is("closed")
		},
		"a node that can own nothing sets nothing up and asks the kernel nothing": func(b *benchOfGate) {
			begun := clock.Now()
			b.Sync([]FilterTarget{{Addr: b.a, Absent: true}})
			b.is("no gate")
			if !b.observedAt.Before(begun) {
				b.t.Error("the kernel was asked")
			}
		},
		"what it still has of an address that it could own is unguarded": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{{Addr: b.a, Absent: true}})
			b.is("unguarded")
		},
		"one that serves is open when it is guarded": func(b *benchOfGate) {
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("open")
		},
		"one that serves without a lease is neither guarded nor opened": func(b *benchOfGate) {
			b.Sync([]FilterTarget{{Addr: b.a, PossibleOwner: true}})
			b.is("unguarded")
		},
		"nor one whose rules were flushed while no agent ran, if the gate enforces the lease": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{{Addr: b.a, PossibleOwner: true}})
			b.is("closed")
		},
		"a closed gate is not opened without a lease": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{{Addr: b.a, PossibleOwner: true, Owned: true}})
			b.is("closed")
		},
		"nor by a lease that has expired": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			b.Sync([]FilterTarget{b.leased(-time.Millisecond)})
			b.is("closed")
		},
		"a renewal does not open what was shut while the group is given away": func(b *benchOfGate) {
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.Shut(b.a)
			f := b.leased(2 * time.Minute)
			f.Owned = false
			if again := b.Sync([]FilterTarget{f}); len(again) != 0 {
				b.t.Errorf("opened again: %v", again)
			}
			b.is("closed")
		},
		"what had closed under a lease that is held now is opened again": func(b *benchOfGate) {
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.Shut(b.a)
			if again := b.Sync([]FilterTarget{b.leased(time.Minute)}); len(again) != 1 {
				b.t.Errorf("opened again: %v", again)
			}
			b.is("open")
		},
		"an open gate of the previous process is not closed": func(b *benchOfGate) {
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			next := NewFilter(b.FilterConfig)
			next.Sync([]FilterTarget{{Addr: b.a, PossibleOwner: true}}) // online, no lease yet
			b.is("open")
			if !next.outlivesLease[b.a] {
				b.t.Error("the lifetime that the previous process gave is taken for a strict one")
			}
		},
		"what has left the configuration is unguarded when it is gone": func(b *benchOfGate) {
			b.Sync([]FilterTarget{absent(b)})
			if err := b.vips.Add(vip.Spec{Address: theVIPOfGate}, time.Minute); err != nil {
				b.t.Fatal(err)
			}
			b.Sync(nil)
			b.is("closed")
			if err := b.vips.Remove(vip.Spec{Address: theVIPOfGate}); err != nil {
				b.t.Fatal(err)
			}
			b.Sync(nil)
			b.is("unguarded")
		},
		"a configuration without the gate waits for a strict lifetime": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			if end, coarse := b.LifetimeEnd(clock.Now(), b.a); !coarse || end.Before(clock.Now().Add(BackupLifetime-time.Second)) {
				b.t.Errorf("the lifetime ends in %v, coarse %v", end.Sub(clock.Now()), coarse)
			}
			b.Configure(false, false, 0)
			if _, coarse := b.LifetimeEnd(clock.Now(), b.a); coarse {
				b.t.Error("a lifetime beyond the lease although the gate is not the kernel lease")
			}
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("open")
			b.ClearOutlivesLease(b.a)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("no gate")
		},
		"what was won under the gate is ended by it": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.Configure(false, false, time.Minute)
			b.ClearOutlivesLease(b.a)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("open")
			b.Configure(true, true, 0)
			b.Configure(false, false, 0)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("no gate")
		},
		"so is what a new process has won before its first configuration": func(b *benchOfGate) {
			c := b.FilterConfig
			c.Required = true
			b.Filter = NewFilter(c)
			b.Configure(false, false, time.Minute)
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("open")
		},
		"or, where no gate can be set up, by an earlier lifetime": func(b *benchOfGate) {
			c, until := b.FilterConfig, clock.Now().Add(time.Minute)
			c.Required, c.Unsupported = true, errors.ErrUnsupported
			b.Filter = NewFilter(c)
			b.Configure(false, false, time.Minute)
			if end, _ := b.LifetimeEnd(until, b.a); until.Sub(end) != lease.LinuxRemovalDelay {
				b.t.Errorf("the lifetime ends %v before the lease", until.Sub(end))
			}
		},
		"what is still guarded when it is started without the gate is opened, and unguarded once it serves": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			b.Sync([]FilterTarget{absent(b)})
			b.Configure(false, false, 0) // and the start of the address is faster than the next sync
			gated, err := b.Guard(b.a)
			if err != nil || !gated {
				b.t.Fatalf("a start behind a closed gate would go on without opening it: %v, %v", gated, err)
			}
			if err := b.Open(b.a, clock.Now().Add(time.Minute)); err != nil {
				b.t.Fatal(err)
			}
			b.is("open")
			b.Sync([]FilterTarget{b.leased(time.Minute)})
			b.is("no gate")
			if gated, err := b.Guard(b.a); gated || err != nil {
				b.t.Errorf("a start without the gate: %v, %v", gated, err)
			}
		},
		"an unguarded address gets no lifetime beyond the lease": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			until := clock.Now()
			if end, coarse := b.LifetimeEnd(until, b.a); coarse || !end.Equal(until) {
				b.t.Errorf("ends %v behind the lease, coarse %v", end.Sub(until), coarse)
			}
		},
		"without the gate that is required an address goes at the end of what was armed": func(b *benchOfGate) {
			b.Configure(true, true, 0)
			f := b.leased(200 * time.Millisecond)
			b.Sync([]FilterTarget{f})
			b.nft("delete table inet had; add table inet had; add chain inet had mine")
			f.Until = f.Until.Add(time.Minute) // the lease is renewed all the same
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
				b.t.Errorf("a start without the gate: %v, %v", ok, err)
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

// A hundred addresses that ask at the same moment cost a few looks, also with one thread, where each look has ended
// before another goroutine gets a turn.
func TestQuestionsToTheGateAreShared(t *testing.T) {
	b := newBenchOfGate(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	looks := map[time.Time]bool{}
	var all sync.WaitGroup
	for range 100 {
		all.Go(func() {
			_, err := b.IsPassing(b.a)
			b.mu.Lock()
			defer b.mu.Unlock()
			looks[b.observedAt] = true
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if len(looks) > 20 {
		t.Errorf("%d looks for a hundred questions", len(looks))
	}
	t.Logf("%d looks", len(looks))
}

// Only a later end of what is open is taken up without a whole round.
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
