package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/test/report"
)

// Machine describes the host and the software that was measured.
type Machine struct {
	CPU        string            `json:"cpu"`
	Processors int               `json:"processors"`
	Kernel     string            `json:"kernel"`
	Versions   map[string]string `json:"versions"` // by package name
}

// Report is a whole benchmark, as -json writes it.
type Report struct {
	Date    time.Time   `json:"date"`
	Rounds  int         `json:"rounds"`
	Command string      `json:"command"` // the command line that repeats the benchmark
	Machine Machine     `json:"machine"`
	Runs    Runs        `json:"runs,omitempty"`
	Load    *LoadReport `json:"load,omitempty"` // set instead of Runs with -load
}

// Section renders the runs as a section of test/BENCHMARKS.md.
func (r Report) Section() string {
	var b strings.Builder
	b.WriteString(report.WrapParagraph(fmt.Sprintf("Runs per cell: %d. Measured on %s. To repeat the measurement, run:",
		r.Rounds, r.describeSetup())) + "\n" + r.commandBlock())
	addTable := func(title, explanation string, cell func(scenario string, s Summary) string) {
		fmt.Fprintf(&b, "\n### %s\n%s\n%s", title, report.WrapParagraph(explanation), r.Runs.table(cell))
	}
	addTable("Downtime", "The longest time between two responses in milliseconds: median (minimum to maximum). "+
		"Bold marks a split brain. A dash means not measured, and `>` means that the service did not recover in a run.",
		formatDowntime)
	b.WriteString("\n![Downtime by scenario and system](performance.svg)\n")
	failedExplanation := "The median number of failed requests, at 200 requests per second."
	if slices.Contains(r.Runs.Scenarios(), LossyNetwork) {
		failedExplanation += " For the lossy network, the table shows the share of the requests of all runs."
	}
	addTable("Failed requests", failedExplanation, formatFailed)
	addTable("Lost sessions", fmt.Sprintf("How often one of %d users was logged out, in the worst run. "+
		"A user can be logged out more than once.", userCount),
		func(_ string, s Summary) string { return fmt.Sprint(s.LostSessions) })
	addTable("Split brain", "The time in milliseconds during which two nodes answered for the virtual IP, in the worst "+
		"run. \"Until repaired\" means that both nodes still answered when the benchmark ended the failure.",
		formatSplitBrain)
	return b.String()
}

// describeSetup returns the date, the host and the versions as part of a sentence.
func (r Report) describeSetup() string {
	m := r.Machine
	var versions []string
	for name, v := range m.Versions {
		versions = append(versions, name+" "+v)
	}
	slices.Sort(versions)
	return fmt.Sprintf("%s on %s, %d processors, Linux %s; %s", r.Date.Format("2 January 2006"), m.CPU, m.Processors,
		m.Kernel, strings.Join(versions, ", "))
}

// commandBlock returns the command line as a Markdown code block, wrapped if it is long.
func (r Report) commandBlock() string {
	text := r.Command
	if len(text) > 110 {
		text = strings.NewReplacer(" -systems", " \\\n  -systems", " -scenarios", " \\\n  -scenarios").Replace(text)
	}
	return "```sh\n" + text + "\n```\n"
}

func formatDowntime(_ string, s Summary) string {
	return fmt.Sprintf("%s (%s to %s)", formatMedian(s), formatMillis(s.Min), formatMillis(s.Max))
}

func formatFailed(scenario string, s Summary) string {
	if scenario == LossyNetwork {
		return fmt.Sprintf("%.2f %%", s.FailedPercent)
	}
	return fmt.Sprint(s.Failed)
}

func formatSplitBrain(_ string, s Summary) string {
	if s.SplitBrainOngoing > 0 {
		return fmt.Sprintf("%d, until repaired", ceilMillis(s.SplitBrain))
	}
	return fmt.Sprint(ceilMillis(s.SplitBrain))
}

// table renders a Markdown table with a row for each scenario and a column for each system.
func (rs Runs) table(cell func(scenario string, s Summary) string) string {
	systems := rs.Systems()
	var b strings.Builder
	fmt.Fprintf(&b, "| scenario | %s |\n|---|%s\n", strings.Join(systems, " | "), strings.Repeat("---|", len(systems)))
	for _, scenario := range rs.Scenarios() {
		fmt.Fprintf(&b, "| %s |", scenario)
		for _, system := range systems {
			text := "-"
			if s := rs.Summarize(system, scenario); s.N > 0 {
				text = cell(scenario, s)
			}
			fmt.Fprintf(&b, " %s |", text)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// formatMedian formats the median outage. A ">" marks a lower bound, and bold marks a split brain.
func formatMedian(s Summary) string {
	text := formatMillis(s.Median)
	if s.NotRecovered > 0 {
		text = ">" + text
	}
	if s.SplitBrain > 0 {
		text = "**" + text + "**"
	}
	return text
}

func formatMillis(d time.Duration) string {
	return fmt.Sprint(d.Round(time.Millisecond).Milliseconds())
}

// ceilMillis rounds up to milliseconds, so that a very short split brain is not shown as 0.
func ceilMillis(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }
