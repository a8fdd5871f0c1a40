package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/test/report"
)

// Roles of a node. There is no role for owners, because the groups are spread over all nodes.
const (
	roleLeader   = "leader"
	roleVoter    = "voter"
	roleNonvoter = "non-voter"
)

var roles = []string{roleLeader, roleVoter, roleNonvoter}

// Cost is the resource usage of one idle agent and its supervisor.
type Cost struct {
	CPU     float64 // percent of one core
	PSS     float64 // proportional set size, in MB
	Bytes   float64 // per second, sent and received
	Packets float64 // per second
}

func (c Cost) add(o Cost) Cost {
	return Cost{c.CPU + o.CPU, c.PSS + o.PSS, c.Bytes + o.Bytes, c.Packets + o.Packets}
}

func (c Cost) divide(n float64) Cost { return Cost{c.CPU / n, c.PSS / n, c.Bytes / n, c.Packets / n} }

// Cell holds the results for one cluster size.
type Cell struct {
	Nodes    int
	Groups   int
	Idle     map[string]Cost // mean cost by role
	TotalCPU float64         // sum over all nodes, in percent of one core
	// Elections is 1 if the leader changed while the cluster was idle, which means that the host is
	// overloaded.
	Elections int
	Moved     int           // number of groups taken over from the dead node
	Online    time.Duration // from the first takeover until the status shows all groups online
	Error     string        // why the measurement is incomplete, if it is
}

// meanByRole averages the costs of each role.
func meanByRole(costs map[string][]Cost) map[string]Cost {
	out := map[string]Cost{}
	for role, list := range costs {
		var sum Cost
		for _, c := range list {
			sum = sum.add(c)
		}
		out[role] = sum.divide(float64(len(list)))
	}
	return out
}

// runInfo describes when, where and how the results were measured.
type runInfo struct {
	date             time.Time
	machine, profile string
	command          string // the command line that repeats the measurement
}

// renderReport renders the results for the generated section of docs/project/scale.md.
func renderReport(cells []Cell, info runInfo) string {
	var b strings.Builder
	b.WriteString(report.WrapParagraph(fmt.Sprintf("Measured on %s on %s, with the timing profile `%s`. "+
		"To repeat the measurement, run:", info.date.Format("2 January 2006"), info.machine, info.profile)))
	fmt.Fprintf(&b, "\n```sh\n%s\n```\n\n", info.command)
	b.WriteString("## Resource usage when idle\n\n" +
		"The table shows the usage of one node. CPU is in percent of one core, and memory is the proportional set size (PSS).\n" +
		"Traffic is the sum of both directions. A leader change in an idle cluster means that the test host was overloaded.\n\n" +
		"![Resource usage by cluster size](../images/scale-curves.svg)\n\n" +
		"| Nodes | Groups | Role | CPU % | Memory MB | kB/s | Packets/s | Leader changes |\n" +
		"|---|---|---|---|---|---|---|---|\n")
	for _, c := range cells {
		if c.Error != "" {
			fmt.Fprintf(&b, "| %d | %d | incomplete: %s | | | | | |\n", c.Nodes, c.Groups, c.Error)
		}
		for _, role := range roles {
			if r, ok := c.Idle[role]; ok {
				fmt.Fprintf(&b, "| %d | %d | %s | %.2f | %.1f | %.1f | %.0f | %d |\n", c.Nodes, c.Groups, role, r.CPU, r.PSS,
					r.Bytes/1000, r.Packets, c.Elections)
			}
		}
	}
	if slices.ContainsFunc(cells, func(c Cell) bool { return c.Moved > 0 }) {
		b.WriteString("\n## Failover of all groups\n\n" +
			"The node that owns all groups loses power. The times are in milliseconds and start at the leader's first decision,\n" +
			"so they do not include the time to detect the failure.\n\n" +
			"| Nodes | Groups moved | All groups online |\n" +
			"|---|---|---|\n")
		for _, c := range cells {
			if c.Moved > 0 {
				fmt.Fprintf(&b, "| %d | %d | %d |\n", c.Nodes, c.Moved, c.Online.Milliseconds())
			}
		}
	}
	return b.String()
}
