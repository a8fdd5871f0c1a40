//go:build integration

package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/testutil"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
	"hacluster/raft/votes"
	"hacluster/resources"
	"hacluster/vip/stack"
)

// ioTimeout bounds waits that normally end immediately.
const ioTimeout = 20 * time.Second

// silentDialer opens connections without keepalive probes, which could cause the reset that a test expects from an agent.
var silentDialer = net.Dialer{Timeout: ioTimeout, KeepAlive: -1}

// Many clusters run in parallel, often with the race detector, so an agent may get no processor time for several
// hundred milliseconds. With the timers of the lan and fast profiles, that would cause elections and make nodes
// ineligible. The tests therefore keep short leases but use slower timers for everything else.
const (
	tolerantTimers = `heartbeat = "100ms", suspect_after = "1s", raft_heartbeat = "500ms"`

	// lanTiming has a lease of 2.5 s, and tolerates short pauses.
	lanTiming = "timing = \"lan\"\ntiming_override = { " + tolerantTimers + " }"
	// fastTiming has a lease of 1.6 s, which both the nftables filter and the address lifetime can enforce.
	fastTiming = "timing = \"fast\"\ntiming_override = { lease = \"1600ms\", " + tolerantTimers + " }"
	// filterTiming has a lease of 1 s, which only the nftables filter can enforce.
	filterTiming = "timing = \"fast\"\nlease_enforcement = \"gate\"\n" +
		"timing_override = { lease = \"1s\", " + tolerantTimers + " }"
)

// pollInterval is long enough that polling the status does not take the processor away from the agents.
const pollInterval = 20 * time.Millisecond

// testCluster runs complete agents in this process. They connect over TLS, each from its own loopback
// address.
type testCluster struct {
	t     *testing.T
	dir   string
	net   int // selects 127.0.net.0/24 and the gossip ports, which keeps parallel tests apart
	nodes map[string]*testNode
	order []string
}

// testNode is one node of a testCluster. Its agent may be running or stopped.
type testNode struct {
	c            *testCluster
	name         string
	cfg          config.Node
	client       *api.Client
	breaker      *breaker
	stack        func(*slog.Logger) (*stack.Stack, error) // nil means the network namespace of this process
	noSupervisor bool
	slept        atomic.Int64 // simulated time in suspend, in nanoseconds

	agent      *Node
	cancel     context.CancelFunc
	done       chan error
	supervisor *localSupervisor
}

// localSupervisor is an in-process stand-in for the supervisor. Package supervisor tests the real one.
type localSupervisor struct {
	log   *slog.Logger
	mu    sync.Mutex
	specs []resources.Spec
	timer *time.Timer
	kills sync.WaitGroup

	unreachable  atomic.Bool  // it confirms no deadline and does nothing when a deadline passes
	armedQueries atomic.Int64 // calls of Armed
}

// supervisorDelay is how long after the deadline localSupervisor acts. The agent should have acted by then,
// and a test can observe if it has not.
const supervisorDelay = 200 * time.Millisecond

func (u *localSupervisor) Alive() {}

func (u *localSupervisor) IsArmed() bool {
	u.armedQueries.Add(1)
	return !u.unreachable.Load()
}

func (u *localSupervisor) TakeActions() []supervisor.Action { return nil }

func (u *localSupervisor) SetKillList(specs []resources.Spec) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.specs = specs
}

func (u *localSupervisor) SetBackupDeadline(until, _ time.Time, _ time.Duration) {
	u.SetDeadline(until)
}

func (u *localSupervisor) SetDeadline(until time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.disarm()
	if until.IsZero() {
		return
	}
	u.kills.Add(1)
	u.timer = time.AfterFunc(max(0, until.Sub(clock.Now()))+supervisorDelay, func() {
		defer u.kills.Done()
		if u.unreachable.Load() {
			return
		}
		u.mu.Lock()
		specs := u.specs
		u.mu.Unlock()
		supervisor.KillAll(specs, 0, u.log)
	})
}

