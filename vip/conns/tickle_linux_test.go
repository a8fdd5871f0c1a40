//go:build integration

package conns

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
	"hacluster/vip"
	"hacluster/vip/viptest"
)

// acceptAndIdle accepts connections on all addresses of a namespace and keeps them open.
func (w *fixture) acceptAndIdle(ns, network string, port uint16) {
	w.T.Helper()
	var l net.Listener
	w.In(ns, func() (err error) {
		l, err = net.Listen(network, fmt.Sprintf(":%d", port))
		return err
	})
	var mu sync.Mutex
	var open []net.Conn
	w.T.Cleanup(func() {
		l.Close()
		mu.Lock()
		defer mu.Unlock()
		for _, c := range open {
			c.Close()
		}
	})
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			open = append(open, c)
			mu.Unlock()
		}
	}()
}

// The owner disappears without closing its connections. Tickle ACKs from the new owner must unblock the
// clients.
func TestTickleResetsClientsOfFailedOwner(t *testing.T) {
	for _, listener := range []bool{true, false} { // a hot standby has a listener, a cold standby does not
		t.Run(fmt.Sprintf("listener %v", listener), func(t *testing.T) { lostOwner(t, listener) })
	}
}

func lostOwner(t *testing.T, listener bool) {
	t.Parallel()
	w := newFixture(t)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, time.Minute))
	}
	w.acceptAndIdle(w.N1, "tcp4", 8)
	w.acceptAndIdle(w.N1, "tcp", viptest.Port)
	v4, v6 := w.Addrs()[0], w.Addrs()[1]
	kinds := []netip.AddrPort{netip.AddrPortFrom(v4, 8), netip.AddrPortFrom(v4, viptest.Port),
		netip.AddrPortFrom(v6, viptest.Port)}
	var tickled, left []net.Conn
	for _, to := range kinds {
		tickled, left = append(tickled, w.dial(to)), append(left, w.dial(to))
	}
	w.dial(netip.AddrPortFrom(netip.MustParseAddr("198.18.0.1"), viptest.Port)) // not to a VIP, so it must not be listed
	known, err := w.m1.Waiting(w.Addrs())
	viptest.Must(t, err)
	if len(known[v4]) != 4 || len(known[v6]) != 2 || len(known) != 2 {
		t.Fatalf("listed %v", known)
	}
	w.IP(w.Switch, "link", "set", "p1", "down") // no FIN, no RST
	var ends, hang []<-chan closeEvent
	for i := range kinds {
		ends, hang = append(ends, watchClose(tickled[i])), append(hang, watchClose(left[i]))
	}
	for _, s := range w.specs() {
		viptest.Must(t, w.m2.Add(s, time.Minute))
		viptest.Must(t, w.m2.Announce(s))
	}
	var own net.Conn
	if listener {
		w.Serve(w.N2)
		if own, err = w.Connect(w.Client, v4, viptest.ReplyTimeout); err != nil {
			t.Fatal(err)
		}
		defer own.Close()
	}
	begun := time.Now()
	for _, a := range w.Addrs() {
		tk, err := w.m2.Tickler(a)
		viptest.Must(t, err)
		defer tk.Close()
		var lost []Conn
		for _, k := range known[a] {
			for _, c := range tickled {
				if k.Remote == netip.MustParseAddrPort(c.LocalAddr().String()) {
					lost = append(lost, k.Conn)
				}
			}
		}
		for range 3 {
			if n, err := tk.Send(lost); n != len(lost) || err != nil {
				t.Errorf("%d of %d were sent, %v", n, len(lost), err)
			}
			<-time.After(100 * time.Millisecond)
		}
	}
	for i, end := range ends {
		select {
		case e := <-end:
			t.Logf("%s: %v after %v", kinds[i], e.err, e.at.Sub(begun))
			if !errors.Is(e.err, unix.ECONNRESET) {
				t.Errorf("%s: the connection ended with %v after %v", kinds[i], e.err, e.at.Sub(begun))
			}
		case <-time.After(10 * time.Second): // after 15 s, the client's keep-alive would cause a reset too
			t.Errorf("%s: the client still waits", kinds[i])
		}
	}
	for i, end := range hang { // the control group got no tickle ACK
		select {
		case e := <-end:
			t.Errorf("%s: a client that was not tickled noticed %v: this test shows nothing", kinds[i], e.err)
		default:
		}
	}
	if own != nil && !viptest.Echo(t, own, "own", viptest.ReplyTimeout) {
		t.Error("a connection of the new owner was ended")
	}
}

