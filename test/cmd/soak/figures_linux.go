package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// figure is something that an agent holds. At rest it holds about as much of it after a month as after a day.
type figure struct {
	name, unit string
	share      float64 // by so much of itself it may differ although nothing grows,
	more       float64 // and by so much besides
}

var (
	memory      = figure{"resident memory", " MB", 0.2, 4}
	descriptors = figure{"open descriptors", "", 0, 8}
	goroutines  = figure{"goroutines", "", 0, 10}
	threads     = figure{"threads", "", 0, 5}
	folder      = figure{"data folder", " MB", 0, 4}
	rules       = figure{"packet filter rules", "", 0, 10}
	processes   = figure{"processes", "", 0, 0.5}
)

// reading is a figure at one moment.
type reading struct {
	of    string // a process or a node
	fig   figure
	pid   int // of the process; 0: it outlives processes
	value float64
}

// line is all that was read of one figure of one process or node, across restarts.
type line []reading

// lines are those of a run, by what they are called.
type lines map[string]line

func (l lines) add(r reading) {
	name := r.of + ": " + r.fig.name
	l[name] = append(l[name], r)
}

const (
	least = 8  // readings of a line about which anything can be said
	aged  = 20 // those of a single process: at first each one grows
)

// grown says which lines are not flat. A restart sets a process back, so each one that lived long enough is looked at
// separately too.
func (l lines) grown() (out []string) {
	for _, name := range slices.Sorted(maps.Keys(l)) {
		all := l[name]
		found := all.growth(least)
		for from := 0; from < len(all) && found == ""; {
			to := from
			for to < len(all) && all[to].pid == all[from].pid {
				to++
			}
			found, from = all[from:to].growth(aged), to
		}
		if found != "" {
			out = append(out, name+" "+found)
		}
	}
	return out
}

// growth compares the last quarter with the second one: in the first everything warms up.
func (l line) growth(least int) string {
	n := len(l)
	if n < least {
		return ""
	}
	was, is := l[n/4:n/2].median(), l[n-n/4:].median()
	f := l[0].fig
	if is <= was*(1+f.share)+f.more {
		return ""
	}
	return fmt.Sprintf("grew from %.4g to %.4g%s", was, is, f.unit)
}

func (l line) median() float64 {
	var v []float64
	for _, r := range l {
		v = append(v, r.value)
	}
	slices.Sort(v)
	return v[len(v)/2]
}

// table shows for each line the medians that were compared.
func (l lines) table() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(l)) {
		all := l[name]
		n := len(all)
		if n < 4 {
			continue
		}
		fmt.Fprintf(&b, "  %-40s %6.4g -> %.4g%s (%d readings)\n", name, all[n/4:n/2].median(), all[n-n/4:].median(),
			all[0].fig.unit, n)
	}
	return b.String()
}