// disarm cancels the current deadline. The caller holds mu.
func (u *localSupervisor) disarm() {
	if u.timer != nil && u.timer.Stop() {
		u.kills.Done()
	}
	u.timer = nil
}

// close kills the exclusive resources and waits for any kill in progress.
func (u *localSupervisor) close() {
	u.mu.Lock()
	u.disarm()
	specs := u.specs
	u.mu.Unlock()
	supervisor.KillAll(specs, 0, u.log)
	u.kills.Wait()
}

var clusters atomic.Int32

func newCluster(t *testing.T) *testCluster {
	t.Helper()
	return &testCluster{t: t, dir: t.TempDir(), net: int(clusters.Add(1)) % 250, nodes: map[string]*testNode{}}
}

// startCluster forms a cluster. The first node creates it and the others join in order. A node whose name
// begins with w is a witness.
func startCluster(t *testing.T, names ...string) *testCluster {
	t.Helper()
	return startClusterWith(t, nil, names...)
}

// startClusterWith is like startCluster, but calls prepare for each node before it starts.
func startClusterWith(t *testing.T, prepare func(*testNode), names ...string) *testCluster {
	t.Helper()
	testutil.RequireIsolatedNetwork(t)
	c := newCluster(t)
	t.Cleanup(c.close)
	for i, name := range names {
		m := c.add(name)
		if prepare != nil {
			prepare(m)
		}
		if i == 0 {
			m.initCluster()
		} else {
			token := c.newToken(m.cfg.Role)
			joined, key, id, err := m.requestJoin(token, name)
			if err != nil {
				t.Fatalf("%s joins: %v", name, err)
			}
			m.saveJoin(joined, key, id)
		}
		m.start()
	}
	voters := len(names) // the same rule as in package votes
	if voters > 2 {
		voters = min((voters-1)|1, votes.MaxVoters)
	}
	c.waitFor("every node is up and the voters are assigned", func() error {
		st, err := c.nodes[names[0]].client.Status(t.Context())
		if err != nil {
			return err
		}
		for _, n := range st.Nodes {
			if n.State != "up" {
				return fmt.Errorf("node %s: %s", n.Name, n.State)
			}
		}
		if st.Quorum.Dynamic && len(names) == 2 {
			voters = 1
		}
		if len(st.Nodes) != len(names) || st.Quorum.Voters != voters {
			return fmt.Errorf("%d nodes, %d voters", len(st.Nodes), st.Quorum.Voters)
		}
		return nil
	})
	return c
}

// add creates the settings of a node, without joining or starting it.
func (c *testCluster) add(name string) *testNode {
	dir := filepath.Join(c.dir, name)
	cfg := config.DefaultNode()
	cfg.Name, cfg.Addresses = name, []string{fmt.Sprintf("127.0.%d.%d", c.net, len(c.order)+1)}
	cfg.GossipPort = 7500 + 10*c.net + len(c.order) // gossip listens on every address
	cfg.DataDir, cfg.Socket = filepath.Join(dir, "data"), filepath.Join(dir, "run", "had.sock")
	if strings.HasPrefix(name, "w") {
		cfg.Role = cluster.RoleWitness
	}
	tls := func(file string) string { return filepath.Join(dir, "tls", file) }
	cfg.TLS = config.TLSFiles{CA: tls("ca.crt"), Cert: tls("node.crt"), Key: tls("node.key"), GossipKey: tls("gossip.key")}
	m := &testNode{c: c, name: name, cfg: cfg, client: api.NewSocketClient(cfg.Socket), breaker: &breaker{}}
	m.supervisor = &localSupervisor{log: m.log()}
	c.nodes[name] = m
	c.order = append(c.order, name)
	return m
}

func (m *testNode) log() *slog.Logger {
	return slog.New(slog.NewTextHandler(testLog{m.c.t}, nil)).With("on", m.name)
}

