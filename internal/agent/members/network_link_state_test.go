package members

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/lease"
	"hacluster/internal/transport"
)

// sentReport is a report that has reached a peer, which waits for the test to supply its answer.
type told struct {
	node   string
	said   linkReport
	answer chan error
}

// newTestLinkMonitor returns the monitor of a node with two addresses, a channel with the reports that it
// sends, and the list of addresses that its kernel reports as down.
func cabled(t *testing.T) (l *LinkMonitor, words chan told, out *[]netip.Addr) {
	t.Helper()
	timing, err := lease.Derive(lease.Standard, lease.Gate, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	n := &Network{cfg: Config{Log: slog.New(slog.DiscardHandler), Timing: func() lease.Timing { return timing },
		Directory: &Directory{IPs: []netip.Addr{netip.MustParseAddr("198.18.0.1"), netip.MustParseAddr("198.18.1.1")}}},
		paths: &transport.Paths{}}
	words = make(chan told)
	n.Links = &transport.Links{Dial: func(_ context.Context, node string) (net.Conn, error) {
		near, far := net.Pipe()
		s := &transport.Server{Who: func(net.Conn) (string, bool) { return "a", true }}
		transport.Handle(s, linksRPC, func(ctx context.Context, _ string, report linkReport) (_ struct{}, err error) {
			w := told{node, report, make(chan error)}
			select {
			case words <- w:
			case <-t.Context().Done():
				return
			}
			select {
			case err = <-w.answer:
			case <-t.Context().Done():
			}
			return
		})
		go s.Conn(t.Context(), far)
		return near, nil
	}}
	t.Cleanup(n.Links.Close)
	out = new([]netip.Addr)
	l = NewLinkMonitor(LinkConfig{Net: n, Process: "one", Clock: clock.Now,
		DownAddresses: func() ([]netip.Addr, error) { return *out, nil }})
	return l, words, out
}

// checkForReport simulates a link event and returns the report to be sent, if there is one.
func (c *LinkMonitor) news(t *testing.T) (linkReport, bool) {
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
func TestWhatANodeSaysOfItsCables(t *testing.T) {
	t.Parallel()
	c, _, out := cabled(t)
	if _, any := c.news(t); any {
		t.Error("it has something to say with all linksOut in")
	}
	first, docker := netip.MustParseAddr("198.18.0.1"), netip.MustParseAddr("198.18.7.1")
	*out = []netip.Addr{docker}
	if _, any := c.news(t); any {
		t.Error("it speaks of an address at which nobody calls it")
	}
	*out = []netip.Addr{first, docker}
	report, any := c.news(t)
	if !any || len(report.Down) != 1 || report.Down[0] != first {
		t.Errorf("said %+v, %v", report, any)
	}
	if _, any := c.news(t); any {
		t.Error("it says the same again")
	}
	*out = nil
	back, any := c.news(t)
	if !any || len(back.Down) != 0 || back.Seq <= report.Seq || back.Process != report.Process {
		t.Errorf("said %+v after %+v", back, report)
	}
}

// A report is sent again after a timeout, but not after a refusal.
func TestAPeerIsToldOfCablesUntilItHears(t *testing.T) {
	t.Parallel()
	l, words, _ := cabled(t)
	report := linkReport{Process: "x", Seq: 1, Down: []netip.Addr{netip.MustParseAddr("198.18.0.1")}}
	for name, answer := range map[string]error{"it hears": nil, "it is too old to": transport.ErrUnknown} {
		t.Run(name, func(t *testing.T) {
			done := make(chan struct{})
			go func() { defer close(done); l.send(t.Context(), "b", report) }()
			<-words // the first attempt gets no answer
			w := <-words
			if w.node != "b" || w.said.Seq != 1 || len(w.said.Down) != 1 {
				t.Errorf("told %+v", w)
			}
			w.answer <- answer
			select {
			case <-done:
			case w := <-words:
				t.Errorf("told again: %+v", w.said)
			case <-time.After(10 * time.Second):
				t.Error("it does not end")
			}
		})
	}
}

// Reports of one process are ordered by Seq. A report from another process always counts as newer.
func TestAnOldWordAboutCablesIsNoNews(t *testing.T) {
	t.Parallel()
	l, _, _ := cabled(t)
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
