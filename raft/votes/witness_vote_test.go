package votes

import (
	"reflect"
	"strconv"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// witnessFixture runs the WitnessVote of member a against a store in memory. Member b exists only as input.
type witnessFixture struct {
	t    *testing.T
	vote *WitnessVote
	in   WitnessInput
	now  time.Time

	peerUp      bool
	peerApplies bool // whether b applies the barrier that a requests

	record        WitnessRecord
	version       int
	storeDown     bool
	readOnly      bool
	losesResponse bool // writes take effect, but their responses are lost
}

func newWitnessFixture(t *testing.T, owner string) *witnessFixture {
	timing, err := lease.Derive(lease.Standard, lease.Filter, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	store := cluster.WitnessStore{ID: "s1", Location: cluster.WitnessLocation{Path: "/mnt/witness"}}
	st := cluster.State{
		WitnessStore: &store,
		Nodes: map[string]cluster.NodeState{
			"a": {ID: "id-a", Role: cluster.RoleMember}, "b": {ID: "id-b", Role: cluster.RoleMember}},
		Policy: cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web"}}},
		Groups: map[string]cluster.GroupState{"web": {Owner: owner, Epoch: 1}},
	}
	f := &witnessFixture{t: t, now: time.Unix(1000, 0), record: NewWitnessRecord(st, store), peerUp: true, peerApplies: true}
	f.in = WitnessInput{State: st, Voters: []string{"a", "b", store.Voter()}, LastIndex: 10, Applied: 10, Timing: timing,
		LongestPromise: timing.Longest, Peer: WitnessPeer{Applied: 10, Report: cluster.Report{ID: "id-b"}}}
	f.restart()
	f.run(5 * time.Second)
	return f
}

func (f *witnessFixture) restart() { f.vote = NewWitnessVote("a", *f.in.State.WitnessStore, f.now) }

// run lets time pass.
func (f *witnessFixture) run(d time.Duration) {
	for end := f.now.Add(d); f.now.Before(end); f.now = f.now.Add(100 * time.Millisecond) {
		f.updatePeer()
		if request := f.vote.Step(f.in, f.now); request != nil {
			f.vote.HandleResponse(f.serve(*request), f.now)
		}
	}
}

func (f *witnessFixture) updatePeer() {
	peer := &f.in.Peer
	if f.peerUp {
		if f.now.Sub(peer.LastHeartbeat) > f.in.Timing.Suspect {
			peer.RespondingSince = f.now
		}
		peer.LastHeartbeat, peer.LastAnswer = f.now, f.now
	}
	peer.Expired = f.now.Sub(peer.LastHeartbeat) > f.in.Timing.ExtendedLease
	if f.peerUp && f.peerApplies && f.vote.Report(f.in).Barrier >= f.in.Applied {
		f.in.LastIndex++
		f.in.Applied, peer.Applied = f.in.LastIndex, f.in.LastIndex
	}
}

func (f *witnessFixture) serve(r WitnessRequest) WitnessResponse {
	switch {
	case f.storeDown, f.readOnly && r.Write != nil:
		return WitnessResponse{Failure: "injected failure"}
	case r.Write == nil:
		return WitnessResponse{Record: f.record, Version: strconv.Itoa(f.version)}
	case r.Version != strconv.Itoa(f.version):
		return WitnessResponse{Conflict: true}
	}
	f.record = *r.Write
	f.version++
	if f.losesResponse {
		return WitnessResponse{Failure: "timeout"}
	}
	return WitnessResponse{Version: strconv.Itoa(f.version)}
}

// overwrite changes the record as another machine would.
func (f *witnessFixture) overwrite(change func(*WitnessRecord)) {
	change(&f.record)
	f.record.Generation++
	f.version++
}

func (f *witnessFixture) want(when, holder string, casts bool) {
	f.t.Helper()
	if got := f.vote.Voter() != ""; f.record.Holder != holder || got != casts {
		f.t.Fatalf("%s: holder %q, a casts the vote: %v; want %q, %v", when, f.record.Holder, got, holder, casts)
	}
}

func (f *witnessFixture) wantCause(code catalog.Code) {
	f.t.Helper()
	var got catalog.Code
	if conditions := f.vote.Conditions(f.in); len(conditions) > 0 {
		got = conditions[0].Cause.Code
	}
	if got != code {
		f.t.Fatalf("the condition has the cause %q, want %q", got, code)
	}
}

// newHolderFixture returns a fixture in which a has acquired the vote because b is down.
func newHolderFixture(t *testing.T) *witnessFixture {
	f := newWitnessFixture(t, "a")
	f.peerUp = false
	f.run(5 * time.Second)
	f.want("b is down", "id-a", true)
	return f
}

func TestOwnerAcquiresWitnessVoteBeforeStandby(t *testing.T) {
	for owner, delay := range map[string]time.Duration{"a": 4200 * time.Millisecond, "b": 12500 * time.Millisecond} {
		f := newWitnessFixture(t, owner)
		f.peerUp = false
		f.run(delay - 300*time.Millisecond)
		f.want("shortly before the delay, with owner "+owner, "", false)
		f.run(600 * time.Millisecond)
		f.want("shortly after the delay, with owner "+owner, "id-a", true)
	}
}

func TestWitnessVoteIsNotAcquiredWithoutNeed(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.now, f.peerUp = f.now.Add(10*time.Second), false
	f.run(300 * time.Millisecond)
	f.peerUp = true
	f.run(time.Second)
	f.want("a was paused", "", false)

	f.in.LeaderlessFor = 2*f.in.Timing.Election() + time.Second
	f.run(time.Second)
	f.want("an election is slow", "", false)
	f.in.LeaderlessFor = 10 * time.Second
	f.run(time.Second)
	f.want("b answers, but no leader is elected", "id-a", true)
}

func TestWitnessVoteIsNotTakenFromItsHolder(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.overwrite(func(r *WitnessRecord) { r.Holder = "id-b" })
	f.peerUp = false
	f.run(time.Hour)
	f.want("b died with the vote", "id-b", false)
	if report := f.vote.Report(f.in); report.Usable || report.Holder != "b" || !report.Reachable {
		t.Errorf("report %+v", report)
	}
}

func TestReadDoesNotGiveWitnessVote(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.peerUp, f.losesResponse = false, true
	f.run(time.Minute)
	f.want("no write was confirmed", "id-a", false)
	f.losesResponse = false
	f.run(time.Second)
	f.want("a write was confirmed", "id-a", true)

	f.restart()
	f.readOnly = true
	f.run(time.Minute)
	f.want("a new process has only read the record", "id-a", false)
	f.wantCause(catalog.WitnessRequestFailed)
}

func TestWitnessVoteIsReleasedAfterItsLeases(t *testing.T) {
	f := newHolderFixture(t)
	f.peerUp = true
	f.run(2 * time.Second)
	f.want("b is back", "id-a", false)
	f.run(f.in.Timing.Longest - time.Second)
	f.want("a lease by the witness vote may be valid", "id-a", false)
	f.run(2 * time.Second)
	f.want("all leases have expired", "", false)
}

func TestWitnessVoteIsReleasedAfterBarrier(t *testing.T) {
	f := newHolderFixture(t)
	f.peerUp, f.peerApplies = true, false
	f.run(time.Minute)
	f.want("b has not applied the barrier", "id-a", false)
	f.peerApplies = true
	f.run(time.Second)
	f.want("b has applied the barrier", "", false)
	if f.record.Index != f.in.Applied {
		t.Errorf("the record has index %d, want %d", f.record.Index, f.in.Applied)
	}
}

func TestHolderNeedsNoStore(t *testing.T) {
	f := newHolderFixture(t)
	f.storeDown = true
	f.run(time.Minute)
	f.want("the store is down", "id-a", true)
	f.wantCause(catalog.WitnessRequestFailed)
	f.peerUp = true
	f.run(time.Minute)
	f.peerUp = false
	f.run(2 * time.Second)
	f.want("b has returned and failed again", "id-a", true)
}

func TestUnconfirmedReleaseEndsWitnessVote(t *testing.T) {
	f := newHolderFixture(t)
	f.peerUp, f.losesResponse = true, true
	f.run(20 * time.Second)
	f.peerUp, f.storeDown = false, true
	f.run(time.Minute)
	f.want("the release has taken effect", "", false)
}

func TestRestoredMemberDoesNotAcquireWitnessVote(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.in.LastIndex, f.in.Applied, f.peerUp = 7, 7, false
	f.restart()
	f.run(time.Minute)
	f.want("the log of a is too short", "", false)
	f.wantCause(catalog.WitnessLogTooOld)
}

func TestReplacedMachineDoesNotAcquireWitnessVote(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.overwrite(func(r *WitnessRecord) { r.Members = []string{"id-a2", "id-b"} })
	f.peerUp = false
	f.run(time.Minute)
	f.want("a has rejoined on another machine", "", false)
}

func TestForcedQuorumTakesWitnessVote(t *testing.T) {
	forced := newWitnessFixture(t, "b")
	forced.overwrite(func(r *WitnessRecord) { r.Holder, r.Index = "id-b", 99 })
	next, res := forced.in.State.Apply(cluster.Proposal{Command: cluster.ForceQuorum{Node: "a", Incarnation: "second"}})
	if !res.Applied {
		t.Fatal(res.Why)
	}
	forced.in.State, forced.in.Voters, forced.peerUp = next, []string{"a"}, false
	forced.restart()
	forced.run(time.Second)
	forced.want("quorum was forced on a", "id-a", true)
	forced.wantCause("")

	excluded := newHolderFixture(t)
	excluded.overwrite(func(r *WitnessRecord) { r.Holder, r.Incarnation = "id-b", "second" })
	excluded.run(5 * time.Second)
	excluded.want("quorum was forced on b", "id-b", false)
	excluded.overwrite(func(r *WitnessRecord) { r.Holder = "" })
	excluded.run(time.Minute)
	excluded.want("the new incarnation has released the vote", "", false)
	excluded.wantCause(catalog.WitnessRecordForeign)
}

func TestWitnessVoteDuringShutdown(t *testing.T) {
	stays := newWitnessFixture(t, "b")
	stays.in.Peer.Report.Leaving = true
	stays.run(time.Second)
	stays.want("b is shutting down", "id-a", true)

	leaves := newWitnessFixture(t, "b")
	leaves.in.Leaving = true
	leaves.peerUp = false
	leaves.run(20 * time.Second)
	leaves.want("a is shutting down", "", false)
}

func TestMemberWithoutClientLinkAcquiresWitnessVoteLast(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.in.ClientLinkDown, f.peerUp = true, false
	f.run(20 * time.Second)
	f.want("it is the turn of b", "", false)
	f.run(3 * time.Second)
	f.want("b has not used its turn", "id-a", true)
}

func TestStoreWithoutVoteRecoversFromFailedWrite(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.readOnly, f.in.Peer.Report.Leaving = true, true
	f.run(5 * time.Second)
	f.in.Voters, f.in.LastIndex, f.in.Applied = []string{"a"}, 12, 12
	f.run(time.Minute)
	f.wantCause(catalog.WitnessRequestFailed)
	f.readOnly = false
	f.run(5 * time.Second)
	f.wantCause("")
	if f.record.Index != 12 {
		t.Errorf("the record has the index %d, so a restored member could acquire the vote", f.record.Index)
	}
}

func TestYieldingOwnerLeavesWitnessVoteToStandby(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.in.Yielding, f.peerUp = true, false
	f.run(time.Minute)
	f.want("a wants its groups taken over", "", false)
}

func TestLostPermissionToWriteIsReported(t *testing.T) {
	f := newWitnessFixture(t, "a")
	f.readOnly = true
	f.run(witnessRefreshInterval + time.Minute)
	f.wantCause(catalog.WitnessRequestFailed)
	f.readOnly = false
	f.run(5 * time.Second)
	f.wantCause("")
	if writes := f.version; writes != 2 {
		t.Errorf("an idle member has written %d records, want 2", writes)
	}
}

func TestWitnessStorePlan(t *testing.T) {
	current, previous := lease.WitnessStoreVoter("s1"), lease.WitnessStoreVoter("s0")
	up := func(name string, isVoter bool) Node {
		return Node{Slot: Slot{Name: name, Voter: isVoter, Steady: true, CaughtUp: true}, Responding: time.Second}
	}
	down := func(name string, isVoter bool) Node { return Node{Slot: Slot{Name: name, Voter: isVoter}} }
	for name, c := range map[string]struct {
		other           Node
		storeVoter      string
		promote, demote string
	}{
		"the member comes first":               {other: up("b", false), promote: "b"},
		"not without the second member":        {other: down("b", false)},
		"then the store":                       {other: up("b", true), promote: current},
		"complete":                             {other: down("b", true), storeVoter: current},
		"a replaced store":                     {other: up("b", true), storeVoter: previous, demote: previous},
		"a replaced store, with a member down": {other: down("b", true), storeVoter: previous},
	} {
		st := newWitnessFixture(t, "a").in.State
		st.Policy.StaticQuorum = true
		plan := Decide(View{Self: "a", State: st, Nodes: []Node{up("a", true), c.other}, WitnessStore: c.storeVoter, MayChange: true})
		if plan.Promote != c.promote || plan.Demote != c.demote {
			t.Errorf("%s: got %+v", name, plan)
		}
	}
}

func FuzzDecodeWitnessRecord(f *testing.F) {
	f.Add(WitnessRecord{Format: 1, Store: "s1", Generation: 3, Members: []string{"a", "b"}, Holder: "a"}.Encode())
	f.Add([]byte(`{}`))
	f.Add([]byte(`{"format":2,"store":"s1","generation":1}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		record, err := DecodeWitnessRecord(data)
		if err != nil {
			return
		}
		if record.Store == "" || record.Format != witnessRecordFormat {
			t.Fatalf("accepted %+v", record)
		}
		if again, err := DecodeWitnessRecord(record.Encode()); err != nil || !reflect.DeepEqual(again, record) {
			t.Fatalf("%+v decodes to %+v, %v", record, again, err)
		}
	})
}

// A member without a vote gets no lease requests, so its promise has expired when it becomes a voter.
func TestNewVoterWaitsForALeaseRequest(t *testing.T) {
	for name, prepare := range map[string]func(*witnessFixture){
		"the store is new": (*witnessFixture).restart,
		"the vote is restored": func(f *witnessFixture) {
			voters := f.in.Voters
			f.in.Voters = []string{"b"}
			f.run(time.Minute)
			f.in.Voters = voters
		},
	} {
		f := newWitnessFixture(t, "b")
		prepare(f)
		f.peerUp, f.in.Peer.LastHeartbeat = false, time.Time{}
		f.run(f.in.Timing.Heartbeat)
		f.want(name+", and b has just answered", "", false)
		f.run(f.in.Timing.Suspect)
		f.want(name+", and b requests no lease", "id-a", true)
	}
}
