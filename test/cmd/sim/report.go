package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// print writes the statistics and a command to reproduce each failure.
func (r *result) print(out io.Writer) {
	s := &r.stats
	fmt.Fprintf(out, "%s seeds in %s: %s of cluster time, %s events, %s commands, %s takeovers, %s switchovers, "+
		"%s elections\n", formatCount(r.done), r.took.Round(100*time.Millisecond), formatDuration(s.Simulated),
		formatInt(s.Events),
		formatInt(s.Commands), formatInt(s.Takeovers), formatInt(s.Switchovers), formatInt(s.Elections))
	line := func(n int, name string) { fmt.Fprintf(out, "%12s  %s\n", formatInt(n), name) }
	line(s.FencedTakeovers, "takeovers that a confirmed fence operation allowed early")
	line(s.Drains, "switchovers with a drain")
	line(s.OverlappingDrains, "drains that began during an earlier drain")
	line(s.FinishedConns, "connections closed by the client")
	line(s.BrokenConns, "connections that were reset or hung")
	line(s.HarmlessLeaderLosses, "losses or restarts of the leader without client impact")
	line(s.DisruptiveLeaderLosses, "losses or restarts of the leader with client impact")
	fmt.Fprintln(out, "faults:")
	for _, f := range s.Injected() {
		line(f.N, f.Name)
	}
	fmt.Fprintf(out, "%s violations\n", formatCount(r.violations))
	for _, f := range r.failed {
		fmt.Fprintf(out, "  seed %d: %v\n    repeat with: scripts/sim -trace -seed %d\n", f.seed, f.err, f.seed)
	}
}

// markdownSection returns the generated section of test/README.md.
func (r *result) markdownSection() string {
	var b strings.Builder
	s := &r.stats
	kinds, faults := 0, 0
	for _, f := range s.Injected() {
		faults += f.N
		if f.N > 0 {
			kinds++
		}
	}
	row := func(name, value string) { fmt.Fprintf(&b, "| %s | %s |\n", name, value) }
	fmt.Fprintf(&b, "`scripts/sim -n %d -seed %d` on %s:\n\n| Measurement | Result |\n|---|---:|\n", r.n, r.first,
		r.startedAt.Format(time.DateOnly))
	row("clusters (seeds)", formatCount(r.done))
	row("simulated time", formatDuration(s.Simulated))
	row(fmt.Sprintf("injected faults, of %d kinds", kinds), formatInt(faults))
	row("takeovers", formatInt(s.Takeovers))
	row("switchovers", formatInt(s.Switchovers))
	row("elections", formatInt(s.Elections))
	row("upgrades and crashes of the owner's agent in a healthy cluster (L3)", formatInt(s.AgentRestarts))
	row("tolerated pauses in a healthy cluster (L4)", formatInt(s.ToleratedPauses))
	row("failures of a node that owns no group (L2)", formatInt(s.IdleNodeLosses))
	row("service active on two nodes, within the known limitations", formatInt(s.ExcusedServiceOverlaps))
	row("virtual IP active on two nodes, within the known limitations", formatInt(s.ExcusedVIPOverlaps))
	row("**violations of S1, S2, S3, S4, L1, L2, L3, L4**", "**"+formatCount(r.violations)+"**")
	return b.String()
}

func formatInt(n int) string { return formatCount(uint64(n)) }

// formatCount formats n with thousands separators.
func formatCount(n uint64) string {
	text := strconv.FormatUint(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// formatDuration formats d in years or days if it is long enough.
func formatDuration(d time.Duration) string {
	switch days := d.Hours() / 24; {
	case days >= 730:
		return fmt.Sprintf("%.1f years", days/365.25)
	case days >= 2:
		return fmt.Sprintf("%.0f days", days)
	}
	return d.Round(time.Second).String()
}
