package heartbeat

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/raft"
)

// fixture is the Keeper of node a, the only voter among three members, with a manual clock. It also acts as
// the Keeper's Log, Leader and Waker.
type bench struct {
	*Keeper
	t      *testing.T
	now    time.Time
	slept  time.Duration
	st     cluster.State
	number uint64 // number of the latest simulated heartbeat
	timing lease.Timing
	woken  int
	end    uint64 // last index of the log on disk
	closed int    // how often the Keeper has reported this node's port as closed
}

func (b *bench) State() cluster.State    { return b.st }
func (b *bench) Ready(index uint64) bool { return index >= b.end }
func (*bench) Servers() ([]raft.Server, error) {
	return []raft.Server{{Name: "a", Voter: true}, {Name: "b"}}, nil
}
func (*bench) IsLeader() bool                                  { return true }
func (*bench) Remind(string)                                   {}
func (*bench) Kick()                                           {}
func (*bench) Reported(string, cluster.Report, cluster.Report) {}
func (*bench) Closed(string) bool                              { return false }
func (b *bench) ReportedClosed()                               { b.closed++ }

func newBench(t *testing.T) *bench {
	t.Helper()
	b := &bench{t: t, now: clock.Now()}
	var err error
	if b.timing, err = lease.Derive(lease.Fast, lease.Address, lease.Overrides{}); err != nil {
		t.Fatal(err)
	}
	b.Keeper = New(Config{Ctx: t.Context(), Name: "a", StartedAt: b.now, Clock: func() time.Time { return b.now },
		Suspend: clock.NewSuspendDetector(func() time.Duration { return b.slept }), Log: slog.New(slog.DiscardHandler),
		Timing: func() lease.Timing { return b.timing }, LongestPromise: b.timing.Longest,
		LeaseFile: filepath.Join(t.TempDir(), "lease"), Ways: func(string) []string { return nil },
		Renewed: func(time.Time) {}, Wake: func() { b.woken++ }})
	t.Cleanup(b.Close)
	b.Open(b, b)
	b.st.Index++
	b.st = b.st.SetVoters(lease.Voters{Index: b.st.Index, Names: []string{"a"}})
	for _, name := range []string{"a", "b", "c"} {
		b.commit(cluster.Command{Kind: cluster.CmdNode, Node: name,
			Admission: cluster.Admission{NodeInfo: &cluster.NodeState{ID: name, Role: cluster.RoleMember}}})
	}
	b.commit(cluster.Command{Kind: cluster.CmdConfig,
		Configuration: cluster.Configuration{Policy: &cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web"}}}}})
	b.commit(cluster.Command{Kind: cluster.CmdGroupAdmin, Group: "web"})
	b.pass(2 * b.timing.Longest) // wait out any promises of a previous process
	return b
}

// commit applies a command and passes the new state to the Keeper.
func (b *bench) commit(c cluster.Command) {
	b.t.Helper()
	b.st.Index++
	st, res := b.st.Apply(c)
	if !res.Applied {
		b.t.Fatalf("%s: %+v", c.Kind, res)
	}
	b.st = st
	b.Applied(st)
}

// advance moves the clock forward, and delivers the ticks on the way.
func (b *bench) pass(t time.Duration) {
	end := b.now.Add(t)
	for next := b.Step(lease.Tick{}).Wake; !next.After(end); next = b.Step(lease.Tick{}).Wake {
		b.now = clock.Latest(b.now, next)
	}
	b.now = end
}

// assignToB makes b the owner of the group and promises it a lease. It returns the epoch and the duration of
// the promise.
func (b *bench) owned() (epoch uint64, wait time.Duration) {
	b.t.Helper()
	b.commit(cluster.Command{Kind: cluster.CmdAssign, Group: "web", Node: "b", Epoch: b.st.Groups["web"].Epoch})
	b.number++
	a, err := b.HandleHeartbeat(b.t.Context(), "b", Heartbeat{Heartbeat: lease.Heartbeat{Process: "of b", Number: b.number,
		Bound: b.timing.Lease, Applied: b.st.Index, Voters: b.st.Voters.Index}})
	if err != nil || a.Promise == nil {
		b.t.Fatalf("node b is promised nothing: %+v, %v", a, err)
	}
	return b.st.Groups["web"].Epoch, b.timing.Lease + b.timing.Lease/200
}

// takeOver commits a takeover of the group by node.
func (b *bench) takenBy(node string) {
	b.t.Helper()
	b.commit(cluster.Command{Kind: cluster.CmdTakeover, Group: "web", Epoch: b.st.Groups["web"].Epoch, Node: node})
}

// Raft applies a state shortly before the Keeper receives it. That state may show that this node has lost its
// groups.
func TestANodeActsByNoStateThatEndsBeforeItsLog(t *testing.T) {
	b := newBench(t)
	b.end = b.st.Index + 1
	b.replica.caughtUpAt = time.Time{}
	st, _ := b.st.Apply(cluster.Command{Kind: cluster.CmdNode, Node: "d",
		Admission: cluster.Admission{NodeInfo: &cluster.NodeState{ID: "d"}}})
	b.st, b.st.Index = st, b.end // Raft has applied it
	b.Step(lease.Tick{})
	if up, _ := b.CaughtUp(); up {
		t.Error("it acts by the older state")
	}
	b.Applied(b.st)
	if up, _ := b.CaughtUp(); !up {
		t.Error("it has caught up, and does not act")
	}
}

// Otherwise a stolen witness could move the leadership back and forth forever.
func TestAWitnessDoesNotMoveLeadership(t *testing.T) {
	b := newBench(t)
	b.commit(cluster.Command{Kind: cluster.CmdNode, Node: "w",
		Admission: cluster.Admission{NodeInfo: &cluster.NodeState{ID: "w", Role: cluster.RoleWitness}}})
	for i, voter := range []string{"removed", "w", "b"} {
		i /= 2 // only the member counts
		b.sender.handleAnswer(voter, &destination{}, Heartbeat{}, Answer{Closed: true})
		if b.closed != i {
			t.Errorf("after the word of %s the port is closed %d times", voter, b.closed)
		}
		before := b.Reports.All()["a"].Number
		b.sender.handleAnswer(voter, &destination{}, Heartbeat{Version: 1}, Answer{})
		if sent := b.Reports.All()["a"].Number - before; sent != uint64(i) {
			t.Errorf("%s lacks the report, and %d heartbeats are sent at once", voter, sent)
		}
	}
}

// A lease covers only the groups that the state assigns to the node, and only after the lease of the previous
// owner has expired (S1, S2).
func TestALeaseIsForWhatTheStateGives(t *testing.T) {
	b := newBench(t)
	_, wait := b.owned()
	want := func(when string, want bool) {
		t.Helper()
		all, _ := b.GroupLeases(b.st)
		_, whole := all["web"]
		if _, one := b.Expiry("web"); whole != want || one != want || b.Remaining() == 0 {
			t.Errorf("%s: the act loop holds a lease: %v, the address: %v; %v are left of the lease",
				when, whole, one, b.Remaining())
		}
	}
	want("b owns it", false)
	old := b.st
	b.takenBy("a")
	want("b still holds a lease", false)
	b.pass(wait - 1)
	want("b holds a lease for a moment more", false)
	b.pass(b.timing.Heartbeat)
	want("b is out", true)
	if all, _ := b.GroupLeases(old); len(all) > 0 {
		t.Errorf("by a state that is old: %v", all)
	}
	mine := b.st
	b.takenBy("c")
	want("c owns it", false)
	if all, _ := b.GroupLeases(mine); len(all) > 0 {
		t.Errorf("by a state from before it lost the group: %v", all)
	}
}

// The kernel's timeouts stop during a suspend, so a lease from before the suspend must not be used (S1).
func TestNothingOfALeaseOutlivesASuspend(t *testing.T) {
	b := newBench(t)
	b.pass(b.timing.Heartbeat / 2)
	before := b.Remaining()
	b.slept = 20 * time.Millisecond
	// As the only voter, the node immediately gets a new lease, which shows that the old one was dropped.
	if left := b.Remaining(); left <= before || !b.InheritedExpiry().IsZero() {
		t.Errorf("%v of the lease were left, and %v are after the suspend", before, left)
	}
}

// An agent whose supervisor has died must not extend its lease (S1, S2).
func TestAnAbandonedAgentGetsNoLongerLease(t *testing.T) {
	b := newBench(t)
	end := b.now.Add(b.Remaining())
	b.Abandon()
	b.pass(b.timing.Heartbeat)
	b.Step(lease.News{})
	if got := b.now.Add(b.Remaining()); !got.Equal(end) {
		t.Errorf("the lease became longer by %v", got.Sub(end))
	}
	if b.slept = 20 * time.Millisecond; b.Remaining() > 0 {
		t.Errorf("after a suspend it has a lease of %v", b.Remaining())
	}
}

// After ExtendForRestart, every heartbeat carries the shutdown notice and requests a long lease.
func TestAShutdownNoticeIsInEachHeartbeat(t *testing.T) {
	b := newBench(t)
	if b.Reports.Get("a").Ending {
		t.Error("it ends before it was asked to")
	}
	b.ExtendForRestart(t.Context())
	b.SetNeeds(lease.Needs{Exclusive: true}, false)
	for range 3 {
		if r := b.Reports.Get("a"); !r.Ending || b.Remaining() <= b.timing.Patient {
			t.Errorf("ending: %v, lease %v", r.Ending, b.Remaining())
		}
		b.pass(b.timing.Heartbeat)
	}
}

// The next process knows when this process's lease expires, and forgets that once it has its own lease (L3).
func TestTheNextProcessInheritsTheLease(t *testing.T) {
	b := newBench(t)
	end := b.now.Add(b.Remaining())
	next := New(b.cfg)
	defer next.Close()
	if got := next.InheritedExpiry(); clock.BootID() != "" && !got.Equal(end) {
		t.Errorf("inherited until %v, want %v", got, end)
	}
	next.Open(b, b)
	next.Step(lease.Tick{})
	if got := next.InheritedExpiry(); !got.IsZero() || next.Remaining() == 0 {
		t.Errorf("with a lease of its own for %v it still counts on %v", next.Remaining(), got)
	}
}

func TestWhatIsHandedOver(t *testing.T) {
	for name, c := range map[string]struct {
		reason cluster.Reason
		want   bool
	}{
		"by a failover": {cluster.Reason{Rule: cluster.RuleFailover,
			Cause: cluster.CauseUnfit}, true},
		"by an owner that did not have it":           {cluster.Reason{Rule: cluster.RuleFailover, Unheld: true}, false},
		"by a move from one that did not":            {cluster.Reason{Rule: cluster.RuleMove, Unheld: true}, false},
		"by a move":                                  {cluster.Reason{Rule: cluster.RuleMove}, true},
		"by a move for new settings":                 {cluster.Reason{Rule: cluster.RuleRenew}, true},
		"to the owner of before, when nobody had it": {cluster.Reason{Rule: cluster.RuleStart}, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			epoch, _ := b.owned()
			b.commit(cluster.Command{Kind: cluster.CmdRelease, Group: "web", Epoch: epoch, Node: "b", Reason: c.reason})
			b.commit(cluster.Command{Kind: cluster.CmdReleased, Group: "web", Epoch: epoch, Node: "b", Reason: c.reason})
			if got := b.WasHeldByLastOwner("web"); got != c.want {
				t.Errorf("handed over: %v, want %v (%+v)", got, c.want, b.st.Groups["web"])
			}
		})
	}
}
