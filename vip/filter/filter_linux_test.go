//go:build integration

package filter

import (
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/vip/internal/nl"
	"hacluster/vip/viptest"
)

func TestFilterBlocksOnlyClosedAddresses(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	own := []netip.Addr{netip.MustParseAddr("198.18.0.1"), netip.MustParseAddr("fd00:18::1")}
	for _, a := range w.Addrs() {
		if w.CanConnect(w.Client, a, viptest.NoReplyTimeout) || w.isOpen(w.m1, a) {
			t.Errorf("%s is reachable before it was opened", a)
		}
	}
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	for _, a := range w.Addrs() {
		if !w.CanConnect(w.Client, a, viptest.ReplyTimeout) || !w.isOpen(w.m1, a) {
			t.Errorf("%s is not reachable although it was opened", a)
		}
	}
	for range 2 {
		viptest.Must(t, w.m1.Shut(w.Addrs()...))
	}
	received := w.Received.Load()
	for _, a := range w.Addrs() {
		s := w.Stream(a, time.Millisecond) // the client has cached the MAC address, so datagrams reach the filter
		if w.CanConnect(w.Client, a, viptest.NoReplyTimeout) || w.isOpen(w.m1, a) {
			t.Errorf("%s is reachable after it was shut", a)
		}
		testutil.Eventually(t, "some datagrams", func() bool { return s.Sent.Load() > 50 })
		s.Stop()
		if n := w.Received.Load() - received; n != 0 {
			t.Errorf("%s: %d datagrams got in after it was shut", a, n)
		}
		if w.CanConnect(w.N1, a, viptest.NoReplyTimeout) {
			t.Errorf("%s is reachable on the node itself after it was shut", a)
		}
	}
	for _, a := range own {
		if !w.CanConnect(w.Client, a, viptest.ReplyTimeout) {
			t.Errorf("%s, which is not guarded, is not reachable", a)
		}
	}
	for range 2 {
		viptest.Must(t, w.m1.Unguard(w.Addrs()...))
	}
	for _, a := range w.Addrs() {
		if !w.CanConnect(w.Client, a, viptest.ReplyTimeout) {
			t.Errorf("%s is not reachable although it is not guarded any more", a)
		}
	}
}

func TestFilterClosesJustBeforeDeadline(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	const d = time.Second
	for _, a := range w.Addrs() {
		s := w.Stream(a, time.Millisecond)
		var early []time.Duration
		for range 6 {
			end := viptest.FromNow(d)
			viptest.Must(t, w.m1.OpenUntil([]netip.Addr{a}, end))
			testutil.EventuallyWithin(t, 2*time.Second, "the filter closes", func() bool { return !w.isOpen(w.m1, a) })
			testutil.Eventually(t, "the lease ends",
				func() bool { return clock.Now().After(end.Add(20 * time.Millisecond)) })
			early = append(early, time.Duration(end.UnixNano()-s.Last.Load()))
		}
		s.Stop()
		slices.Sort(early)
		t.Logf("%s: open for %v, last echo before the end: %v", a, d, early)
		// Allow for the resolution of the kernel's clock.
		if early[0] < -5*time.Millisecond {
			t.Errorf("%s: an echo came %v after the end of the lease", a, -early[0])
		}
		// A busy machine leaves gaps in the stream that look like early closing, so use the best round.
		if early[0] > 2*ticketTimeout {
			t.Errorf("%s: the filter closes %v too early", a, early[0])
		}
	}
}

func TestRenewalDropsNoPackets(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	const lease = 3 * time.Second
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(lease)))
	var streams []*viptest.Stream
	for _, a := range w.Addrs() {
		// fills the neighbor cache
		if !w.CanConnect(w.Client, a, viptest.ReplyTimeout) {
			t.Fatalf("%s is not reachable", a)
		}
		streams = append(streams, w.Stream(a, 500*time.Microsecond))
	}
	end := time.Now().Add(lease + time.Second)
	var lost, connects sync.Map
	var clients sync.WaitGroup
	for i, a := range w.Addrs() {
		clients.Go(func() {
			n, bad := 0, 0
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for time.Now().Before(end) {
				<-tick.C
				n++
				c, err := w.Connect(w.Client, a, viptest.ReplyTimeout)
				if err != nil {
					bad++
					continue
				}
				if viptest.HasRetransmitted(t, c) {
					bad++
				}
				c.Close()
			}
			connects.Store(i, n)
			lost.Store(i, bad)
		})
	}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for time.Now().Before(end) {
		<-tick.C
		viptest.Must(t, w.m1.RenewUntil(w.Addrs(), viptest.FromNow(lease)))
	}
	viptest.Must(t, w.m1.RenewUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	clients.Wait()
	for i, a := range w.Addrs() {
		streams[i].Stop()
		n, _ := connects.Load(i)
		bad, _ := lost.Load(i)
		t.Logf("%s: %v connects, %v lost; %d datagrams", a, n, bad, streams[i].Sent.Load())
		if bad != 0 {
			t.Errorf("%s: %v of %v connects were lost", a, bad, n)
		}
		testutil.Eventually(t, fmt.Sprintf("the last echoes of %s: %d of %d", a, streams[i].Got.Load(),
			streams[i].Sent.Load()), func() bool { return streams[i].Got.Load() == streams[i].Sent.Load() })
	}
}

