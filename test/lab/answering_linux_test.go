package lab

import (
	"net/netip"
	"testing"
	"time"

	"hacluster/internal/testutil"
)

// answersAt returns answers to probes sent at the given times in milliseconds, each received delay
// microseconds later.
func answersAt(delay int, sent ...int) (out []answer) {
	for _, ms := range sent {
		s := time.Duration(ms) * time.Millisecond
		out = append(out, answer{s, s + time.Duration(delay)*time.Microsecond, answeredARP})
	}
	return out
}

// steps returns from, from+step and so on, up to and including to.
func steps(from, to, step int) (out []int) {
	for ; from <= to; from += step {
		out = append(out, from)
	}
	return out
}

func TestOnlyProvenOverlapIsCounted(t *testing.T) {
	a := netip.MustParseAddr("198.18.0.100")
	const delay = 100
	stuck := answersAt(delay, steps(0, 100, 4)...) // The later answers are stuck in a queue until 300ms.
	for _, s := range steps(104, 300, 4) {
		stuck = append(stuck, answer{time.Duration(s) * time.Millisecond,
			300*time.Millisecond + time.Duration(s)*time.Microsecond, answeredARP})
	}
	slow := answersAt(50_000, steps(0, 200, 4)...)
	for name, tc := range map[string]struct {
		a, b []answer
		want time.Duration
	}{
		"one after the other": {answersAt(delay, steps(0, 100, 4)...), answersAt(delay, steps(104, 200, 4)...), 0},
		"the second was asked before the first answered its last": {answersAt(3000, steps(0, 100, 4)...),
			answersAt(3000, steps(102, 200, 4)...), 0},
		"both at a time": {answersAt(delay, steps(0, 100, 4)...),
			answersAt(delay, steps(60, 200, 4)...), 39_900 * time.Microsecond},
		"one within the other": {answersAt(delay, steps(0, 200, 4)...), answersAt(delay, steps(60, 80, 4)...),
			19_900 * time.Microsecond},
		"a single answer within the other": {answersAt(delay, steps(0, 200, 4)...), answersAt(delay, 60),
			100 * time.Microsecond},
		"single answers of both": {answersAt(delay, 10), answersAt(delay, 10), 0},
		"there and back": {append(answersAt(delay, steps(0, 100, 4)...), answersAt(delay, steps(200, 300, 4)...)...),
			answersAt(delay, steps(104, 196, 4)...), 0},
		"there and back, with a queue held up": {stuck, answersAt(delay, steps(104, 290, 4)...), 0},
		"a lost answer does not hide an overlap": {answersAt(delay, 0, 4, 8, 20, 24, 28, 32, 36, 40),
			answersAt(delay, 0, 4, 8, 12, 28, 32, 36, 40), 39_900 * time.Microsecond},
		"a slow node":               {slow, answersAt(delay, steps(100, 300, 4)...), 99_900 * time.Microsecond},
		"a slow node gives it away": {slow, answersAt(delay, steps(251, 300, 4)...), 0},
	} {
		t.Run(name, func(t *testing.T) {
			as := answerLog{}
			for i := range max(len(tc.a), len(tc.b)) {
				for node, list := range map[string][]answer{"a": tc.a, "b": tc.b} {
					if i < len(list) {
						as.add(nodeAddr{node, a}, list[i].sent, list[i].received, answeredARP)
					}
				}
			}
			r := as.report([]netip.Addr{a}, time.Now(), 0, time.Second, 20*time.Millisecond)
			if r.TotalOverlap != tc.want {
				t.Errorf("double %s, want %s: %+v", r.TotalOverlap, tc.want, r.Overlaps)
			}
		})
	}
}

