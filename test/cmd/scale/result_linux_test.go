package main

import (
	"strings"
	"testing"
	"time"
)

func TestReportShowsResultsAndFailures(t *testing.T) {
	cells := []Cell{
		{Nodes: 3, Groups: 10, Idle: meanByRole(
			map[string][]Cost{roleLeader: {{CPU: 2, PSS: 30, Bytes: 4000}}, roleVoter: {{CPU: 1}, {CPU: 3}}}),
			Moved: 10, Online: 40 * time.Millisecond},
		{Nodes: 9, Groups: 10, Idle: map[string]Cost{roleLeader: {CPU: 4}, roleNonvoter: {CPU: 1}}, Elections: 2},
		{Nodes: 64, Groups: 10, Error: "too large"},
	}
	text := renderReport(cells, runInfo{time.Date(2026, 11, 23, 0, 0, 0, 0, time.UTC), "a machine", "lan", "scripts/scale -write"})
	for _, want := range []string{
		"| 3 | 10 | 2.0 %, 30 MB, 4 kB/s | 2.0 %, 0 MB, 0 kB/s | | 10 in 40 ms |",
		"| 9 | 10 | 4.0 %, 0 MB, 0 kB/s | | 1.0 %, 0 MB, 0 kB/s | invalid: the host was overloaded |",
		"| 64 | 10 | | | | incomplete: too large |",
		"on 23 November 2026 on a machine, with the timing profile `lan`.", "```sh\nscripts/scale -write\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
}