// Unknown excludes connections that exist on this node, and a tickle ACK does not harm them.
func TestLocalConnectionsSurviveTickle(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, time.Minute))
	}
	w.Serve(w.N1)
	for _, a := range w.Addrs() {
		live, err := w.Connect(w.Client, a, viptest.ReplyTimeout)
		viptest.Must(t, err)
		defer live.Close()
		over, err := w.Connect(w.Client, a, viptest.ReplyTimeout)
		viptest.Must(t, err)
		remote := func(c net.Conn) Conn {
			return Conn{Local: netip.AddrPortFrom(a, viptest.Port), Remote: netip.MustParseAddrPort(c.LocalAddr().String())}
		}
		another := Conn{Local: remote(live).Local, Remote: netip.AddrPortFrom(remote(live).Remote.Addr(), 9)}
		left, err := w.m1.Unknown(a, []Conn{remote(live), another, remote(over)})
		viptest.Must(t, err)
		if !slices.Equal(left, []Conn{another}) {
			t.Errorf("%s: unknown are %v", a, left)
		}
		viptest.Must(t, over.Close())
		tk, err := w.m1.Tickler(a)
		viptest.Must(t, err)
		defer tk.Close()
		if n, err := tk.Send([]Conn{remote(live)}); n != 1 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
		if !viptest.Echo(t, live, "alive", viptest.ReplyTimeout) {
			t.Errorf("%s: a connection of this node was ended", a)
		}
		testutil.Eventually(t, "the closed connection is not waited for", func() bool {
			all, err := w.m1.Waiting([]netip.Addr{a})
			viptest.Must(t, err)
			return len(all[a]) == 1 && all[a][0].Conn == remote(live) && all[a][0].Cookie != 0
		})
	}
}

// dialFrom opens a connection from the client's port.
func (w *fixture) dialFrom(port int, to netip.AddrPort) net.Conn {
	w.T.Helper()
	var c net.Conn
	w.In(w.Client, func() (err error) {
		d := net.Dialer{Timeout: 5 * time.Second, LocalAddr: &net.TCPAddr{Port: port}}
		c, err = d.Dial("tcp", to.String())
		return err
	})
	w.T.Cleanup(func() { c.Close() })
	return c
}

