//go:build integration

package agent

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
	"hacluster/vip"
	"hacluster/vip/stack"
)

// vipCluster is a cluster of a, b and w with a real VIP. Each member has a network namespace for the VIP, on
// a bridge shared with a client. The agents communicate over this process's loopback interface. The agent of
// a can be moved to a child process.
type vipCluster struct {
	*testCluster
	client string // name of the client's network namespace
	child  *exec.Cmd
}

var testVIP = netip.MustParsePrefix("198.18.0.100/24")

// nodeTTL gives each member a different IP TTL, which identifies the sender of a reply.
var nodeTTL = map[string]int{"a": 101, "b": 102}

// netnsName returns a namespace name that is unique to the top-level test, so that tests can run in parallel.
func netnsName(t *testing.T, name string) string {
	test, _, _ := strings.Cut(t.Name(), "/")
	return fmt.Sprintf("had-node%d-%x-%s", os.Getpid(), crc32.ChecksumIEEE([]byte(test)), name)
}

var sh, inNetns = testutil.Run, testutil.InNamespace

// startVIPCluster creates the namespaces and the cluster, and brings the VIP online on a. keys holds
// top-level keys of the configuration.
func startVIPCluster(t *testing.T, keys string) *vipCluster {
	t.Helper()
	testutil.RequireIsolatedNetwork(t)
	for _, tool := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("needs " + tool)
		}
	}
	g := &vipCluster{client: netnsName(t, "client")}
	sw := netnsName(t, "sw")
	for _, ns := range []string{sw, g.client, netnsName(t, "a"), netnsName(t, "b")} {
		sh(t, "ip", "netns", "add", ns)
		t.Cleanup(func() { sh(t, "ip", "netns", "del", ns) })
		sh(t, "ip", "-n", ns, "link", "set", "lo", "up")
	}
	sh(t, "ip", "-n", sw, "link", "add", "br0", "type", "bridge", "mcast_snooping", "0")
	sh(t, "ip", "-n", sw, "link", "set", "br0", "up")
	for i, ns := range []string{netnsName(t, "a"), netnsName(t, "b"), g.client} {
		port := fmt.Sprintf("p%d", i)
		sh(t, "ip", "-n", sw, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", ns)
		sh(t, "ip", "-n", sw, "link", "set", port, "master", "br0", "up")
		sh(t, "ip", "-n", ns, "addr", "add", fmt.Sprintf("198.18.0.%d/24", i+1), "dev", "eth0")
		sh(t, "ip", "-n", ns, "link", "set", "eth0", "up")
	}
	for node, hops := range nodeTTL {
		sh(t, "ip", "netns", "exec", netnsName(t, node), "sh", "-c",
			fmt.Sprintf("echo %d >/proc/sys/net/ipv4/ip_default_ttl", hops))
	}
	g.testCluster = startAgentsInNamespaces(t)
	t.Cleanup(g.killChild)
	g.apply(keys)
	g.waitForVIP("a")
	return g
}

// startAgentsInNamespaces starts a cluster whose members manage VIPs in their own namespaces.
func startAgentsInNamespaces(t *testing.T) *testCluster {
	c := startClusterWith(t, func(m *testNode) {
		m.noSupervisor = true // so that only the kernel enforces the lease of a frozen agent
		if m.name != "w" {
			m.stack = func(log *slog.Logger) (*stack.Stack, error) { return openStackIn(netnsName(t, m.name), log) }
		}
	}, "a", "b", "w")
	return c
}

// openStackIn opens the network stack of a namespace.
func openStackIn(ns string, log *slog.Logger) (s *stack.Stack, err error) {
	err = inNetns(ns, func() (err error) {
		s, err = stack.Open(log)
		return err
	})
	return s, err
}

// apply configures a group with the VIP that prefers a. keys holds top-level keys of the configuration.
func (g *vipCluster) apply(keys string) {
	g.t.Helper()
	g.mustWrite(api.ApplyRequest{Config: fmt.Sprintf("name = \"lab\"\n"+
		"%s\n\n[[group]]\nname = \"web\"\npreferred_owners = [\"a\", \"b\"]\n\n"+
		"[[group.resource]]\nname = \"ip\"\ntype = \"address\"\naddress = %q\n", keys, testVIP)})
}

