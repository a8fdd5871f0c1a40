package address

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/agent/address/addresstest"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/internal/testutil"
	"hacluster/vip/filter"
)

// bench is an address of node a, and the rest of the world in another namespace: clients and node b.
type bench struct {
	*testAddress
	*Drainer
	links map[string]map[string]string

	told   sync.Mutex
	gs     cluster.GroupState // as the address hears of it
	unsure bool
}

func newBench(t *testing.T) *bench {
	t.Helper()
	b := &bench{testAddress: newTestAddress(t)}
	b.attach()
	seen, err := b.VIPs.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	self, err := seen.Peer(b.Spec)
	if err != nil {
		t.Fatal(err)
	}
	b.links = map[string]map[string]string{"a": {"ip": self.String()}, "b": {"ip": "198.18.0.9 02:00:00:00:00:09"}}
	return b
}

// attach gives the address its connections.
func (b *bench) attach() {
	b.Drainer = NewDrainer(DrainerConfig{Spec: b.Address.Spec, VIPs: b.Address.VIPs, Filter: b.Address.Filter,
		Forwarder: b.Stack.Forwarder, Conns: b.Stack.Conns, Node: "a", Clock: clock.Now, Log: slog.New(slog.DiscardHandler),
		Wake: func() {}, Plan: b.plan})
	b.Address.Drain = b.Drainer
}

func (b *bench) plan() (cluster.GroupState, bool) {
	b.told.Lock()
	defer b.told.Unlock()
	return b.gs, !b.unsure
}

// start takes the group over as a.
func (b *bench) start(epoch uint64, d *cluster.Drain) {
	b.T.Helper()
	b.say(cluster.GroupState{Owner: "a", Epoch: epoch, Phase: cluster.PhaseOwned, Drain: d})
	if err := b.Start(b.T.Context(), epoch); err != nil {
		b.T.Fatal(err)
	}
}

func (b *bench) say(gs cluster.GroupState) {
	b.locked(func() { b.gs = gs })
}

func (b *bench) locked(f func()) {
	b.told.Lock()
	defer b.told.Unlock()
	f()
}

func (b *bench) planned(from, to string, epoch uint64, timeout time.Duration) *cluster.Drain {
	return &cluster.Drain{Timeout: timeout, Node: from, To: to, Epoch: epoch, Links: b.links}
}

// give has the epoch released with a drain. The new owner has not been named yet.
func (b *bench) give(epoch uint64, timeout time.Duration) *cluster.Drain {
	b.T.Helper()
	d := b.planned("a", "b", epoch, timeout)
	b.say(cluster.GroupState{Owner: "a", Epoch: epoch, Phase: cluster.PhaseReleasing, Drain: d})
	if err := b.Stop(b.T.Context(), epoch); err != nil {
		b.T.Fatal(err)
	}
	return d
}

// handed says that node b is the owner now.
func (b *bench) handed(d *cluster.Drain) {
	b.say(cluster.GroupState{Owner: "b", Epoch: d.Epoch + 1, Phase: cluster.PhaseOwned, Drain: d})
}

// ended waits for the end of the drain and checks that nothing of it is left.
func (b *bench) ended(bound time.Duration) cluster.DrainReport {
	b.T.Helper()
	end := time.Now().Add(bound)
	testutil.EventuallySucceeds(b.T, "the drain has ended", func() error {
		if r := b.Report(); r == nil || !r.Done {
			if time.Now().After(end) {
				b.T.Fatalf("not over after %v: %+v", bound, r)
			}
			return fmt.Errorf("report %+v", r)
		}
		return nil
	})
	b.isGone()
	return *b.Report()
}

// isGone checks that nothing of a drain is left in the kernel.
func (b *bench) isGone() {
	b.T.Helper()
	if there, err := b.VIPs.Present(b.Spec); there || err != nil {
		b.T.Errorf("after the drain the address is here: %v, %v", there, err)
	}
	if left, err := b.Forwarder.Drains(); len(left) > 0 || err != nil {
		b.T.Errorf("after the drain %+v is forwarded, %v", left, err)
	}
}

