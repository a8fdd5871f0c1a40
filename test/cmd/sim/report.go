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
	fmt.Fprintf(out, "%s seeds in %s: %s of cluster time, %s events, %s commands, %s takeovers, %s planned moves, "+
		"%s elections\n", group(r.done), r.took.Round(100*time.Millisecond), years(s.Simulated), num(s.Events),
		num(s.Applied), num(s.Takeovers), num(s.Moves), num(s.Elected))
	line := func(n int, name string) { fmt.Fprintf(out, "%12s  %s\n", num(n), name) }
	line(s.Fenced, "takeovers that a confirmed fencing allowed early")
	line(s.Drained, "planned moves that let open connections finish")
	line(s.Overtaken, "of these begun while connections of the move before still finished")
	line(s.Finished, "connections across moves that their clients ended")
	line(s.Cut, "connections that were cut")
	line(s.Lossless, "losses of a leader that owned nothing: no owner lost its lease")
	line(s.Costly, "losses of a leader that owned nothing: a long election cost an owner its lease")
	fmt.Fprintln(out, "faults:")
	for _, f := range s.Injected() {
		line(f.N, f.Name)
	}
	fmt.Fprintf(out, "%s broken guarantees\n", group(r.broken))
	for _, f := range r.failed {
		fmt.Fprintf(out, "  seed %d: %v\n    repeat with: scripts/sim -trace -seed %d\n", f.seed, f.err, f.seed)
	}
}

// markdownSection returns the generated section of docs/reliability.md.
func (r *result) section() string {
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
	fmt.Fprintf(&b, "`scripts/sim -n %d -seed %d` on %s:\n\n| | |\n|---|---:|\n", r.n, r.first,
		r.begun.Format(time.DateOnly))
	row("clusters (seeds)", group(r.done))
	row("simulated time", years(s.Simulated))
	row(fmt.Sprintf("injected faults, of %d kinds", kinds), num(faults))
	row("takeovers", num(s.Takeovers))
	row("planned moves", num(s.Moves))
	row("elections", num(s.Elected))
	row("upgrades and deaths of an owner's agent in a healthy cluster (L3)", num(s.Upgrades))
	row("tolerated pauses in a healthy cluster (L4)", num(s.Harmless))
	row("losses of a node that owns nothing (L2)", num(s.Silent))
	row("two runs of a service that nothing could end ([limits.md](limits.md))", num(s.Excused))
	row("two holders of an address that nothing could end (the same)", num(s.ExcusedHeld))
	row("**violations of S1, S2, S3, S4, L1, L2, L3, L4**", "**"+group(r.broken)+"**")
	return b.String()
}

func num(n int) string { return group(uint64(n)) }

// formatCount formats n with thousands separators.
func group(n uint64) string {
	text := strconv.FormatUint(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// formatDuration formats d in years or days if it is long enough.
func years(d time.Duration) string {
	switch days := d.Hours() / 24; {
	case days >= 730:
		return fmt.Sprintf("%.1f years", days/365.25)
	case days >= 2:
		return fmt.Sprintf("%.0f days", days)
	}
	return d.Round(time.Second).String()
}
