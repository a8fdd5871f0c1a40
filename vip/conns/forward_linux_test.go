//go:build integration

package conns

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
	"hacluster/vip"
	"hacluster/vip/viptest"
)

// drainFixture has two nodes that run the service. The first node owns both VIPs initially.
type drainFixture struct {
	*fixture
	m     [2]*node
	ns    [2]string
	peers [2]map[netip.Addr]vip.Peer
	owner int
}

const (
	servicePort = 8
	bigAnswer   = 4 << 20
	drainTime   = time.Minute
)

func newDrainFixture(t *testing.T) *drainFixture {
	t.Helper()
	w := newFixture(t)
	if err := w.m1.Supported(); err != nil {
		t.Skip("needs a kernel that can duplicate packets:", err)
	}
	d := &drainFixture{fixture: w, m: [2]*node{w.m1, w.m2}, ns: [2]string{w.N1, w.N2}}
	for i, m := range d.m {
		viptest.Must(t, m.SetUp())
		viptest.Must(t, m.Guard(w.Addrs()...))
		d.peers[i] = map[netip.Addr]vip.Peer{}
		for _, s := range w.specs() {
			seen, err := m.Snapshot()
			viptest.Must(t, err)
			p, err := seen.Peer(s)
			viptest.Must(t, err)
			if want := w.MAC(d.ns[i]); p.MAC.String() != want {
				t.Fatalf("peer %s of %s, want hardware address %s", p, s, want)
			}
			back, err := vip.ParsePeer(p.String())
			viptest.Must(t, err)
			if back.String() != p.String() {
				t.Fatalf("%s was read back as %s", p, back)
			}
			d.peers[i][s.Address.Addr()] = p
		}
		d.startService(i)
	}
	for _, s := range w.specs() {
		viptest.Must(t, d.m[0].Add(s, time.Hour))
		viptest.Must(t, d.m[0].OpenUntil([]netip.Addr{s.Address.Addr()}, viptest.FromNow(time.Hour)))
		viptest.Must(t, d.m[0].Announce(s))
	}
	return d
}

// startService starts a server that replies to each line with the node's name: to "name" immediately, to
// "slow" after 1.5 s, and to "big" after a large, paced payload.
func (d *drainFixture) startService(node int) {
	d.T.Helper()
	var ln net.Listener
	d.In(d.ns[node], func() (err error) {
		ln, err = net.Listen("tcp", fmt.Sprintf(":%d", servicePort))
		return err
	})
	d.T.Cleanup(func() { ln.Close() })
	serve := func(c net.Conn) {
		defer c.Close()
		in := bufio.NewScanner(c)
		for in.Scan() {
			switch in.Text() {
			case "slow":
				<-time.After(1500 * time.Millisecond)
			case "big":
				for sent := 0; sent < bigAnswer; sent += 64 << 10 {
					if _, err := c.Write(make([]byte, 64<<10)); err != nil {
						return
					}
					<-time.After(20 * time.Millisecond)
				}
			}
			fmt.Fprintf(c, "node%d\n", node)
		}
	}
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go serve(c)
		}
	}()
}

// dial opens a connection from the client.
func (d *drainFixture) dial(a netip.Addr) (net.Conn, error) { return d.dialTimeout(a, 20*time.Second) }

func (d *drainFixture) dialTimeout(a netip.Addr, bound time.Duration) (net.Conn, error) {
	var c net.Conn
	var err error
	d.In(d.Client, func() error {
		c, err = net.DialTimeout("tcp", netip.AddrPortFrom(a, servicePort).String(), bound)
		return nil
	})
	return c, err
}

