//go:build integration

package hold

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/vip/conns"
	"hacluster/vip/filter"
	"hacluster/vip/internal/nl"
	"hacluster/vip/viptest"
)

const webPort, otherPort = 8080, 2222

var (
	arriving = Goal{IsArriving: true, IsDue: true, Held: []uint16{webPort}}
	inPlace  = Goal{IsDue: true, Held: []uint16{webPort}}
	released = Goal{IsDue: true, Open: []uint16{webPort}}
)

// fixture is a node with one VIP and a Keeper, and a client.
type fixture struct {
	*viptest.Network
	*Keeper
	vip, client netip.Addr
	ns          nl.Namespace
	socket      string
	stopAgent   func()
}

// forEachFamily runs a test for IPv4 and for IPv6.
func forEachFamily(t *testing.T, test func(*testing.T, *fixture)) {
	t.Parallel()
	for name, vip := range map[string]netip.Addr{"IPv4": viptest.V4.Addr(), "IPv6": viptest.V6.Addr()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newFixture(t, vip))
		})
	}
}

func newFixture(t *testing.T, vip netip.Addr) *fixture {
	f := &fixture{Network: viptest.New(t), vip: vip, client: netip.MustParseAddr("198.18.0.3"), socket: filepath.Join(t.TempDir(), "s")}
	viptest.Must(t, Supported())
	if vip.Is4() {
		f.IP(f.N1, "addr", "add", vip.String()+"/32", "dev", "eth0")
	} else {
		f.IP(f.N1, "addr", "add", vip.String()+"/128", "dev", "eth0", "nodad", "preferred_lft", "0")
		f.client = netip.MustParseAddr("fd00:18::3")
	}
	f.In(f.N1, func() (err error) {
		f.ns, err = nl.CurrentNamespace()
		return errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/conf/all/rp_filter", []byte("1"), 0))
	})
	f.startAgent()
	t.Cleanup(func() {
		f.stopAgent()
		for _, pid := range f.findHolders() {
			unix.Kill(pid, unix.SIGKILL)
		}
		f.ns.Close()
	})
	return f
}

func (f *fixture) startAgent() {
	f.Keeper = NewKeeper(f.ns, Config{Socket: f.socket, Log: slog.New(slog.NewTextHandler(f.T.Output(), nil)), OnChange: func() {}})
	f.Adopt()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx) })
	f.stopAgent = func() {
		cancel()
		running.Wait()
	}
}

// findHolders returns the holders in the namespace of the node.
func (f *fixture) findHolders() (pids []int) {
	for field := range strings.FieldsSeq(testutil.Run(f.T, "ip", "netns", "pids", f.N1)) {
		var pid int
		fmt.Sscan(field, &pid)
		if args := proc.CommandLine(pid); len(args) > 0 && args[0] == holderName {
			pids = append(pids, pid)
		}
	}
	return pids
}

// reach sets the goal and waits until the kernel has it.
func (f *fixture) reach(goal Goal) {
	f.T.Helper()
	f.SetGoals(map[netip.Addr]Goal{f.vip: goal})
	testutil.Eventually(f.T, "the goal is reached", func() bool {
		state := f.State(f.vip)
		return !state.IsPending && state.IsArriving == goal.IsArriving
	})
}

func (f *fixture) expectCounts(want Counts) {
	f.T.Helper()
	testutil.EventuallySucceeds(f.T, "the counts are right", func() error {
		if got := f.State(f.vip).Counts; got != want {
			return fmt.Errorf("%+v, want %+v", got, want)
		}
		return nil
	})
}

// service answers each connection with the client's address, and then echoes.
type service struct {
	mu      sync.Mutex
	clients []netip.Addr
}

func (s *service) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.clients)
}

func (f *fixture) serve(port uint16) *service {
	f.T.Helper()
	var l net.Listener
	f.In(f.N1, func() (err error) {
		l, err = net.Listen("tcp", fmt.Sprintf(":%d", port))
		return err
	})
	f.T.Cleanup(func() { l.Close() })
	s := &service{}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			client := nl.Canonical(c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr())
			s.mu.Lock()
			s.clients = append(s.clients, client)
			s.mu.Unlock()
			go func() {
				defer c.Close()
				fmt.Fprint(c, client, " ")
				io.CopyBuffer(struct{ io.Writer }{c}, struct{ io.Reader }{c}, make([]byte, 1024))
			}()
		}
	}()
	return s
}

