package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/peer/gossip"
	"hacluster/raft"
)

// testTimeout limits waits in real time. A passing test never reaches it.
const testTimeout = 20 * time.Second

// testConfig is the default configuration of a fixture.
const testConfig = `name = "lab"
timing = "lan"
[[group]]
name = "web"
preferred_owners = ["b", "c"]
[[group.resource]]
name = "svc"
type = "process"
command = ["/bin/true"]
`

// fixture is the controller of node a, the leader and only voter of three nodes. No loops run and the clock
// is manual, so the test drives every step. Proposals are committed immediately.
type fixture struct {
	*Controller
	t       *testing.T
	leases  *heartbeat.Keeper
	timing  lease.Timing
	replica *fakeRaft
	peers   fakePeers

	mu     sync.Mutex
	now    time.Time
	number uint64 // sequence number of the latest simulated heartbeat
}

// fakeRaft is an in-memory Raft without followers.
type fakeRaft struct {
	takeovers atomic.Int32 // how many were proposed

	onApply    func(cluster.State) // called with each new state
	term       uint64
	barrierErr error

	mu             sync.Mutex
	st             cluster.State
	losesProposals bool       // makes Propose fail with an unknown outcome
	applyMu        sync.Mutex // held by a test to block proposals
}

func (m *fakeRaft) Propose(_ context.Context, c cluster.Proposal) (cluster.Result, error) {
	if c.Kind() == cluster.CmdTakeover {
		m.takeovers.Add(1)
	}
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	m.mu.Lock()
	if m.losesProposals {
		m.mu.Unlock()
		return cluster.Result{}, errors.New("lost")
	}
	if c.Term != 0 && c.Term != m.term {
		m.mu.Unlock()
		return cluster.Result{Stale: true, Why: catalog.Quote("decided in another term")}, nil
	}
	m.st.Index++
	next, res := m.st.Apply(c)
	m.st = next
	m.mu.Unlock()
	m.onApply(next)
	return res, nil
}

func (m *fakeRaft) State() cluster.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.st
}

func (m *fakeRaft) Barrier(context.Context) error                    { return m.barrierErr }
func (m *fakeRaft) LeadershipChanged() <-chan struct{}               { return nil }
func (m *fakeRaft) Leader() string                                   { return "a" }
func (m *fakeRaft) IsLeader() bool                                   { return true }
func (m *fakeRaft) Term() uint64                                     { return m.term }
func (m *fakeRaft) TransferLeadership(context.Context, string) error { return nil }
func (m *fakeRaft) Servers() ([]raft.Server, error) {
	return []raft.Server{{Name: "a", Voter: true}}, nil
}
func (m *fakeRaft) AddVoter(context.Context, string) error { return nil }
func (m *fakeRaft) Demote(context.Context, string) error   { return nil }
func (m *fakeRaft) Remove(context.Context, string) error   { return nil }
func (m *fakeRaft) IsCaughtUp(uint64) bool                 { return true }
func (m *fakeRaft) ResendCommitHint(string)                {}

type fixedTiming lease.Timing

func (t fixedTiming) Current() lease.Timing { return lease.Timing(t) }

// fakePeers is a Directory and a Network in which every node is a reachable member.
type fakePeers struct {
	gossip    []gossip.Member
	addresses []string
	connected chan<- string // if set, receives the argument of each EnsureConnected
}

func (p *fakePeers) OtherNodes() []string                    { return []string{"b", "c"} }
func (p *fakePeers) GossipMembers() []gossip.Member          { return p.gossip }
func (p *fakePeers) IsWitness(string) bool                   { return false }
func (p *fakePeers) CheckPort(context.Context, string) error { return nil }

func (p *fakePeers) QueryAddresses(context.Context, string) ([]string, error) {
	return p.addresses, nil
}

func (p *fakePeers) EnsureConnected(_ context.Context, node string) {
	if p.connected != nil {
		p.connected <- node
	}
}

