package heartbeat

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/raft"
)

// fixture is the Keeper of node a, the only voter among three members, with a manual clock. It also acts as
// the Keeper's Log, Leader and Waker.
type fixture struct {
	*Keeper
	t         *testing.T
	now       time.Time
	slept     time.Duration
	st        cluster.State
	number    uint64 // number of the latest simulated heartbeat
	timing    lease.Timing
	woken     int
	lastIndex uint64 // last index of the log on disk
	closed    int    // how often the Keeper has reported this node's port as closed
}

func (f *fixture) State() cluster.State         { return f.st }
func (f *fixture) IsCaughtUp(index uint64) bool { return index >= f.lastIndex }
func (*fixture) Servers() ([]raft.Server, error) {
	return []raft.Server{{Name: "a", Voter: true}, {Name: "b"}}, nil
}
func (*fixture) IsLeader() bool                    { return true }
func (*fixture) ResendCommitHint(string)           {}
func (*fixture) TriggerRound()                     {}
func (*fixture) IsUnreachableByQuorum(string) bool { return false }
func (f *fixture) MarkSelfUnreachable()            { f.closed++ }
func (*fixture) AlternateRoutes(string) []string   { return nil }
func (*fixture) LeaseChanged(time.Time)            {}
func (f *fixture) Wake()                           { f.woken++ }

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, now: clock.Now()}
	var err error
	if f.timing, err = lease.Derive(lease.Fast, lease.Address, lease.Overrides{}); err != nil {
		t.Fatal(err)
	}
	f.Keeper = New(Config{Ctx: t.Context(), Name: "a", StartedAt: f.now, Clock: func() time.Time { return f.now },
		Suspend: clock.NewSuspendDetector(func() time.Duration { return f.slept }), Log: slog.New(slog.DiscardHandler),
		Timing: func() lease.Timing { return f.timing }, LongestPromise: f.timing.Longest,
		LeaseFile: filepath.Join(t.TempDir(), "lease"), Router: f, Waker: f})
	t.Cleanup(f.Close)
	f.Open(f, f)
	f.st.Index++
	f.st = f.st.SetVoters(lease.Voters{Index: f.st.Index, Names: []string{"a"}})
	for _, name := range []string{"a", "b", "c"} {
		f.commit(cluster.Proposal{
			Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: name, Role: cluster.RoleMember}},
		})
	}
	f.commit(cluster.Proposal{Command: cluster.ApplyConfig{Policy: &cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web"}}}}})
	f.commit(cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "web"}})
	f.advance(2 * f.timing.Longest) // wait out any promises of a previous process
	return f
}

// commit applies a command and passes the new state to the Keeper.
func (f *fixture) commit(c cluster.Proposal) {
	f.t.Helper()
	f.st.Index++
	st, res := f.st.Apply(c)
	if !res.Applied {
		f.t.Fatalf("%s: %+v", c.Kind(), res)
	}
	f.st = st
	f.Applied(st)
}

// advance moves the clock forward, and delivers the ticks on the way.
func (f *fixture) advance(t time.Duration) {
	end := f.now.Add(t)
	for next := f.Step(lease.Tick{}).Wake; !next.After(end); next = f.Step(lease.Tick{}).Wake {
		f.now = clock.Latest(f.now, next)
	}
	f.now = end
}

// assignToB makes b the owner of the group and promises it a lease. It returns the epoch and the duration of
// the promise.
func (f *fixture) assignToB() (epoch uint64, wait time.Duration) {
	f.t.Helper()
	f.commit(cluster.Proposal{Command: cluster.Assign{Group: "web", To: "b", Epoch: f.st.Groups["web"].Epoch}})
	f.number++
	a, err := f.HandleHeartbeat(f.t.Context(), "b", Heartbeat{Heartbeat: lease.Heartbeat{Process: "of b", Number: f.number,
		Bound: f.timing.Lease, Applied: f.st.Index, Voters: f.st.Voters.Index}})
	if err != nil || a.Promise == nil {
		f.t.Fatalf("node b is promised nothing: %+v, %v", a, err)
	}
	return f.st.Groups["web"].Epoch, f.timing.Lease + f.timing.Lease/200
}

