package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/test/report"
)

// Results is what came of many rounds.
type Results []Round

// Totals are the figures that decide.
type Totals struct {
	Stuck                                     int
	SplitBrain, ServiceOverlap, ExemptOverlap time.Duration
	MaxConvergeTime                           time.Duration // to converge
	FailedRounds                              []int         // rounds
}

// Totals sums up.
func (t Results) Totals() (s Totals) {
	for _, r := range t {
		s.MaxConvergeTime = max(s.MaxConvergeTime, r.ConvergeTime)
		s.SplitBrain += r.s1Violation()
		if r.Exemption == "" {
			s.ServiceOverlap += r.ServiceOverlap
		} else {
			s.ExemptOverlap += r.ServiceOverlap
		}
		if r.Stuck != "" {
			s.Stuck++
		}
		if r.HasFailed() {
			s.FailedRounds = append(s.FailedRounds, r.Round)
		}
	}
	return s
}

// String has a line for each kind of fault with the outages of clients. What hit another node than the one that they
// were asking has its own line, and so have two faults at once. A round that is stuck is left out: how long it hurt is
// not known.
func (t Results) String() string {
	outages := map[string][]time.Duration{}
	for _, r := range t {
		if r.Stuck != "" {
			continue
		}
		key := "two faults at once"
		if len(r.Faults) == 1 {
			if key = r.Faults[0].Kind; r.Faults[0].Node != r.From {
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

// ceilMillis rounds up: half a millisecond with two owners is not none.
func ceilMillis(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// Markdown is what the manual says of a campaign that came to this; head says how it was run.
func (t Results) Markdown(head string) string {
	faults := map[string]bool{}
	for _, r := range t {
		for _, s := range r.Faults {
			faults[s.Kind] = true
		}
	}
	s := t.Totals()
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n| | |\n|---|---:|\n", report.WrapParagraph(head))
	row := func(name string, value any) { fmt.Fprintf(&b, "| %s | %v |\n", name, value) }
	row(fmt.Sprintf("rounds, with %d kinds of faults", len(faults)), len(t))
	row("two nodes answered for one address (S1)", fmt.Sprint(ceilMillis(s.SplitBrain), " ms"))
	row("an exclusive service ran twice (S2)", fmt.Sprint(ceilMillis(s.ServiceOverlap), " ms"))
	row("the same while nothing could end it ([limits.md](limits.md))",
		fmt.Sprint(ceilMillis(s.ExemptOverlap), " ms"))
	row(fmt.Sprintf("clusters that were not healthy within %g s (L1)", convergeTimeout.Seconds()), s.Stuck)
	row("longest time until a cluster was healthy", fmt.Sprintf("%.1f s", s.MaxConvergeTime.Seconds()))
	return b.String()
}