func (f *fixture) dial(ns string, port uint16, timeout time.Duration) (c net.Conn, err error) {
	f.In(ns, func() error {
		c, err = net.DialTimeout("tcp", netip.AddrPortFrom(f.vip, port).String(), timeout)
		return nil
	})
	if err == nil {
		f.T.Cleanup(func() { c.Close() })
	}
	return c, err
}

// send connects the client and sends a request.
func (f *fixture) send(port uint16) net.Conn {
	f.T.Helper()
	c, err := f.dial(f.Client, port, viptest.ReplyTimeout)
	viptest.Must(f.T, err)
	viptest.Must(f.T, c.SetDeadline(time.Now().Add(2*time.Minute)))
	_, err = c.Write([]byte("request"))
	viptest.Must(f.T, err)
	return c
}

func (f *fixture) expectResponse(c net.Conn) {
	f.T.Helper()
	if !viptest.Receives(c, f.client.String()+" request") {
		f.T.Fatal("the service has not answered, or has not seen the client's address")
	}
}

func (f *fixture) expectReset(c net.Conn) {
	f.T.Helper()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		f.T.Fatalf("reading: %v, want a reset", err)
	}
}

func (f *fixture) expectSilence(port uint16) {
	f.T.Helper()
	_, err := f.dial(f.Client, port, viptest.NoReplyTimeout)
	if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() {
		f.T.Fatalf("connecting to port %d: %v, want no reply", port, err)
	}
}

func (f *fixture) expectNothingLeft() {
	f.T.Helper()
	testutil.Eventually(f.T, "the table and the holder are gone", func() bool {
		return !strings.Contains(f.NFT(f.N1, "list", "tables"), table.Name) && len(f.findHolders()) == 0
	})
}

// familyWord returns the word of nft(8) for the family of the VIP.
func (f *fixture) familyWord() string {
	if f.vip.Is4() {
		return "ip"
	}
	return "ip6"
}

func TestHeldClientArrivesAfterTheReleaseWithItsOwnAddress(t *testing.T) {
	forEachFamily(t, func(t *testing.T, f *fixture) {
		f.serve(otherPort)
		f.reach(arriving)
		patient, impatient := f.send(webPort), f.send(webPort)
		web := f.serve(webPort) // It can bind although connections to its port exist.
		late := f.send(webPort)
		f.expectCounts(Counts{Waiting: 3})
		f.expectSilence(otherPort)
		if ids := proc.UserIDs(f.findHolders()[0]); ids[0] != nobody || ids[1] != nobody {
			t.Errorf("the holder runs as %v", ids)
		}

		// An administrator can save the ruleset meanwhile.
		saved := filepath.Join(t.TempDir(), "rules")
		viptest.Must(t, os.WriteFile(saved, []byte(f.NFT(f.N1, "list", "ruleset")), 0o600))
		f.NFT(f.N2, "-f", saved)

		probe, err := f.dial(f.N1, webPort, viptest.ReplyTimeout)
		viptest.Must(t, err)
		if _, err := probe.Read(make([]byte, 1)); err != nil || web.count() != 1 {
			t.Fatalf("the service has had %d connections, want only that of the node itself: %v", web.count(), err)
		}

		impatient.Close()
		f.reach(released)
		f.expectResponse(patient)
		f.expectResponse(late)
		f.expectResponse(f.send(webPort))
		f.expectResponse(f.send(otherPort))
		f.expectCounts(Counts{Served: 2, GaveUp: 1})
		if web.count() != 4 {
			t.Errorf("the service has had %d connections, want 4", web.count())
		}

		// An upload passes unchanged, and so does the end of each direction.
		upload := strings.Repeat("0123456789", 200_000)
		go func() {
			io.WriteString(patient, upload)
			patient.(*net.TCPConn).CloseWrite()
		}()
		if echo, err := io.ReadAll(patient); err != nil || string(echo) != upload {
			t.Errorf("%d of %d bytes have returned: %v", len(echo), len(upload), err)
		}
		late.Close()
		f.expectNothingLeft()
	})
}