// query sends one line and returns the name of the node that replied.
func query(c net.Conn, what string) (string, error) {
	if err := c.SetDeadline(time.Now().Add(15 * time.Second)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintln(c, what); err != nil {
		return "", err
	}
	if what == "big" {
		if _, err := io.CopyN(io.Discard, c, bigAnswer); err != nil {
			return "", err
		}
	}
	line, err := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(line), err
}

// requests collects the results of one kind of request.
type requests struct {
	kind    string
	done    atomic.Int64
	slow    atomic.Int64 // "name" requests that took over 500 ms, which indicates a lost packet
	mu      sync.Mutex
	failed  []string
	workers sync.WaitGroup
}

func (d *drainFixture) runRequest(l *requests, a netip.Addr) {
	began := time.Now()
	c, err := d.dial(a)
	if err == nil {
		_, err = query(c, l.kind)
		c.Close()
	}
	l.done.Add(1)
	if l.kind == "name" && time.Since(began) > 500*time.Millisecond {
		l.slow.Add(1)
	}
	if err != nil {
		l.mu.Lock()
		l.failed = append(l.failed, fmt.Sprintf("%s %s: %v", a, l.kind, err))
		l.mu.Unlock()
	}
}

// startRequests starts requests at a fixed interval until stop is closed.
func (d *drainFixture) startRequests(kind string, every time.Duration, stop chan struct{}) *requests {
	l := &requests{kind: kind}
	l.workers.Go(func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			case <-tick.C:
			}
			l.workers.Go(func() { d.runRequest(l, d.Addrs()[i%2]) })
		}
	})
	return l
}

// startKeepAlive sends requests over n persistent connections until stop is closed.
func (d *drainFixture) startKeepAlive(n int, stop chan struct{}) *requests {
	l := &requests{kind: "keep"}
	for i := range n {
		l.workers.Go(func() {
			c, err := d.dial(d.Addrs()[i%2])
			for err == nil {
				select {
				case <-stop:
					c.Close()
					return
				case <-time.After(10 * time.Millisecond):
				}
				_, err = query(c, "name")
				l.done.Add(1)
			}
			l.mu.Lock()
			l.failed = append(l.failed, err.Error())
			l.mu.Unlock()
		})
	}
	return l
}

func (l *requests) check(t *testing.T) {
	l.workers.Wait()
	t.Logf("%-5s %5d requests, %d failed, %d slow", l.kind, l.done.Load(), len(l.failed), l.slow.Load())
	if len(l.failed) > 0 {
		t.Errorf("%s: %d of %d failed, the first: %s", l.kind, len(l.failed), l.done.Load(), l.failed[0])
	}
	if l.done.Load() == 0 {
		t.Errorf("%s: nothing was asked", l.kind)
	}
}

// switchOver makes the kernel changes that the two agents make in a switchover.
func (d *drainFixture) switchOver() {
	d.T.Helper()
	from, to := d.owner, 1-d.owner
	d.owner = to
	for _, s := range d.specs() {
		a := s.Address.Addr()
		began := time.Now()
		viptest.Must(d.T, d.m[from].DrainTo(a, d.peers[from][a], d.peers[to][a], drainTime))
		given := time.Now()
		viptest.Must(d.T, d.m[to].TakeFrom(a, d.peers[from][a], drainTime))
		taken := time.Now()
		viptest.Must(d.T, d.m[to].Add(s, time.Hour))
		viptest.Must(d.T, d.m[to].OpenUntil([]netip.Addr{a}, viptest.FromNow(time.Hour)))
		viptest.Must(d.T, d.m[to].Announce(s))
		d.T.Logf("%s from node%d: given away in %v, taken in %v, open in %v", a, from, given.Sub(began), taken.Sub(given),
			time.Since(taken))
	}
}

// finishDrain waits until the old owner has no connections left, then ends the drain on both nodes.
func (d *drainFixture) finishDrain() {
	d.T.Helper()
	old := d.m[1-d.owner]
	for _, s := range d.specs() {
		a := s.Address.Addr()
		testutil.EventuallyWithin(d.T, drainTime, "the connections of "+a.String()+" end", func() bool {
			conns, err := old.Connections(a)
			viptest.Must(d.T, err)
			return len(conns) == 0
		})
		viptest.Must(d.T, old.EndDrain(a))
		viptest.Must(d.T, old.Remove(s))
		viptest.Must(d.T, d.m[d.owner].EndDrain(a))
	}
}

