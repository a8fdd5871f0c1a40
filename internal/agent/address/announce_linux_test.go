package address

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/testutil"
	"hacluster/vip"
)

// Another machine uses an address that is held here: that is told with its hardware address, the address is defended,
// once in ten seconds as RFC 5227 has it, and it is not given up. When the machine is silent for a while it is
// forgotten.
func TestAnotherMachineUsesAHeldAddress(t *testing.T) {
	a, _, other := newAddress(t)
	a.Lease = leased(true)
	var late atomic.Int64
	a.Clock = func() time.Time { return clock.Now().Add(time.Duration(late.Load())) }
	var told sync.Mutex
	var steps []cluster.Step // for the history
	a.Record = func(s cluster.Step) {
		told.Lock()
		defer told.Unlock()
		steps = append(steps, s)
	}
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	o := openIn(t, other)
	mac := func(ns string) string {
		t.Helper()
		return strings.TrimSpace(testutil.Run(t, "ip", "netns", "exec", ns, "cat", "/sys/class/net/eth0/address"))
	}
	testutil.Run(t, "ip", "-n", other, "addr", "add", "198.18.0.2/24", "dev", "eth0")
	claim := func() { // a false announcement, heard also by who sends it: it keeps no address
		t.Helper()
		if err := errors.Join(o.VIPs.Add(vip.Spec{Address: theVIP}, time.Minute), o.ARP.Announce(vip.Spec{Address: theVIP}),
			o.VIPs.Remove(vip.Spec{Address: theVIP})); err != nil {
			t.Fatal(err)
		}
	}
	testutil.EventuallySucceeds(t, "it is told", func() error {
		claim()
		if w := a.Warnings(); len(w) != 1 || !strings.Contains(w[0], mac(other)) ||
			!strings.Contains(w[0], " since "+time.Now().Format("2006-01-02T")) {
			return fmt.Errorf("%q", w) // who reads it may be in another time zone
		}
		return nil
	})
	told.Lock()
	if len(steps) != 1 || steps[0].Kind != cluster.StepConflict || !strings.Contains(steps[0].Why, mac(other)) {
		t.Errorf("for the history: %+v", steps)
	}
	told.Unlock()
	if st, err := a.Status(t.Context()); err != nil || !st.Running || st.Failed {
		t.Errorf("the address is not held any more: %+v, %v", st, err)
	}
	defended := a.announcer.conflict.defended
	claim()
	if defended.IsZero() || !defended.Equal(a.announcer.conflict.defended) {
		t.Errorf("defended at %v, and at %v", defended, a.announcer.conflict.defended)
	}
	told.Lock()
	if len(steps) != 1 {
		t.Errorf("the same machine is %d times in the history", len(steps))
	}
	told.Unlock()
	late.Store(int64(conflictExpiry + time.Second))
	a.announcer.nextWait(time.Second)
	if w := a.Warnings(); len(w) != 0 {
		t.Errorf("still told of: %q", w)
	}
}

// Everybody on the network can have as many hardware addresses as he likes.
func TestForgedHardwareAddressesDoNotFillTheHistory(t *testing.T) {
	a, _, _ := newAddress(t)
	steps := 0
	a.Record = func(cluster.Step) { steps++ }
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	for i := range 200 {
		a.announcer.handleConflict(vip.Holder{MAC: []byte{2, 0, 0, 0, 0, byte(i)}, Interface: "eth0"})
	}
	if w := a.Warnings(); steps != 1 || len(w) != 1 {
		t.Errorf("%d times in the history; warnings: %q", steps, w)
	}
}

// An owner wakes from a pause and hears the next one before it has removed its address. It does not claim the address
// back from it (S1).
func TestAFormerOwnerDefendsNothing(t *testing.T) {
	a, _, _ := newAddress(t)
	var over atomic.Bool // the lease ended a moment ago
	always := a.Lease.Expiry
	a.Lease.Expiry = func(group string) (time.Time, bool) {
		if over.Load() {
			return clock.Now().Add(-time.Millisecond), true
		}
		return always(group)
	}
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	next := vip.Holder{MAC: []byte{2, 0, 0, 0, 0, 1}, Interface: "eth0"}
	over.Store(true)
	a.announcer.handleConflict(next)
	if w := a.Warnings(); len(w) != 0 || !a.announcer.conflict.defended.IsZero() {
		t.Errorf("defended at %v; warnings: %q", a.announcer.conflict.defended, w)
	}
	over.Store(false)
	a.announcer.handleConflict(next)
	if a.announcer.conflict.defended.IsZero() {
		t.Error("with a lease it is not defended")
	}
}

// A bridge or a bond gets another hardware address when one of its ports goes. The neighbours of the floating address
// would send to the former one until the next announcement, which may be 30 s later.
func TestAnotherHardwareAddressIsAnnounced(t *testing.T) {
	a, mine, other := newAddress(t)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	look := func() {
		t.Helper()
		if st, err := a.Status(t.Context()); err != nil || !st.Running {
			t.Fatalf("%+v, %v", st, err)
		}
	}
	look()
	former := a.startAnnouncing()
	if look(); former.Err() != nil {
		t.Error("it is announced anew with each look")
	}
	testutil.Run(t, "ip", "-n", other, "addr", "add", "198.18.0.2/24", "dev", "eth0")
	testutil.Run(t, "ip", "-n", other, "neigh", "replace", theVIP.Addr().String(), "lladdr", "02:00:00:00:00:66", "nud",
		"stale", "dev", "eth0")
	testutil.Run(t, "ip", "-n", mine, "link", "set", "eth0", "address", "02:00:00:00:00:77")
	if look(); former.Err() == nil {
		t.Error("it is not announced before the next turn")
	}
	testutil.EventuallySucceeds(t, "the neighbour knows the new one", func() error {
		if now := testutil.Run(t, "ip", "-n", other, "neigh"); !strings.Contains(now, "02:00:00:00:00:77") {
			return errors.New(now)
		}
		return nil
	})
}

// What goes on while an address is announced ends when it is given up.
func TestGivingUpEndsWhatIsInProgress(t *testing.T) {
	a, _, _ := newAddress(t)
	if err := a.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	ctx := a.startAnnouncing()
	if err := a.Stop(t.Context(), 3); err != nil || ctx.Err() == nil {
		t.Errorf("%v, %v", err, ctx.Err())
	}
}

// clients has one client of a lost owner in each epoch.
type clients chan uint64

func (c clients) Prepare(_ context.Context, epoch uint64) (int, func()) {
	return 1, func() { c <- epoch }
}

// Clients of a lost owner are told with the first announcement, and anew when the gate had closed meanwhile.
func TestClientsAreTickledWithTheAnnouncement(t *testing.T) {
	a, _, _ := newAddress(t)
	told := make(clients, 2)
	a.Tickle = told
	if err := a.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if epoch, _, _, n := a.StartTimes(); epoch != 3 || n != 1 || <-told != 3 {
		t.Errorf("%d clients in epoch %d", n, epoch)
	}
	if a.handleReopened(); <-told != 3 {
		t.Error("told for another epoch")
	}
}