func (m *testNode) must(err error) {
	m.c.t.Helper()
	if err != nil {
		m.c.t.Fatalf("%s: %v", m.name, err)
	}
}

func (m *testNode) addresses(port int) []string {
	return []string{net.JoinHostPort(m.cfg.Addresses[0], strconv.Itoa(port))}
}

// initCluster does the work of `hactl init`.
func (m *testNode) initCluster() {
	m.c.t.Helper()
	key, csr, err := pki.NewCSR(m.name)
	m.must(err)
	id := identity.Identity{Cluster: "lab", ClusterID: pki.NewID(), Name: m.name, Role: m.cfg.Role}
	id.NodeID, err = pki.CSRKeyID(csr, m.name)
	m.must(err)
	ca, err := pki.NewCA(id.Cluster, id.ClusterID)
	m.must(err)
	caKey, err := ca.KeyPEM()
	m.must(err)
	cert, err := ca.Issue(csr, pki.Identity{Cluster: id.Cluster, ClusterID: id.ClusterID, Name: m.name})
	m.must(err)
	m.saveIdentity(id, ca.CertPEM(), caKey, cert, key, pki.NewGossipKey())
	m.must(identity.SaveBootstrap(m.cfg.DataDir, identity.Bootstrap{Addresses: m.addresses(m.cfg.Port),
		Gossip: m.addresses(m.cfg.GossipPort)}))
}

// requestJoin sends the request of `hactl join` to the first node, under the given name.
func (m *testNode) requestJoin(token, name string) (joined api.JoinResponse, key []byte,
	id identity.Identity, err error) {
	m.c.t.Helper()
	return m.requestJoinVia(m.c.nodes[m.c.order[0]], token, name)
}

func (m *testNode) requestJoinVia(via *testNode, token,
	name string) (joined api.JoinResponse, key []byte, id identity.Identity, err error) {
	m.c.t.Helper()
	asker := name
	if pki.CheckName(name) != nil {
		asker = m.name
	}
	key, csr, err := pki.NewCSR(asker)
	m.must(err)
	parsed, err := pki.ParseToken(token)
	m.must(err)
	id = identity.Identity{Cluster: "lab", Name: name, Role: m.cfg.Role}
	id.NodeID, err = pki.CSRKeyID(csr, asker)
	m.must(err)
	client := api.NewClient("the cluster", func(ctx context.Context) (net.Conn, error) {
		return transport.DialJoin(ctx, via.addresses(via.cfg.Port), parsed.Fingerprint)
	})
	defer client.Close()
	joined, err = client.PostJoin(m.c.t.Context(), api.JoinRequest{Token: token, Name: name, Role: m.cfg.Role, CSR: csr,
		Version: "test", Addresses: m.addresses(m.cfg.Port), Gossip: m.addresses(m.cfg.GossipPort)})
	id.ClusterID = joined.ClusterID
	return joined, key, id, err
}

// saveJoin writes the files that `hactl join` writes.
func (m *testNode) saveJoin(j api.JoinResponse, key []byte, id identity.Identity) {
	m.c.t.Helper()
	m.saveIdentity(id, j.CA, j.CAKey, j.Cert, key, j.Gossip)
	m.must(identity.SavePeers(m.cfg.DataDir, identity.Peers{Index: j.Index, Nodes: j.Nodes}))
}

func (m *testNode) saveIdentity(id identity.Identity, ca, caKey, cert, key, gossip []byte) {
	m.c.t.Helper()
	t := m.cfg.TLS
	m.must(os.MkdirAll(filepath.Dir(t.CA), 0o700))
	m.must(fsutil.WritePrivateFile(t.CA, ca))
	if caKey != nil {
		m.must(fsutil.WritePrivateFile(filepath.Join(filepath.Dir(t.CA), "ca.key"), caKey))
	}
	m.must(fsutil.WritePrivateFile(t.Cert, cert))
	m.must(fsutil.WritePrivateFile(t.Key, key))
	m.must(identity.SaveGossipKey(t.GossipKey, gossip))
	m.must(identity.Save(m.cfg.DataDir, id))
	m.saveInitialTiming()
}

