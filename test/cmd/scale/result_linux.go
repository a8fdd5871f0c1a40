package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Parts that a node can have. Owners are not told apart: groups are dealt out to all.
const (
	partLeader   = "leader"
	partVoter    = "voter"
	partNonvoter = "non-voter"
)

var parts = []string{partLeader, partVoter, partNonvoter}

// Cost is what one agent, its supervisor included, costs at rest.
type Cost struct {
	CPU     float64 // percent of one core
	PSS     float64 // MB of memory, shared pages divided among those that share them
	Bytes   float64 // per second, in and out
	Packets float64 // per second
}

func (c Cost) add(o Cost) Cost {
	return Cost{c.CPU + o.CPU, c.PSS + o.PSS, c.Bytes + o.Bytes, c.Packets + o.Packets}
}

func (c Cost) by(n float64) Cost { return Cost{c.CPU / n, c.PSS / n, c.Bytes / n, c.Packets / n} }

// Cell is one size of a cluster.
type Cell struct {
	Nodes  int
	Groups int
	Rest   map[string]Cost // part -> mean of the nodes that have it
	Total  float64         // CPU of all of them
	// changes of leader meanwhile: a machine too small for the cluster
	Elections int
	Moved     int           // groups that the dead node owned
	Committed time.Duration // from the first to the newest takeover
	Online    time.Duration // and to all groups online, as status shows it
	Failed    string        // why it was not measured
}

// mean divides what was measured by part.
func mean(costs map[string][]Cost) map[string]Cost {
	out := map[string]Cost{}
	for part, list := range costs {
		var sum Cost
		for _, c := range list {
			sum = sum.add(c)
		}
		out[part] = sum.by(float64(len(list)))
	}
	return out
}

// origin is how a report came about.
type origin struct {
	date             time.Time
	machine, profile string
	command          string // what repeats it
}

// table is the report in Markdown.
func table(cells []Cell, from origin) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Cost by size\n\nMeasured by `scripts/scale` on %s on\n%s, profile `%s`.\n"+
		"All nodes share that machine. If the leader changes at rest, the cluster is too large for it. Again:\n\n"+
		"    %s\n\n", from.date.Format("2 January 2006"), from.machine, from.profile, from.command)
	b.WriteString("At most 7 nodes vote. The others own groups, too. Each group is one address. CPU is in percent of\n" +
		"one core, memory is PSS, traffic is in and out; all of them per node at rest.\n\n")
	b.WriteString("![curves](scale-curves.svg)\n\n" +
		"| nodes | groups | part | CPU % | memory MB | kB/s | packets/s | changes of leader |\n" +
		"|---|---|---|---|---|---|---|---|\n")
	for _, c := range cells {
		if c.Failed != "" {
			fmt.Fprintf(&b, "| %d | %d | not measured to the end: %s | | | | | |\n", c.Nodes, c.Groups, c.Failed)
		}
		for _, part := range parts {
			if r, ok := c.Rest[part]; ok {
				fmt.Fprintf(&b, "| %d | %d | %s | %.2f | %.1f | %.1f | %.0f | %d |\n", c.Nodes, c.Groups, part, r.CPU, r.PSS,
					r.Bytes/1000, r.Packets, c.Elections)
			}
		}
	}
	if slices.ContainsFunc(cells, func(c Cell) bool { return c.Moved > 0 }) {
		b.WriteString("\n## All groups of a dead node\n\n" +
			"The node that owned them all loses power. Milliseconds from the first decision of the leader.\n\n" +
			"| nodes | groups moved | until the last decision is committed | until all are online |\n|---|---|---|---|\n")
		for _, c := range cells {
			if c.Moved > 0 {
				fmt.Fprintf(&b, "| %d | %d | %d | %d |\n", c.Nodes, c.Moved, c.Committed.Milliseconds(),
					c.Online.Milliseconds())
			}
		}
	}
	return b.String()
}
