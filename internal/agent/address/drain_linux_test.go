//go:build integration

package address

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/agent/address/addresstest"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/vip/filter"
)

// drainFixture is a VIP on node a. The clients and node b share the other namespace.
type drainFixture struct {
	*testAddress
	*Drainer
	links      map[string]map[string]string
	closesIdle bool
	skipped    atomic.Int64 // how far the clock of the Drainer is ahead, in nanoseconds

	stateMu sync.Mutex
	gs      cluster.GroupState // returned by DrainPlan
	stale   bool
}

func newDrainFixture(t *testing.T) *drainFixture {
	t.Helper()
	b := &drainFixture{testAddress: newTestAddress(t)}
	b.attachDrainer()
	seen, err := b.cfg.VIPs.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	self, err := seen.Peer(b.cfg.Spec)
	if err != nil {
		t.Fatal(err)
	}
	b.links = map[string]map[string]string{"a": {"ip": self.String()}, "b": {"ip": "198.18.0.9 02:00:00:00:00:09"}}
	return b
}

// attachDrainer gives the VIP a new Drainer.
func (b *drainFixture) attachDrainer() {
	b.Drainer = NewDrainer(DrainerConfig{Spec: b.Address.cfg.Spec, VIPs: b.Address.cfg.VIPs, Filter: b.Address.cfg.Filter,
		Forwarder: b.Stack.Forwarder, Conns: b.Stack.Conns, Node: "a", Clock: b.now, Log: slog.New(slog.DiscardHandler),
		Wake: func() {}, Plans: b, WebPorts: b.webPorts})
	b.Address.cfg.Drain = b.Drainer
}

// webPorts returns the ports of a webFixture. The echo server has another port.
func (b *drainFixture) webPorts() []netip.AddrPort {
	vip := b.Address.cfg.Spec.Address.Addr()
	return []netip.AddrPort{netip.AddrPortFrom(vip, 80), netip.AddrPortFrom(vip, 443)}
}

func (b *drainFixture) now() time.Time { return clock.Now().Add(time.Duration(b.skipped.Load())) }

// advance moves the clock of the Drainer forward, and gives the Drainer time to poll.
func (b *drainFixture) advance(d time.Duration) {
	b.skipped.Add(int64(d))
	time.Sleep(3 * DrainPollInterval)
}

func (b *drainFixture) DrainPlan(string) (cluster.GroupState, bool) {
	b.stateMu.Lock()
	defer b.stateMu.Unlock()
	return b.gs, !b.stale
}

// start makes node a the owner and starts the VIP.
func (b *drainFixture) start(epoch uint64, d *cluster.Drain) {
	b.T.Helper()
	b.setState(cluster.GroupState{Owner: "a", Epoch: epoch, Phase: cluster.PhaseOwned, Drain: d})
	if err := b.Start(b.T.Context(), epoch); err != nil {
		b.T.Fatal(err)
	}
}

func (b *drainFixture) setState(gs cluster.GroupState) {
	b.locked(func() { b.gs = gs })
}

func (b *drainFixture) locked(f func()) {
	b.stateMu.Lock()
	defer b.stateMu.Unlock()
	f()
}

func (b *drainFixture) newPlan(from, to string, epoch uint64, timeout time.Duration) *cluster.Drain {
	return &cluster.Drain{Timeout: timeout, Node: from, To: to, Epoch: epoch, Links: b.links, CloseIdle: b.closesIdle}
}

// release stops the VIP with a drain to node b. The group stays in the releasing phase.
func (b *drainFixture) release(epoch uint64, timeout time.Duration) *cluster.Drain {
	b.T.Helper()
	d := b.newPlan("a", "b", epoch, timeout)
	b.setState(cluster.GroupState{Owner: "a", Epoch: epoch, Phase: cluster.PhaseReleasing, Drain: d})
	if err := b.Stop(b.T.Context(), epoch); err != nil {
		b.T.Fatal(err)
	}
	return d
}

