package year

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

const notMeasured = "not measured"

var metricTitles = []string{
	downtime:  "Seconds without service",
	logouts:   "Logouts per user",
	twoActive: "Seconds with two active nodes",
	commands:  "Commands typed",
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
	if f.isCalculated {
		text += " †"
	}
	return text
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

	table("The whole year", "Per year")
	for m, title := range metricTitles {
		row(title, func(s System) any { return r.costPerYear(s, metric(m), Events...) })
	}
	fmt.Fprintf(&b, "\n† Partly calculated: the service stayed down until a person acted. The figure assumes %g minutes for the\n"+
		"administrator to react, and %g more hours to repair a dead server.\n", r.ReactionTime.Minutes(), r.RepairTime.Hours())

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
