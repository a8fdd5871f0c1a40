package members

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/lease"
	"hacluster/internal/peer/transport"
)

// sentReport is a report that has reached a peer, which waits for the test to supply its answer.
type sentReport struct {
	node   string
	report linkReport
	answer chan error
}

// newTestLinkMonitor returns the monitor of a node with two addresses, a channel with the reports that it
// sends, and the list of addresses that its kernel reports as down.
func newTestLinkMonitor(t *testing.T) (l *LinkMonitor, sent chan sentReport, out *[]netip.Addr) {
	t.Helper()
	timing, err := lease.Derive(lease.Standard, lease.Filter, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	n := &Network{cfg: Config{Log: slog.New(slog.DiscardHandler), Timing: func() lease.Timing { return timing },
		Directory: &Directory{IPs: []netip.Addr{netip.MustParseAddr("198.18.0.1"), netip.MustParseAddr("198.18.1.1")}}},
		paths: &transport.Paths{}}
	sent = make(chan sentReport)
	n.Links = &transport.Client{Dial: func(_ context.Context, node string) (net.Conn, error) {
		near, far := net.Pipe()
		s := &transport.Server{Authenticate: func(net.Conn) (string, bool) { return "a", true }}
		transport.Handle(s, linksRPC, func(ctx context.Context, _ string, report linkReport) (_ struct{}, err error) {
			w := sentReport{node, report, make(chan error)}
			select {
			case sent <- w:
			case <-t.Context().Done():
				return
			}
			select {
			case err = <-w.answer:
			case <-t.Context().Done():
			}
			return
		})
		go s.ServeConn(t.Context(), far)
		return near, nil
	}}
	t.Cleanup(n.Links.Close)
	out = new([]netip.Addr)
	l = NewLinkMonitor(n, LinkConfig{Process: "one", Clock: clock.Now,
		DownAddresses: func() ([]netip.Addr, error) { return *out, nil }})
	return l, sent, out
}

// checkForReport simulates a link event and returns the report to be sent, if there is one.
func (c *LinkMonitor) checkForReport(t *testing.T) (linkReport, bool) {
	t.Helper()
	c.Check()
	select {
	case <-c.wake:
		return c.local, true
	default:
		return linkReport{}, false
	}
}

// A node reports only changes, and only for addresses at which it listens.
func TestLinkChangesAreReported(t *testing.T) {
	t.Parallel()
	c, _, out := newTestLinkMonitor(t)
	if _, ok := c.checkForReport(t); ok {
		t.Error("got a report although all links are up")
	}
	first, docker := netip.MustParseAddr("198.18.0.1"), netip.MustParseAddr("198.18.7.1")
	*out = []netip.Addr{docker}
	if _, ok := c.checkForReport(t); ok {
		t.Error("got a report for an address that the node does not use")
	}
	*out = []netip.Addr{first, docker}
	report, ok := c.checkForReport(t)
	if !ok || len(report.Down) != 1 || report.Down[0] != first {
		t.Errorf("got %+v, %v", report, ok)
	}
	if _, ok := c.checkForReport(t); ok {
		t.Error("got a report without a change")
	}
	*out = nil
	back, ok := c.checkForReport(t)
	if !ok || len(back.Down) != 0 || back.Seq <= report.Seq || back.Process != report.Process {
		t.Errorf("got %+v after %+v", back, report)
	}
}

// A report is sent again after a timeout, but not after a refusal.
func TestLinkReportIsRetriedUntilAnswered(t *testing.T) {
	t.Parallel()
	report := linkReport{Process: "x", Seq: 1, Down: []netip.Addr{netip.MustParseAddr("198.18.0.1")}}
	for name, answer := range map[string]error{"accepted": nil, "unknown to the peer": transport.ErrUnknownMethod} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, sent, _ := newTestLinkMonitor(t)
				done := make(chan struct{})
				go func() { defer close(done); l.send(t.Context(), "b", report) }()
				<-sent // the first attempt gets no answer
				w := <-sent
				if w.node != "b" || w.report.Seq != 1 || len(w.report.Down) != 1 {
					t.Errorf("got %+v", w)
				}
				w.answer <- answer
				select {
				case <-done:
				case w := <-sent:
					t.Errorf("sent again: %+v", w.report)
				case <-time.After(10 * time.Second):
					t.Error("it does not end")
				}
			})
		})
	}
}

// Reports of one process are ordered by Seq. A report from another process always counts as newer.
func TestStaleLinkReportIsIgnored(t *testing.T) {
	t.Parallel()
	l, _, _ := newTestLinkMonitor(t)
	hear := func(boot string, seq uint64) linkReport {
		l.handleReport("b", linkReport{Process: boot, Seq: seq})
		return l.peers["b"]
	}
	for _, c := range []struct {
		boot string
		seq  uint64
		want string
	}{{"x", 2, "x"}, {"x", 1, "x"}, {"y", 1, "y"}} {
		got := hear(c.boot, c.seq)
		if got.Process != c.want || got.Process == "x" && got.Seq != 2 {
			t.Errorf("after %s %d it goes by %s %d", c.boot, c.seq, got.Process, got.Seq)
		}
	}
}