// confirmRelease makes node b the owner.
func (b *drainFixture) confirmRelease(d *cluster.Drain) {
	b.setState(cluster.GroupState{Owner: "b", Epoch: d.Epoch + 1, Phase: cluster.PhaseOwned, Drain: d})
}

// awaitDrainEnd waits for the drain to end, checks that it has cleaned up, and returns its report.
func (b *drainFixture) awaitDrainEnd() cluster.DrainReport {
	b.T.Helper()
	testutil.EventuallySucceeds(b.T, "the drain has ended", func() error {
		if r := b.Report(); r == nil || !r.Done {
			return fmt.Errorf("report %+v", r)
		}
		return nil
	})
	b.assertCleanedUp()
	return *b.Report()
}

// assertCleanedUp checks that neither the VIP nor forwarding rules remain in the kernel.
func (b *drainFixture) assertCleanedUp() {
	b.T.Helper()
	if there, err := b.cfg.VIPs.Present(b.cfg.Spec); there || err != nil {
		b.T.Errorf("after the drain the address is here: %v, %v", there, err)
	}
	if left, err := b.cfg.Forwarder.Drains(); len(left) > 0 || err != nil {
		b.T.Errorf("after the drain %+v is forwarded, %v", left, err)
	}
}

func TestDrainTimeoutResetsRemainingConnections(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	finishes, stays, more := b.Dial(), b.Dial(), b.Dial()
	const timeout = 10 * time.Minute
	d := b.release(1, timeout)
	b.confirmRelease(d)
	b.AssertAlive(finishes)
	b.AssertAlive(stays)
	if r := b.Report(); r == nil || r.Done || r.Total != 3 || r.Epoch != 1 {
		t.Errorf("report %+v, want one of 3 connections", r)
	}
	finishes.Close()
	testutil.EventuallySucceeds(t, "one has finished", func() error {
		if r := b.Report(); r == nil || r.Remaining != 2 {
			return fmt.Errorf("report %+v", r)
		}
		return nil
	})
	b.advance(timeout - time.Minute)
	b.AssertAlive(stays)
	b.advance(time.Minute)
	b.AssertReset(stays)
	b.AssertReset(more)
	if r := b.awaitDrainEnd(); r.Total != 3 || r.Cut != 0 || r.Remaining != 0 {
		t.Errorf("report %+v, want 3 connections, none with a request running", r)
	}
}

func TestIdleDrainWaitsForNewOwner(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	c := b.Dial()
	d := b.release(1, time.Minute)
	c.Close()
	time.Sleep(MinDrainDuration + 3*DrainPollInterval) // Give the drain time to end too early.
	if r := b.Report(); r == nil || r.Done {
		t.Fatalf("the drain has ended before the group has a new owner: %+v", r)
	}
	b.confirmRelease(d)
	if r := b.awaitDrainEnd(); r.Total != 1 || r.Cut != 0 {
		t.Errorf("report %+v, want none cut", r)
	}
	b.start(3, nil)
	began := time.Now()
	b.confirmRelease(b.release(3, time.Minute))
	if r := b.awaitDrainEnd(); r.Total != 0 || r.Epoch != 3 {
		t.Errorf("report %+v", r)
	}
	if took := time.Since(began); took < MinDrainDuration {
		t.Errorf("the drain ended after %v, when clients may not have received the announcement yet", took)
	}
}

// The plan is removed when the group is taken over from the new owner, or the old owner is marked as lost.
func TestDrainEndsWhenPlanIsRemoved(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	c := b.Dial()
	d := b.release(1, time.Minute)
	b.confirmRelease(d)
	b.locked(func() { b.gs.Drain, b.stale = nil, true })
	time.Sleep(3 * DrainPollInterval) // Let the Drainer poll.
	b.AssertAlive(c)                  // A state that may be stale must not end the drain.
	b.locked(func() { b.stale = false })
	b.AssertReset(c)
	if r := b.awaitDrainEnd(); r.Total != 1 {
		t.Errorf("report %+v, want one connection", r)
	}
}

