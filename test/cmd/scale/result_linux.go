package main

import (
	"fmt"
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
	CPU   float64 // percent of one core
	PSS   float64 // proportional set size, in MB
	Bytes float64 // per second, sent and received
}

func (c Cost) add(o Cost) Cost {
	return Cost{c.CPU + o.CPU, c.PSS + o.PSS, c.Bytes + o.Bytes}
}

func (c Cost) divide(n float64) Cost { return Cost{c.CPU / n, c.PSS / n, c.Bytes / n} }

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

// renderReport renders the results for the generated section of test/BENCHMARKS.md.
func renderReport(cells []Cell, info runInfo) string {
	var b strings.Builder
	b.WriteString(report.WrapParagraph(fmt.Sprintf("Measured on %s on %s, with the timing profile `%s`. "+
		"To repeat the measurement, run:", info.date.Format("2 January 2006"), info.machine, info.profile)))
	fmt.Fprintf(&b, "\n```sh\n%s\n```\n\n", info.command)
	b.WriteString("| Nodes | Groups | Idle leader | Idle voter | Idle non-voter | Groups that fail over |\n|---|---|---|---|---|---|\n")
	for _, c := range cells {
		fmt.Fprintf(&b, "| %d | %d |", c.Nodes, c.Groups)
		for _, role := range roles {
			if r, ok := c.Idle[role]; ok {
				fmt.Fprintf(&b, " %.1f %%, %.0f MB, %.0f kB/s", r.CPU, r.PSS, r.Bytes/1000)
			}
			b.WriteString(" |")
		}
		switch {
		case c.Error != "":
			fmt.Fprintf(&b, " incomplete: %s |\n", c.Error)
		case c.Elections > 0:
			b.WriteString(" invalid: the host was overloaded |\n")
		default:
			fmt.Fprintf(&b, " %d in %d ms |\n", c.Moved, c.Online.Milliseconds())
		}
	}
	return b.String()
}
