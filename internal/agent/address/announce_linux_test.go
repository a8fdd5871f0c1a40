//go:build integration

package address

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident/incidenttest"
	"hacluster/vip"
)

// A conflict is reported with the other machine's hardware address. The VIP stays online and is defended at
// most every 10 seconds (RFC 5227). The warning expires when the other machine is silent.
func TestConflictIsReportedAndDefended(t *testing.T) {
	a, _, other := newAddress(t)
	a.cfg.Leases = fakeLeases{heldByLastOwner: true}
	var late atomic.Int64
	a.cfg.Clock = func() time.Time { return clock.Now().Add(time.Duration(late.Load())) }
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	o := openStack(t, other)
	mac := func(ns string) string {
		t.Helper()
		return strings.TrimSpace(testutil.Run(t, "ip", "netns", "exec", ns, "cat", "/sys/class/net/eth0/address"))
	}
	testutil.Run(t, "ip", "-n", other, "addr", "add", "198.18.0.2/24", "dev", "eth0")
	claim := func() { // announces the VIP from the other namespace without keeping it
		t.Helper()
		if err := errors.Join(o.VIPs.Add(vip.Spec{Address: testVIP}, time.Minute), o.ARP.Announce(vip.Spec{Address: testVIP}),
			o.VIPs.Remove(vip.Spec{Address: testVIP})); err != nil {
			t.Fatal(err)
		}
	}
	testutil.EventuallySucceeds(t, "the conflict is reported", func() error {
		claim()
		if w := a.Conditions(); len(w) != 1 || w[0].Code != catalog.VIPConflict || w[0].Args["mac"] != mac(other) {
			return fmt.Errorf("%+v", w)
		}
		return nil
	})
	if st, err := a.Status(t.Context()); err != nil || !st.Running || st.Failed {
		t.Errorf("the address is not held any more: %+v, %v", st, err)
	}
	defended := a.announcer.conflict.defended
	claim()
	if defended.IsZero() || !defended.Equal(a.announcer.conflict.defended) {
		t.Errorf("defended at %v, and at %v", defended, a.announcer.conflict.defended)
	}
	late.Store(int64(conflictExpiry + time.Second))
	a.announcer.nextWait(time.Second)
	if w := incidenttest.Lines(t, a.Conditions()); len(w) != 0 {
		t.Errorf("still reported: %q", w)
	}
}

// Anyone on the network can forge any number of hardware addresses.
func TestConflictEventsAreRateLimited(t *testing.T) {
	a, _, _ := newAddress(t)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	for i := range 200 {
		a.announcer.handleConflict(vip.Holder{MAC: []byte{2, 0, 0, 0, 0, byte(i)}, Interface: "eth0"})
	}
	if w := incidenttest.Lines(t, a.Conditions()); len(w) != 1 || !strings.Contains(w[0], "02:00:00:00:00:00") {
		t.Errorf("got %q, want only the first machine", w)
	}
}

// After a pause, the old owner receives the new owner's announcement before it has removed its own VIP. It
// must not claim the VIP back (S1).
func TestVIPIsNotDefendedWithoutLease(t *testing.T) {
	a, _, _ := newAddress(t)
	var over atomic.Bool // the lease has just expired
	always := a.cfg.Leases.Expiry
	expiry := func(group string) (time.Time, bool) {
		if over.Load() {
			return clock.Now().Add(-time.Millisecond), true
		}
		return always(group)
	}
	a.cfg.Leases = fakeLeases{heldByLastOwner: true, expiry: expiry}
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	next := vip.Holder{MAC: []byte{2, 0, 0, 0, 0, 1}, Interface: "eth0"}
	over.Store(true)
	a.announcer.handleConflict(next)
	if w := incidenttest.Lines(t, a.Conditions()); len(w) != 0 || !a.announcer.conflict.defended.IsZero() {
		t.Errorf("defended at %v; warnings: %q", a.announcer.conflict.defended, w)
	}
	over.Store(false)
	a.announcer.handleConflict(next)
	if a.announcer.conflict.defended.IsZero() {
		t.Error("with a lease it is not defended")
	}
}

// A bridge or bond can change its hardware address when it loses a port. Neighbors would use the old one
// until the next regular announcement, up to 30 s later.
func TestMACChangeRestartsAnnouncements(t *testing.T) {
	a, mine, other := newAddress(t)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	checkStatus := func() {
		t.Helper()
		if st, err := a.Status(t.Context()); err != nil || !st.Running {
			t.Fatalf("%+v, %v", st, err)
		}
	}
	checkStatus()
	former := a.startAnnouncing()
	checkStatus()
	if former.Err() != nil {
		t.Error("it is announced anew with each look")
	}
	testutil.Run(t, "ip", "-n", other, "addr", "add", "198.18.0.2/24", "dev", "eth0")
	testutil.Run(t, "ip", "-n", other, "neigh", "replace", testVIP.Addr().String(), "lladdr", "02:00:00:00:00:66", "nud",
		"stale", "dev", "eth0")
	testutil.Run(t, "ip", "-n", mine, "link", "set", "eth0", "address", "02:00:00:00:00:77")
	checkStatus()
	if former.Err() == nil {
		t.Error("it is not announced before the next turn")
	}
	testutil.EventuallySucceeds(t, "the neighbour knows the new one", func() error {
		if now := testutil.Run(t, "ip", "-n", other, "neigh"); !strings.Contains(now, "02:00:00:00:00:77") {
			return errors.New(now)
		}
		return nil
	})
}

func TestStopCancelsAnnouncements(t *testing.T) {
	a, _, _ := newAddress(t)
	if err := a.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	ctx := a.startAnnouncing()
	if err := a.Stop(t.Context(), 3); err != nil || ctx.Err() == nil {
		t.Errorf("%v, %v", err, ctx.Err())
	}
}

// fakeTickle finds one client in each epoch, and sends the epoch on the channel instead of tickling.
type fakeTickle chan uint64

func (c fakeTickle) Prepare(_ context.Context, epoch uint64) (int, func()) {
	return 1, func() { c <- epoch }
}

func TestStartAndReopenSendTickles(t *testing.T) {
	a, _, _ := newAddress(t)
	told := make(fakeTickle, 2)
	a.cfg.Tickle = told
	if err := a.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if epoch, n := a.LastStart(); epoch != 3 || n != 1 || <-told != 3 {
		t.Errorf("%d clients in epoch %d", n, epoch)
	}
	a.handleReopened()
	if <-told != 3 {
		t.Error("told for another epoch")
	}
}