// saveInitialTiming makes the agent use lanTiming until the cluster has a configuration.
func (m *testNode) saveInitialTiming() {
	m.c.t.Helper()
	c, err := config.ParseCluster("cluster.toml",
		[]byte("name = \"lab\"\nlease_enforcement = \"address\"\n"+lanTiming), config.Environment{})
	m.must(err)
	text, err := json.Marshal(c.Timing)
	m.must(err)
	m.must(os.WriteFile(filepath.Join(m.cfg.DataDir, "timing.json"), text, 0o600))
}

// start starts the agent and waits until its API responds.
func (m *testNode) start() {
	m.c.t.Helper()
	o := Options{Config: m.cfg, Version: "test", Log: m.log(), Supervisor: m.supervisor, openStack: m.stack,
		wrapDial: m.breaker.wrap, suspendedTime: func() time.Duration { return time.Duration(m.slept.Load()) }}
	if m.noSupervisor {
		o.Supervisor = nil
	}
	n, err := Open(o)
	for end := time.Now().Add(ioTimeout); errors.Is(err, syscall.EADDRINUSE) && time.Now().Before(end); {
		// A child process of a parallel test holds the previous agent's port between fork and exec. This
		// happens only in tests, where agents share a process.
		time.Sleep(10 * time.Millisecond)
		n, err = Open(o)
	}
	m.must(err)
	ctx, end := context.WithCancel(context.Background())
	m.agent, m.cancel, m.done = n, end, make(chan error, 1)
	go func() { m.done <- n.Run(ctx) }()
	m.c.waitFor(m.name+" answers", func() error {
		_, err := m.client.Version(m.c.t.Context())
		return err
	})
}

// stop stops the agent as for a restart: it hands nothing over, and resources keep running.
func (m *testNode) stop() {
	m.c.t.Helper()
	if m.agent == nil {
		return
	}
	m.cancel()
	if err := <-m.done; err != nil {
		m.c.t.Errorf("%s ended: %v", m.name, err)
	}
	m.agent = nil
}

// close stops the nodes one at a time. That is faster, because a node that still has quorum does not wait for
// shutdownTimeout.
func (c *testCluster) close() {
	for _, name := range c.order {
		m := c.nodes[name]
		m.client.Close()
		m.stop()
		m.supervisor.close()
	}
}

// waitFor waits until ok returns nil, and fails the test after a timeout.
func (c *testCluster) waitFor(what string, ok func() error) {
	c.t.Helper()
	testutil.EventuallySucceeds(c.t, what, func() error {
		err := ok()
		if err != nil {
			time.Sleep(pollInterval)
		}
		return err
	})
}

// running returns the nodes whose agents are running, in the order in which they were added.
func (c *testCluster) running() (out []*testNode) {
	for _, name := range c.order {
		if c.nodes[name].agent != nil {
			out = append(out, c.nodes[name])
		}
	}
	return out
}

// write sends a request and returns the leader's response. Like hactl, it repeats a request that no leader has
// received.
func (c *testCluster) write(w api.Request) (api.Reply, error) {
	c.t.Helper()
	deadline := time.Now().Add(ioTimeout)
	for {
		reply, err := c.writeOnce(w)
		var e *api.Error
		noLeader := errors.As(err, &e) && e.Code == api.CodeNoQuorum && e.Retryable
		if !noLeader || time.Now().After(deadline) {
			return reply, err
		}
		time.Sleep(pollInterval)
	}
}