func TestRenewalNeverReopensFilter(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	a, b := w.Addrs()[0], w.Addrs()[1]
	renew := func(addrs ...netip.Addr) error { return w.m1.RenewUntil(addrs, viptest.FromNow(2*time.Minute)) }

	if err := renew(a); !errors.Is(err, ErrClosed) || w.isOpen(w.m1, a) {
		t.Errorf("renewing what was never open = %v, want ErrClosed", err)
	}
	viptest.Must(t, w.m1.OpenUntil([]netip.Addr{a}, viptest.FromNow(time.Second)))
	viptest.Must(t, w.m1.OpenUntil([]netip.Addr{b}, viptest.FromNow(time.Minute)))
	testutil.EventuallyWithin(t, 2*time.Second, "the filter closes", func() bool { return !w.isOpen(w.m1, a) })
	err := renew(a, b)
	if !errors.Is(err, ErrClosed) || !strings.Contains(err.Error(), a.String()) ||
		strings.Contains(err.Error(), b.String()) {
		t.Errorf("renewing one that closed and one that is open = %v, want ErrClosed for %s only", err, a)
	}
	if w.isOpen(w.m1, a) || !w.isOpen(w.m1, b) || w.CanConnect(w.Client, a, viptest.NoReplyTimeout) ||
		!w.CanConnect(w.Client, b, viptest.ReplyTimeout) {
		t.Errorf("after it: %s must be closed and %s open", a, b)
	}
	for _, e := range mustEntries(t, w.m1) {
		if e.Address == b && e.Remaining < 90*time.Second {
			t.Errorf("%s was not renewed because %s had closed: %+v", b, a, e)
		}
	}
	viptest.Must(t, w.m1.Shut(b))
	if err := renew(a, b); !errors.Is(err, ErrClosed) || w.isOpen(w.m1, b) {
		t.Errorf("renewing what was shut = %v, want ErrClosed", err)
	}
}

func TestMessageInTransitTooLongIsRefused(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	for name, setDeadline := range map[string]func([]netip.Addr, time.Time) error{"OpenUntil": w.m1.OpenUntil,
		"RenewUntil": w.m1.RenewUntil} {
		viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(5*time.Second)))
		stops := 0
		w.m1.beforeSend = func() { // pause on every attempt
			stops++
			time.Sleep(2 * ticketTimeout)
		}
		if err := setDeadline(w.Addrs(), viptest.FromNow(30*time.Second)); !errors.Is(err, ErrLate) || stops != MaxAttempts {
			t.Errorf("%s stopped %d times = %v, want ErrLate after %d tries", name, stops, err, MaxAttempts)
		}
		for _, e := range mustEntries(t, w.m1) {
			if e.Remaining > 5*time.Second {
				t.Errorf("%s: the late message was taken: %+v", name, e)
			}
		}
		// After one long pause, the second attempt recomputes the timeout and meets the deadline.
		stops = 0
		stall := w.m1.beforeSend
		w.m1.beforeSend = func() {
			if stops == 0 {
				stall()
			}
		}
		end := viptest.FromNow(10 * time.Second)
		retryIfLate(t, func() error { return setDeadline(w.Addrs(), end) })
		checkDeadline(t, w.m1, end)
		// A short pause is tolerated, and the filter still closes in time.
		w.m1.beforeSend = func() {
			time.Sleep(ticketTimeout / 2)
		}
		end = viptest.FromNow(20 * time.Second)
		retryIfLate(t, func() error { return setDeadline(w.Addrs(), end) })
		checkDeadline(t, w.m1, end)
		w.m1.beforeSend = nil
	}
	for name, end := range map[string]time.Time{"at the end of the lease": viptest.FromNow(ticketTimeout), "without one": {},
		"long after it": time.Unix(-1<<40, 0)} {
		if err := w.m1.OpenUntil(w.Addrs(), end); !errors.Is(err, ErrLate) {
			t.Errorf("OpenUntil %s = %v, want ErrLate", name, err)
		}
	}
}