// What is open when the time has expired is reset, not left hanging, and counted.
func TestTheEndOfADrainResetsAndCountsWhatIsLeft(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	finishes, stays, more := b.Dial(), b.Dial(), b.Dial()
	const timeout = 1500 * time.Millisecond
	began := time.Now()
	d := b.give(1, timeout)
	b.handed(d)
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
	b.AssertReset(stays, timeout+time.Second)
	if took := time.Since(began); took < timeout {
		t.Errorf("reset after %v, before the time of %v had expired", took, timeout)
	}
	b.AssertReset(more, time.Second)
	if r := b.ended(time.Second); r.Total != 3 || r.Cut != 2 || r.Remaining != 0 {
		t.Errorf("report %+v, want 2 of 3 cut", r)
	}
}

// Without connections a drain ends when the new owner has had time to open, not before.
func TestADrainWithoutConnectionsWaitsForTheNewOwner(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	c := b.Dial()
	d := b.give(1, time.Minute)
	began := time.Now()
	c.Close()
	goesOn := func(until time.Duration) {
		t.Helper()
		for time.Since(began) < until {
			if r := b.Report(); r == nil || r.Done {
				t.Fatalf("over after %v: %+v", time.Since(began), r)
			}
			time.Sleep(10 * time.Millisecond) // the pace of looking
		}
	}
	goesOn(MinDrainDuration * 13 / 10) // nobody owns the group
	b.handed(d)
	if r := b.ended(3 * time.Second); r.Total != 1 || r.Cut != 0 {
		t.Errorf("report %+v, want none cut", r)
	}
	b.start(3, nil)
	d = b.give(3, time.Minute)
	b.handed(d)
	began = time.Now()
	goesOn(MinDrainDuration * 7 / 10) // clients have not heard of it
	if r := b.ended(3 * time.Second); r.Total != 0 || r.Epoch != 3 {
		t.Errorf("report %+v", r)
	}
}

// The plan is void when the group was taken from the new owner, or the old one was marked as lost.
func TestADrainEndsWithItsPlan(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	c := b.Dial()
	d := b.give(1, time.Minute)
	b.handed(d)
	b.locked(func() { b.gs.Drain, b.unsure = nil, true })
	time.Sleep(3 * DrainPollInterval) // it looks meanwhile
	b.AssertAlive(c)                  // what this node does not know for sure ends nothing
	b.locked(func() { b.unsure = false })
	b.AssertReset(c, 2*time.Second)
	if r := b.ended(time.Second); r.Cut != 1 {
		t.Errorf("report %+v, want one cut", r)
	}
}