// takeOver commits a takeover of the group by node.
func (f *fixture) takeOver(node string) {
	f.t.Helper()
	f.commit(cluster.Proposal{Command: cluster.Takeover{Group: "web", Epoch: f.st.Groups["web"].Epoch, To: node}})
}

// Raft applies a state shortly before the Keeper receives it. That state may show that this node has lost its
// groups.
func TestNotCaughtUpUntilLatestStateArrives(t *testing.T) {
	f := newFixture(t)
	f.lastIndex = f.st.Index + 1
	f.replica.caughtUpAt = time.Time{}
	st, _ := f.st.Apply(cluster.Proposal{Command: cluster.UpsertNode{Node: "d", Info: &cluster.NodeState{ID: "d"}}})
	f.st, f.st.Index = st, f.lastIndex // Raft has applied it
	f.Step(lease.Tick{})
	if up, _ := f.CaughtUp(); up {
		t.Error("it acts by the older state")
	}
	f.Applied(f.st)
	if up, _ := f.CaughtUp(); !up {
		t.Error("it has caught up, and does not act")
	}
}

func TestUnsupportedPeerKeepsItsLease(t *testing.T) {
	f := newFixture(t)
	f.assignToB()

	f.number++
	a, err := f.HandleHeartbeat(t.Context(), "b", Heartbeat{Version: 1, Report: &cluster.Report{Version: "v2.0.0"},
		Heartbeat: lease.Heartbeat{Process: "of b", Number: f.number, Bound: f.timing.Lease, Applied: f.st.Index, Voters: f.st.Voters.Index}})
	if err != nil || a.Promise == nil {
		t.Errorf("got %+v, %v", a, err)
	}
}

// Otherwise a stolen witness could move the leadership back and forth forever.
func TestWitnessCannotMoveLeadership(t *testing.T) {
	f := newFixture(t)
	f.commit(cluster.Proposal{Command: cluster.UpsertNode{Node: "w",
		Info: &cluster.NodeState{ID: "w", Role: cluster.RoleWitness}}})
	for _, voter := range []string{"removed", "w", "b"} {
		want := 0
		if voter == "b" { // the only member
			want = 1
		}
		f.handleAnswer(voter, &destination{}, Heartbeat{}, Answer{SenderUnreachable: true})
		if f.closed != want {
			t.Errorf("after the answer of %s the port is closed %d times", voter, f.closed)
		}
		before := f.Reports.All()["a"].Number
		f.handleAnswer(voter, &destination{}, Heartbeat{Version: 1}, Answer{})
		if sent := f.Reports.All()["a"].Number - before; sent != uint64(want) {
			t.Errorf("%s lacks the report, and %d heartbeats are sent at once", voter, sent)
		}
	}
}

// A lease covers only the groups that the state assigns to the node, and only after the lease of the previous
// owner has expired (S1, S2).
func TestLeaseCoversOnlyAssignedGroups(t *testing.T) {
	f := newFixture(t)
	_, wait := f.assignToB()
	want := func(when string, want bool) {
		t.Helper()
		all, _ := f.GroupLeases(f.st)
		_, whole := all["web"]
		if _, one := f.Expiry("web"); whole != want || one != want || f.Remaining() == 0 {
			t.Errorf("%s: the reconcile loop holds a lease: %v, the address: %v; %v are left of the lease",
				when, whole, one, f.Remaining())
		}
	}
	want("b owns it", false)
	old := f.st
	f.takeOver("a")
	want("b still holds a lease", false)
	f.advance(wait - 1)
	want("b holds a lease for a moment more", false)
	f.advance(f.timing.Heartbeat)
	want("b is out", true)
	if all, _ := f.GroupLeases(old); len(all) > 0 {
		t.Errorf("by a state that is old: %v", all)
	}
	mine := f.st
	f.takeOver("c")
	want("c owns it", false)
	if all, _ := f.GroupLeases(mine); len(all) > 0 {
		t.Errorf("by a state from before it lost the group: %v", all)
	}
}

