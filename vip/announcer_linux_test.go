//go:build integration

package vip

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/vip/viptest"
)

// The client keeps the old owner's MAC address until the new owner announces the VIP.
func TestAnnounceUpdatesClientCache(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	mac1, mac2 := w.MAC(w.N1), w.MAC(w.N2)
	for _, s := range w.specs() {
		ip := s.Address.Addr()
		viptest.Must(t, w.m1.Add(s, 30*time.Second))
		w.SendDatagram(ip)
		testutil.Eventually(t, "the client resolves "+ip.String(),
			func() bool { return w.CachedMAC(ip) == mac1 })
		for _, move := range []struct {
			from, to *node
			mac      string
		}{{w.m1, w.m2, mac2}, {w.m2, w.m1, mac1}} {
			viptest.Must(t, move.from.Remove(s))
			viptest.Must(t, move.to.Add(s, 30*time.Second))
			if got := w.CachedMAC(ip); got == move.mac {
				t.Fatalf("the client knows the new owner of %s before the announcement", ip)
			}
			start := time.Now()
			viptest.Must(t, move.to.Announce(s))
			testutil.EventuallyWithin(t, 500*time.Millisecond, "the client's entry of "+ip.String()+" follows",
				func() bool { return w.CachedMAC(ip) == move.mac })
			t.Logf("entry of %s followed within %v", ip, time.Since(start))
		}
	}
}

func TestAnnounceRequiresHeldAddress(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	for _, s := range w.specs() {
		if err := w.m1.Announce(s); !errors.Is(err, ErrGone) {
			t.Errorf("Announce of an absent address: %v, want ErrGone", err)
		}
	}
	w.IP(w.N1, "addr", "add", w.v4.Address.String(), "dev", "eth0")
	if err := w.m1.Announce(w.v4); !errors.Is(err, ErrForeign) {
		t.Errorf("Announce of a foreign address: %v, want ErrForeign", err)
	}
	lo := Spec{Address: w.v6.Address, Interface: "lo"}
	viptest.Must(t, w.m1.Add(lo, 10*time.Second))
	viptest.Must(t, w.m1.Announce(lo)) // a no-op on loopback
}

func TestConflictReportsOnlyOtherHolders(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	ctx := context.Background()
	for _, s := range w.specs() {
		start := time.Now()
		if h, found, err := w.m2.Conflict(ctx, s, 300*time.Millisecond); found || err != nil {
			t.Errorf("%s: Conflict without a holder = %v, %v, %v", s, h, found, err)
		}
		if d := time.Since(start); d < 300*time.Millisecond {
			t.Errorf("%s: the probe waited %v, want at least 300ms", s, d)
		}
		viptest.Must(t, w.m1.Add(s, 30*time.Second))
		start = time.Now()
		h, found, err := w.m2.Conflict(ctx, s, viptest.ReplyTimeout)
		if !found || err != nil || h.MAC.String() != w.MAC(w.N1) || h.Interface != "eth0" {
			t.Errorf("%s: Conflict with a holder = %v, %v, %v, want %s", s, h, found, err, w.MAC(w.N1))
		}
		t.Logf("holder of %s found after %v", s, time.Since(start))
		if h, found, err := w.m1.Conflict(ctx, s, 200*time.Millisecond); found || err != nil {
			t.Errorf("%s: the holder conflicts with itself: %v, %v, %v", s, h, found, err)
		}
		if got := w.CachedMAC(s.Address.Addr()); got != "" && got != w.MAC(w.N1) {
			t.Errorf("%s: the probe changed the client's cache to %s", s, got)
		}
	}
}

// One call covers both families, and a VIP without an interface does not affect the others.
func TestConflictsWithManyAddresses(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	specs := []Spec{{Address: w.v4.Address, Interface: "none0"}}
	var want []netip.Addr
	for _, s := range w.specs() {
		for i := range 100 {
			specs = append(specs, s)
			if i%33 == 0 {
				viptest.Must(t, w.m1.Add(s, 30*time.Second))
				want = append(want, s.Address.Addr())
			}
			s.Address = netip.PrefixFrom(s.Address.Addr().Next(), s.Address.Bits())
		}
	}
	held, err := w.m2.Conflicts(t.Context(), specs, 3*time.Second)
	if got := slices.SortedFunc(maps.Keys(held), netip.Addr.Compare); !slices.Equal(got, want) ||
		!errors.Is(err, ErrNoInterface) {
		t.Errorf("Conflicts = %v, %v, want %v and the missing interface", got, err, want)
	}
}