// The act loop asks for the stop of what is not owned again and again.
func TestStoppingAgainLeavesADrainAlone(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	c := b.Dial()
	b.handed(b.give(1, time.Minute))
	for range 2 {
		if err := b.Stop(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		b.AssertAlive(c)
	}
	if st, err := b.Status(t.Context()); err != nil || st.Running ||
		!strings.Contains(st.Detail, "open connections only") {
		t.Errorf("%+v, %v", st, err)
	}
	if err := b.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.isGone()
}

// A lease ends soon after it was given away; the address must not go with its lifetime.
func TestADrainedAddressOutlivesItsLease(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	b.Dial()
	b.give(1, 30*time.Minute)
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

func TestAnAgentThatStopsResetsWhatFinishes(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	c := b.Dial()
	b.Cut()
	b.AssertAlive(c) // nothing finishes yet
	b.handed(b.give(1, time.Minute))
	b.Cut()
	b.AssertReset(c, time.Second)
	if r := b.ended(time.Second); r.Cut != 1 {
		t.Errorf("report %+v, want one that is cut", r)
	}
}

// Without its gate the old owner answers for the address beside the new one (S1): it must give it up.
func TestADrainEndsWithTheGate(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	b.Dial()
	b.handed(b.give(1, time.Minute))
	testutil.Run(t, "ip", "netns", "exec", b.ServerNS, "nft", "flush ruleset")
	b.ended(2 * time.Second)
}

// The kernel refuses the end of a drain while the table of the gate belongs to somebody else.
func TestAnOwnerEndsWhatADrainHasLeft(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	b.Dial()
	b.handed(b.give(1, time.Minute))
	b.stopPolling() // it is forgotten, and the kernel goes on
	if left, err := b.Forwarder.Drains(); len(left) != 1 {
		t.Fatalf("%+v is forwarded, %v", left, err)
	}
	b.start(3, nil)
	if left, err := b.Forwarder.Drains(); len(left) > 0 || err != nil {
		t.Errorf("the owner forwards %+v, %v", left, err)
	}
}

// Nor does it answer in the moment before it has noticed that, also in the next process.
func TestADrainIsSilentWithoutTheGate(t *testing.T) {
	t.Parallel()
	for _, restarted := range []bool{false, true} {
		b := newBench(t)
		testutil.RequireIsolatedNetwork(t, "arping")
		b.start(1, nil)
		c := b.Dial()
		b.handed(b.give(1, time.Minute))
		if restarted {
			b.Drainer.Close()
			if err := b.Forwarder.Close(); err != nil {
				t.Fatal(err)
			}
			b.attach()
		}
		b.stopPolling() // nobody looks
		testutil.Run(t, "ip", "netns", "exec", b.ServerNS, "nft", "flush ruleset")
		out, _ := exec.Command("ip", "netns", "exec", b.ClientNS, "arping", "-c1", "-w1", "-I", "eth0",
			b.Spec.Address.Addr().String()).CombinedOutput()
		if !strings.Contains(string(out), "Received 0 response") {
			t.Errorf("restarted: %v: %s", restarted, out)
		}
		b.AssertAlive(c)
	}
}

// The layer of the kernel lease may change while connections finish here: what was given away stays behind its gate
// (S1), and ends as it would have.
func TestAChangeOfTheLayerLeavesADrainAlone(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	c := b.Dial()
	d := b.give(1, time.Minute)
	b.handed(d)
	b.Filter.Configure(false, false, 0)
	keep := b.staysShut()
	b.AssertAlive(c)
	b.say(cluster.GroupState{Owner: "b", Epoch: d.Epoch + 1, Phase: cluster.PhaseOwned})
	b.ended(2 * time.Second)
	keep()
	if _, err := b.Stack.Filter.Entries(); !errors.Is(err, filter.ErrNotSetUp) {
		t.Error("after the drain the gate is still there, which the configuration does without")
	}
}

// offline is what the address looks like to who runs it.
type offline struct{}

func (offline) Snapshot() reconcile.Resource {
	return reconcile.Resource{State: cluster.StateOffline}
}
func (offline) Refresh() {}

// staysShut keeps the address as the act loop does and checks that it stays behind its gate. It returns the keeping.
func (b *bench) staysShut() (keep func()) {
	b.T.Helper()
	k := Renewer{VIPs: b.Address.VIPs, Filter: b.Address.Filter, Clock: clock.Now,
		Log: slog.New(slog.DiscardHandler), Go: func(f func()) { f() }}
	keep = func() { k.Renew([]Managed{{Address: b.Address, Runner: offline{}}}) }
	for range 3 {
		keep()
		if passes, err := b.Address.Filter.IsPassing(addresstest.Address.Addr()); passes || err != nil {
			b.T.Fatalf("an address that was given away passes the gate: %v, %v", passes, err)
		}
	}
	return keep
}

// The same where the agent was started again after the change: the gate that it finds in the kernel stays until the
// end, and no longer.
func TestTheNextProcessLeavesADrainAloneWithoutAGate(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	c := b.Dial()
	d := b.give(1, time.Minute)
	b.handed(d)
	b.nextProcess(false)
	keep := b.staysShut()
	b.AssertAlive(c)
	b.say(cluster.GroupState{Owner: "b", Epoch: d.Epoch + 1, Phase: cluster.PhaseOwned})
	b.ended(2 * time.Second)
	keep()
	if passes, err := b.Address.Filter.IsPassing(addresstest.Address.Addr()); !passes || err != nil {
		t.Errorf("after the drain the kernel still has the gate, which the configuration does without: %v", err)
	}
}

// A machine that is too busy for a reset gets more tries, but not while another node owns the address and no gate
// stands.
func TestALateResetIsRepeatedOnlyBehindTheGate(t *testing.T) {
	for name, c := range map[string]struct {
		late, stands []bool // by try; the last one stays
		want         int
	}{
		"in time":              {[]bool{false}, []bool{true}, 1},
		"late twice":           {[]bool{true, true, false}, []bool{true}, 3},
		"always late":          {[]bool{true}, []bool{true}, 5},
		"without a gate":       {[]bool{true}, []bool{false}, 1},
		"the gate is lost now": {[]bool{true}, []bool{true, true, false}, 3},
	} {
		tries, asked := 0, 0
		retryReset(func() bool { tries++; return c.late[min(tries, len(c.late))-1] },
			func() bool { asked++; return c.stands[min(asked, len(c.stands))-1] }, 5)
		if tries != c.want {
			t.Errorf("%s: %d tries, want %d", name, tries, c.want)
		}
	}
}

// The next process goes on with what this one began, and ends it.
func TestTheNextProcessEndsADrain(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	c := b.Dial()
	b.handed(b.give(1, 2*time.Second))
	b.nextProcess(true)
	b.AssertAlive(c)
	if !b.IsDraining() {
		t.Error("the next process takes the address for one that lingers")
	}
	b.AssertReset(c, 4*time.Second)
	if r := b.ended(time.Second); r.Total != 1 || r.Cut != 1 || r.Epoch != 1 {
		t.Errorf("report %+v, want the one connection cut", r)
	}
}

// nextProcess is a restart of the agent.
func (b *bench) nextProcess(gated bool) {
	b.T.Helper()
	b.Address.Close()
	c := b.Address.Config
	c.Filter = NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: c.VIPs, Rules: b.Stack.Filter, Conns: b.Stack.Conns,
		Clock: clock.Now,
		Log:   slog.New(slog.DiscardHandler), Down: b.Stack.Forwarder.TakeDown})
	if c.Filter.Configure(gated, gated, 0); gated {
		if _, err := c.Filter.Guard(addresstest.Address.Addr()); err != nil {
			b.T.Fatal(err)
		}
	}
	b.Address = New(c)
	b.attach()
}

