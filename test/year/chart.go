package year

import (
	"fmt"
	"slices"
	"strings"
)

// A category is a group of events that have one color in the chart.
type category struct{ title, color string }

var (
	plannedWork    = category{"Deployments and patches", "#2f81f7"}
	serverFailures = category{"Crashes, hangs, dead server", "#e8702a"}
	unavoidable    = category{} // No system hides these events, so the chart omits them.

	// assumedWaiting has no events of its own. It is the part of the other categories that was not measured.
	assumedWaiting = category{"Assumed waiting, not measured", "url(#hatch)"}
)

// The content of the chart.
var (
	chartCategories = []category{plannedWork, serverFailures}
	chartEvents     = eventsIn(chartCategories...)
	chartRows       = slices.Insert(slices.Clone(Systems), 1, restartedServer)
)

// Layout of the chart, in pixels.
const (
	chartWidth, chartHeight = 880, 482
	margin                  = 24
	barsLeft, barsTop       = 224, 108
	longestBar, barHeight   = 510, 26
	logoutsRight            = chartWidth - margin
	legendTop, lineHeight   = 370, 18
)

const hatchPattern = `<defs><pattern id="hatch" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">` +
	`<rect width="6" height="6" fill="#eef1f4"/><rect width="2" height="6" fill="#aab4bf"/></pattern></defs>` + "\n"

// Chart returns an SVG image with the yearly totals of chartEvents. A system with missing results gets no bar.
func (r Report) Chart() string {
	const muted, right = `fill="#59636e" font-size="12"`, ` text-anchor="end"`
	var b strings.Builder
	text := func(x, y float64, attributes string, content any) {
		fmt.Fprintf(&b, `<text x="%.1f" y="%.1f" %s>%v</text>`+"\n", x, y, attributes, content)
	}
	box := func(x, y, width, height float64, color string) {
		fmt.Fprintf(&b, `<rect x="%.1f" y="%.1f" width="%.1f" height="%.1f" fill="%s"/>`+"\n", x, y, width, height, color)
	}

	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" `+
		`font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#1f2328">`+"\n"+
		`<rect width="%[1]d" height="%[2]d" rx="8" fill="#fff" stroke="#d1d9e0"/>`+"\n", chartWidth, chartHeight)
	b.WriteString(hatchPattern)
	text(margin, 38, `font-size="19" font-weight="bold"`, "Minutes without service per year: planned work, service and server failures")
	text(margin, 58, muted, "A Tomcat application that starts in 40 seconds. Measured events, multiplied by assumed frequencies.")
	text(margin, 58+lineHeight, muted, "Not shown: snapshot pauses, crowds, and failures of the database or the switch, which no system hides.")
	text(logoutsRight, barsTop-22, muted+right, "Logouts")
	text(logoutsRight, barsTop-8, muted+right, "per user *")

	longest := 1.0
	for _, system := range chartRows {
		longest = max(longest, r.costPerYear(system, downtime, chartEvents...).value)
	}
	for i, system := range chartRows {
		// Lines separate the pairs: single servers, cold standbys and hot standbys.
		top := float64(barsTop + i*(barHeight+10) + i/2*16)
		if i > 0 && i%2 == 0 {
			box(margin, top-13, chartWidth-2*margin, 1, "#e6eaef")
		}
		baseline, weight := top+18, `font-weight="normal"`
		if system.Software == "had" {
			weight = `font-weight="bold"`
		}
		text(margin, baseline, weight, system.Title)
		total := r.costPerYear(system, downtime, chartEvents...)
		if total.isMissing {
			text(barsLeft, baseline, muted, notMeasured)
			continue
		}

		x := float64(barsLeft)
		extendBar := func(seconds float64, c category) {
			width := seconds / longest * longestBar
			box(x, top, width, barHeight, c.color)
			x += width
		}
		for _, c := range chartCategories {
			cost := r.costPerYear(system, downtime, eventsIn(c)...)
			extendBar(cost.value-cost.assumed, c)
		}
		extendBar(total.assumed, assumedWaiting)
		text(x+8, baseline, weight, barLabel(system, total.inMinutes()))
		text(logoutsRight, baseline, weight+right, r.costPerYear(system, logouts, chartEvents...))
	}

	x := float64(margin)
	for _, c := range append(slices.Clone(chartCategories), assumedWaiting) {
		box(x, legendTop, 12, 12, c.color)
		text(x+18, legendTop+10, muted, c.title)
		x += float64(40 + 7*len(c.title))
	}
	for i, note := range r.chartNotes() {
		text(margin, float64(legendTop+38+i*lineHeight), muted, note)
	}
	return b.String() + "</svg>\n"
}

// barLabel returns the text at the end of a bar. It omits fractions of a minute, which are within the noise of single runs.
func barLabel(system System, minutes figure) string {
	switch {
	case system.restartsItself:
		return fmt.Sprintf("%.0f ‡ (calculated)", minutes.value)
	case minutes.assumed > 0:
		return fmt.Sprintf("%.0f †", minutes.value)
	case minutes.value < 1:
		return "less than 1"
	}
	return fmt.Sprintf("%.0f", minutes.value)
}

// chartNotes returns the lines below the legend.
func (a Assumptions) chartNotes() []string {
	return []string{
		fmt.Sprintf("† Assumes %g minutes until an administrator reacts, and %g more hours to repair a dead server.",
			a.ReactionTime.Minutes(), a.RepairTime.Hours()),
		fmt.Sprintf("‡ Assumes that a watchdog script kills a hung Tomcat after %g seconds, "+
			"and a hypervisor restarts a dead machine after %g minutes.", a.WatchdogTime.Seconds(), a.HypervisorTime.Minutes()),
		"* For an application whose sessions can move: Tomcat saves them when it stops, or replicates them to a hot standby.",
		"Cold and hot are the kinds of standby.",
	}
}