func TestDrainKeepsOldConnectionsAndMovesNewOnes(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	a := d.Addrs()
	var old []net.Conn
	for _, a := range a {
		c, err := d.dial(a)
		viptest.Must(t, err)
		old = append(old, c)
	}
	for range 2 { // the second switchover moves back while both nodes have connections
		owner := d.owner
		d.switchOver()
		for i, a := range a {
			if got, err := query(old[i], "name"); err != nil || got != "node0" {
				t.Errorf("%s: an open connection is answered by %q, %v", a, got, err)
			}
			c, err := d.dial(a)
			viptest.Must(t, err)
			defer c.Close()
			if got, err := query(c, "name"); err != nil || got != fmt.Sprintf("node%d", 1-owner) {
				t.Errorf("%s: a new connection after the move from node%d is answered by %q, %v", a, owner, got, err)
			}
			old = append(old, c)
		}
	}
	// The connections that were opened on the second node continue too.
	for i := 2; i < 4; i++ {
		if got, err := query(old[i], "name"); err != nil || got != "node1" {
			t.Errorf("a connection of the second node is answered by %q, %v", got, err)
		}
	}
	for _, c := range old {
		c.Close()
	}
	d.finishDrain()
	for i, m := range d.m {
		if left, err := m.Drains(); err != nil || len(left) != 0 {
			t.Errorf("node%d still forwards %v, %v", i, left, err)
		}
		for _, family := range []string{"ip", "ip6"} {
			if tables := d.NFT(d.ns[i], "list", "tables", family); strings.Contains(tables, drainTableName) {
				t.Errorf("node%d still has the table %q", i, tables)
			}
		}
	}
}

func TestSwitchoverUnderLoadLosesNoRequests(t *testing.T) {
	// Not parallel, because the test is CPU-intensive.
	d := newDrainFixture(t)
	stop := make(chan struct{})
	loads := []*requests{d.startRequests("name", 5*time.Millisecond, stop), d.startRequests("slow", 50*time.Millisecond, stop),
		d.startRequests("big", 250*time.Millisecond, stop), d.startKeepAlive(4, stop)}
	for range 4 {
		select {
		case <-time.After(2 * time.Second): // connections from several switchovers overlap
		case <-t.Context().Done():
		}
		d.switchOver()
	}
	<-time.After(time.Second)
	close(stop)
	for _, l := range loads {
		l.check(t)
	}
	d.finishDrain()
}

func TestDrainingAddressIgnoresARPAndNewConnections(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	var open []net.Conn
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		viptest.Must(t, err)
		defer c.Close()
		open = append(open, c)
	}
	// Drain to a node that never takes the VIPs over.
	for _, s := range d.specs() {
		a := s.Address.Addr()
		viptest.Must(t, d.m[0].DrainTo(a, d.peers[0][a], d.peers[1][a], 6*time.Second))
	}
	for i, a := range d.Addrs() {
		if got, err := query(open[i], "name"); err != nil || got != "node0" {
			t.Errorf("%s: an open connection is answered by %q, %v", a, got, err)
		}
	}
	for _, a := range d.Addrs() {
		if c, err := d.dialTimeout(a, viptest.NoReplyTimeout); err == nil {
			c.Close()
			t.Errorf("%s: a new connection was answered", a)
		}
		entries, err := d.m[0].Entries()
		viptest.Must(t, err)
		for _, e := range entries {
			if e.Alive {
				t.Errorf("the filter is open for %s", e.Address)
			}
		}
		for _, s := range d.specs() {
			if h, found, err := d.m[1].Conflict(t.Context(), s, 100*time.Millisecond); err != nil || found {
				t.Errorf("%s is answered for by %v, %v", s, h, err)
			}
		}
	}
	left, err := d.m[0].Drains()
	viptest.Must(t, err)
	if len(left) != 2 || !left[0].NewOwner.IsValid() || left[0].OldOwner.IsValid() {
		t.Errorf("drains %+v, want both addresses given away", left)
	}
	if n, err := d.m[0].Connections(d.Addrs()[0]); err != nil || len(n) != 1 ||
		n[0].Remote.String() != open[0].LocalAddr().String() {
		t.Errorf("connections %v, %v, want the one from %s", n, err, open[0].LocalAddr())
	}
	// The kernel ends the drain without help from the agent.
	testutil.EventuallyWithin(t, 8*time.Second, "the end of the drain", func() bool {
		left, err := d.m[0].Drains()
		viptest.Must(t, err)
		return len(left) == 0
	})
	for i, a := range d.Addrs() {
		viptest.Must(t, open[i].SetDeadline(time.Now().Add(300*time.Millisecond)))
		fmt.Fprintln(open[i], "name")
		if n, err := open[i].Read(make([]byte, 16)); n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: after the drain an open connection read %d bytes, %v", a, n, err)
		}
	}
}