// Connections may be open on the old owner until the very end; the new one's next process must not stop forwarding
// before that.
func TestTheNextProcessForwardsAsLong(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(2, b.planned("b", "a", 1, time.Minute))
	until := b.current().Until
	b.nextProcess(true)
	d := b.current()
	if d == nil || d.Outgoing || d.Until.Sub(until).Abs() > DrainGracePeriod/2 {
		t.Errorf("%+v, want to forward until %v", d, until)
	}
}

// Moves may follow each other before the first drain has ended: its time must not end the later one.
func TestAMoveBackEndsTheDrain(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	c := b.Dial()
	const first = time.Second
	began := time.Now()
	b.handed(b.give(1, first))
	former := b.current()
	b.start(3, b.planned("b", "a", 2, time.Minute))
	select {
	case <-former.done:
	default:
		t.Error("the first drain goes on beside the move back")
	}
	if left, err := b.Forwarder.Drains(); err != nil || len(left) != 1 || !left[0].OldOwner.IsValid() ||
		left[0].NewOwner.IsValid() {
		t.Errorf("%+v, %v, want only what belongs to b sent back", left, err)
	}
	b.AssertAlive(c)
	b.handed(b.give(3, time.Minute))
	for time.Since(began) < first+5*DrainPollInterval {
		time.Sleep(DrainPollInterval) // it would be looked at meanwhile
	}
	b.AssertAlive(c)
	if r := b.Report(); r == nil || r.Done || r.Epoch != 3 {
		t.Errorf("report %+v, want one of epoch 3 that goes on", r)
	}
}

func TestAnAddressThatComesBackIsNotMuted(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	b.Dial()
	b.handed(b.give(1, time.Minute))
	b.start(3, b.planned("b", "a", 2, time.Minute))
	b.AssertAlive(b.Dial())

	b.handed(b.give(3, time.Minute))
	b.Drainer.Close() // the address is taken out of the configuration
	testutil.Run(t, "ip", "netns", "exec", b.ServerNS, "nft", "flush ruleset")
	if st, err := b.Status(t.Context()); err != nil || st.Running {
		t.Errorf("it would not be started: %+v, %v", st, err)
	}
	b.attach()
	b.Address.Filter.Sync([]FilterTarget{{Addr: b.Spec.Address.Addr(), PossibleOwner: true}})
	b.start(5, nil)
	b.AssertAlive(b.Dial())
}