// A node that recently held the VIP still has sockets in TIME-WAIT. A client that cycles through its ports,
// such as a reverse proxy, has reused one of them for a connection to the owner that has now failed.
func TestStaleTimeWaitSocketDoesNotBlockTickle(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.acceptAndIdle(w.N2, "tcp", viptest.Port)
	for i, a := range w.Addrs() {
		spec := w.specs()[i]
		to := netip.AddrPortFrom(a, viptest.Port)
		viptest.Must(t, w.m1.Add(spec, time.Minute))
		var l net.Listener
		w.In(w.N1, func() (err error) {
			l, err = net.Listen("tcp", fmt.Sprintf(":%d", viptest.Port))
			return err
		})
		defer l.Close()
		first := w.dialFrom(40001+i, to)
		here, err := l.Accept()
		viptest.Must(t, err)
		viptest.Must(t, here.Close())
		if _, err := first.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		viptest.Must(t, first.Close())
		conn := Conn{Local: to, Remote: netip.MustParseAddrPort(first.LocalAddr().String())}
		inTimeWait := func() bool {
			return strings.Contains(testutil.Run(t, "ip", "netns", "exec", w.N1, "ss", "-tanH", "state", "time-wait", "sport",
				fmt.Sprint(viptest.Port)), ":"+fmt.Sprint(40001+i))
		}
		testutil.Eventually(t, "the first connection is in time-wait", inTimeWait)
		viptest.Must(t, w.m1.Remove(spec))
		viptest.Must(t, w.m2.Add(spec, time.Minute))
		viptest.Must(t, w.m2.Announce(spec))
		waits := watchClose(w.dialFrom(40001+i, to))
		w.IP(w.Switch, "link", "set", "p2", "down")
		viptest.Must(t, w.m1.Add(spec, time.Minute))
		viptest.Must(t, w.m1.Announce(spec))
		if !inTimeWait() {
			t.Fatal("nothing is in time-wait any more: this test shows nothing")
		}
		lost, err := w.m1.Unknown(a, []Conn{conn})
		if err != nil || !slices.Equal(lost, []Conn{conn}) || inTimeWait() {
			t.Errorf("%s: unknown are %v, %v", a, lost, err)
		}
		tk, err := w.m1.Tickler(a)
		viptest.Must(t, err)
		defer tk.Close()
		for range 3 {
			if n, err := tk.Send([]Conn{conn}); n != 1 || err != nil {
				t.Errorf("%d, %v", n, err)
			}
			<-time.After(100 * time.Millisecond)
		}
		select {
		case e := <-waits:
			if !errors.Is(e.err, unix.ECONNRESET) {
				t.Errorf("%s: the client got %v", a, e.err)
			}
		case <-time.After(10 * time.Second): // after 15 s, the client's keep-alive would cause a reset too
			t.Errorf("%s: the client still waits", a)
		}
		viptest.Must(t, l.Close())
		w.IP(w.Switch, "link", "set", "p2", "up")
	}
}

// A client that has finished sending may still be waiting for the response.
func TestWaitingIncludesHalfClosedConnections(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	viptest.Must(t, w.m1.Add(w.v4, time.Minute))
	w.acceptAndIdle(w.N1, "tcp4", 8)
	a := w.Addrs()[0]
	c := w.dial(netip.AddrPortFrom(a, 8))
	viptest.Must(t, c.(*net.TCPConn).CloseWrite())
	closeWait := func() bool {
		return strings.Contains(testutil.Run(t, "ip", "netns", "exec", w.N1, "cat", "/proc/net/tcp"), " 08 ") // TCP_CLOSE_WAIT
	}
	testutil.Eventually(t, "the service has heard it", closeWait)
	all, err := w.m1.Waiting([]netip.Addr{a})
	viptest.Must(t, err)
	if len(all[a]) != 1 || !closeWait() {
		t.Errorf("%v", all)
	}
}

