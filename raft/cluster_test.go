package raft

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"hacluster/internal/base/testutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const clusterID = "c0ffee"

// testCluster is a set of Raft servers in one process.
type testCluster struct {
	network *memNetwork // nil if the nodes use TLS

	t      *testing.T
	ca     *pki.CA
	timing lease.Timing
	noHint bool

	bootGuard bool // result of Config.NeedsBootGuard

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

// newCluster returns an empty cluster on an in-memory network, which works inside a synctest bubble.
func newCluster(t *testing.T) *testCluster {
	t.Helper()
	c := newClusterWithTimers(t, lease.Overrides{})
	c.network = &memNetwork{listeners: map[string]*memListener{}}
	return c
}

// newTLSCluster returns an empty cluster whose nodes connect over TLS on the loopback interface. It runs on the real
// clock, so its timers are slow enough that a busy machine causes no election.
func newTLSCluster(t *testing.T) *testCluster {
	t.Helper()
	return newClusterWithTimers(t, lease.Overrides{RaftHeartbeat: time.Second})
}

func newClusterWithTimers(t *testing.T, timers lease.Overrides) *testCluster {
	t.Helper()
	ca, err := pki.NewCA("shop", clusterID)
	if err != nil {
		t.Fatal(err)
	}
	timing, err := lease.Derive(lease.LAN, lease.Address, timers)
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
	n.applied = make(chan struct{})
	cfg := Config{
		Name: n.name, DataDir: n.dir, Fresh: fresh, Incarnation: n.incarnation, Timing: n.c.timing,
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
		SealKeys:       n.seals,
		NeedsBootGuard: func(cluster.State) bool { return n.c.bootGuard },
	}
	if n.c.network != nil {
		n.c.network.attach(&cfg)
	} else {
		n.attachTLS(&cfg)
	}
	r, err := Open(cfg)
	if err != nil {
		n.closeMux()
		return err
	}
	n.raft = r
	n.c.t.Cleanup(n.stop)
	return nil
}

// attachTLS opens a new port for the node and sets the listener and dialer in cfg.
func (n *testNode) attachTLS(cfg *Config) {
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
	n.mux = mux
	cfg.Listener = mux.Listener(transport.ALPNRaft)
	cfg.Dialer = &transport.Dialer{Credentials: n.creds, Resolve: n.c.resolve,
		DeadPeerTimeout: func() time.Duration { return 2 * n.c.timing.RaftHeartbeat }}
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.c.addrs[n.name] = mux.Addrs()[0].String()
}

func (n *testNode) closeMux() {
	if n.mux == nil {
		return
	}
	if err := n.mux.Close(); err != nil {
		n.c.t.Error(n.name, err)
	}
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
	n.closeMux()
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
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: catalog.Quote(text)},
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
	return slices.ContainsFunc(s.Events, func(e cluster.Event) bool { return e.Reason.Message.String() == text })
}

func (c *testCluster) waitForEvent(text string) {
	c.t.Helper()
	for _, n := range c.nodes {
		if n.raft != nil {
			c.waitUntil(n.name+" has "+text, func() bool { return hasEvent(n.raft.State(), text) })
		}
	}
}

func (c *testCluster) follower(leader *testNode) *testNode {
	for _, name := range []string{"n1", "n2", "n3"} {
		if n := c.nodes[name]; n != leader && n != nil && n.raft != nil {
			return n
		}
	}
	return nil
}

func (c *testCluster) waitForKnownLeader(leader *testNode) {
	c.t.Helper()
	for _, n := range c.nodes {
		c.waitUntil(n.name+" knows the leader", func() bool { return n.raft.Leader() == leader.name })
	}
}

func (c *testCluster) stopAll() {
	for _, n := range c.nodes {
		n.stop()
	}
}

// reloadTrailing returns r's configuration with TrailingLogs set to n.
func reloadTrailing(r *Raft, n uint64) hraft.ReloadableConfig {
	c := r.raft.ReloadableConfig()
	c.TrailingLogs = n
	return c
}