// checkDeadline checks that the filter closes shortly before end, and never after it.
func checkDeadline(t *testing.T, m *node, end time.Time) {
	t.Helper()
	leftBefore := end.Sub(clock.Now())
	entries := mustEntries(t, m)
	leftAfter := end.Sub(clock.Now())
	for _, e := range entries {
		if e.Remaining > leftBefore || e.Remaining < leftAfter-150*time.Millisecond {
			t.Errorf("%+v, but the lease has %v to %v left", e, leftAfter, leftBefore)
		}
	}
}

func mustEntries(t *testing.T, m *node) []Entry {
	t.Helper()
	e, err := m.Entries()
	viptest.Must(t, err)
	return e
}

func TestRenewalCanShortenDeadline(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	for name, next := range map[string]*node{"the same process": w.m1, "a new process": w.open(w.N1)} {
		viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
		viptest.Must(t, w.m1.RenewUntil(w.Addrs(), viptest.FromNow(2*time.Minute)))
		viptest.Must(t, next.RenewUntil(w.Addrs(), viptest.FromNow(time.Second)))
		testutil.EventuallyWithin(t, 2*time.Second, name+" shortens the time", func() bool {
			return !w.isOpen(w.m1, w.Addrs()[0]) && !w.isOpen(w.m1, w.Addrs()[1])
		})
	}
}

func TestNewProcessAdoptsOpenFilter(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(2*time.Minute)))
	var streams []*viptest.Stream
	for _, a := range w.Addrs() {
		if !w.CanConnect(w.Client, a, viptest.ReplyTimeout) {
			t.Fatalf("%s is not reachable", a)
		}
		streams = append(streams, w.Stream(a, 200*time.Microsecond))
	}
	for begin := time.Now(); time.Since(begin) < time.Second; {
		next := w.open(w.N1)
		viptest.Must(t, next.SetUp())
		viptest.Must(t, next.Guard(w.Addrs()...))
		viptest.Must(t, next.RenewUntil(w.Addrs(), viptest.FromNow(2*time.Minute)))
	}
	for i, s := range streams {
		s.Stop()
		testutil.Eventually(t, fmt.Sprintf("stream %d: the last echoes", i),
			func() bool { return s.Got.Load() == s.Sent.Load() })
		t.Logf("%d of %d datagrams answered", s.Got.Load(), s.Sent.Load())
	}
	for _, e := range mustEntries(t, w.m1) {
		if !e.Alive || e.Remaining < time.Minute {
			t.Errorf("after the takeover: %+v", e)
		}
	}
}

func TestClosedFilterBlocksEstablishedConnections(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	for _, a := range w.Addrs() {
		c, err := w.Connect(w.Client, a, viptest.ReplyTimeout)
		viptest.Must(t, err)
		t.Cleanup(func() { c.Close() })
		if !viptest.Echo(t, c, "open", viptest.ReplyTimeout) {
			t.Fatalf("%s: no echo while open", a)
		}
		viptest.Must(t, w.m1.Shut(a))
		if viptest.Echo(t, c, "shut", 2*viptest.NoReplyTimeout) {
			t.Errorf("%s: an established connection goes on while the filter is closed", a)
		}
		viptest.Must(t, w.m1.OpenUntil([]netip.Addr{a}, viptest.FromNow(time.Minute)))
		viptest.Must(t, c.SetDeadline(time.Now().Add(10*time.Second)))
		if !viptest.Receives(c, "shut") {
			t.Errorf("%s: the connection did not go on after the filter was opened again", a)
		}
	}
}