func TestMuteSurvivesRulesetFlush(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	for _, s := range d.specs() {
		a := s.Address.Addr()
		viptest.Must(t, d.m[0].DrainTo(a, d.peers[0][a], d.peers[1][a], time.Minute))
		viptest.Must(t, d.m[0].Mute(a, MuteDraining, time.Minute))
		d.m[0].Unmute(a, MuteLeaseExpired) // clearing another reason must not unmute
	}
	testutil.Run(t, "ip", "netns", "exec", d.N1, "nft", "flush ruleset")
	for _, muted := range []bool{true, false} {
		for _, s := range d.specs() {
			a, wait := s.Address.Addr(), 5*time.Second
			if muted {
				wait = 200 * time.Millisecond
			} else {
				viptest.Must(t, d.m[0].EndDrain(a))
			}
			if _, found, err := d.m[1].Conflict(t.Context(), s, wait); err != nil || found == muted {
				t.Errorf("%s is answered for: %v, muted: %v; %v", s, found, muted, err)
			}
			c, err := d.dialTimeout(a, wait)
			if err == nil {
				c.Close()
			}
			if (err == nil) == muted {
				t.Errorf("%s: a new connection gets %v, muted: %v", a, err, muted)
			}
		}
	}
	if left := testutil.Run(t, "ip", "netns", "exec", d.N1, "nft", "list tables"); left != "" {
		t.Errorf("left: %s", left)
	}
}

func TestResetClosesDrainingConnections(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	if err := d.m[0].ResetSupported(); err != nil {
		t.Skip("needs CONFIG_INET_DIAG_DESTROY:", err)
	}
	var old []net.Conn
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		viptest.Must(t, err)
		defer c.Close()
		old = append(old, c)
	}
	d.switchOver()
	for i, a := range d.Addrs() {
		if got, err := query(old[i], "name"); err != nil || got != "node0" {
			t.Fatalf("%s: %q, %v", a, got, err)
		}
		if n, err := d.m[0].resetWithin(a, time.Minute); err != nil || n != 1 {
			t.Errorf("%s: reset %d: %v", a, n, err)
		}
		viptest.Must(t, old[i].SetDeadline(time.Now().Add(10*time.Second)))
		if _, err := old[i].Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("%s: after the reset the client reads %v", a, err)
		}
	}
}

func TestSYNIsRelayedWhileBothFiltersAreClosed(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	for _, s := range d.specs() {
		a := s.Address.Addr()
		c, err := d.dial(a) // fills the client's neighbor cache
		viptest.Must(t, err)
		defer c.Close()
		run, err := d.m[0].RelaySYNs(s, d.peers[1][a])
		viptest.Must(t, err)
		last, err := d.dial(a) // captured but accepted here, so it must not be relayed
		viptest.Must(t, err)
		defer last.Close()
		viptest.Must(t, d.m[0].DrainTo(a, d.peers[0][a], d.peers[1][a], drainTime))
		own, err := d.m[0].Connections(a)
		viptest.Must(t, err)
		ctx, end := context.WithCancel(t.Context())
		over := make(chan error, 1)
		go func() { over <- run(ctx, own) }()
		viptest.Must(t, d.m[1].TakeFrom(a, d.peers[0][a], drainTime))
		viptest.Must(t, d.m[1].Add(s, time.Hour))
		opened := make(chan error, 1)
		began := time.Now()
		time.AfterFunc(60*time.Millisecond, func() { opened <- d.m[1].OpenUntil([]netip.Addr{a}, viptest.FromNow(time.Hour)) })
		between, err := d.dial(a) // without an announcement, the SYN goes to the old owner
		took := time.Since(began)
		viptest.Must(t, <-opened)
		viptest.Must(t, err)
		defer between.Close()
		if viptest.HasRetransmitted(t, between) {
			t.Errorf("%s: the client had to repeat its SYN", a)
		}
		if got, err := query(between, "name"); err != nil || got != "node1" {
			t.Errorf("%s: %q, %v", a, got, err)
		}
		if took < 50*time.Millisecond {
			t.Errorf("%s: connected after %v, before the filter opened", a, took)
		}
		t.Logf("%s: opened 60ms after the first packet, connected after %v", a, took)
		viptest.Must(t, d.m[1].Announce(s))
		for name, c := range map[string]net.Conn{"before": c, "last before": last} {
			if got, err := query(c, "name"); err != nil || got != "node0" {
				t.Errorf("%s: the connection %s it: %q, %v", a, name, got, err)
			}
		}
		end()
		viptest.Must(t, <-over)
	}
}