func TestFailedStartResetsClientsAndExecutesNothing(t *testing.T) {
	forEachFamily(t, func(t *testing.T, f *fixture) {
		web := f.serve(webPort)
		f.reach(arriving)
		c := f.send(webPort)
		f.expectCounts(Counts{Waiting: 1})

		f.reach(Goal{IsArriving: true, IsDue: true})
		f.expectReset(c)
		f.expectCounts(Counts{Reset: 1})
		f.expectSilence(webPort)
		f.reach(Goal{})
		f.expectNothingLeft()
		if web.count() > 0 {
			t.Error("a request has reached the service")
		}
	})
}

func TestFirewallAndPortForwardingApplyToHeldClients(t *testing.T) {
	forEachFamily(t, func(t *testing.T, f *fixture) {
		f.NFT(f.N1, fmt.Sprintf(`table inet firewall {
			chain pre { type nat hook prerouting priority dstnat; tcp dport 443 dnat %[1]s to %[2]s; tcp dport 444 redirect to :%[5]d; }
			chain post { type nat hook postrouting priority srcnat; masquerade; }
			chain in { type filter hook input priority 0; policy drop;
				ct state established,related accept; iif lo accept; ct state invalid drop; meta l4proto ipv6-icmp accept;
				%[1]s saddr %[4]s tcp dport { %[3]d, %[5]d } accept; }
		}`, f.familyWord(), netip.AddrPortFrom(f.vip, webPort), webPort, f.client, otherPort))
		f.serve(otherPort)
		web := f.serve(webPort)
		f.reach(arriving)

		direct, forwarded := f.send(webPort), f.send(443)
		f.expectSilence(444)
		if _, err := f.dial(f.N2, webPort, viptest.NoReplyTimeout); err == nil {
			t.Error("a client that the firewall excludes is held")
		}
		f.reach(released)
		f.expectResponse(direct)
		f.expectResponse(forwarded)
		if web.count() != 2 {
			t.Errorf("the service has had %d connections, want 2", web.count())
		}
	})
}

func TestNothingIsHeldIfClientsWouldAppearLocal(t *testing.T) {
	forEachFamily(t, func(t *testing.T, f *fixture) {
		f.NFT(f.N1, fmt.Sprintf(`table inet other { chain post { type nat hook postrouting priority 0; oif lo snat %s to %s; }; }`,
			f.familyWord(), f.vip))
		f.reach(arriving)
		f.expectSilence(webPort)

		f.serve(webPort)
		f.reach(released)
		f.expectResponse(f.send(webPort))
		f.expectNothingLeft()
	})
}

func TestRulesAreRestoredAfterAFlush(t *testing.T) {
	forEachFamily(t, func(t *testing.T, f *fixture) {
		f.reach(arriving)
		before := f.send(webPort)
		f.NFT(f.N1, "flush", "ruleset")
		testutil.Eventually(t, "the port is held again", func() bool {
			return strings.Contains(f.NFT(f.N1, "list", "ruleset"), fmt.Sprintf(" . %d ", webPort))
		})
		after := f.send(webPort)
		f.expectCounts(Counts{Waiting: 2})

		f.serve(webPort)
		f.reach(released)
		f.expectResponse(before)
		f.expectResponse(after)
	})
}

func TestJoinWithoutRulesResetsTheClient(t *testing.T) {
	forEachFamily(t, func(t *testing.T, f *fixture) {
		web := f.serve(webPort)
		f.reach(inPlace)
		c := f.send(webPort)
		f.expectCounts(Counts{Waiting: 1})

		// The test takes the agent's part, so that the flush comes between the mapping and the join.
		f.stopAgent()
		holder, err := dialHolder(f.socket)
		viptest.Must(t, err)
		defer holder.Close()
		open := request{Open: []netip.AddrPort{netip.AddrPortFrom(f.vip, webPort)}, IsMapped: true}
		r, err := holder.exchange(open)
		viptest.Must(t, err)
		viptest.Must(t, f.rules.write(nil, r.Joins, r.Ports.Closed))
		defer f.rules.conn.Close()
		f.NFT(f.N1, "flush", "ruleset")
		_, err = holder.exchange(open)
		viptest.Must(t, err)

		f.expectReset(c)
		if web.count() > 0 {
			t.Error("the client has reached the service")
		}
	})
}