// The reconcile loop repeatedly stops resources of groups that the node does not own.
func TestRepeatedStopKeepsDrain(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	c := b.Dial()
	b.confirmRelease(b.release(1, time.Minute))
	for range 2 {
		if err := b.Stop(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		b.AssertAlive(c)
	}
	if st, err := b.Status(t.Context()); err != nil || st.Running ||
		!strings.Contains(st.Detail, "only existing connections") {
		t.Errorf("%+v, %v", st, err)
	}
	if err := b.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.assertCleanedUp()
}

// The lease expires soon after the release, but the VIP must stay for the whole drain.
func TestDrainingVIPOutlivesLease(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	b.Dial()
	b.release(1, 30*time.Minute)
	var left time.Duration
	for _, line := range strings.Split(testutil.Run(t, "ip", "-n", b.ServerNS, "addr", "show", "dev", "eth0"), "\n") {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "valid_lft" && f[1] != "forever" {
			left, _ = time.ParseDuration(strings.TrimSuffix(f[1], "sec") + "s")
		}
	}
	if left < 29*time.Minute || left > 30*time.Minute+DrainGracePeriod {
		t.Errorf("the kernel takes the address away in %v, want 30 minutes", left)
	}
}

func TestCutResetsDrainingConnections(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	c := b.Dial()
	b.AbortDrain()
	b.AssertAlive(c) // No drain has started yet.
	b.confirmRelease(b.release(1, time.Minute))
	b.AbortDrain()
	b.AssertReset(c)
	if r := b.awaitDrainEnd(); r.Total != 1 {
		t.Errorf("report %+v, want one connection", r)
	}
}

// Without the filter, the old owner would answer alongside the new one, so it must remove the VIP (S1).
func TestDrainEndsAfterFilterFlush(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	b.Dial()
	b.confirmRelease(b.release(1, time.Minute))
	testutil.Run(t, "ip", "netns", "exec", b.ServerNS, "nft", "flush ruleset")
	b.awaitDrainEnd()
}

// Forwarding rules can be left behind, because they cannot be removed while another program owns the filter's
// table.
func TestStartRemovesStaleForwarding(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	b.Dial()
	b.confirmRelease(b.release(1, time.Minute))
	b.stopPolling() // The agent forgets the drain, but the kernel keeps its rules.
	if left, err := b.cfg.Forwarder.Drains(); len(left) != 1 {
		t.Fatalf("%+v is forwarded, %v", left, err)
	}
	b.start(3, nil)
	if left, err := b.cfg.Forwarder.Drains(); len(left) > 0 || err != nil {
		t.Errorf("the owner forwards %+v, %v", left, err)
	}
}

// The old owner must not answer even before it has detected the flush, including after an agent restart.
func TestDrainingVIPStaysMutedAfterFlush(t *testing.T) {
	t.Parallel()
	for _, restarted := range []bool{false, true} {
		b := newDrainFixture(t)
		testutil.RequireIsolatedNetwork(t, "arping")
		b.start(1, nil)
		c := b.Dial()
		b.confirmRelease(b.release(1, time.Minute))
		if restarted {
			b.Drainer.Close()
			if err := b.cfg.Forwarder.Close(); err != nil {
				t.Fatal(err)
			}
			b.attachDrainer()
		}
		b.stopPolling() // The flush goes undetected.
		testutil.Run(t, "ip", "netns", "exec", b.ServerNS, "nft", "flush ruleset")
		out, _ := exec.Command("ip", "netns", "exec", b.ClientNS, "arping", "-c1", "-w1", "-I", "eth0",
			b.cfg.Spec.Address.Addr().String()).CombinedOutput()
		if !strings.Contains(string(out), "Received 0 response") {
			t.Errorf("restarted: %v: %s", restarted, out)
		}
		b.AssertAlive(c)
	}
}

// If the configuration stops using the filter during a drain, the VIP stays guarded until the drain ends
// (S1).
func TestDisablingFilterKeepsDrainGuarded(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	c := b.Dial()
	d := b.release(1, time.Minute)
	b.confirmRelease(d)
	b.cfg.Filter.Configure(false, false, 0)
	keep := b.assertStaysShut()
	b.AssertAlive(c)
	b.setState(cluster.GroupState{Owner: "b", Epoch: d.Epoch + 1, Phase: cluster.PhaseOwned})
	b.awaitDrainEnd()
	keep()
	if _, err := b.Stack.Filter.Entries(); !errors.Is(err, filter.ErrNotSetUp) {
		t.Error("after the drain the filter is still there, which the configuration does without")
	}
}

// offlineRunner is the Runner of an offline VIP.
type offlineRunner struct{}

func (offlineRunner) Snapshot() reconcile.Resource {
	return reconcile.Resource{State: cluster.StateOffline}
}
func (offlineRunner) Refresh() {}

// assertStaysShut runs a Renewer several times and checks that the filter still blocks the VIP. It returns a
// function that runs the Renewer again.
func (b *drainFixture) assertStaysShut() (keep func()) {
	b.T.Helper()
	k := Renewer{VIPs: b.Address.cfg.VIPs, Filter: b.Address.cfg.Filter, Clock: clock.Now,
		Log: slog.New(slog.DiscardHandler), Tasks: taskFunc(func(f func()) { f() })}
	keep = func() { k.Renew([]Managed{{Address: b.Address, Runner: offlineRunner{}}}) }
	for range 3 {
		keep()
		if passes, err := b.Address.cfg.Filter.IsPassing(addresstest.Address.Addr()); passes || err != nil {
			b.T.Fatalf("an address that was given away passes the filter: %v, %v", passes, err)
		}
	}
	return keep
}

// An agent that restarts with the filter disabled keeps the filter that it finds until the drain ends, and
// then removes it.
func TestRestartWithFilterDisabledKeepsDrainGuarded(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	c := b.Dial()
	d := b.release(1, time.Minute)
	b.confirmRelease(d)
	b.restartAgent(false)
	keep := b.assertStaysShut()
	b.AssertAlive(c)
	b.setState(cluster.GroupState{Owner: "b", Epoch: d.Epoch + 1, Phase: cluster.PhaseOwned})
	b.awaitDrainEnd()
	keep()
	if passes, err := b.Address.cfg.Filter.IsPassing(addresstest.Address.Addr()); !passes || err != nil {
		t.Errorf("after the drain the kernel still has the filter, which the configuration does without: %v", err)
	}
}

func TestRestartedAgentAdoptsOutgoingDrain(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	c := b.Dial()
	b.confirmRelease(b.release(1, time.Minute))
	b.restartAgent(true)
	b.AssertAlive(c)
	if !b.IsDraining() {
		t.Error("the next process takes the address for one that lingers")
	}
	b.advance(time.Minute)
	b.AssertReset(c)
	if r := b.awaitDrainEnd(); r.Total != 1 || r.Epoch != 1 {
		t.Errorf("report %+v, want one connection in epoch 1", r)
	}
}

// restartAgent replaces all objects, as a restart of the agent does.
func (b *drainFixture) restartAgent(filtered bool) {
	b.T.Helper()
	b.Address.Close()
	c := b.Address.cfg
	c.Filter = NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: c.VIPs, Rules: b.Stack.Filter, Conns: b.Stack.Conns,
		Clock: clock.Now,
		Log:   slog.New(slog.DiscardHandler), Forwarder: b.Stack.Forwarder})
	c.Filter.Configure(filtered, filtered, 0)
	if filtered {
		if _, err := c.Filter.Guard(addresstest.Address.Addr()); err != nil {
			b.T.Fatal(err)
		}
	}
	b.Address = New(c)
	b.attachDrainer()
}