// The kernel's timeouts stop during a suspend, so a lease from before the suspend must not be used (S1).
func TestSuspendDropsLease(t *testing.T) {
	f := newFixture(t)
	f.advance(f.timing.Heartbeat / 2)
	before := f.Remaining()
	f.slept = 20 * time.Millisecond
	// As the only voter, the node immediately gets a new lease, which shows that the old one was dropped.
	if left := f.Remaining(); left <= before || !f.InheritedExpiry().IsZero() {
		t.Errorf("%v of the lease were left, and %v are after the suspend", before, left)
	}
}

// An agent whose supervisor has died must not extend its lease (S1, S2).
func TestAbandonStopsRenewals(t *testing.T) {
	f := newFixture(t)
	end := f.now.Add(f.Remaining())
	f.Abandon()
	f.advance(f.timing.Heartbeat)
	f.Step(lease.HeartbeatRequested{})
	if got := f.now.Add(f.Remaining()); !got.Equal(end) {
		t.Errorf("the lease became longer by %v", got.Sub(end))
	}
	f.slept = 20 * time.Millisecond
	if f.Remaining() > 0 {
		t.Errorf("after a suspend it has a lease of %v", f.Remaining())
	}
}

// After ExtendForRestart, every heartbeat carries the shutdown notice and requests a long lease.
func TestEveryHeartbeatCarriesShutdownNotice(t *testing.T) {
	f := newFixture(t)
	if f.Reports.Get("a").ShuttingDown {
		t.Error("it ends before it was asked to")
	}
	f.ExtendForRestart(t.Context())
	f.SetNeeds(lease.Needs{Exclusive: true}, false)
	for range 3 {
		if r := f.Reports.Get("a"); !r.ShuttingDown || f.Remaining() <= f.timing.ExtendedLease {
			t.Errorf("ending: %v, lease %v", r.ShuttingDown, f.Remaining())
		}
		f.advance(f.timing.Heartbeat)
	}
}

// The next process knows when this process's lease expires, and forgets that once it has its own lease (L3).
func TestNextProcessInheritsLease(t *testing.T) {
	f := newFixture(t)
	end := f.now.Add(f.Remaining())
	next := New(f.cfg)
	defer next.Close()
	if got := next.InheritedExpiry(); clock.BootID() != "" && !got.Equal(end) {
		t.Errorf("inherited until %v, want %v", got, end)
	}
	next.Open(f, f)
	next.Step(lease.Tick{})
	if got := next.InheritedExpiry(); !got.IsZero() || next.Remaining() == 0 {
		t.Errorf("with a lease of its own for %v it still counts on %v", next.Remaining(), got)
	}
}

func TestWasHeldByLastOwner(t *testing.T) {
	for name, c := range map[string]struct {
		trigger    cluster.Trigger
		to         string
		held, want bool
	}{
		"a failover":                           {cluster.TriggerFailover, "b", true, true},
		"a failover from an owner without it":  {cluster.TriggerFailover, "b", false, false},
		"a move":                               {cluster.TriggerMove, "b", true, true},
		"a first start":                        {cluster.TriggerStart, "b", true, false},
		"a move after a time without an owner": {cluster.TriggerMove, "", true, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			epoch, _ := f.assignToB()
			f.commit(cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: epoch}, Trigger: c.trigger})
			f.commit(cluster.Proposal{Command: cluster.ConfirmRelease{Group: "web", Epoch: epoch, To: c.to, VIPsWereHeld: c.held}})
			if c.to == "" {
				f.commit(cluster.Proposal{Command: cluster.Assign{Group: "web", Epoch: epoch, To: "b"}, Trigger: c.trigger})
			}
			if got := f.WasHeldByLastOwner("web"); got != c.want {
				t.Errorf("handed over: %v, want %v (%+v)", got, c.want, f.st.Groups["web"])
			}
		})
	}
}
