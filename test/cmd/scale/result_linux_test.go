package main

import (
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

func TestReportShowsResultsAndFailures(t *testing.T) {
	cells := []Cell{
		{Nodes: 3, Groups: 10, Idle: meanByRole(
			map[string][]Cost{roleLeader: {{CPU: 2, PSS: 30, Bytes: 4000, Packets: 50}}, roleVoter: {{CPU: 1}, {CPU: 3}}}),
			Moved: 10, Online: 40 * time.Millisecond},
		{Nodes: 9, Groups: 10, Idle: map[string]Cost{roleLeader: {CPU: 4}, roleNonvoter: {CPU: 1}}, Elections: 2},
		{Nodes: 64, Groups: 10, Error: "too large"},
	}
	text := renderReport(cells, runInfo{time.Date(2026, 11, 23, 0, 0, 0, 0, time.UTC), "a machine", "lan", "scripts/scale -write"})
	for _, want := range []string{
		"| 3 | 10 | leader | 2.00 | 30.0 | 4.0 | 50 | 0 |", "| 3 | 10 | voter | 2.00 |",
		"| 9 | 10 | non-voter | 1.00 | 0.0 | 0.0 | 0 | 2 |",
		"| 64 | 10 | incomplete: too large |", "| 3 | 10 | 40 |",
		"on 23 November 2026 on a machine, with the timing profile `lan`.", "```sh\nscripts/scale -write\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	told := renderBenchmarks("goos: linux\n" +
		"BenchmarkScale/decide-dead/nodes=64/groups=1000-2   3   8123456 ns/op  77 B/op  9 allocs/op\n" +
		"BenchmarkScaleEncoding/report/nodes=64/groups=1000-2   3   1000000 ns/op   142497 bytes\nok\n")
	for _, want := range []string{"| Nodes | Groups | idle | owner down |",
		"| 64 | 1000 | | 8.12 | | | | | | | 1.00, 142.5 kB |\n"} {
		if !strings.Contains(told, want) {
			t.Errorf("%q is not in\n%s", want, told)
		}
	}
	if renderBenchmarks("ok\n") != "" {
		t.Error("a table of nothing")
	}
	svg := renderChart(cells)
	for dec := xml.NewDecoder(strings.NewReader(svg)); ; {
		if _, err := dec.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatalf("%v in\n%s", err, svg)
		}
	}
	if strings.Count(svg, "<circle") != 4*4 || strings.Count(svg, "<polyline") != 4 || strings.Contains(svg, "NaN") {
		t.Errorf("%d points, %d lines:\n%s", strings.Count(svg, "<circle"), strings.Count(svg, "<polyline"), svg)
	}
	for v, want := range map[float64]float64{0: 1, 0.3: 0.5, 1: 1, 11: 20, 99: 100, 430: 500} {
		if got := roundUpAxis(v); got < want*0.999 || got > want*1.001 {
			t.Errorf("ceiling(%v) is %v, not %v", v, got, want)
		}
	}
}
