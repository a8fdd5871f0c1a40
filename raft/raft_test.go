package raft

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/pki"
	"hacluster/internal/testutil"
	"hacluster/internal/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const clusterID = "c0ffee"

// testCluster is a set of Raft servers in one process.
type testCluster struct {
	t      *testing.T
	ca     *pki.CA
	timing lease.Timing
	noHint bool

	witness            string       // name of the witness, if any
	rotated            atomic.Bool  // gives n1 a new seal key in addition to the shared one
	witnessCompromised bool         // makes the witness behave like a member
	removed            atomic.Value // name of the node whose certificate is rejected (TLS only)

	maxApplied sync.Map // result of Config.MaxApplied, by node

	mu    sync.Mutex
	addrs map[string]string
	nodes map[string]*testNode
}

type testNode struct {
	c     *testCluster
	name  string
	dir   string
	creds *pki.Credentials
	mux   *transport.Mux
	raft  *Raft

	incarnation   string
	admitted      uint64
	firstNotified atomic.Uint64 // index of the first state passed to OnChange
	mu            sync.Mutex
	applied       chan struct{} // closed at the next change of state
}

func newCluster(t *testing.T) *testCluster {
	t.Helper()
	ca, err := pki.NewCA("shop", clusterID)
	if err != nil {
		t.Fatal(err)
	}
	timing, err := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	return &testCluster{t: t, ca: ca, timing: timing, addrs: map[string]string{}, nodes: map[string]*testNode{}}
}

func (c *testCluster) creds(certName string) *pki.Credentials {
	c.t.Helper()
	key, csr, err := pki.NewCSR(certName)
	if err != nil {
		c.t.Fatal(err)
	}
	cert, err := c.ca.Issue(csr, pki.Identity{Cluster: "shop", ClusterID: clusterID, Name: certName})
	if err != nil {
		c.t.Fatal(err)
	}
	creds, err := pki.NewCredentials(c.ca.CertPEM(), cert, key)
	if err != nil {
		c.t.Fatal(err)
	}
	return creds
}

func (c *testCluster) resolve(name string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.addrs[name]; a != "" {
		return []string{a}
	}
	return nil
}

func (c *testCluster) add(name string) *testNode {
	n := &testNode{c: c, name: name, dir: c.t.TempDir(), creds: c.creds(name)}
	c.nodes[name] = n
	return n
}

// start opens the node's server. fresh sets Config.Fresh.
func (n *testNode) start(fresh bool) error {
	n.c.t.Helper()
	mux, err := transport.Listen([]string{"127.0.0.1:0"}, transport.Config{Credentials: n.creds,
		Allow: func(id pki.Identity) error {
			if n.c.removed.Load() == id.Name {
				return errors.New("removed")
			}
			return nil
		}})
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.applied = make(chan struct{})
	r, err := Open(Config{
		Name: n.name, DataDir: n.dir, Fresh: fresh, Incarnation: n.incarnation, Timing: n.c.timing,
		Listener: mux.Listener(transport.ALPNRaft),
		Dialer: &transport.Dialer{Credentials: n.creds, Resolve: n.c.resolve,
			DeadPeerTimeout: func() time.Duration { return 2 * n.c.timing.RaftHeartbeat }},
		Log:           slog.New(slog.NewTextHandler(testWriter{n.c.t, n.name}, nil)),
		OnChange:      n.changed,
		AdmittedIndex: n.admitted,
		disableHints:  n.c.noHint,
		IsWitness:     func(name string) bool { return name == n.c.witness && !(n.c.witnessCompromised && n.name == name) },
		MaxApplied: func(name string) uint64 {
			index, _ := n.c.maxApplied.Load(name)
			knew, _ := index.(uint64)
			return knew
		},
		SealKeys: n.seals,
	})
	if err != nil {
		mux.Close()
		return err
	}
	n.mux, n.raft = mux, r
	n.c.mu.Lock()
	n.c.addrs[n.name] = mux.Addrs()[0].String()
	n.c.mu.Unlock()
	n.c.t.Cleanup(n.stop)
	return nil
}