func TestFilterPreservesForeignRules(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	viptest.Must(t, w.m1.TakeDown())
	w.NFT(w.N1, "add table inet site; add chain inet site input { type filter hook input priority 0; policy accept; };"+
		"add set inet site ban { type ipv4_addr; flags timeout; }; add element inet site ban { 198.18.9.9 };"+
		"add rule inet site input ip saddr @ban drop; add table arp site; add table ip had")
	before := w.NFT(w.N1, "list", "ruleset")
	viptest.Must(t, w.m1.SetUp())
	viptest.Must(t, w.m1.Guard(w.Addrs()...))
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	viptest.Must(t, w.m1.RenewUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	viptest.Must(t, w.m1.Shut(w.Addrs()...))
	for range 2 {
		viptest.Must(t, w.m1.TakeDown())
	}
	if after := w.NFT(w.N1, "list", "ruleset"); after != before {
		t.Errorf("the rules before:\n%s\nand after:\n%s", before, after)
	}
	if _, err := w.m1.Entries(); !errors.Is(err, ErrNotSetUp) {
		t.Errorf("Entries without tables = %v, want an error about the missing filter", err)
	}
	w.NFT(w.N1, "add table inet had; add chain inet had mine")
	before = w.NFT(w.N1, "list", "ruleset")
	if err := w.m1.SetUp(); err == nil || !strings.Contains(err.Error(), "not created by had") {
		t.Errorf("SetUp with a foreign table of that name = %v", err)
	}
	if err := w.m1.TakeDown(); err == nil {
		t.Error("a foreign table was taken for ours")
	}
	if after := w.NFT(w.N1, "list", "ruleset"); after != before {
		t.Errorf("a foreign table of that name before:\n%s\nand after:\n%s", before, after)
	}
}

func TestFlushedRulesetIsNoticedAndFixed(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	for name, damage := range map[string]string{"ruleset": "flush ruleset", "arp table": "delete table arp had",
		"inet table": "delete table inet had"} {
		viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
		w.NFT(w.N1, damage)
		if err := w.m1.RenewUntil(w.Addrs(), viptest.FromNow(time.Minute)); !errors.Is(err, ErrNotSetUp) {
			t.Errorf("%s flushed: RenewUntil = %v, want an error about the missing filter", name, err)
		}
		if err := w.m1.Guard(w.Addrs()...); !errors.Is(err, ErrNotSetUp) {
			t.Errorf("%s flushed: Guard = %v, want an error about the missing filter", name, err)
		}
		if _, err := w.m1.Entries(); !errors.Is(err, ErrNotSetUp) {
			t.Errorf("%s flushed: Entries = %v, want an error about the missing filter", name, err)
		}
		viptest.Must(t, w.m1.SetUp())
		viptest.Must(t, w.m1.Guard(w.Addrs()...))
	}
	w.NFT(w.N1, "flush table arp had") // deletes the rules but keeps the sets
	if _, err := w.m1.Entries(); !errors.Is(err, ErrNotSetUp) {
		t.Errorf("rules flushed: Entries = %v, want an error about the missing filter", err)
	}
	viptest.Must(t, w.m1.SetUp())
	viptest.Must(t, w.m1.Shut(w.Addrs()...))
	if w.CanConnect(w.Client, w.Addrs()[0], viptest.NoReplyTimeout) {
		t.Error("the fixed filter lets traffic pass")
	}
}

func TestSupportedReportsMissingCapability(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.In(w.N1, Supported)
	w.In(w.N1, func() error { // the thread is discarded, so it can drop its capabilities
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var none [2]unix.CapUserData
		if err := unix.Capset(&header, &none[0]); err != nil {
			return err
		}
		if err := Supported(); !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), "CAP_NET_ADMIN") {
			return fmt.Errorf("Supported without rights = %v", err)
		}
		return nil
	})
}

func BenchmarkRenewUntil(b *testing.B) {
	for _, n := range []int{1, 50} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			if unix.Geteuid() != 0 {
				b.Skip("needs root")
			}
			done := make(chan error)
			go func() {
				runtime.LockOSThread()
				done <- benchmarkRenew(b, n)
			}()
			if err := <-done; err != nil {
				b.Fatal(err)
			}
		})
	}
}

func benchmarkRenew(b *testing.B, n int) (err error) {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	ns, err := nl.CurrentNamespace()
	if err != nil {
		return err
	}
	m := New(ns)
	defer func() { err = errors.Join(err, m.Close(), ns.Close()) }()
	var addrs []netip.Addr
	for a := netip.MustParseAddr("198.18.1.1"); len(addrs) < n; a = a.Next() {
		addrs = append(addrs, a)
	}
	if err := errors.Join(m.SetUp(), m.Guard(addrs...), m.OpenUntil(addrs, viptest.FromNow(time.Minute))); err != nil {
		return err
	}
	b.ResetTimer()
	for range b.N {
		if err := m.RenewUntil(addrs, viptest.FromNow(time.Minute)); err != nil {
			return err
		}
	}
	return nil
}

