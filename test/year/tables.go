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
	downtime:       "seconds without service",
	failedRequests: "failed requests",
	storedTwice:    "requests stored twice",
	lostUploads:    "uploads lost",
	logouts:        "logouts per user",
	twoActive:      "seconds with two active nodes",
	failedVisitors: fmt.Sprintf("visitors with an error, of %d", CrowdSize),
}

func (f figure) String() string {
	if f.isMissing {
		return notMeasured
	}
	if f.isInapplicable {
		return "–"
	}
	text := fmt.Sprint(math.Round(f.value*100) / 100)
	if f.value >= 100 {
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
	return "\n" + strings.Join([]string{r.describeRuns(), r.downtimeTable(), r.lossesTable(), r.totalsTable(), r.requestsTable()}, "\n") + "\n"
}

// describeRuns names the dates and the commits of the measurements.
func (r Report) describeRuns() string {
	return fmt.Sprintf("Measured on %s with commit %s, on %s processors.\n",
		r.listDistinct(func(c Cell) string { return c.Date.Format(time.DateOnly) }),
		r.listDistinct(func(c Cell) string { return c.Commit }),
		r.listDistinct(func(c Cell) string { return fmt.Sprint(c.Load.Processors) }))
}

// formatRow returns the cells of a row that has a column for each system.
func formatRow(title string, cell func(System) any) string {
	row := "| " + title + " |"
	for _, system := range Systems {
		row += fmt.Sprintf(" %v |", cell(system))
	}
	return row
}

// formatHeader returns the first two lines of a table that has a column for each system, and then the given columns.
func formatHeader(firstColumn string, lastColumns ...string) string {
	header := formatRow(firstColumn, func(s System) any { return s.Title })
	for _, title := range lastColumns {
		header += " " + title + " |"
	}
	return header + "\n| --- |" + strings.Repeat(" ---: |", len(Systems)+len(lastColumns)) + "\n"
}

func (r Report) downtimeTable() string {
	var b strings.Builder
	b.WriteString("### Seconds without service, per event\n\n" + formatHeader("Event", "Floor, cold", "Times per year"))
	for _, event := range Events {
		costs := formatRow(event.Title, func(s System) any { return r.costOfEvent(s, event, downtime) })
		fmt.Fprintf(&b, "%s %v | %g |\n", costs, r.floorOf(event), r.TimesPerYear[event.Name])
	}
	fmt.Fprintf(&b, "\n† Partly calculated: the service stayed down until a person acted. The figure assumes %g minutes for the\n"+
		"administrator to react, and %g more hours to repair a dead server.\n", r.ReactionTime.Minutes(), r.RepairTime.Hours())
	return b.String()
}

// lossesTable shows the metrics besides downtime, for the events in which any system has a result other than zero.
func (r Report) lossesTable() string {
	var b strings.Builder
	b.WriteString("### Other losses, per event\n\n" + formatHeader("Loss"))
	for m := downtime + 1; int(m) < len(metricTitles); m++ {
		costly := slices.DeleteFunc(slices.Clone(Events), func(event Event) bool {
			return !slices.ContainsFunc(Systems, func(s System) bool {
				cost := r.costOfEvent(s, event, m)
				return cost.value > 0 || cost.isMissing
			})
		})
		for _, event := range costly {
			fmt.Fprintln(&b, formatRow(event.Title+": "+metricTitles[m], func(s System) any { return r.costOfEvent(s, event, m) }))
		}
		if len(costly) == 0 {
			fmt.Fprintln(&b, formatRow("All events: "+metricTitles[m], func(s System) any { return r.costPerYear(s, m, Events...) }))
		}
	}
	return b.String() + "\nThe events that are not listed caused no such loss.\n"
}

// totalsTable shows the totals of the chart beside those of all events.
func (r Report) totalsTable() string {
	var b strings.Builder
	b.WriteString("### Totals per year\n\n" +
		"| System | Minutes without service | Of these, in the chart | Of these, assumed waiting | Logouts per user |\n" +
		"| --- | ---: | ---: | ---: | ---: |\n")
	for _, system := range chartRows {
		all := r.costPerYear(system, downtime, Events...).inMinutes()
		charted := r.costPerYear(system, downtime, chartEvents...).inMinutes()
		fmt.Fprintf(&b, "| %s | %v | %v | %v | %v |\n", system.Title, all, charted, figure{value: charted.assumed, isMissing: charted.isMissing},
			r.costPerYear(system, logouts, Events...))
	}
	fmt.Fprintf(&b, "\nAuto-restart was not measured. It uses the results of the single server with shorter waits: a watchdog script\n"+
		"kills a hung Tomcat after %g seconds, and a hypervisor restarts a dead machine after %g minutes.\n",
		r.WatchdogTime.Seconds(), r.HypervisorTime.Minutes())
	return b.String()
}

// requestsTable shows the yearly totals of the metrics that count requests, for each category of the chart.
func (r Report) requestsTable() string {
	var b strings.Builder
	b.WriteString("### Requests and uploads per year\n\n" + formatHeader(fmt.Sprintf("Loss of all %d users", Users)))
	for _, m := range []metric{failedRequests, storedTwice, lostUploads} {
		for _, c := range chartCategories {
			fmt.Fprintln(&b, formatRow(c.title+": "+metricTitles[m], func(s System) any { return r.costPerYear(s, m, eventsIn(c)...) }))
		}
	}
	return b.String() + "\nThe single server's figures leave out the requests that fail until an administrator reacts.\n"
}

// listDistinct returns the different values of a field in all cells.
func (r Report) listDistinct(field func(Cell) string) string {
	var values []string
	for _, cell := range r.Results {
		values = append(values, field(cell))
	}
	slices.Sort(values)
	return strings.Join(slices.Compact(values), ", ")
}