// When a lease expires, the agent and the supervisor delete the same tables. Both must succeed.
func TestConcurrentTakeDown(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	other := w.open(w.N1)
	for range 50 {
		if err := w.m1.SetUp(); err != nil {
			t.Fatal(err)
		}
		if err := w.m1.Ready(); err != nil {
			t.Fatal(err)
		}
		var both sync.WaitGroup
		for _, m := range []*node{w.m1, other} {
			both.Go(func() {
				if err := m.Forwarder.TakeDown(); err != nil {
					t.Error(err)
				}
				if err := m.Filter.TakeDown(); err != nil {
					t.Error(err)
				}
			})
		}
		both.Wait()
	}
}

// A busy server has more connections than fit into one netlink message, and a VIP may move back while they
// are open.
func TestDrainWithManyConnections(t *testing.T) {
	// Not parallel, because the test is CPU-intensive.
	d := newDrainFixture(t)
	d.switchOver()
	const many = 10000
	for _, a := range d.Addrs() {
		l := drainTableFor(a)
		for i, s := range []*nftables.Set{l.forwardedConns, l.localConns} {
			var all []nftables.SetElement
			for n := range uint32(many) {
				key := slices.Concat(d.peers[0][a].Address.AsSlice(), a.AsSlice(), binary.BigEndian.AppendUint32(nil, n))
				all = append(all, nftables.SetElement{Key: key, Timeout: time.Hour})
			}
			for some := range slices.Chunk(all, 1000) {
				viptest.Must(t, d.m[i].rules.Change(func(c *nftables.Conn) error { return c.SetAddElements(s, some) }))
			}
		}
	}
	begun := time.Now()
	for _, a := range d.Addrs() {
		viptest.Must(t, d.m[1].DrainTo(a, d.peers[1][a], d.peers[0][a], drainTime))
		viptest.Must(t, d.m[0].TakeFrom(a, d.peers[1][a], drainTime))
		viptest.Must(t, d.m[0].DrainTo(a, d.peers[0][a], d.peers[1][a], drainTime))
		viptest.Must(t, d.m[1].TakeFrom(a, d.peers[0][a], drainTime))
	}
	for _, m := range d.m {
		for _, a := range []netip.Addr{d.v4.Address.Addr(), d.v6.Address.Addr()} {
			viptest.Must(t, m.EndDrain(a))
		}
		if left, err := m.Drains(); err != nil || len(left) > 0 {
			t.Errorf("left %v, %v", left, err)
		}
	}
	t.Log("took", time.Since(begun))
}

// Open connections are tracked for longer than any drain. Closed ones must expire sooner, or a busy server
// would fill the set.
func TestClosedConnectionExpiresSooner(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	d.switchOver()
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		viptest.Must(t, err)
		left := func() time.Duration {
			noted, err := d.m[1].rules.Elements(drainTableFor(a).localConns)
			viptest.Must(t, err)
			if len(noted) != 1 {
				t.Fatalf("%s: %d connections are noted, want one", a, len(noted))
			}
			return noted[0].Expires
		}
		if got := left(); got <= MaxDrainTime {
			t.Errorf("%s: an open connection is forgotten in %v", a, got)
		}
		c.Close()
		testutil.Eventually(t, "its end is noted", func() bool { return left() <= closedConnTimeout })
	}
}

// The request reaches the old owner through the new one, and the reset must still find the client.
func TestCloseIdleResetsForwardedRequest(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	clients := map[netip.Addr]net.Conn{}
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		viptest.Must(t, err)
		defer c.Close()
		clients[a] = c
	}
	d.switchOver()

	for a, c := range clients {
		marked := map[Conn]bool{}
		testutil.EventuallyWithin(t, drainTime, "the connection is marked", func() bool {
			viptest.Must(t, d.m[0].closeIdleOnce(a, marked))
			return len(marked) == 1
		})
		if node, err := query(c, "a control frame"); node != "node0" {
			t.Errorf("%s: a small packet got %q, %v", a, node, err)
		}
		if node, err := query(c, strings.Repeat("request", 20)); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("%s: a request got %q, %v, want a reset", a, node, err)
		}
	}
}
