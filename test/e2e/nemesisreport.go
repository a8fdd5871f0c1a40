package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/test/report"
)

// Tally is what came of many rounds.
type Tally []Round

// Totals are the figures that decide.
type Totals struct {
	Stuck                  int
	Double, Twice, Excused time.Duration
	Slowest                time.Duration // to converge
	Wrong                  []int         // rounds
}

// Totals sums up.
func (t Tally) Totals() (s Totals) {
	for _, r := range t {
		s.Slowest = max(s.Slowest, r.Converged)
		s.Double += r.two()
		if r.Excuse == "" {
			s.Twice += r.Twice
		} else {
			s.Excused += r.Twice
		}
		if r.Stuck != "" {
			s.Stuck++
		}
		if r.Wrong() {
			s.Wrong = append(s.Wrong, r.Round)
		}
	}
	return s
}

// String has a line for each kind of fault with the outages of clients. What hit another node than the one that they
// were asking has its own line, and so have two faults at once. A round that is stuck is left out: how long it hurt is
// not known.
func (t Tally) String() string {
	outages := map[string][]time.Duration{}
	for _, r := range t {
		if r.Stuck != "" {
			continue
		}
		key := "two faults at once"
		if len(r.Strikes) == 1 {
			if key = r.Strikes[0].Fault; r.Strikes[0].Node != r.From {
				key += ", elsewhere"
			}
		}
		outages[key] = append(outages[key], r.Outage)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%-36s %6s %10s %10s\n", "outage", "rounds", "median, ms", "most, ms")
	for _, key := range slices.Sorted(maps.Keys(outages)) {
		list := slices.Sorted(slices.Values(outages[key]))
		n := len(list)
		fmt.Fprintf(&b, "%-36s %6d %10d %10d\n", key, n, list[n/2].Milliseconds(), list[n-1].Milliseconds())
	}
	return b.String()
}

// ceilMS rounds up: half a millisecond with two owners is not none.
func ceilMS(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// Section is what the manual says of a campaign that came to this; head says how it was run.
func (t Tally) Section(head string) string {
	faults := map[string]bool{}
	for _, r := range t {
		for _, s := range r.Strikes {
			faults[s.Fault] = true
		}
	}
	s := t.Totals()
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n| | |\n|---|---:|\n", report.Fill(head))
	row := func(name string, value any) { fmt.Fprintf(&b, "| %s | %v |\n", name, value) }
	row(fmt.Sprintf("rounds, with %d kinds of faults", len(faults)), len(t))
	row("two nodes answered for one address (S1)", fmt.Sprint(ceilMS(s.Double), " ms"))
	row("an exclusive service ran twice (S2)", fmt.Sprint(ceilMS(s.Twice), " ms"))
	row("the same while nothing could end it ([limits.md](limits.md))",
		fmt.Sprint(ceilMS(s.Excused), " ms"))
	row(fmt.Sprintf("clusters that were not healthy within %g s (L1)", bound.Seconds()), s.Stuck)
	row("longest time until a cluster was healthy", fmt.Sprintf("%.1f s", s.Slowest.Seconds()))
	return b.String()
}