func TestWithoutHolderClientsFareAsWithoutHolding(t *testing.T) {
	for name, goal := range map[string]Goal{"after a move": arriving, "in place": inPlace} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, viptest.V4.Addr())
			f.serve(webPort)
			f.reach(goal)
			c := f.send(webPort)
			f.expectCounts(Counts{Waiting: 1})

			viptest.Must(t, unix.Kill(f.findHolders()[0], unix.SIGKILL))
			f.expectReset(c)
			f.expectCounts(Counts{Reset: 1})
			if goal.IsArriving {
				f.expectSilence(webPort)
				f.reach(released)
			}
			f.expectResponse(f.send(webPort))
		})
	}
}

// The loop that calls SetGoals and State also renews the lease and acts on the probes.
func TestHungHolderDelaysNoCaller(t *testing.T) {
	t.Parallel()
	f := newFixture(t, viptest.V4.Addr())
	f.reach(arriving)
	f.send(webPort)
	f.expectCounts(Counts{Waiting: 1})
	viptest.Must(t, unix.Kill(f.findHolders()[0], unix.SIGSTOP))

	var slowest time.Duration
	testutil.Eventually(t, "the agent gives up on the holder", func() bool {
		began := time.Now()
		f.SetGoals(map[netip.Addr]Goal{f.vip: arriving})
		counts := f.State(f.vip).Counts
		slowest = max(slowest, time.Since(began))
		return counts == Counts{Reset: 1}
	})
	if slowest > replyTimeout/2 {
		t.Errorf("a caller has waited for %s", slowest)
	}

	f.serve(webPort)
	f.reach(released)
	f.expectResponse(f.send(webPort))
}

func TestHoldOutlivesTheAgent(t *testing.T) {
	forEachFamily(t, func(t *testing.T, f *fixture) {
		web := f.serve(webPort)
		f.reach(arriving)
		before := f.send(webPort)
		f.stopAgent()
		meanwhile := f.send(webPort)

		f.startAgent()
		if state := f.State(f.vip); !state.IsArriving || len(state.Held) != 1 || state.Held[0] != webPort || web.count() > 0 {
			t.Fatalf("the new agent finds %+v, and the service has had %d connections", state, web.count())
		}
		f.reach(arriving)
		f.expectCounts(Counts{Waiting: 2})
		f.reach(released)
		f.expectResponse(before)
		f.expectResponse(meanwhile)

		f.stopAgent()
		if !viptest.Echo(t, before, "more", viptest.ReplyTimeout) {
			t.Error("a joined connection has ended with the agent")
		}
		before.Close()
		meanwhile.Close()
		testutil.Eventually(t, "the holder exits", func() bool { return len(f.findHolders()) == 0 })
		f.startAgent()
		f.reach(released)
		f.expectNothingLeft()
	})
}

func TestClosedFilterStopsHeldConnections(t *testing.T) {
	forEachFamily(t, func(t *testing.T, f *fixture) {
		lease := filter.New(f.ns)
		defer lease.Close()
		viptest.Must(t, errors.Join(lease.SetUp(), lease.Guard(f.vip), lease.OpenUntil([]netip.Addr{f.vip}, viptest.FromNow(time.Hour))))
		web := f.serve(webPort)
		f.reach(arriving)
		c := f.send(webPort)
		f.expectCounts(Counts{Waiting: 1})

		viptest.Must(t, lease.ShutAll())
		f.expectSilence(webPort)
		testutil.EventuallySucceeds(t, "the connections are reset", func() error {
			_, err := conns.NewTable(f.ns).Reset(f.vip)
			return err
		})
		f.expectReset(c)
		f.expectCounts(Counts{Reset: 1})
		if web.count() > 0 {
			t.Error("the client has reached the service")
		}
	})
}
