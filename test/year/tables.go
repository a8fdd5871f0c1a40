package year

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

const notMeasured = "not measured"

// metricTitles names the metrics that add up to a year.
var metricTitles = []string{
	downtime:  "Seconds without service",
	logouts:   "Logouts per user",
	twoActive: "Seconds with two active nodes",
}

func (f figure) String() string {
	if f.isMissing {
		return notMeasured
	}
	text := fmt.Sprint(math.Round(f.value*100) / 100)
	if f.value >= 10 {
		text = fmt.Sprintf("%.0f", f.value)
	} else if f.value >= 1 {
		text = fmt.Sprint(math.Round(f.value*10) / 10)
	}
	if f.assumed > 0 {
		text += " †"
	}
	return text
}

// inMinutes converts a figure in seconds.
func (f figure) inMinutes() figure {
	f.value /= 60
	f.assumed /= 60
	return f
}

// Tables returns all results as Markdown.
func (r Report) Tables() string {
	var b strings.Builder
	row := func(title string, cell func(System) any) {
		fmt.Fprintf(&b, "| %s |", title)
		for _, system := range Systems {
			fmt.Fprintf(&b, " %v |", cell(system))
		}
		b.WriteString("\n")
	}
	table := func(heading, firstColumn string) {
		fmt.Fprintf(&b, "\n### %s\n\n", heading)
		row(firstColumn, func(s System) any { return s.Title })
		row("---", func(System) any { return "---:" })
	}

	b.WriteString(r.totalsTable())
	b.WriteString(r.baselineTable())

	table("The whole year", "Per year")
	for m, title := range metricTitles {
		row(title, func(s System) any { return r.costPerYear(s, metric(m), Events...) })
	}

	table(metricTitles[downtime]+", per year", "Event")
	for _, event := range Events {
		title := fmt.Sprintf("%s × %g", event.Title, r.TimesPerYear[event.Name])
		row(title, func(s System) any { return r.costPerYear(s, downtime, event) })
	}

	for m, title := range metricTitles {
		table(title+", per event", "Event")
		var free []Event
		for _, event := range Events {
			if !slices.ContainsFunc(Systems, func(s System) bool { return r.costOfEvent(s, event, metric(m)) != figure{} }) {
				free = append(free, event)
				continue
			}
			row(event.Title, func(s System) any { return r.costOfEvent(s, event, metric(m)) })
		}
		if len(free) == len(Events) {
			row("All events", func(System) any { return 0 })
		} else if len(free) > 0 {
			row("Events not listed", func(System) any { return 0 })
		}
	}

	table("The runs", "Measured with")
	row("Commit", func(s System) any { return r.listDistinct(s, func(c Cell) string { return c.Commit }) })
	row("Date", func(s System) any {
		return r.listDistinct(s, func(c Cell) string { return c.Date.Format(time.DateOnly) })
	})
	row("Processors", func(s System) any {
		return r.listDistinct(s, func(c Cell) string { return fmt.Sprint(c.Load.Processors) })
	})
	return b.String() + "\n"
}

// totalsTable shows the totals of the chart beside those of all events, and explains the assumed waits.
func (r Report) totalsTable() string {
	var b strings.Builder
	b.WriteString("\n### Minutes without service, per year\n\n" +
		"| System | Events in the chart | All events | Assumed waiting in both |\n| --- | ---: | ---: | ---: |\n")
	for _, system := range chartRows {
		charted := r.costPerYear(system, downtime, chartEvents...).inMinutes()
		all := r.costPerYear(system, downtime, Events...).inMinutes()
		fmt.Fprintf(&b, "| %s | %v | %v | %v |\n", system.Title, charted, all, figure{value: charted.assumed, isMissing: charted.isMissing})
	}

	fmt.Fprintf(&b, "\n† Partly calculated: the service stayed down until a person acted. The figure assumes %g minutes for the\n"+
		"administrator to react, and %g more hours to repair a dead server.\n", r.ReactionTime.Minutes(), r.RepairTime.Hours())
	fmt.Fprintf(&b, "\nAuto-restart was not measured. It uses the results of the single server with shorter waits: a watchdog script\n"+
		"kills a hung Tomcat after %g seconds, and a hypervisor restarts a dead machine after %g minutes.\n",
		r.WatchdogTime.Seconds(), r.HypervisorTime.Minutes())
	return b.String()
}

// baselineTable shows the events that were measured again beside their results with version 2.0.0. It is empty if there are none.
func (r Report) baselineTable() string {
	if len(r.Baseline) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\n### Compared with version 2.0.0\n\n" +
		"These events were measured again with a later version of `had`. The chart and the other tables use the new results.\n" +
		"The other events and systems were not repeated.\n\n" +
		"| System | Event | Seconds without service, 2.0.0 | New | Logouts, 2.0.0 | New | Load average, 2.0.0 | New |\n" +
		"| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |\n")

	before := Report{Assumptions: r.Assumptions, Results: r.Baseline}
	for _, system := range Systems {
		for _, event := range Events {
			if before.costOfEvent(system, event, downtime).isMissing {
				continue
			}
			fmt.Fprintf(&b, "| %s | %s |", system.Title, event.Title)
			for _, m := range []metric{downtime, logouts, hostLoad} {
				fmt.Fprintf(&b, " %v | %v |", before.costOfEvent(system, event, m), r.costOfEvent(system, event, m))
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}

// listDistinct returns the different values of a field in the cells of a system.
func (r Report) listDistinct(system System, field func(Cell) string) string {
	var values []string
	for key, cell := range r.Results {
		if key.System == system.Name {
			values = append(values, field(cell))
		}
	}
	if len(values) == 0 {
		return notMeasured
	}
	slices.Sort(values)
	return strings.Join(slices.Compact(values), ", ")
}