func newFixture(t *testing.T, text string) *fixture {
	t.Helper()
	d := &fixture{t: t, now: clock.Now(), replica: &fakeRaft{term: 3}}
	timing := func() lease.Timing { return d.timing }
	log := slog.New(slog.DiscardHandler)
	next, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{Members: []string{"a", "b", "c"}})
	if err != nil {
		t.Fatal(err)
	}
	d.timing = next.Timing
	d.leases = heartbeat.New(heartbeat.Config{Ctx: t.Context(), Name: "a", StartedAt: d.now, Clock: d.clock,
		Suspend: clock.NewSuspendDetector(func() time.Duration { return 0 }), Log: log, Timing: timing,
		LongestPromise: d.timing.Longest, LeaseFile: filepath.Join(t.TempDir(), "lease"), Waker: nopWaker{}})
	t.Cleanup(d.leases.Close)
	d.Controller = New(Config{Ctx: t.Context(), Name: "a", Clock: d.clock, Log: log, Timing: fixedTiming(d.timing),
		Balancers: busyBalancer(""),
		Leases:    d.leases,
		Devices:   &Devices{Ctx: t.Context(), Name: "a", Log: log, Tasks: new(sync.WaitGroup), OnChange: func() {}},
		Directory: &d.peers, Network: &d.peers})
	d.replica.onApply = func(st cluster.State) {
		d.leases.Applied(st)
	}
	d.Open(d.replica)
	d.leases.Open(d.replica, d)
	d.replica.st.Index++
	d.replica.st = d.replica.st.SetVoters(lease.Voters{Index: 1, Names: []string{"a"}})
	if !d.establishLeadership(t.Context()) {
		t.Fatal("it does not lead")
	}
	for _, name := range []string{"a", "b", "c"} { // The test simulates b and c.
		d.commit(cluster.Proposal{
			Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: name, Role: cluster.RoleMember}},
		})
	}
	policy := next.Policy()
	d.commit(cluster.Proposal{Command: cluster.ApplyConfig{Policy: &policy, Text: text}})
	for _, g := range policy.Groups {
		d.commit(cluster.Proposal{Command: cluster.SetGroupAdmin{Group: g.Name}})
	}
	d.advance(2 * d.timing.Longest) // Let the promises of previous processes expire.
	return d
}

func (d *fixture) clock() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.now
}

func (d *fixture) setTime(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.now = now
}

// advance moves the clock forward and runs node a's lease protocol during that time.
func (d *fixture) advance(t time.Duration) {
	end := d.clock().Add(t)
	for next := d.leases.Step(lease.Tick{}).Wake; !next.After(end); next = d.leases.Step(lease.Tick{}).Wake {
		d.setTime(clock.Latest(d.clock(), next))
	}
	d.setTime(end)
}

func (d *fixture) commit(c cluster.Proposal) {
	d.t.Helper()
	if res, err := d.Propose(d.t.Context(), c); err != nil || !res.Applied {
		d.t.Fatalf("%s: %+v, %v", c.Kind(), res, err)
	}
}

func (d *fixture) group() cluster.GroupState { return d.replica.State().Groups["web"] }

// newHeartbeat returns the heartbeat of a healthy node that holds nothing, with the changes applied.
func (d *fixture) newHeartbeat(node string, change ...func(*heartbeat.Heartbeat)) heartbeat.Heartbeat {
	st := d.replica.State()
	d.number++
	b := heartbeat.Heartbeat{Heartbeat: lease.Heartbeat{Process: "of " + node, Number: d.number, Bound: d.timing.Lease,
		Applied: st.Index, Voters: st.Voters.Index},
		Version: st.Index, Report: &cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter}}}}
	for _, do := range change {
		do(&b)
	}
	return b
}

// deliver passes a heartbeat to node a's voter and returns its promise, or nil.
func (d *fixture) deliver(node string, b heartbeat.Heartbeat) *lease.Answer {
	a, err := d.leases.HandleHeartbeat(d.t.Context(), node, b)
	if err != nil {
		d.t.Fatal(err)
	}
	return a.Promise
}

// sendHeartbeat delivers a new heartbeat from a node.
func (d *fixture) sendHeartbeat(node string, change ...func(*heartbeat.Heartbeat)) *lease.Answer {
	return d.deliver(node, d.newHeartbeat(node, change...))
}

// assignToB makes b the owner with a lease. It returns the epoch and how long the promise to b lasts.
func (d *fixture) assignToB() (epoch uint64, wait time.Duration) {
	d.t.Helper()
	d.sendHeartbeat("b")
	d.sendHeartbeat("c")
	d.decide(d.t.Context())
	gs := d.group()
	if gs.Owner != "b" || d.sendHeartbeat("b") == nil {
		d.t.Fatalf("owner %q, epoch %d, or it is promised nothing", gs.Owner, gs.Epoch)
	}
	return gs.Epoch, promiseDuration(d.timing.Lease)
}

