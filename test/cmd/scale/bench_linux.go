package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// benchmarkColumns maps the sub-benchmarks of internal/core/scheduler to the columns of the table.
var benchmarkColumns = []struct{ name, column string }{
	{"decide-rest", "idle"}, {"decide-dead", "owner down"}, {"decide-start", "no owner"},
	{"reconcile", "reconcile"}, {"check", "check"}, {"apply-takeover", "takeover"}, {"apply-config", "configuration"},
	{"state", "state"}, {"report", "report"},
}

var benchLine = regexp.MustCompile(
	`^Benchmark\w+/([a-z-]+)/nodes=(\d+)/groups=(\d+)\S*\s+\d+\s+([0-9.e+]+) ns/op(?:\s+(\d+) bytes)?`)

// renderBenchmarks turns the output of "go test -bench Scale ./internal/core/scheduler" into a Markdown section.
// It returns "" if the output has no results.
func renderBenchmarks(text string) string {
	type size struct{ nodes, groups int }
	var sizes []size
	durations, byteSizes := map[string]map[size]time.Duration{}, map[string]map[size]string{}
	for _, line := range strings.Split(text, "\n") {
		m := benchLine.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		name := m[1]
		nodes, _ := strconv.Atoi(m[2])
		groups, _ := strconv.Atoi(m[3])
		ns, _ := strconv.ParseFloat(m[4], 64)
		s := size{nodes, groups}
		if !slices.Contains(sizes, s) {
			sizes = append(sizes, s)
		}
		if durations[name] == nil {
			durations[name], byteSizes[name] = map[size]time.Duration{}, map[size]string{}
		}
		durations[name][s], byteSizes[name][s] = time.Duration(ns), m[5]
	}
	if len(sizes) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\n## Decision time\n\n" +
		"The table shows the milliseconds for one call of the decision code, without any network traffic:\n\n" +
		"- **idle, owner down, no owner:** The leader evaluates all groups when nothing has failed, when the owner of all\n" +
		"  groups is down, and when no group has an owner.\n" +
		"- **reconcile, check, takeover, configuration:** A node plans its local actions, checks the invariants, applies\n" +
		"  one takeover, and applies a configuration.\n" +
		"- **state, report:** A node encodes a snapshot of the state, and its report. The size follows the time.\n\n" +
		"| Nodes | Groups |")
	for _, step := range benchmarkColumns {
		fmt.Fprintf(&b, " %s |", step.column)
	}
	b.WriteString("\n|---|---|" + strings.Repeat("---|", len(benchmarkColumns)) + "\n")
	for _, s := range sizes {
		fmt.Fprintf(&b, "| %d | %d |", s.nodes, s.groups)
		for _, step := range benchmarkColumns {
			d, ok := durations[step.name][s]
			n, _ := strconv.Atoi(byteSizes[step.name][s])
			switch {
			case !ok:
				b.WriteString(" |")
			case n > 0:
				fmt.Fprintf(&b, " %.2f, %.1f kB |", d.Seconds()*1000, float64(n)/1000)
			default:
				fmt.Fprintf(&b, " %.2f |", d.Seconds()*1000)
			}
		}
		b.WriteString("\n")
	}
	return b.String()
}
