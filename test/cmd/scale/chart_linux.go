package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

const (
	paneWidth, paneHeight = 330, 210
	margin                = 46
)

var (
	colors = []string{"#1b6ca8", "#c2571a", "#3a7d34", "#7a3b8f", "#8a6d00"}
	dashes = map[string]string{roleLeader: "", roleVoter: "6,3", roleNonvoter: "2,3"}
)

// pane plots one metric against the number of nodes.
type pane struct {
	title string
	value func(Cost) float64
}

// renderChart plots four metrics against the number of nodes, as SVG. The color of a line shows the number of
// groups, and its dash pattern shows the role.
func renderChart(cells []Cell) string {
	panes := []pane{
		{"CPU, % of a core", func(c Cost) float64 { return c.CPU }},
		{"memory, MB (PSS)", func(c Cost) float64 { return c.PSS }},
		{"traffic, kB/s", func(c Cost) float64 { return c.Bytes / 1000 }},
		{"packets/s", func(c Cost) float64 { return c.Packets }},
	}
	var groups []int
	for _, c := range cells {
		if !slices.Contains(groups, c.Groups) {
			groups = append(groups, c.Groups)
		}
	}
	slices.Sort(groups)
	var b strings.Builder
	fmt.Fprintf(&b,
		`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="11">`+"\n",
		2*paneWidth, 2*paneHeight+40)
	b.WriteString(`<rect width="100%" height="100%" fill="white"/>` + "\n")
	for i, p := range panes {
		drawPane(&b, p, cells, groups, i%2*paneWidth, i/2*paneHeight)
	}
	x := margin
	for i, g := range groups {
		fmt.Fprintf(&b, `<text x="%d" y="%d" fill="%s">%d groups</text>`+"\n", x, 2*paneHeight+16, colors[i%len(colors)], g)
		x += 90
	}
	for i, role := range roles {
		y := 2*paneHeight + 32
		fmt.Fprintf(&b, `<path d="M%d %dh24" stroke="black" stroke-dasharray="%s"/><text x="%d" y="%d">%s</text>`+"\n",
			margin+i*110, y-4, dashes[role], margin+i*110+30, y, role)
	}
	b.WriteString("</svg>\n")
	return b.String()
}

func drawPane(b *strings.Builder, p pane, cells []Cell, groups []int, left, top int) {
	maxValue, nodes := 0.0, 0
	for _, c := range cells {
		nodes = max(nodes, c.Nodes)
		for _, r := range c.Idle {
			maxValue = max(maxValue, p.value(r))
		}
	}
	maxValue = roundUpAxis(maxValue)
	width, height := float64(paneWidth-margin-16), float64(paneHeight-margin-8)
	x := func(n int) float64 { return float64(left+margin) + width*float64(n)/float64(max(nodes, 1)) }
	y := func(v float64) float64 { return float64(top+28) + height*(1-v/maxValue) }
	fmt.Fprintf(b, `<text x="%d" y="%d" font-weight="bold">%s</text>`+"\n", left+margin, top+16, p.title)
	fmt.Fprintf(b, `<path d="M%.0f %.0fV%.0fH%.0f" fill="none" stroke="#888"/>`+"\n", x(0), y(maxValue), y(0), x(nodes))
	fmt.Fprintf(b, `<text x="%.0f" y="%.0f" text-anchor="end">%g</text><text x="%.0f" y="%.0f" text-anchor="end">0</text>`+
		"\n", x(0)-4, y(maxValue)+4, maxValue, x(0)-4, y(0)+4)
	lastLabel := 0
	for _, c := range cells {
		if c.Nodes != lastLabel {
			fmt.Fprintf(b, `<text x="%.0f" y="%.0f" text-anchor="middle">%d</text>`+"\n", x(c.Nodes), y(0)+14, c.Nodes)
		}
		lastLabel = c.Nodes
	}
	for i, g := range groups {
		for _, role := range roles {
			var points []string
			for _, c := range cells {
				if r, ok := c.Idle[role]; ok && c.Groups == g {
					points = append(points, fmt.Sprintf("%.1f,%.1f", x(c.Nodes), y(p.value(r))))
					fmt.Fprintf(b, `<circle cx="%.1f" cy="%.1f" r="2.5" fill="%s"/>`+"\n", x(c.Nodes), y(p.value(r)),
						colors[i%len(colors)])
				}
			}
			if len(points) > 1 {
				fmt.Fprintf(b, `<polyline points="%s" fill="none" stroke="%s" stroke-dasharray="%s"/>`+"\n", strings.Join(points, " "),
					colors[i%len(colors)], dashes[role])
			}
		}
	}
}

// roundUpAxis rounds v up to 1, 2 or 5 times a power of ten.
func roundUpAxis(v float64) float64 {
	if v <= 0 {
		return 1
	}
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, step := range []float64{1, 2, 5, 10} {
		if v <= step*power {
			return step * power
		}
	}
	return 10 * power
}