// decideOwner runs one decision and returns the group's owner.
func (d *fixture) decideOwner() string {
	d.decide(d.t.Context())
	return d.group().Owner
}

// promiseDuration returns how long a voter keeps its promise for a lease of that length.
func promiseDuration(bound time.Duration) time.Duration { return bound + bound/200 }

// The takeover happens exactly when the promise to the unreachable owner expires.
func TestNoTakeoverBeforeLeaseExpiry(t *testing.T) {
	d := newFixture(t, testConfig)
	epoch, wait := d.assignToB()
	d.advance(wait - 1)
	d.sendHeartbeat("c")
	if got := d.decideOwner(); got != "b" || d.group().Epoch != epoch {
		t.Fatalf("taken early: %+v", d.group())
	}
	d.advance(1)
	if got := d.decideOwner(); got != "c" || d.group().Epoch <= epoch {
		t.Fatalf("not taken: %+v", d.group())
	}
}

// A failed proposal may still be committed later, so nothing is decided until a barrier has completed.
func TestNoDecisionWhileProposalOutcomeIsUnknown(t *testing.T) {
	d := newFixture(t, testConfig)
	_, wait := d.assignToB()
	d.advance(wait)
	d.sendHeartbeat("c")
	d.replica.losesProposals = true
	if _, err := d.Propose(t.Context(), cluster.Proposal{Command: cluster.RecordEvent{}}); err == nil {
		t.Fatal("the proposal was to fail")
	}
	d.replica.losesProposals = false
	if got := d.decideOwner(); got != "b" {
		t.Errorf("%s took the group", got)
	}
	d.replica.barrierErr = errors.New("no majority")
	if leads := d.establishLeadership(t.Context()); leads || d.decideOwner() != "b" {
		t.Fatalf("without a barrier it leads: %v, and %s has the group", leads, d.group().Owner)
	}
	d.replica.barrierErr = nil
	if !d.establishLeadership(t.Context()) {
		t.Fatal("it does not lead again")
	}
	if got := d.decideOwner(); got != "c" {
		t.Errorf("the group is with %s", got)
	}
}

func TestDecisionFromAnotherTermIsStale(t *testing.T) {
	d := newFixture(t, testConfig)
	epoch, wait := d.assignToB()
	d.advance(wait)
	d.sendHeartbeat("c")
	d.replica.term++
	if got := d.decideOwner(); got != "b" || d.group().Epoch != epoch {
		t.Errorf("taken by a decision of another term: %+v", d.group())
	}
}

// A node that is removed by force may only be unreachable, so the next owner waits for its lease to expire
// (S1).
func TestForcedRemovalWaitsForLeaseExpiry(t *testing.T) {
	d := newFixture(t, testConfig)
	d.leases.SetReport(cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter}}})
	_, wait := d.assignToB()
	d.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "c", Admin: cluster.AdminPaused}})
	d.commit(cluster.Proposal{Command: cluster.RemoveNode{Node: "b", Force: true}})
	if d.sendHeartbeat("b") != nil {
		t.Error("a removed node is promised something")
	}
	if got := d.decideOwner(); got != "a" {
		t.Fatalf("the group is with %q", got)
	}
	if _, may := d.leases.Expiry("web"); may {
		t.Error("a holds a lease while the removed node does")
	}
	d.advance(wait + d.timing.Heartbeat)
	if _, may := d.leases.Expiry("web"); !may {
		t.Error("a may not act although the removed node is out")
	}
}

// An owner may have reported a failure just before it became unreachable. The leader must evaluate that
// report when the node returns, even if it has not changed.
func TestReturningNodeWakesLeader(t *testing.T) {
	d := newFixture(t, testConfig)
	d.assignToB()
	wasWoken := func() bool {
		select {
		case <-d.wake:
			return true
		default:
			return false
		}
	}
	d.advance(time.Millisecond)
	wasWoken()
	d.sendHeartbeat("b")
	if wasWoken() {
		t.Error("the leader looks although nothing is new")
	}
	d.advance(d.timing.Suspect + time.Millisecond)
	d.sendHeartbeat("b") // the same report
	if !wasWoken() {
		t.Error("the leader does not look at who speaks again")
	}
}