// The new owner forwards while there is a plan.
func TestTheNewOwnerForwardsUntilTheDrainIsRecorded(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(2, b.planned("b", "a", 1, time.Minute))
	for range 3 {
		if left, err := b.Forwarder.Drains(); err != nil || len(left) != 1 || left[0].OldOwner.String() != "198.18.0.9" {
			t.Fatalf("%+v, %v, want what a does not know sent to b", left, err)
		}
		time.Sleep(DrainPollInterval) // it looks meanwhile
	}
	c := b.Dial()
	b.locked(func() { b.gs.Drain = nil })
	end := time.Now().Add(3 * time.Second)
	testutil.EventuallySucceeds(t, "it forwards no more", func() error {
		if left, err := b.Forwarder.Drains(); err != nil || len(left) > 0 {
			if time.Now().After(end) {
				t.Fatalf("%+v is forwarded without a plan", left)
			}
			return errors.Join(err, os.ErrExist)
		}
		return nil
	})
	b.AssertAlive(c)
}

func TestTheDrainOfAGroupIsTheSumOfItsAddresses(t *testing.T) {
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	r := func(epoch uint64, total, left, cut int, done bool, until time.Time) cluster.DrainReport {
		return cluster.DrainReport{Epoch: epoch, Total: total, Remaining: left, Cut: cut, Done: done, Until: until}
	}
	for name, c := range map[string]struct {
		all  []cluster.DrainReport
		want cluster.DrainReport
	}{
		"one": {[]cluster.DrainReport{r(3, 4, 2, 1, true, early)}, r(3, 4, 2, 1, true, early)},
		"two": {[]cluster.DrainReport{r(3, 4, 2, 1, true, early), r(3, 5, 1, 2, true, late)}, r(3, 9, 3, 3, true, late)},
		"one of them goes on": {[]cluster.DrainReport{r(3, 4, 0, 1, true, late), r(3, 5, 1, 0, false, early)},
			r(3, 9, 1, 1, false, late)},
		"one of a move before": {[]cluster.DrainReport{r(3, 4, 0, 1, true, late), r(2, 5, 1, 0, false, early)},
			r(3, 4, 0, 1, true, late)},
		"the first of it is so": {[]cluster.DrainReport{r(2, 5, 1, 0, false, early), r(3, 4, 0, 1, true, late)},
			r(3, 4, 0, 1, true, late)},
	} {
		var sum *cluster.DrainReport
		for _, one := range c.all {
			sum = MergeDrainReports(sum, one)
		}
		if *sum != c.want {
			t.Errorf("%s: %+v, want %+v", name, *sum, c.want)
		}
	}
}

// A configuration that changes limits only gives the address a new object, which takes the drain up.
func TestARetiredAddressSyncsNoDrain(t *testing.T) {
	unsure := func() (gs cluster.GroupState, known bool) { return gs, false }
	c := &Drainer{DrainerConfig: DrainerConfig{Plan: unsure, Clock: clock.Now, Wake: func() {}}}
	c.startPolling(DrainState{Until: clock.Now().Add(time.Hour)})
	d := c.current()
	c.Close()
	select {
	case <-d.done:
	default:
		t.Error("the drain is synced by two")
	}
}

// An owner that gets its address back forwards new connections to nobody, also when those of the other node are lost.
func TestAnAddressThatComesBackWithoutConnectionsIsServed(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.start(1, nil)
	b.handed(b.give(1, time.Minute))
	back := b.planned("b", "a", 2, time.Minute)
	back.Links = nil
	b.start(3, back)
	if left, err := b.Forwarder.Drains(); len(left) > 0 || err != nil {
		t.Errorf("%+v is forwarded, %v", left, err)
	}
	b.Dial()
}
