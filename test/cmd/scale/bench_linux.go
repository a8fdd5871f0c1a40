package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// benchmarkColumns maps the sub-benchmarks of internal/scheduler to the columns of the table.
var benchmarkColumns = []struct{ name, column string }{
	{"decide-rest", "at rest"}, {"decide-dead", "owner dead"}, {"decide-start", "no owner"},
	{"reconcile", "reconcile"}, {"check", "check"}, {"apply-takeover", "takeover"}, {"apply-config", "configuration"},
	{"state", "state"}, {"report", "report"},
}

var benchLine = regexp.MustCompile(
	`^Benchmark\w+/([a-z-]+)/nodes=(\d+)/groups=(\d+)\S*\s+\d+\s+([0-9.e+]+) ns/op(?:\s+(\d+) bytes)?`)

// renderBenchmarks turns the output of "go test -bench Scale ./internal/scheduler" into a Markdown section.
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
	b.WriteString("\n## Time to decide\n\n" +
		"Milliseconds for one call into the pure core, without a network:\n\n" +
		"- the leader decides: at rest, when the owner of all groups is dead, when no group has an owner;\n" +
		"- each node: reconcile, check the invariants, apply one takeover, apply a configuration;\n" +
		"- encode the state (a snapshot) and a report, with their size.\n\n| nodes | groups |")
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