// A node that cannot connect to the leader needs a connection from the leader to send its heartbeats.
func TestLeaderConnectsToUnreachableNode(t *testing.T) {
	d := newFixture(t, testConfig)
	called := make(chan string, 10)
	d.peers.connected = called
	want := func(when string, nodes int) {
		t.Helper()
		d.sendHeartbeat("c")
		d.RunOnce(t.Context())
		d.background.Wait()
		if len(called) != nodes {
			t.Errorf("%s: %d calls, want %d", when, len(called), nodes)
		}
		for len(called) > 0 {
			if node := <-called; node != "b" {
				t.Errorf("%s: %s is called", when, node)
			}
		}
	}
	d.sendHeartbeat("b")
	want("nobody is silent yet", 0)
	d.advance(d.timing.Suspect + 1)
	want("b is silent", 1)
	d.advance(contactInterval - 1)
	want("it was called just now", 0)
	d.advance(1)
	want("it is still silent", 1)
	d.sendHeartbeat("b")
	want("it speaks", 0)
}

// All groups of a dead node are proposed before the first is applied: Raft then writes them together.
func TestTakeoversAreProposedConcurrently(t *testing.T) {
	const groups = 40
	many := "name = \"lab\"\ntiming = \"lan\"\n"
	for i := range groups {
		many += fmt.Sprintf("[[group]]\nname = \"g%02d\"\npreferred_owners = [\"b\"]\n[[group.resource]]\n"+
			"name = \"s\"\ntype = \"process\"\ncommand = [\"/bin/true\"]\n", i)
	}
	d := newFixture(t, many)
	d.sendHeartbeat("b")
	d.sendHeartbeat("c")
	d.decide(t.Context())
	for name, gs := range d.replica.State().Groups {
		if gs.Owner != "b" {
			t.Fatalf("group %s is owned by %q", name, gs.Owner)
		}
	}
	d.sendHeartbeat("b")
	d.advance(promiseDuration(d.timing.Lease))
	d.sendHeartbeat("c")

	d.replica.applyMu.Lock() // This blocks all proposals.
	decided := make(chan struct{})
	go func() {
		defer close(decided)
		d.decide(t.Context())
	}()
	begun := func() int { return int(d.replica.takeovers.Load()) }
	for end := time.Now().Add(testTimeout); begun() < groups && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	if n := begun(); n != groups {
		t.Errorf("%d of %d takeovers were proposed before the first was applied", n, groups)
	}
	d.replica.applyMu.Unlock()
	<-decided
	for name, gs := range d.replica.State().Groups {
		if gs.Owner == "b" || gs.Why.Rule != cluster.RuleNodeLost {
			t.Errorf("group %s: %q, %s", name, gs.Owner, gs.Why.Rule)
		}
	}
}

// lastEvent returns the latest event with the given rule, or the zero Event.
func (d *fixture) lastEvent(rule cluster.Rule) cluster.Event {
	for _, e := range slices.Backward(d.replica.State().Events) {
		if e.Reason.Rule == rule {
			return e
		}
	}
	return cluster.Event{}
}

// nopWaker stands in for the reconcile loop.
type nopWaker struct{}

func (nopWaker) Wake()                  {}
func (nopWaker) LeaseChanged(time.Time) {}

func TestEntriesAreRefusedOnlyBesideANodeThatReportsAnOlderFormat(t *testing.T) {
	f := newFixture(t, testConfig)
	if err := f.CheckFormat(cluster.Format21); err != nil {
		t.Errorf("without reports: %v", err)
	}

	old := heartbeat.Heartbeat{Heartbeat: lease.Heartbeat{Process: "old", Number: 1}, Version: 1, Report: &cluster.Report{Version: "v2.0.0"}}
	f.advance(time.Hour)
	if _, err := f.leases.HandleHeartbeat(t.Context(), "c", old); err != nil {
		t.Fatal(err)
	}
	if err := f.CheckFormat(cluster.Format21); err == nil || !strings.Contains(err.Error(), "c runs version v2.0.0") {
		t.Errorf("beside an older format: %v", err)
	}
}

// In a pair, a member receives no heartbeats until it gets the vote, and it may become the leader directly afterward.
func TestNewLeaderAwaitsHeartbeatsDespiteOldReports(t *testing.T) {
	d := newFixture(t, testConfig)
	d.sendHeartbeat("b")
	d.advance(time.Minute)
	d.sendHeartbeat("c")
	d.replica.term++
	if !d.establishLeadership(t.Context()) {
		t.Fatal("it does not lead")
	}

	if d.hasInitialHeartbeats() {
		t.Error("the status would show b as down before it could send a heartbeat")
	}
	d.sendHeartbeat("b")
	if !d.hasInitialHeartbeats() {
		t.Error("the leader still waits after all heartbeats")
	}
}
