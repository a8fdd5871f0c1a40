package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/test/report"
)

// Results holds the finished rounds of a nemesis run.
type Results []Round

// A FileReport describes the files of a mirrored directory since the previous check.
type FileReport struct {
	Acknowledged int    `json:"acknowledged"`
	SetAside     int    `json:"set_aside"`
	Violation    string `json:"violation"`
}

func (r FileReport) String() string {
	return fmt.Sprintf("%d files written, %d set aside", r.Acknowledged, r.SetAside)
}

// Totals summarizes Results. ExemptOverlap is the service overlap of the rounds to which S2 does not apply.
type Totals struct {
	Stuck                                     int
	SplitBrain, ServiceOverlap, ExemptOverlap time.Duration
	MaxConvergeTime                           time.Duration
	FailedRounds                              []int
}

// Totals adds up the violations of all rounds.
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

// String returns a table of client outages by kind of fault. Faults on a node other than the owner get
// separate rows, and so do rounds with several faults. Rounds that did not converge are omitted, because the
// length of their outage is unknown.
func (t Results) String() string {
	outages := map[string][]time.Duration{}
	for _, r := range t {
		if r.Stuck != "" {
			continue
		}
		key := "two faults at once"
		if len(r.Faults) > 2 {
			key = "three faults at once"
		}
		if len(r.Faults) == 1 {
			key = r.Faults[0].Kind
			if r.Faults[0].Node != r.From {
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

// ceilMillis rounds up, so that a very short violation is not reported as zero.
func ceilMillis(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// Markdown returns the summary for test/README.md. The paragraph head describes how the nemesis was run.
func (t Results) Markdown(head string) string {
	faults := map[string]bool{}
	for _, r := range t {
		for _, s := range r.Faults {
			faults[s.Kind] = true
		}
	}
	s := t.Totals()
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n| Measurement | Result |\n|---|---:|\n", report.WrapParagraph(head))
	row := func(name string, value any) { fmt.Fprintf(&b, "| %s | %v |\n", name, value) }
	row(fmt.Sprintf("rounds, with %d kinds of faults", len(faults)), len(t))
	row("virtual IP active on two nodes (S1)", fmt.Sprint(ceilMillis(s.SplitBrain), " ms"))
	row("exclusive service active on two nodes (S2)", fmt.Sprint(ceilMillis(s.ServiceOverlap), " ms"))
	row("exclusive service active on two nodes, within the known limitations",
		fmt.Sprint(ceilMillis(s.ExemptOverlap), " ms"))
	row(fmt.Sprintf("clusters that were not healthy within %g s (L1)", convergeTimeout.Seconds()), s.Stuck)
	row("longest time until a cluster was healthy", fmt.Sprintf("%.1f s", s.MaxConvergeTime.Seconds()))
	return b.String()
}