// writeOnce sends a request to a running member. It prefers a follower, so that forwarding is exercised.
func (c *testCluster) writeOnce(w api.Request) (api.Reply, error) {
	c.t.Helper()
	var via *testNode
	for _, m := range c.running() {
		leader := m.agent.raft.Leader()
		if m.cfg.Role != cluster.RoleWitness && (via == nil || leader != "" && leader != m.name) {
			via = m
		}
	}
	return via.client.Write(c.t.Context(), w)
}

// mustWrite sends a request that must succeed. It retries while there is no leader. An attempt that failed
// for that reason may still have taken effect.
func (c *testCluster) mustWrite(w api.Request) (r api.Reply) {
	c.t.Helper()
	tries := 0
	c.waitFor(w.Info().Endpoint+" is accepted", func() (err error) {
		r, err = c.write(w)
		_, isRemove := w.(api.RemoveNodeRequest)
		tries++
		if tries > 1 && isRemove && err != nil &&
			(strings.Contains(err.Error(), "not a member") || strings.Contains(err.Error(), "does not exist")) {
			return nil
		}
		var e *api.Error
		if err != nil && (!errors.As(err, &e) || e.Code != api.CodeNoQuorum) {
			c.t.Fatalf("%+v: %v", w, err)
		}
		return err
	})
	return r
}

func (c *testCluster) newToken(role cluster.Role) string {
	c.t.Helper()
	return c.mustWrite(api.TokenRequest{Role: role}).Token
}

// state returns the latest state that any node has applied.
func (c *testCluster) state() (st cluster.State) {
	for _, m := range c.running() {
		if s := m.agent.raft.State(); s.Index > st.Index {
			st = s
		}
	}
	return st
}

func (c *testCluster) leader() *testNode {
	c.t.Helper()
	var leader *testNode
	c.waitFor("there is a leader", func() error {
		for _, m := range c.running() {
			if m.agent.raft.IsLeader() {
				leader = m
				return nil
			}
		}
		return errors.New("no leader")
	})
	return leader
}

// serviceStart records one start of the test service.
type serviceStart struct {
	node  string
	epoch uint64
	pid   int
}

// webConfig returns a configuration with the group web and one exclusive service. The service takes a lock,
// so a concurrent second instance is detected. more holds additional keys of the group.
func (c *testCluster) webConfig(more string) string {
	script := fmt.Sprintf(`cd %s; exec 9>>lock; flock -n 9 || { echo "$HAD_NODE" >>double; exit 1; }; `+
		`echo "$HAD_NODE $HAD_EPOCH $$" >>starts; exec sleep 1000`, c.dir)
	return fmt.Sprintf(`name = "lab"
%s

[[group]]
name = "web"
%s
[[group.resource]]
name = "svc"
type = "process"
freeze_timeout = "0s" # a frozen process would keep the lock by which the service detects a second instance
restart_delay = "10ms"
command = ["/bin/sh", "-c", '''%s''']
`, lanTiming, more, script)
}

