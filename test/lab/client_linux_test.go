//go:build release

package lab

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

func TestClientFollowsMovedVIP(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1", "n2"}, Client: true, IPv6: true})
	t.Run("IPv4", func(t *testing.T) { testVIPMove(t, l, l.VIP(0)) })
	t.Run("IPv6", func(t *testing.T) { testVIPMove(t, l, l.VIP6(0)) })
}

func testVIPMove(t *testing.T, l *Lab, vip netip.Prefix) {
	for _, n := range l.Nodes() {
		p := startService(t, n)
		t.Cleanup(func() { p.Kill9() })
	}
	if err := l.Node("n1").AddAddr(vip); err != nil {
		t.Fatal(err)
	}
	c, err := l.StartClient(ClientOptions{Target: netip.AddrPortFrom(vip.Addr(), 8080)})
	if err != nil {
		t.Fatal(err)
	}
	ob, err := l.Observe(ObserveOptions{Addrs: []netip.Addr{vip.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	created := time.Now()
	testutil.Eventually(t, "n1 answers", func() bool { return c.AnsweredBy("n1", created) })
	start := time.Now()
	at := []string{"n1", "n2"}
	for range 5 {
		mark := c.Mark()
		if err := l.MoveVIP(vip, at[0], at[1]); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, at[1]+" answers",
			func() bool { return c.AnsweredBy(at[1], mark.Add(50*time.Millisecond)) })
		testutil.Eventually(t, "requests have ended",
			func() bool { return c.IsSettled(mark.Add(50 * time.Millisecond)) })
		r, err := c.Report(mark)
		if err != nil {
			t.Fatal(err)
		}
		if r.Nodes[at[1]] == 0 {
			t.Errorf("the report does not show the move: %+v", r)
		}
		if elapsed := time.Since(created); r.Gap > elapsed {
			t.Errorf("a gap of %s in %s", r.Gap, elapsed)
		}
		slices.Reverse(at)
	}
	testutil.Eventually(t, "50 requests succeed", func() bool {
		r, err := c.Report(start)
		return err != nil || r.OK >= 50
	})
	r, err := c.Report(start)
	if err != nil {
		t.Errorf("client: %+v %v", r, err)
	}
	t.Log("client: ", r)
	own, err := ob.Report(start)
	if err != nil {
		t.Fatal(err)
	}
	if own.TotalOverlap != 0 || len(own.Timeline) != 10 {
		t.Errorf("overlap %s, %d events, want 0 and 10: %+v", own.TotalOverlap, len(own.Timeline), own.Timeline)
	}
}

func TestClientClassifiesFailures(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1"}, Client: true})
	n := l.Node("n1")
	p := startService(t, n)
	c, err := l.StartClient(ClientOptions{Target: netip.AddrPortFrom(n.Addr(0), 8080), Timeout: 150 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	testutil.Eventually(t, "n1 answers", func() bool { return c.AnsweredBy("n1", start) })
	expect := func(what, class string, undo func()) {
		t.Helper()
		mark := c.Mark()
		testutil.Eventually(t, what,
			func() bool { r, err := c.Report(mark); return err == nil && r.Errors[class] > 5 })
		undo()
		mark = time.Now()
		testutil.Eventually(t, what+" has ended", func() bool { return c.AnsweredBy("n1", mark) })
	}
	if err := p.Freeze(); err != nil {
		t.Fatal(err)
	}
	expect("freeze", "timeout", func() { p.Thaw() })
	if err := p.Signal(unix.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	expect("hang", "timeout", func() { p.Signal(unix.SIGUSR2) })
	if err := p.Kill9(); err != nil {
		t.Fatal(err)
	}
	expect("kill", "refused", func() { startService(t, n) })
}

func TestClientHasRealNeighborCache(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1", "n2"}, Client: true})
	vip := l.VIP(0)
	for _, n := range l.Nodes() {
		startService(t, n)
	}
	must(t, l.Node("n1").AddAddr(vip))
	c, err := l.StartClient(ClientOptions{Target: netip.AddrPortFrom(vip.Addr(), 8080), Timeout: 200 * time.Millisecond})
	must(t, err)
	p, err := l.Probe(ProbeOptions{Addrs: []netip.Addr{vip.Addr()}}) // Probing must not update the client's cache.
	must(t, err)
	start := time.Now()
	testutil.Eventually(t, "n1 answers", func() bool { return c.AnsweredBy("n1", start) })
	must(t, l.Node("n1").DelAddr(vip))
	must(t, l.Node("n2").AddAddr(vip))
	moved := time.Now()
	// Wait longer than the one second in which the kernel ignores updates (locktime in arp(7)).
	assertHoldsFor(t, 1300*time.Millisecond, "the client does not reach n2 before the announcement",
		func() bool { return !c.AnsweredBy("n2", moved) })
	if r, err := p.Report(moved); err != nil || r.Answers["n2"] == 0 {
		t.Errorf("n2 does not answer: %+v, %v", r, err)
	}
	must(t, l.Node("n2").Announce(vip.Addr()))
	// Without an announcement, the cache entry would stay valid for at least 15 seconds.
	testutil.EventuallyWithin(t, 10*time.Second, "n2 answers", func() bool { return c.AnsweredBy("n2", moved) })
}