// The kernel sends no tickle ACK from a VIP that was removed or whose filter is closed (S1).
func TestTickleRequiresHeldAddress(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	conns, ticklers := map[netip.Addr][]Conn{}, map[netip.Addr]*Tickler{}
	for _, a := range w.Addrs() {
		w.CanConnect(w.Client, a, time.Second) // so that the client's address is resolved
		client := netip.MustParseAddr("198.18.0.3")
		if a.Is6() {
			client = netip.MustParseAddr("fd00:18::3")
		}
		conns[a] = []Conn{{netip.AddrPortFrom(a, 9), netip.AddrPortFrom(client, 40001)}}
		tk, err := w.m1.Tickler(a)
		viptest.Must(t, err)
		defer tk.Close()
		ticklers[a] = tk
	}
	send := func() (n int, err error) {
		for _, a := range w.Addrs() {
			one, e := ticklers[a].Send(conns[a])
			n, err = n+one, errors.Join(err, e)
		}
		return n, err
	}
	seen := w.Capture(w.MAC(w.N1))
	if n, err := send(); n != 2 || err != nil {
		t.Fatalf("while it is held: %d, %v", n, err)
	}
	testutil.Eventually(t, "both are seen on the wire", func() bool { return seen.Load() >= 2 })
	viptest.Must(t, w.m1.Shut(w.Addrs()...))
	settled := func() int64 { // waits until the capture is idle
		last := seen.Load()
		for {
			<-time.After(150 * time.Millisecond)
			if now := seen.Load(); now == last {
				return now
			} else {
				last = now
			}
		}
	}
	before := settled()
	_, err := send()
	t.Logf("behind the shut filter: %v", err)
	if now := settled(); now != before {
		t.Errorf("%d packets left from behind a shut filter", now-before)
	}
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Remove(s))
	}
	before = settled()
	for _, a := range w.Addrs() {
		if n, err := ticklers[a].Send(append(conns[a], conns[a]...)); n != 0 || err == nil {
			t.Errorf("%s is not here: %d, %v", a, n, err)
		}
		if _, err := w.m1.Tickler(a); !errors.Is(err, unix.EADDRNOTAVAIL) {
			t.Errorf("%s is not here: %v", a, err)
		}
	}
	if now := settled(); now != before {
		t.Errorf("%d packets left from an address that is not here", now-before)
	}
	if _, err := ticklers[w.Addrs()[0]].Send(conns[w.Addrs()[1]]); err == nil {
		t.Error("a connection of another address is no error")
	}
}

func TestWaitingGroupsByAddress(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.Serve(w.N1)
	var addrs []netip.Addr
	for i := range 40 {
		s := vip.Spec{Address: netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18, 0, byte(110 + i)}), 24)}
		if i%2 == 1 {
			s.Address = netip.PrefixFrom(netip.MustParseAddr(fmt.Sprintf("fd00:18::1:%d", i)), 64)
		}
		viptest.Must(t, w.m1.Add(s, time.Minute))
		addrs = append(addrs, s.Address.Addr())
	}
	at := []int{0, 1, 17, 38, 39}
	for _, i := range at {
		c, err := w.Connect(w.Client, addrs[i], viptest.ReplyTimeout)
		viptest.Must(t, err)
		defer c.Close()
	}
	c, err := w.Connect(w.Client, netip.MustParseAddr("198.18.0.1"), viptest.ReplyTimeout)
	viptest.Must(t, err)
	defer c.Close()
	found, err := w.m1.Waiting(addrs)
	viptest.Must(t, err)
	for i, a := range addrs {
		want := 0
		if slices.Contains(at, i) {
			want = 1
		}
		if len(found[a]) != want {
			t.Errorf("%s: %v", a, found[a])
		}
	}
	if len(found) != len(at) {
		t.Errorf("found %v", found)
	}
	if none, err := w.m1.Waiting(addrs[2:3]); err != nil || len(none) != 0 {
		t.Errorf("%v, %v", none, err)
	}
}

// An idle owner saves the scan, but a new client is listed immediately, even if it replaces another one.
func TestWaitingScansOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, time.Minute))
	}
	w.Serve(w.N1)
	list := func() map[netip.Addr][]Waiting {
		all, err := w.m1.Waiting(w.Addrs())
		viptest.Must(t, err)
		return all
	}

	testutil.Eventually(t, "a scan is reused", func() bool {
		before := w.m1.lastScan.Load()
		list()
		return before != nil && w.m1.lastScan.Load() == before
	})

	for _, a := range w.Addrs() {
		c, err := w.Connect(w.Client, a, viptest.ReplyTimeout)
		viptest.Must(t, err)
		defer c.Close()
		if !viptest.Echo(t, c, "accepted", viptest.ReplyTimeout) {
			t.Fatalf("%s: no response", a)
		}
		if all := list(); len(all[a]) != 1 {
			t.Errorf("%s: the new client is missing from %v", a, all)
		}
		_, err = w.m1.resetWithin(a, time.Minute)
		viptest.Must(t, err)
	}
}