// A second interface of the holder on the same wire answers for the VIP too (Linux answers ARP for any local address).
func TestOwnSecondInterfaceIsNoConflict(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	w.IP(w.Switch, "link", "add", "p1b", "type", "veth", "peer", "name", "eth1", "netns", w.N1)
	w.IP(w.Switch, "link", "set", "p1b", "master", "br0", "up")
	w.IP(w.N1, "link", "set", "eth1", "up")
	viptest.Must(t, w.m1.Add(w.v4, 30*time.Second))
	if h, found, err := w.m1.Conflict(context.Background(), w.v4, 300*time.Millisecond); found || err != nil {
		t.Errorf("Conflict = %v, %v, %v, want none", h, found, err)
	}
}

// Two nodes that probe at the same time must not treat each other as holders, or neither would take over.
func TestConcurrentProbesDoNotConflict(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	for _, s := range w.specs() {
		found := make(chan bool, 2)
		for _, m := range []*node{w.m1, w.m2} {
			go func() {
				_, f, err := m.Conflict(context.Background(), s, 300*time.Millisecond)
				found <- f || err != nil
			}()
		}
		for range 2 {
			if <-found {
				t.Errorf("%s: a probing node was taken for a holder", s)
			}
		}
	}
}

func TestConflictEndsWithItsContext(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	start := time.Now()
	if _, _, err := w.m1.Conflict(ctx, w.v4, time.Minute); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Conflict = %v, want the context's error", err)
	}
	if d := time.Since(start); d >= time.Minute {
		t.Errorf("Conflict ended %v after its context", d)
	}
}

// Another holder is detected both by its announcement and by its reply to a probe.
func TestWatchConflictsReportsOtherHolder(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	for i, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, 30*time.Second))
		ctx, end := context.WithCancel(t.Context())
		conflicts, ended := make(chan Holder, 100), make(chan error)
		go func() { ended <- w.m1.WatchConflicts(ctx, s, func(h Holder) { conflicts <- h }) }()
		expectConflict := func(what string, do func() error) {
			t.Helper()
			testutil.Eventually(t, what, func() bool {
				viptest.Must(t, do())
				select {
				case h := <-conflicts:
					if h.MAC.String() != w.MAC(w.N2) || h.Interface != "eth0" {
						t.Fatalf("%s: detected %+v, want %s", what, h, w.MAC(w.N2))
					}
					return true
				case <-time.After(20 * time.Millisecond):
					return false
				}
			})
		}
		w.IP(w.N2, "addr", "add", s.Address.String(), "dev", "eth0", "nodad") // without an announcement
		expectConflict("it answers a probe", func() error { return w.m1.Probe(s) })
		w.IP(w.N2, "addr", "del", s.Address.String(), "dev", "eth0")
		viptest.Must(t, w.m2.Add(s, 30*time.Second))
		expectConflict("it announces the address", func() error { return w.m2.Announce(s) })
		viptest.Must(t, w.m2.Remove(s))

		// A new MAC address distinguishes false reports from late reports of the real conflict.
		formerMAC := w.MAC(w.N2)
		w.IP(w.N2, "link", "set", "eth0", "address", fmt.Sprintf("02:00:00:00:01:%02x", i))
		viptest.Must(t, w.m1.Announce(s))
		viptest.Must(t, w.m2.Probe(s))
		w.SendDatagram(s.Address.Addr())
		time.Sleep(viptest.NoReplyTimeout)
		end()
		viptest.Must(t, <-ended)
		for len(conflicts) > 0 {
			if h := <-conflicts; h.MAC.String() != formerMAC {
				t.Errorf("%s: detected %+v, but nobody else uses the address", s, h)
			}
		}
	}
}
