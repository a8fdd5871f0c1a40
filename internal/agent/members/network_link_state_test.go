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

// told is what another node is told, to be heard.
type told struct {
	node   string
	said   linkReport
	answer chan error
}

// cabled is a node with two addresses, what its kernel says of its linkReport, and what it tells others.
func cabled(t *testing.T) (l *LinkMonitor, words chan told, out *[]netip.Addr) {
	t.Helper()
	timing, err := lease.Derive(lease.Standard, lease.Gate, lease.Overrides{}) // patient with this machine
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

// say is what the node has to say after an event of the kernel; false: nothing.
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

// A node says which of the addresses it listens at are out, and that they are in again; what others do not know of,
// and what they have heard, it does not say.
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

// A peer that does not answer is told again, one that does not know the message is not.
func TestAPeerIsToldOfCablesUntilItHears(t *testing.T) {
	t.Parallel()
	l, words, _ := cabled(t)
	report := linkReport{Process: "x", Seq: 1, Down: []netip.Addr{netip.MustParseAddr("198.18.0.1")}}
	for name, answer := range map[string]error{"it hears": nil, "it is too old to": transport.ErrUnknown} {
		t.Run(name, func(t *testing.T) {
			done := make(chan struct{})
			go func() { defer close(done); l.send(t.Context(), "b", report) }()
			<-words // lost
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

// Words of one process count in its order; those of another process are newer.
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
