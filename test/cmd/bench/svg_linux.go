package main

import (
	"fmt"
	"html"
	"math"
	"strings"
	"time"
)

// Layout of the chart. Lengths are in pixels.
const (
	chartWidth   = 900
	marginLeft   = 150 // left margin, which holds the names of the scenarios
	marginRight  = 30
	marginTop    = 80
	rowPadding   = 8  // space above the first dot of a row and below the last
	dotPitch     = 11 // vertical distance between the dots of a row
	marginBottom = 40
	dotRadius    = 4
	axisMin      = time.Millisecond
	axisMax      = 100 * time.Second
	legendWidth  = 200
)

// colors gives each product a hue: had is green, its previous version violet, keepalived blue and Pacemaker
// orange. Faster configurations are darker.
var colors = map[string]string{
	HadFast: "#1a7f37", HadLan: "#6fbf73", KeepalivedDefault: "#a6c8ff", KeepalivedFast: "#3b82f6", KeepalivedExtreme: "#1e3a8a",
	PacemakerDefault: "#ffc078", PacemakerFast: "#e8590c", Manual: "#868e96", BeforeFast: "#7048e8",
	BeforeLan: "#b197fc", HadStandard: "#a9d65c", SingleServer: "#212529",
}

// axisX returns the x coordinate of a duration on the logarithmic axis.
func axisX(d time.Duration) float64 {
	d = min(max(d, axisMin), axisMax)
	share := math.Log10(float64(d)/float64(axisMin)) / math.Log10(float64(axisMax)/float64(axisMin))
	return marginLeft + share*(chartWidth-marginLeft-marginRight)
}

func axisLabel(d time.Duration) string {
	if d < time.Second {
		return formatMillis(d) + " ms"
	}
	return fmt.Sprintf("%.0f s", d.Seconds())
}

// SVG renders a chart with a row for each scenario. Each system has a dot at its median outage and a line
// from the minimum to the maximum. A red ring marks a split brain, and a cross marks a service that did not
// recover.
func (rs Runs) SVG() string {
	systems, scenarios := rs.Systems(), rs.Scenarios()
	row := 2*rowPadding + dotPitch*max(len(systems)-1, 0)
	height := marginTop + row*len(scenarios) + marginBottom
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" `+
		`font-family="sans-serif" font-size="12">`+"\n", chartWidth, height)
	fmt.Fprintf(&b, `<rect width="%d" height="%d" fill="#fff"/>`+"\n", chartWidth, height)
	for i, system := range systems {
		cx, cy := 20+legendWidth*(i%4), 18+18*(i/4)
		fmt.Fprintf(&b, `<circle cx="%d" cy="%d" r="%d" fill="%s"/><text x="%d" y="%d">%s</text>`+"\n", cx, cy, dotRadius,
			colors[system], cx+10, cy+4, html.EscapeString(system))
	}
	b.WriteString(`<text x="20" y="72" fill="#555">downtime (log scale): dot = median, line = minimum to maximum; ` +
		`<tspan fill="#d00">red ring</tspan> = split brain; ` +
		`<tspan fill="#d00">x</tspan> = no recovery</text>` + "\n")
	bottom := height - marginBottom
	for d := axisMin; d <= axisMax; d *= 10 {
		fmt.Fprintf(&b, `<line x1="%.1f" y1="%d" x2="%.1f" y2="%d" stroke="#ddd"/>`, axisX(d), marginTop, axisX(d), bottom)
		fmt.Fprintf(&b, `<text x="%.1f" y="%d" text-anchor="middle">%s</text>`+"\n", axisX(d), bottom+18, axisLabel(d))
	}
	for i, sc := range scenarios {
		top := marginTop + i*row
		if i%2 == 1 {
			fmt.Fprintf(&b, `<rect x="0" y="%d" width="%d" height="%d" fill="#000" fill-opacity="0.04"/>`+"\n",
				top, chartWidth, row)
		}
		fmt.Fprintf(&b, `<text x="12" y="%d">%s</text>`+"\n", top+row/2+4, html.EscapeString(sc))
		for j, system := range systems {
			if s := rs.Summarize(system, sc); s.N > 0 {
				drawDot(&b, system, sc, s, top+rowPadding+j*dotPitch)
			}
		}
	}
	b.WriteString("</svg>\n")
	return b.String()
}

func drawDot(b *strings.Builder, system, scenario string, s Summary, y int) {
	color, ring := colors[system], "none"
	if s.SplitBrain > 0 {
		ring = "#d00"
	}
	fmt.Fprintf(b, `<g><title>%s, %s: %s ms (%s to %s, n=%d), two answered: %d ms</title>`,
		html.EscapeString(system), html.EscapeString(scenario),
		formatMillis(s.Median), formatMillis(s.Min), formatMillis(s.Max), s.N, ceilMillis(s.SplitBrain))
	fmt.Fprintf(b, `<line x1="%.1f" y1="%d" x2="%.1f" y2="%d" stroke="%s" stroke-width="2"/>`,
		axisX(s.Min), y, axisX(s.Max), y, color)
	fmt.Fprintf(b, `<circle cx="%.1f" cy="%d" r="%d" fill="%s" stroke="%s" stroke-width="2"/>`, axisX(s.Median),
		y, dotRadius, color, ring)
	if s.NotRecovered > 0 {
		fmt.Fprintf(b, `<text x="%.1f" y="%d" fill="#d00">x</text>`, axisX(s.Median)+8, y+4)
	}
	b.WriteString("</g>\n")
}