// waitForVIP waits until the client gets a reply from node at the VIP.
func (g *vipCluster) waitForVIP(node string) {
	g.t.Helper()
	p := g.ping(pollInterval)
	defer p.close()
	g.waitFor("the client is answered by "+node, func() error {
		if _, n := p.repliesFrom(node); n == 0 {
			gs := g.state().Groups["web"]
			return fmt.Errorf("no answer; owner %q, phase %s, why %s", gs.Owner, gs.Phase, gs.Why.Message.String())
		}
		return nil
	})
}

// nft runs the command-line tool in a node's namespace.
func (g *vipCluster) nft(node string, args ...string) string {
	g.t.Helper()
	return sh(g.t, "ip", append([]string{"netns", "exec", netnsName(g.t, node), "nft"}, args...)...)
}

// hasARPResponder reports whether any machine answers ARP requests for the VIP.
func (g *vipCluster) hasARPResponder() bool {
	g.t.Helper()
	s, err := openStackIn(g.client, discard())
	if err != nil {
		g.t.Fatal(err)
	}
	defer s.Close()
	_, found, err := s.ARP.Conflict(g.t.Context(), vip.Spec{Address: testVIP}, 60*time.Millisecond)
	if err != nil {
		g.t.Fatal(err)
	}
	return found
}

var pingers atomic.Int32

// pinger sends ICMP echo requests to the VIP at a fixed interval, and records which node replies.
type pinger struct {
	id          uint16 // ICMP identifier; a raw socket also receives the replies to other pingers
	fd          int
	stop        chan struct{}
	stopSending chan struct{} // closed to stop sending while still receiving
	workers     sync.WaitGroup

	mu   sync.Mutex
	sent int
	last map[int]time.Time // TTL -> time of the latest reply
	got  map[int]int
	gap  time.Duration // longest time between two replies
	prev time.Time
}

func (g *vipCluster) ping(pace time.Duration) *pinger {
	g.t.Helper()
	p := &pinger{id: uint16(pingers.Add(1)), stop: make(chan struct{}), stopSending: make(chan struct{}),
		last: map[int]time.Time{}, got: map[int]int{}}
	err := inNetns(g.client, func() (err error) {
		p.fd, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
		if err != nil {
			return err
		}
		// A large buffer prevents losses while the receiver waits for the CPU.
		_ = unix.SetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20)
		return unix.SetsockoptTimeval(p.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 20_000})
	})
	if err != nil {
		g.t.Fatal(err)
	}
	p.workers.Go(func() { p.send(pace) })
	p.workers.Go(p.receive)
	return p
}

func (p *pinger) send(pace time.Duration) {
	tick := time.NewTicker(pace)
	defer tick.Stop()
	b := []byte{8, 0, 0, 0, 0, 0, 0, 0}
	binary.BigEndian.PutUint16(b[4:], p.id)
	for seq := uint16(1); ; seq++ {
		select {
		case <-p.stop:
			return
		case <-p.stopSending:
			return
		case <-tick.C:
		}
		binary.BigEndian.PutUint16(b[6:], seq)
		sum := uint32(8)<<8 + uint32(p.id) + uint32(seq)
		binary.BigEndian.PutUint16(b[2:], ^uint16(sum+sum>>16))
		p.count(1) // before the reply can arrive
		if unix.Sendto(p.fd, b, 0, &unix.SockaddrInet4{Addr: testVIP.Addr().As4()}) != nil {
			p.count(-1)
		}
	}
}

func (p *pinger) count(sent int) {
	p.mu.Lock()
	p.sent += sent
	p.mu.Unlock()
}

func (p *pinger) receive() {
	b := make([]byte, 256)
	for {
		n, _, err := unix.Recvfrom(p.fd, b, 0)
		select {
		case <-p.stop:
			return
		default:
		}
		if err != nil || n < 28 || b[20] != 0 || binary.BigEndian.Uint16(b[24:]) != p.id ||
			netip.AddrFrom4([4]byte(b[12:16])) != testVIP.Addr() {
			continue
		}
		now := clock.Now()
		p.mu.Lock()
		if !p.prev.IsZero() {
			p.gap = max(p.gap, now.Sub(p.prev))
		}
		p.prev, p.last[int(b[8])] = now, now
		p.got[int(b[8])]++
		p.mu.Unlock()
	}
}

