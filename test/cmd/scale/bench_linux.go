package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// steps are what the benchmarks of package placement measure, and the columns of the table.
var steps = []struct{ name, column string }{
	{"decide-rest", "at rest"}, {"decide-dead", "owner dead"}, {"decide-start", "no owner"},
	{"reconcile", "reconcile"}, {"check", "check"}, {"apply-takeover", "takeover"}, {"apply-config", "configuration"},
	{"state", "state"}, {"report", "report"},
}

var benchLine = regexp.MustCompile(
	`^Benchmark\w+/([a-z-]+)/nodes=(\d+)/groups=(\d+)\S*\s+\d+\s+([0-9.e+]+) ns/op(?:\s+(\d+) bytes)?`)

// decisions makes a table of what "go test -bench Scale ./internal/scheduler" printed; empty where there is nothing.
func decisions(text string) string {
	type size struct{ nodes, groups int }
	var sizes []size
	took, long := map[string]map[size]time.Duration{}, map[string]map[size]string{}
	for _, line := range strings.Split(text, "\n") {
		m := benchLine.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		nodes, _ := strconv.Atoi(m[2])
		groups, _ := strconv.Atoi(m[3])
		ns, _ := strconv.ParseFloat(m[4], 64)
		s := size{nodes, groups}
		if !slices.Contains(sizes, s) {
			sizes = append(sizes, s)
		}
		if took[m[1]] == nil {
			took[m[1]], long[m[1]] = map[size]time.Duration{}, map[size]string{}
		}
		took[m[1]][s], long[m[1]][s] = time.Duration(ns), m[5]
	}
	if len(sizes) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\n## Time to decide\n\n" +
		"Milliseconds for one call of package placement, without a network:\n\n" +
		"- the leader decides: at rest, when the owner of all groups is dead, when no group has an owner;\n" +
		"- each node: reconcile, check the invariants, apply one takeover, apply a configuration;\n" +
		"- encode the state (a snapshot) and a report, with their size.\n\n| nodes | groups |")
	for _, step := range steps {
		fmt.Fprintf(&b, " %s |", step.column)
	}
	b.WriteString("\n|---|---|" + strings.Repeat("---|", len(steps)) + "\n")
	for _, s := range sizes {
		fmt.Fprintf(&b, "| %d | %d |", s.nodes, s.groups)
		for _, step := range steps {
			d, ok := took[step.name][s]
			switch n, _ := strconv.Atoi(long[step.name][s]); {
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