func TestShuttingIsReadBack(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	other := w.open(w.N1)
	open := func() error { return other.OpenUntil(w.Addrs(), viptest.FromNow(10*time.Second)) }
	viptest.ExpectReadBack(t, open, func() error { return w.m1.Shut(w.Addrs()...) }, "still allows traffic")
}

// A node may have more addresses than fit into one message to the kernel.
func TestFilterWithThousandAddresses(t *testing.T) {
	w := newGuardedFixture(t)
	var all []netip.Addr
	for i := range 500 {
		all = append(all, netip.AddrFrom4([4]byte{198, 19, byte(i / 250), byte(1 + i%250)}),
			netip.AddrFrom16([16]byte{0xfd, 0, 0, 0x19, 14: byte(i / 250), 15: byte(1 + i%250)}))
	}
	open := func() (n int) {
		entries, err := w.m1.Entries()
		viptest.Must(t, err)
		for _, e := range entries {
			if e.Alive {
				n++
			}
		}
		return n
	}
	viptest.Must(t, w.m1.Guard(all...))
	if entries, err := w.m1.Entries(); err != nil || len(entries) < len(all) || open() != 0 {
		t.Fatalf("%d are guarded, %d open: %v", len(entries), open(), err)
	}
	const first = 10 * time.Minute
	retryIfLate(t, func() error { return w.m1.OpenUntil(all, viptest.FromNow(first)) })
	for range 2 {
		retryIfLate(t, func() error { return w.m1.RenewUntil(all, viptest.FromNow(time.Hour)) })
		if n := open(); n != len(all) {
			t.Fatalf("%d of %d are open", n, len(all))
		}
	}
	for _, family := range []familySets{inet4, inet6} { // two renewals must have written both sides for every address
		for _, s := range family.alive {
			left, err := w.m1.listSet(s)
			viptest.Must(t, err)
			for _, a := range all {
				if len(a.AsSlice()) == int(s.KeyType.Bytes) && left[a] <= first {
					t.Fatalf("%s: two renewals left %s with %v", s.Name, a, left[a])
				}
			}
		}
	}
	viptest.Must(t, w.m1.Shut(all...))
	if n := open(); n != 0 {
		t.Errorf("%d are open after they were shut", n)
	}
	viptest.Must(t, w.m1.Unguard(all...))
}

// retryIfLate repeats change while it returns ErrLate. On a busy machine tickets expire, and the filter is right
// to reject the transaction. Any other error fails the test.
func retryIfLate(t *testing.T, change func() error) {
	t.Helper()
	testutil.EventuallySucceeds(t, "a transaction arrives in time", func() error {
		err := change()
		if !errors.Is(err, ErrLate) {
			viptest.Must(t, err)
		}
		return err
	})
}

// Reads must reflect the kernel's state, and distinguish a missing set from an empty one.
func TestFilterStateIsReadFromKernel(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	m := w.m1
	viptest.Must(t, m.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	m.mu.Lock()
	defer m.mu.Unlock()
	left, err := m.listSet(inet4.managed)
	if err != nil || len(left) != 1 {
		t.Errorf("%v, %v", left, err)
	}
	for _, s := range inet4.alive {
		left, err := m.listSet(s)
		if d := left[w.v4.Address.Addr()]; err != nil || d <= 0 || d > time.Minute {
			t.Errorf("%s: %v, %v", s.Name, left, err)
		}
	}
	gone := *inet4.managed
	gone.Name = "nothing"
	if got, err := m.listSet(&gone); !errors.Is(err, ErrNotSetUp) {
		t.Errorf("a set that is missing: %v, %v", got, err)
	}
	if err := m.rules.Check(filterTables()); err != nil {
		t.Error(err)
	}
	testutil.Run(t, "ip", "netns", "exec", w.N1, "nft", "flush", "chain", "inet", TableName, "out")
	if err := wrapNotSetUp(m.rules.Check(filterTables())); !errors.Is(err, ErrNotSetUp) {
		t.Errorf("without the rules of one chain: %v", err)
	}
	testutil.Run(t, "ip", "netns", "exec", w.N1, "nft", "delete", "table", "arp", TableName)
	if err := wrapNotSetUp(m.rules.Check(filterTables())); !errors.Is(err, ErrNotSetUp) {
		t.Errorf("without a table: %v", err)
	}
}
