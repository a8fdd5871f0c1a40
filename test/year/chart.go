package year

import (
	"fmt"
	"slices"
	"strings"
)

// A category is a group of events that have one color in the chart.
type category struct{ title, color string }

var (
	snapshots      = category{"Nightly snapshots", "#c9d1d9"}
	sharedFailures = category{"Database and switch", "#8593a3"}
	plannedWork    = category{"Deployments and patches", "#2f81f7"}
	serverFailures = category{"Crashes, hangs, dead server", "#e8702a"}

	// The bars begin with the events that no cluster can hide, so that the differences are at their ends.
	categories = []category{snapshots, sharedFailures, plannedWork, serverFailures}
)

// Layout of the chart, in pixels.
const (
	chartWidth, chartHeight = 880, 384
	margin                  = 24
	barsLeft, barsTop       = 164, 96
	longestBar, barHeight   = 450, 26
	logoutsRight            = 765
	commandsRight           = chartWidth - margin
)

// Chart returns an SVG image with the yearly totals. A system with missing results gets no bar.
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
	text(margin, 38, `font-size="19" font-weight="bold"`, "Minutes without service in one year")
	text(margin, 58, muted, "A Tomcat application that starts in 40 seconds. Measured events, multiplied by assumed frequencies.")
	text(logoutsRight, barsTop-24, muted+right, "Logouts")
	text(logoutsRight, barsTop-10, muted+right, "per user")
	text(commandsRight, barsTop-24, muted+right, "Commands")
	text(commandsRight, barsTop-10, muted+right, "typed")

	longest := 1.0
	for _, system := range Systems {
		longest = max(longest, r.costPerYear(system, downtime, Events...).value)
	}
	for i, system := range Systems {
		// A line separates each pair of a peer and its counterpart from the previous rows.
		top := float64(barsTop + i*(barHeight+10) + (i+1)/2*16)
		if i%2 == 1 {
			box(margin, top-13, chartWidth-2*margin, 1, "#e6eaef")
		}
		baseline, weight := top+18, `font-weight="normal"`
		if system.Software == "had" {
			weight = `font-weight="bold"`
		}
		text(margin, baseline, weight, system.Title)
		total := r.costPerYear(system, downtime, Events...)
		if total.isMissing {
			text(barsLeft, baseline, muted, notMeasured)
			continue
		}

		x := float64(barsLeft)
		for _, c := range categories {
			events := slices.DeleteFunc(slices.Clone(Events), func(e Event) bool { return e.category != c })
			width := r.costPerYear(system, downtime, events...).value / longest * longestBar
			box(x, top, width, barHeight, c.color)
			x += width
		}
		total.value /= 60
		text(x+8, baseline, weight, total)
		text(logoutsRight, baseline, weight+right, r.costPerYear(system, logouts, Events...))
		text(commandsRight, baseline, weight+right, r.costPerYear(system, commands, Events...))
	}

	x := float64(margin)
	for _, c := range categories {
		box(x, chartHeight-58, 12, 12, c.color)
		text(x+18, chartHeight-48, muted, c.title)
		x += float64(40 + 7*len(c.title))
	}
	text(margin, chartHeight-22, muted, fmt.Sprintf("† Includes an assumed %g minutes until an administrator reacts, "+
		"and %g hours to repair a server. Cold and hot are the kinds of standby.", r.ReactionTime.Minutes(), r.RepairTime.Hours()))
	return b.String() + "</svg>\n"
}