// repliesFrom returns the time of a node's latest reply, and the number of its replies.
func (p *pinger) repliesFrom(node string) (time.Time, int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[nodeTTL[node]], p.got[nodeTTL[node]]
}

// longestGap returns the longest time without a reply so far.
func (p *pinger) longestGap() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.gap, clock.Now().Sub(p.prev))
}

// wantAllAnsweredBy stops sending and checks that node has answered every request.
func (g *vipCluster) wantAllAnsweredBy(p *pinger, node string) {
	g.t.Helper()
	close(p.stopSending)
	_, before := p.repliesFrom(node)
	since, missing := time.Now(), 0
	g.waitFor("the last answers have come", func() error {
		if _, n := p.repliesFrom(node); n != before {
			before, since = n, time.Now()
		}
		p.mu.Lock()
		missing = p.sent - p.got[nodeTTL[node]]
		p.mu.Unlock()
		if missing > 0 && time.Since(since) < ioTimeout {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	g.t.Logf("%d requests, %d not answered by %s, longest without an answer %v", p.sent, missing, node, p.gap)
	if missing != 0 {
		g.t.Errorf("%d of %d requests were not answered by %s", missing, p.sent, node)
	}
}

func (p *pinger) close() {
	close(p.stop)
	p.workers.Wait()
	unix.Close(p.fd)
}

const childVariable = "HAD_TEST_NODE_PROCESS"

// childConfig configures an agent in a child process.
type childConfig struct {
	Config config.Node
	NetNS  string
}

// TestNodeProcess is not a test. It is the main function of the child process that other tests kill and
// freeze.
func TestNodeProcess(t *testing.T) {
	text := os.Getenv(childVariable)
	if text == "" {
		return
	}
	var o childConfig
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		t.Fatal(err)
	}
	n, err := Open(Options{Config: o.Config, Version: "test",
		Log:       slog.New(slog.NewTextHandler(os.Stderr, nil)).With("on", o.Config.Name),
		openStack: func(log *slog.Logger) (*stack.Stack, error) { return openStackIn(o.NetNS, log) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Log(n.Run(context.Background()))
}

// moveToChildProcess restarts the agent of a in a child process.
func (g *vipCluster) moveToChildProcess() {
	g.t.Helper()
	g.nodes["a"].stop()
	g.startChild()
}

// startChild starts the agent of a in a child process.
func (g *vipCluster) startChild() {
	g.t.Helper()
	m := g.nodes["a"]
	text, err := json.Marshal(childConfig{Config: m.cfg, NetNS: netnsName(g.t, "a")})
	if err != nil {
		g.t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		g.t.Fatal(err)
	}
	g.child = exec.Command(self, "-test.run=^TestNodeProcess$")
	g.child.Env = append(os.Environ(), childVariable+"="+string(text))
	g.child.Stdout, g.child.Stderr = testLog{g.t}, testLog{g.t}
	if err := g.child.Start(); err != nil {
		g.t.Fatal(err)
	}
}

func (g *vipCluster) killChild() {
	if g.child != nil {
		_ = g.child.Process.Kill()
		_ = g.child.Wait()
		g.child = nil
	}
}

// checkFilter returns an error unless the node's filter contains exactly the VIP, open or closed as given.
func (g *vipCluster) checkFilter(node string, open bool) error {
	entries, err := g.nodes[node].agent.stack.Filter.Entries()
	if err != nil {
		return err
	}
	if len(entries) != 1 || entries[0].Address != testVIP.Addr() || entries[0].Alive != open {
		return fmt.Errorf("%s: the filter is %+v, want open %v", node, entries, open)
	}
	return nil
}

// waitForReplies waits until a node has sent n replies in total.
func (g *vipCluster) waitForReplies(p *pinger, node string, n int) {
	g.t.Helper()
	g.waitFor(fmt.Sprintf("%s has answered %d times", node, n), func() error {
		if _, got := p.repliesFrom(node); got < n {
			return fmt.Errorf("%d", got)
		}
		return nil
	})
}

// waitForOtherLeader waits until the leadership has settled on a node other than the owner.
func (g *vipCluster) waitForOtherLeader(owner string) {
	g.t.Helper()
	g.waitFor("a node that owns nothing leads", func() error {
		if l := g.leader(); l.name == owner {
			return errors.New(l.name + " leads")
		}
		return nil
	})
}