// Connections may stay open on the old owner until the timeout, so a restart of the new owner's agent must
// not shorten the forwarding.
func TestRestartedAgentAdoptsIncomingDrain(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	began := time.Now()
	b.start(2, b.newPlan("b", "a", 1, time.Minute))
	activeState := func() DrainState {
		b.Drainer.mu.Lock()
		defer b.Drainer.mu.Unlock()
		if b.active == nil {
			t.Fatal("no drain is in progress")
		}
		return b.active.state
	}
	until := activeState().Until
	b.restartAgent(true)
	adopted := activeState()
	tolerance := DrainGracePeriod/10 + time.Since(began) // The kernel and the Drainer read their clocks at different moments.
	if adopted.Outgoing || adopted.Until.Sub(until).Abs() > tolerance {
		t.Errorf("%+v, want to forward until %v", adopted, until)
	}
}

// A second switchover may start during a drain. The timeout of the first drain must not end the later one.
func TestMoveBackEndsDrain(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	c := b.Dial()
	const first = time.Minute
	b.confirmRelease(b.release(1, first))
	former := b.current()
	b.start(3, b.newPlan("b", "a", 2, time.Minute))
	select {
	case <-former.done:
	default:
		t.Error("the first drain goes on beside the move back")
	}
	if left, err := b.cfg.Forwarder.Drains(); err != nil || len(left) != 1 || !left[0].OldOwner.IsValid() ||
		left[0].NewOwner.IsValid() {
		t.Errorf("%+v, %v, want only what belongs to b sent back", left, err)
	}
	b.AssertAlive(c)
	b.confirmRelease(b.release(3, 10*first))
	b.advance(first)
	b.AssertAlive(c)
	if r := b.Report(); r == nil || r.Done || r.Epoch != 3 {
		t.Errorf("report %+v, want one of epoch 3 that goes on", r)
	}
}