func TestAnswerLogSortsByProbeTime(t *testing.T) {
	as, k := answerLog{}, nodeAddr{"a", netip.MustParseAddr("198.18.0.100")}
	for _, s := range []time.Duration{3, 1, 2, 1} {
		as.add(k, s, s+10, answeredARP)
	}
	as.add(k, 2, 99, answeredEcho)
	got := as[k]
	if len(got) != 3 || got[0].sent != 1 || got[1].sent != 2 || got[2].sent != 3 || got[1].received != 12 ||
		got[1].kinds != answeredARP|answeredEcho {
		t.Errorf("%+v", got)
	}
}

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
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	report := func(since time.Time) AnswerReport {
		t.Helper()
		<-time.After(20 * time.Millisecond) // Let the last answers arrive.
		r, err := p.Report(since)
		must(err)
		return r
	}
	start := time.Now()
	// Move the VIP back and forth with the smallest possible gap.
	must(n1.AddAddr(vip))
	for i := range 20 {
		from, to := n1, n2
		if i%2 == 1 {
			from, to = to, from
		}
		<-time.After(40 * time.Millisecond)
		must(from.DelAddr(vip))
		must(to.AddAddr(vip))
	}
	r := report(start)
	split := r.LongestGap > 0 && len(r.Runs) > 21 // Gaps in the probing split runs.
	if r.TotalOverlap != 0 || len(r.Runs) != 21 && !split || r.Answers["n1"] < 60 || r.Answers["n2"] < 60 ||
		r.Answers["n3"] != 0 {
		t.Errorf("handovers: double %s, %d runs, want 0 and 21; %v: %+v", r.TotalOverlap, len(r.Runs), r.Answers, r.Overlaps)
	}
	run := r.Runs[0]
	if run.Node != "n1" || run.ARP == 0 || run.Echo == 0 || run.Broadcast == 0 && vip.Addr().Is4() {
		t.Errorf("first run %+v", run)
	}
	for _, want := range []time.Duration{12 * time.Millisecond, 40 * time.Millisecond, 120 * time.Millisecond} {
		since := time.Now()
		must(n2.AddAddr(vip))
		both := time.Now()
		<-time.After(want)
		ends := time.Now()
		must(n2.DelAddr(vip))
		after := time.Now()
		r := report(since)
		low, high := ends.Sub(both)-4*time.Millisecond-r.LongestGap, after.Sub(since)
		if vip.Addr().Is6() {
			low -= 15 * time.Millisecond // A new IPv6 address becomes usable only after a kernel worker has run.
		}
		t.Logf("double answers for %s to %s: reported as %s (blind %s)", ends.Sub(both), high, r.TotalOverlap, r.LongestGap)
		if r.TotalOverlap > high || r.TotalOverlap < low-4*time.Millisecond { // Allow one round at each end.
			t.Errorf("double answers for %s to %s: reported as %s", ends.Sub(both), high, r.TotalOverlap)
		}
	}
	// An unreachable node does not count.
	must(n2.Silence())
	since := time.Now()
	must(n2.AddAddr(vip))
	if r := report(since); r.TotalOverlap != 0 {
		t.Errorf("silent: double %s", r.TotalOverlap)
	}
	must(n2.DelAddr(vip))
	must(n2.Unsilence())
	// A node that reconnects while it still has the VIP causes an overlap.
	must(n2.CableOut())
	must(n2.AddAddr(vip))
	since = time.Now()
	must(n2.CableIn())
	testutil.EventuallyWithin(t, 5*time.Second, "n2 is back", func() bool {
		r, err := p.Report(since)
		return err == nil && r.TotalOverlap > 20*time.Millisecond
	})
	must(n2.DelAddr(vip))
	must(n1.DelAddr(vip))
}

func TestProberCountsFrozenNodeButNotFilteredVIP(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1", "n2"}, Client: true})
	n1, n2, vip := l.Node("n1"), l.Node("n2"), l.VIP(0)
	startService(t, n1)
	p, err := l.Probe(ProbeOptions{Addrs: []netip.Addr{vip.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(n1.AddAddr(vip))
	must(n2.AddAddr(vip))
	must(n1.FreezeAll())
	since := time.Now()
	<-time.After(100 * time.Millisecond)
	r, err := p.Report(since)
	must(err)
	if r.TotalOverlap < 80*time.Millisecond {
		t.Errorf("frozen: double %s of 100ms", r.TotalOverlap)
	}
	must(n1.ThawAll())
	filter := func(rules string) {
		t.Helper()
		out, err := n1.Command(t.Context(), "sh", "-c", "nft -f - <<'EOT'\n"+rules+"\nEOT").CombinedOutput()
		if err != nil {
			t.Fatal(err, string(out))
		}
	}
	// With only ARP blocked, echo replies still count. The overlap ends when IP packets are blocked too.
	filter("table arp t {\nchain c {\ntype filter hook input priority 0\ndrop\n}\n}")
	since = time.Now()
	<-time.After(50 * time.Millisecond)
	r, err = p.Report(since)
	must(err)
	if r.TotalOverlap < 30*time.Millisecond {
		t.Errorf("ARP shut: double %s of 50ms: %+v", r.TotalOverlap, r.Runs)
	}
	filter("table inet t {\nchain c {\ntype filter hook prerouting priority 0\nip daddr " +
		vip.Addr().String() + " drop\n}\n}")
	since = time.Now()
	<-time.After(50 * time.Millisecond)
	r, err = p.Report(since)
	must(err)
	if r.TotalOverlap != 0 || r.Answers["n1"] != 0 || r.Answers["n2"] == 0 {
		t.Errorf("all shut: double %s, %v", r.TotalOverlap, r.Answers)
	}
}

func FuzzParseFrame(f *testing.F) {
	mac, a := probeMAC(7), netip.MustParseAddr("198.18.0.100")
	a6 := netip.MustParseAddr("fd00:18::100")
	f.Add(unicastARPFrame(mac, 2, proberMAC, a, mac, a))
	f.Add(echoFrame(mac, proberMAC, a, a, 1, 2))
	f.Add(echoFrame(mac, proberMAC, a6, a6, 1, 2))
	f.Add(solicitationFrame(mac, proberMAC, a6, a6))
	f.Add(advertisementFrame(mac, proberMAC, naSolicited, a6, a6))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, ok := parseFrame(b); ok && (!h.addr.IsValid() || len(h.src) != 6) {
			t.Errorf("%+v", h)
		}
	})
}