// starts returns all starts of the service so far. It fails the test if two instances ever overlapped (S2).
func (c *testCluster) starts() (out []serviceStart) {
	c.t.Helper()
	if text, err := os.ReadFile(filepath.Join(c.dir, "double")); err == nil {
		c.t.Fatalf("a second instance was started while one ran, by %s (S2)", strings.TrimSpace(string(text)))
	}
	text, err := os.ReadFile(filepath.Join(c.dir, "starts"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		c.t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var s serviceStart
		if _, err := fmt.Sscan(line, &s.node, &s.epoch, &s.pid); err != nil {
			c.t.Fatalf("line %q of the service: %v", line, err)
		}
		out = append(out, s)
	}
	return out
}

// waitOnline waits until the group web is online on node, with an epoch higher than after. An empty node
// matches any node. It returns the running instance.
func (c *testCluster) waitOnline(node string, after uint64) serviceStart {
	c.t.Helper()
	var last serviceStart
	c.waitFor(fmt.Sprintf("web is online on %q after epoch %d", node, after), func() error {
		starts := c.starts()
		if len(starts) == 0 {
			return errors.New("never started")
		}
		last = starts[len(starts)-1]
		gs := c.state().Groups["web"]
		switch {
		case gs.Phase != cluster.PhaseOwned || gs.Owner != last.node || node != "" && last.node != node ||
			gs.Epoch <= after:
			return fmt.Errorf("owner %q, epoch %d, phase %s, last start %+v", gs.Owner, gs.Epoch, gs.Phase, last)
		case !isAlive(last.pid):
			return fmt.Errorf("process %d is gone", last.pid)
		}
		st, err := c.running()[0].client.Status(c.t.Context())
		if err != nil {
			return err
		}
		if g := webStatus(st); g.State != "online" || g.Owner != last.node {
			return fmt.Errorf("the status says %s on %q (%+v)", g.State, g.Owner, g.Resources)
		}
		return nil
	})
	return last
}

func webStatus(st api.Status) api.GroupStatus {
	for _, g := range st.Groups {
		if g.Name == "web" {
			return g
		}
	}
	return api.GroupStatus{}
}

func nodeStatus(st api.Status, name string) api.NodeStatus {
	for _, n := range st.Nodes {
		if n.Name == name {
			return n
		}
	}
	return api.NodeStatus{}
}

func isAlive(pid int) bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(text), ") Z ")
}

func (c *testCluster) kill(pid int) {
	c.t.Helper()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		c.t.Fatal(err)
	}
}

// wantRefusal checks the code, the message and the hint of an API error.
func wantRefusal(t *testing.T, err error, code api.Code, text, hint string) {
	t.Helper()
	var e *api.Error
	if !errors.As(err, &e) || e.Code != code || !strings.Contains(e.Message, text) || !strings.Contains(e.Hint, hint) {
		b, _ := json.Marshal(e)
		t.Errorf("got %v (%s), want code %s, %q, and to do: %q", err, b, code, text, hint)
	}
}

// loadCA reads the cluster CA from a member's files.
func (m *testNode) loadCA() *pki.CA {
	m.c.t.Helper()
	cert, err := os.ReadFile(m.cfg.TLS.CA)
	m.must(err)
	key, err := os.ReadFile(filepath.Join(filepath.Dir(m.cfg.TLS.CA), "ca.key"))
	m.must(err)
	ca, err := pki.ParseCA(cert, key)
	m.must(err)
	return ca
}

// follower returns a node that is neither the leader nor a, through which the others join.
func (c *testCluster) follower() *testNode {
	leader := c.leader()
	for _, m := range c.running() {
		if m != leader && m.name != "a" {
			return m
		}
	}
	c.t.Fatal("no follower")
	return nil
}

// waitAllVoting waits until every running node is up and has a vote.
func (c *testCluster) waitAllVoting() {
	c.t.Helper()
	c.waitFor("all nodes are up and vote", func() error {
		st, err := c.running()[0].client.Status(c.t.Context())
		if err != nil {
			return err
		}
		for _, m := range c.running() {
			if n := nodeStatus(st, m.name); n.State != "up" || !n.Voter {
				return fmt.Errorf("leader %q, node %s: %s, votes: %v", st.Leader, m.name, n.State, n.Voter)
			}
		}
		return nil
	})
}

func (c *testCluster) waitForNodeState(name, state, flag string) {
	c.t.Helper()
	c.waitFor(fmt.Sprintf("node %s is %s %s", name, state, flag), func() error {
		st, err := c.running()[0].client.Status(c.t.Context())
		if n := nodeStatus(st, name); err != nil || n.State != state || flag != "" && !slices.Contains(n.Flags, flag) ||
			flag == "" && len(n.Flags) > 0 {
			return fmt.Errorf("%v, %s, %q", err, n.State, n.Flags)
		}
		return nil
	})
}

// otherMember returns b for a, and a for b.
func otherMember(name string) string {
	if name == "a" {
		return "b"
	}
	return "a"
}