func TestReturningVIPIsUnmuted(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	b.Dial()
	b.confirmRelease(b.release(1, time.Minute))
	b.start(3, b.newPlan("b", "a", 2, time.Minute))
	b.AssertAlive(b.Dial())

	b.confirmRelease(b.release(3, time.Minute))
	b.Drainer.Close() // The VIP is removed from the configuration.
	testutil.Run(t, "ip", "netns", "exec", b.ServerNS, "nft", "flush ruleset")
	if st, err := b.Status(t.Context()); err != nil || st.Running {
		t.Errorf("it would not be started: %+v, %v", st, err)
	}
	b.attachDrainer()
	b.Address.cfg.Filter.Sync([]FilterTarget{{Addr: b.cfg.Spec.Address.Addr(), PossibleOwner: true}})
	b.start(5, nil)
	b.AssertAlive(b.Dial())
}

func TestNewOwnerForwardsUntilPlanIsRemoved(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(2, b.newPlan("b", "a", 1, time.Minute))
	for range 3 {
		if left, err := b.cfg.Forwarder.Drains(); err != nil || len(left) != 1 || left[0].OldOwner.String() != "198.18.0.9" {
			t.Fatalf("%+v, %v, want what a does not know sent to b", left, err)
		}
		time.Sleep(DrainPollInterval) // Let the Drainer poll.
	}
	c := b.Dial()
	b.locked(func() { b.gs.Drain = nil })
	testutil.EventuallySucceeds(t, "it forwards no more", func() error {
		if left, err := b.cfg.Forwarder.Drains(); err != nil || len(left) > 0 {
			return fmt.Errorf("%+v is forwarded without a plan, %v", left, err)
		}
		return nil
	})
	b.AssertAlive(c)
}

// An owner that gets its VIP back must stop forwarding new connections, even if it cannot set up the reverse
// drain.
func TestReturningVIPWorksIfForwardingFails(t *testing.T) {
	t.Parallel()
	b := newDrainFixture(t)
	b.start(1, nil)
	b.confirmRelease(b.release(1, time.Minute))
	back := b.newPlan("b", "a", 2, time.Minute)
	back.Links = nil
	b.start(3, back)
	if left, err := b.cfg.Forwarder.Drains(); len(left) > 0 || err != nil {
		t.Errorf("%+v is forwarded, %v", left, err)
	}
	b.Dial()
}