func (n *testNode) seals() [][]byte {
	if n.name == n.c.witness {
		return nil
	}
	keys := [][]byte{[]byte("what members know")}
	if n.name == "n1" && n.c.rotated.Load() {
		keys = slices.Insert(keys, 0, []byte("what they know now"))
	}
	return keys
}

func (n *testNode) changed(s cluster.State) {
	n.firstNotified.CompareAndSwap(0, s.Index)
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.applied)
	n.applied = make(chan struct{})
}

// waitIndex returns when the node has applied an entry.
func (n *testNode) waitIndex(ctx context.Context, index uint64) error {
	for {
		n.mu.Lock()
		ch := n.applied
		n.mu.Unlock()
		if n.raft.State().Index >= index {
			return nil
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (n *testNode) stop() {
	if n.raft == nil {
		return
	}
	if err := n.raft.Close(); err != nil {
		n.c.t.Error(n.name, err)
	}
	if err := n.mux.Close(); err != nil {
		n.c.t.Error(n.name, err)
	}
	n.raft = nil
}

type testWriter struct {
	t    *testing.T
	name string
}

func (w testWriter) Write(b []byte) (int, error) {
	w.t.Logf("%s: %s", w.name, b)
	return len(b), nil
}

// newThreeVoters starts an in-memory cluster of three voters and also returns its leader.
func newThreeVoters(t *testing.T) (*testCluster, *testNode) {
	t.Helper()
	c := newCluster(t)
	return c, c.startThreeVoters()
}

func (c *testCluster) startThreeVoters() *testNode {
	c.t.Helper()
	n1 := c.add("n1")
	if err := Bootstrap(n1.dir, "n1"); err != nil {
		c.t.Fatal(err)
	}
	c.must(n1.start(true))
	for _, name := range []string{"n2", "n3"} {
		c.must(c.add(name).start(true))
		c.waitUntil(name+" votes", func() bool { // The leader steps down if a new voter responds slowly.
			err := c.leader().raft.AddVoter(c.t.Context(), name)
			if err != nil {
				c.t.Log(err)
			}
			return err == nil
		})
	}
	return c.leader()
}

// remove removes a node, and retries if the leader changes.
func (c *testCluster) remove(name string) {
	c.t.Helper()
	c.waitUntil("removing "+name, func() bool { return c.leader().raft.Remove(c.t.Context(), name) == nil })
}

func (c *testCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// leader waits until a node is the leader and has passed a barrier.
func (c *testCluster) leader() *testNode {
	c.t.Helper()
	var found *testNode
	c.waitUntil("a leader", func() bool {
		for _, n := range c.nodes {
			if n.raft != nil && n.raft.IsLeader() && n.raft.Barrier(c.t.Context()) == nil {
				found = n
				return true
			}
		}
		return false
	})
	return found
}

func (c *testCluster) waitUntil(what string, ok func() bool) {
	c.t.Helper()
	testutil.Eventually(c.t, what, ok)
}

func eventProposal(text string) cluster.Proposal {
	return cluster.Proposal{
		Command: cluster.RecordEvent{},
		At:      time.Unix(1, 0).UTC(),
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Text: text},
	}
}

func (n *testNode) propose(text string) {
	n.c.t.Helper()
	n.c.waitUntil("proposing "+text, func() bool {
		l := n
		if !l.raft.IsLeader() {
			l = n.c.leader()
		}
		_, err := l.raft.Propose(n.c.t.Context(), eventProposal(text))
		if err != nil {
			n.c.t.Log(err)
		}
		return err == nil
	})
}

func hasEvent(s cluster.State, text string) bool {
	return slices.ContainsFunc(s.Events, func(e cluster.Event) bool { return e.Reason.Text == text })
}

func (c *testCluster) waitForEvent(text string) {
	c.t.Helper()
	for _, n := range c.nodes {
		if n.raft != nil {
			c.waitUntil(n.name+" has "+text, func() bool { return hasEvent(n.raft.State(), text) })
		}
	}
}

// S1: in earlier states, a node with this name may have been the only voter and an owner.
func TestJoiningNodeHidesStateBeforeAdmission(t *testing.T) {
	c, leader := newThreeVoters(t)
	leader.propose("past")
	n := c.add("n4")
	n.admitted = leader.raft.State().Index + 10
	c.must(n.start(true))
	c.waitUntil("n4 is added", func() bool { return c.leader().raft.AddVoter(t.Context(), n.name) == nil })
	c.waitUntil("n4 has the past", func() bool { return hasEvent(n.raft.fsm.current(), "past") })
	if index := max(n.raft.State().Index, n.firstNotified.Load()); index > 0 && index < n.admitted {
		t.Errorf("it shows entry %d, and is admitted at %d", index, n.admitted)
	}
	for range 10 {
		c.leader().propose("present")
	}
	c.waitForEvent("past")
}

func TestThreeNodesAgree(t *testing.T) {
	c, leader := newThreeVoters(t)
	leader.propose("one")
	c.waitForEvent("one")
	if s := leader.raft.State(); s.Index == 0 || s.Index != s.Events[0].Seq && s.Index < s.Events[0].Seq {
		t.Errorf("index %d of the state", s.Index)
	}
	for _, n := range c.nodes {
		c.waitUntil(n.name+" knows the leader", func() bool { return n.raft.Leader() == leader.name })
		if n == leader {
			continue
		}
		if d := time.Since(n.raft.raft.LastContact()); d > 5*time.Second {
			t.Errorf("%s: last contact %v ago", n.name, d)
		}
		_, err := n.raft.Propose(t.Context(), eventProposal("no"))
		var nl NotLeaderError
		if !errors.As(err, &nl) || nl.Leader != leader.name {
			t.Errorf("%s: proposing at a follower: %v", n.name, err)
		}
	}
	servers, err := leader.raft.Servers()
	want := []Server{{Name: "n1", Voter: true}, {Name: "n2", Voter: true}, {Name: "n3", Voter: true}}
	if err != nil || !slices.Equal(servers, want) {
		t.Errorf("servers %v, %v", servers, err)
	}
}

func TestLeaderDiesAndReturns(t *testing.T) {
	c, old := newThreeVoters(t)
	old.propose("before")
	c.waitForEvent("before")
	woken := c.follower(old).raft.LeadershipChanged()
	term := old.raft.Term()
	old.stop()
	leader := c.leader()
	select {
	case <-woken:
	default:
		t.Error("nobody was woken by the change of leader")
	}
	if leader.raft.Term() <= term {
		t.Errorf("term %d after %d", leader.raft.Term(), term)
	}
	leader.propose("without the old leader")
	c.must(old.start(false)) // The node gets a new port, so peers must resolve its name again.
	c.waitForEvent("without the old leader")
	c.waitForEvent("before")
}

func (c *testCluster) follower(leader *testNode) *testNode {
	for _, name := range []string{"n1", "n2", "n3"} {
		if n := c.nodes[name]; n != leader && n != nil && n.raft != nil {
			return n
		}
	}
	return nil
}

func TestTransferLeadership(t *testing.T) {
	c, old := newThreeVoters(t)
	to := c.follower(old)
	old.propose("one")
	c.must(old.raft.TransferLeadership(t.Context(), to.name))
	c.waitUntil("leadership moves", func() bool { return to.raft.IsLeader() })
	to.propose("two")
	c.waitForEvent("two")
	if err := old.raft.TransferLeadership(t.Context(), to.name); !errors.As(err, new(NotLeaderError)) {
		t.Errorf("a follower handing over: %v", err)
	}
}

func TestJoinWithoutVoteThenPromote(t *testing.T) {
	c, leader := newThreeVoters(t)
	n4 := c.add("n4")
	c.must(n4.start(true))
	c.must(leader.raft.AddNonvoter(t.Context(), "n4"))
	leader.propose("seen by the new node")
	c.waitForEvent("seen by the new node")
	role := func() (voter, member bool) {
		s, err := leader.raft.Servers()
		c.must(err)
		for _, x := range s {
			if x.Name == "n4" {
				return x.Voter, true
			}
		}
		return false, false
	}
	if v, m := role(); v || !m {
		t.Errorf("voter %v, member %v", v, m)
	}
	c.must(leader.raft.AddVoter(t.Context(), "n4"))
	if v, m := role(); !v || !m {
		t.Errorf("voter %v, member %v", v, m)
	}
	c.remove("n4")
	if _, m := role(); m {
		t.Error("still a member")
	}
}

func TestStateSurvivesRestart(t *testing.T) { // S4
	c, leader := newThreeVoters(t)
	for i := range 20 {
		leader.propose(fmt.Sprint("event ", i))
	}
	c.waitForEvent("event 19")
	want := leader.raft.State()
	for _, n := range c.nodes {
		n.stop()
	}
	for _, n := range c.nodes {
		c.must(n.start(false))
	}
	c.leader()
	c.waitForEvent("event 19")
	for _, n := range c.nodes {
		got := n.raft.State()
		if got.Seq != want.Seq || len(got.Events) != len(want.Events) {
			t.Errorf("%s came back with %d events up to %d, had %d up to %d", n.name, len(got.Events), got.Seq,
				len(want.Events), want.Seq)
		}
	}
}

// A disk that was restored from a backup lacks entries that the node had acknowledged.
func TestLeaderDetectsRestoredDisk(t *testing.T) {
	c, leader := newThreeVoters(t)
	n := c.follower(leader)
	leader.propose("before the backup")
	c.waitForEvent("before the backup")
	n.stop()
	backup := t.TempDir()
	c.must(os.CopyFS(backup, os.DirFS(n.dir)))
	c.must(n.start(false))
	leader.propose("after the backup")
	c.waitForEvent("after the backup")
	c.maxApplied.Store(n.name, n.raft.State().Index)
	n.stop()
	c.must(n.start(false))
	leader.propose("an ordinary restart")
	c.waitForEvent("an ordinary restart")
	older := func() bool {
		servers, err := leader.raft.Servers()
		return err == nil && slices.Contains(servers, Server{Name: n.name, Voter: true, RolledBack: true})
	}
	if older() {
		t.Error("an ordinary restart is taken for a restored disk")
	}
	n.stop()
	n.dir = backup
	c.must(n.start(false))
	c.waitUntil("the leader notices", older)
	c.waitForEvent("an ordinary restart")
	c.must(leader.raft.Demote(t.Context(), n.name))
	c.must(leader.raft.AddVoter(t.Context(), n.name))
	if older() {
		t.Error("it has its vote back, and still counts as older")
	}
}

func TestSnapshotIsTakenAndSent(t *testing.T) {
	c, leader := newThreeVoters(t)
	late := c.add("n4")
	leader.propose("in the snapshot")
	for _, n := range c.nodes {
		if n.raft == nil {
			continue
		}
		c.must(n.raft.raft.ReloadConfig(reloadTrailing(n.raft, 1)))
		c.waitUntil("a snapshot", func() bool { return n.raft.raft.Snapshot().Error() == nil })
	}
	for i := range 10 {
		leader.propose(fmt.Sprint("after ", i))
	}
	c.waitUntil("a second snapshot", func() bool { return leader.raft.raft.Snapshot().Error() == nil })
	if first, _ := leader.raft.store.FirstIndex(); first < 3 {
		t.Fatalf("the log still begins at %d", first)
	}
	c.must(late.start(true))
	c.must(leader.raft.AddNonvoter(t.Context(), "n4"))
	leader.propose("behind the snapshot")
	c.waitForEvent("in the snapshot")
	c.waitForEvent("behind the snapshot")
	leader.stop()
	late.stop()
	c.must(leader.start(false))
	c.must(late.start(false))
	c.waitForEvent("in the snapshot")
}

// The library stores a received snapshot and then deletes the old log. The node may crash between these
// steps.
func TestCrashDuringSnapshotInstall(t *testing.T) {
	c, leader := newThreeVoters(t)
	n := c.follower(leader)
	leader.propose("before")
	c.waitForEvent("before")
	n.stop()
	c.must(leader.raft.raft.ReloadConfig(reloadTrailing(leader.raft, 1)))
	for i := range 3 {
		leader.propose(fmt.Sprint("while it is away ", i))
	}
	c.waitUntil("a snapshot", func() bool { return leader.raft.raft.Snapshot().Error() == nil })
	c.must(os.RemoveAll(filepath.Join(n.dir, "snapshots")))
	c.must(os.CopyFS(filepath.Join(n.dir, "snapshots"), os.DirFS(filepath.Join(leader.dir, "snapshots"))))
	c.must(os.Mkdir(filepath.Join(n.dir, "snapshots", "1-2-3"), 0o700)) // half deleted
	c.must(os.MkdirAll(filepath.Join(n.dir, "snapshots", "1-2-4.tmp", "meta.json"), 0o700))
	end := leader.raft.Position()
	c.stopAll() // This forces a new leader, which checks the end of each log.
	c.must(n.start(false))
	if got := n.raft.Position(); got != end {
		t.Errorf("its log ends at %+v, the snapshot at %+v", got, end)
	}
	if left, _ := filepath.Glob(filepath.Join(n.dir, "snapshots", "1-2-*")); len(left) > 0 {
		t.Errorf("half a snapshot stays for ever: %s", left)
	}
	for _, other := range c.nodes {
		if other != n {
			c.must(other.start(false))
		}
	}
	c.leader().propose("after")
	c.waitForEvent("after")
}

func TestWrongIdentityIsRefused(t *testing.T) {
	c, leader := newThreeVoters(t)
	n3 := c.nodes["n3"]
	if n3 == leader {
		n3 = c.nodes["n2"]
	}
	n3.stop()
	n3.creds = c.creds("n9") // Another identity now responds at n3's address.
	c.must(n3.start(false))
	leader.propose("only for members")
	for _, n := range c.nodes {
		if n != n3 {
			c.waitUntil(n.name, func() bool { return hasEvent(n.raft.State(), "only for members") })
		}
	}
	// The leader has been dialing the impostor all along.
	contact := n3.raft.raft.LastContact()
	if hasEvent(n3.raft.State(), "only for members") || !contact.IsZero() {
		t.Errorf("the impostor was given the log; last contact %v", contact)
	}
}

func TestProposalFromAnotherTermIsStale(t *testing.T) {
	_, leader := newThreeVoters(t)
	cmd := eventProposal("old decision")
	cmd.Term = leader.raft.Term() + 7
	res, err := leader.raft.Propose(t.Context(), cmd)
	if err != nil || !res.Stale || hasEvent(leader.raft.State(), "old decision") {
		t.Errorf("%+v, %v", res, err)
	}
	cmd.Term = leader.raft.Term()
	if res, err := leader.raft.Propose(t.Context(), cmd); err != nil || !res.Applied {
		t.Errorf("%+v, %v", res, err)
	}
}

func TestIsolatedLeaderStepsDown(t *testing.T) {
	c, leader := newThreeVoters(t)
	for _, n := range c.nodes {
		if n != leader {
			n.stop()
		}
	}
	c.waitUntil("it steps down", func() bool { return !leader.raft.IsLeader() })
	if err := leader.raft.Barrier(t.Context()); !errors.As(err, new(NotLeaderError)) {
		t.Errorf("barrier without a quorum: %v", err)
	}
}

func TestCallsReturnAfterClose(t *testing.T) {
	c := newCluster(t)
	n := c.add("n1")
	c.must(Bootstrap(n.dir, "n1"))
	if err := Bootstrap(n.dir, "n1"); !errors.Is(err, ErrExists) {
		t.Errorf("second bootstrap: %v", err)
	}
	c.must(n.start(true))
	r := c.leader().raft
	n.stop()
	if _, err := r.Propose(t.Context(), eventProposal("x")); !errors.Is(err, ErrClosed) {
		t.Errorf("got %v", err)
	}
	<-r.Done()
	if !errors.Is(r.Err(), ErrClosed) {
		t.Errorf("got %v", r.Err())
	}
	var asked sync.WaitGroup
	answered := false
	asked.Go(func() {
		r.Position()
		answered = true
	})
	if asked.Wait(); !answered {
		t.Error("the goroutine that asks for the end of the log ends")
	}
}
