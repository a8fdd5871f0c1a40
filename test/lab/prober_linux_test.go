//go:build release

package lab

import (
	"net/netip"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

func TestProberMeasuresOverlap(t *testing.T) {
	l := newLab(t, Options{Client: true, IPv6: true})
	t.Run("IPv4", func(t *testing.T) { testProber(t, l, l.VIP(0)) })
	t.Run("IPv6", func(t *testing.T) { testProber(t, l, l.VIP6(0)) })
}

// testProber checks the prober against clean switchovers and overlaps of known length.
func testProber(t *testing.T, l *Lab, vip netip.Prefix) {
	n1, n2 := l.Node("n1"), l.Node("n2")
	p, err := l.Probe(ProbeOptions{Addrs: []netip.Addr{vip.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	report := func(since time.Time) AnswerReport {
		t.Helper()
		<-time.After(20 * time.Millisecond) // Let the last answers arrive.
		r, err := p.Report(since)
		must(t, err)
		return r
	}
	start := time.Now()
	// Move the VIP back and forth with the smallest possible gap.
	must(t, n1.AddAddr(vip))
	for i := range 20 {
		from, to := n1, n2
		if i%2 == 1 {
			from, to = to, from
		}
		<-time.After(40 * time.Millisecond)
		must(t, from.DelAddr(vip))
		must(t, to.AddAddr(vip))
	}
	r := report(start)
	split := r.LongestGap > 0 && len(r.Runs) > 21 // Gaps in the probing split runs.
	if r.TotalOverlap != 0 {
		t.Errorf("clean switchovers overlap for %s: %+v", r.TotalOverlap, r.Overlaps)
	}
	if len(r.Runs) != 21 && !split {
		t.Errorf("got %d runs, want 21", len(r.Runs))
	}
	if min(r.Answers["n1"], r.Answers["n2"]) < 60 || r.Answers["n3"] != 0 {
		t.Errorf("got answers %v, want at least 60 each from n1 and n2, and none from n3", r.Answers)
	}
	run := r.Runs[0]
	lacksBroadcast := vip.Addr().Is4() && run.Broadcast == 0
	if run.Node != "n1" || min(run.ARP, run.Echo) == 0 || lacksBroadcast {
		t.Errorf("first run %+v", run)
	}
	for _, want := range []time.Duration{12 * time.Millisecond, 40 * time.Millisecond, 120 * time.Millisecond} {
		since := time.Now()
		must(t, n2.AddAddr(vip))
		both := time.Now()
		<-time.After(want)
		ends := time.Now()
		must(t, n2.DelAddr(vip))
		after := time.Now()
		r := report(since)
		low, high := ends.Sub(both)-4*time.Millisecond-r.LongestGap, after.Sub(since)
		if vip.Addr().Is6() {
			low -= 15 * time.Millisecond // A new IPv6 address becomes usable only after a kernel worker has run.
		}
		t.Logf("overlap of %s to %s: reported as %s (longest gap %s)", ends.Sub(both), high, r.TotalOverlap, r.LongestGap)
		if r.TotalOverlap > high || r.TotalOverlap < low-4*time.Millisecond { // Allow one round at each end.
			t.Errorf("overlap of %s to %s: reported as %s", ends.Sub(both), high, r.TotalOverlap)
		}
	}
	// An unreachable node does not count.
	must(t, n2.Silence())
	since := time.Now()
	must(t, n2.AddAddr(vip))
	if r := report(since); r.TotalOverlap != 0 {
		t.Errorf("silent: overlap %s", r.TotalOverlap)
	}
	must(t, n2.DelAddr(vip))
	must(t, n2.Unsilence())
	// A node that reconnects while it still has the VIP causes an overlap.
	must(t, n2.CableOut())
	must(t, n2.AddAddr(vip))
	since = time.Now()
	must(t, n2.CableIn())
	testutil.Eventually(t, "n2 is back", func() bool {
		r, err := p.Report(since)
		return err == nil && r.TotalOverlap > 20*time.Millisecond
	})
	must(t, n2.DelAddr(vip))
	must(t, n1.DelAddr(vip))
}

func TestProberCountsFrozenNodeButNotFilteredVIP(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1", "n2"}, Client: true})
	n1, n2, vip := l.Node("n1"), l.Node("n2"), l.VIP(0)
	startService(t, n1)
	p, err := l.Probe(ProbeOptions{Addrs: []netip.Addr{vip.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	must(t, n1.AddAddr(vip))
	must(t, n2.AddAddr(vip))
	must(t, n1.FreezeAll())
	// expectOverlap retries with a fresh window, because a pause of the host leaves a gap in the probing.
	expectOverlap := func(what string, window, want time.Duration) {
		t.Helper()
		testutil.Eventually(t, what, func() bool {
			since := time.Now()
			time.Sleep(window)
			r, err := p.Report(since)
			must(t, err)
			return r.TotalOverlap >= want
		})
	}
	expectOverlap("a frozen node answers", 100*time.Millisecond, 80*time.Millisecond)
	must(t, n1.ThawAll())
	filter := func(rules string) {
		t.Helper()
		out, err := n1.Command(t.Context(), "sh", "-c", "nft -f - <<'EOT'\n"+rules+"\nEOT").CombinedOutput()
		if err != nil {
			t.Fatal(err, string(out))
		}
	}
	// With only ARP blocked, echo replies still count. The overlap ends when IP packets are blocked too.
	filter("table arp t {\nchain c {\ntype filter hook input priority 0\ndrop\n}\n}")
	expectOverlap("a node that blocks ARP answers echo requests", 50*time.Millisecond, 30*time.Millisecond)
	filter("table inet t {\nchain c {\ntype filter hook prerouting priority 0\nip daddr " +
		vip.Addr().String() + " drop\n}\n}")
	since := time.Now()
	testutil.Eventually(t, "n2 answers a dozen probes", func() bool {
		r, err := p.Report(since)
		return err != nil || r.Answers["n2"] >= 12
	})
	r, err := p.Report(since)
	must(t, err)
	if r.TotalOverlap != 0 || r.Answers["n1"] != 0 || r.Answers["n2"] == 0 {
		t.Errorf("all blocked: overlap %s, %v", r.TotalOverlap, r.Answers)
	}
}
