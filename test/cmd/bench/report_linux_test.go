package main

import (
	"encoding/xml"
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew")

const msec = time.Millisecond

// sampleReport returns a report with every kind of result that can be rendered.
func sampleReport() Report {
	r := Report{Date: time.Date(2026, 11, 22, 3, 0, 0, 0, time.UTC), Rounds: 3,
		Command: "scripts/bench -n 3",
		Machine: Machine{CPU: "Some CPU", Processors: 2, Kernel: "6.18.0",
			Versions: map[string]string{"keepalived": "1:2.2.7", "had": "abc1234"}}}
	add := func(system, scenario string, runs ...Run) {
		for i, x := range runs {
			x.System, x.Scenario, x.Round, x.From, x.To = system, scenario, i+1, "tomcat1", "tomcat2"
			r.Runs = append(r.Runs, x)
		}
	}
	add(HadFast, Switchover, Run{Outage: 31 * msec}, Run{Outage: 12 * msec, Failed: 1}, Run{Outage: 20 * msec})
	add(KeepalivedFast, Switchover, Run{Outage: 63 * msec, Failed: 12},
		Run{Outage: 60 * msec, Failed: 11, Errors: []string{"not ready"}}, Run{Outage: 70 * msec, Failed: 13})
	add(Manual, Switchover, Run{Outage: 26 * msec}, Run{Outage: 24 * msec}, Run{Outage: 27 * msec})
	add(HadFast, DaemonsKilled, Run{Outage: 300 * msec, Failed: 60}, Run{Outage: 250 * msec, Failed: 50})
	add(KeepalivedFast, DaemonsKilled, Run{Outage: 20 * msec, SplitBrain: 3 * time.Second, SplitBrainOngoing: true},
		Run{Outage: 24 * msec, SplitBrain: 2 * time.Second, SplitBrainOngoing: true})
	add(PacemakerDefault, DaemonsKilled, Run{Outage: 9100 * msec, Failed: 1800},
		Run{Outage: 90 * time.Second, Failed: 18000, NotRecovered: true})
	add(KeepalivedFast, CutFromPeers, Run{Outage: 25 * msec, SplitBrain: 400 * time.Microsecond})
	add(HadFast, CutFromPeers, Run{Outage: 80 * msec, Failed: 13, Recovery: Recovery{Outage: 10 * msec}})
	add(KeepalivedFast, LossyNetwork, Run{Outage: 9 * msec, Requests: 6000},
		Run{Outage: 900 * msec, Requests: 6000, Failed: 180, LostSessions: 20, Recovery: Recovery{SplitBrain: 3 * msec}})
	add(HadFast, NoFault, Run{Outage: 11 * msec})
	return r
}

func checkGolden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *rewrite {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil || string(want) != got {
		t.Errorf("%s differs (%v; -rewrite writes it anew):\n%s", file, err, got)
	}
}

func TestReportSection(t *testing.T) {
	r := sampleReport()
	checkGolden(t, "section.md", r.Section())
	r.Command = `scripts/bench -n 3 -systems "had fast,by hand" ` +
		`-scenarios "switchover,daemons killed,cut from peers,no failure"`
	r.Runs = slices.DeleteFunc(r.Runs, func(x Run) bool { return x.System != HadFast && x.System != Manual })
	checkGolden(t, "details.md", r.Section())
}

func TestChartIsValidAndLogarithmic(t *testing.T) {
	text := sampleReport().Runs.SVG()
	checkGolden(t, "picture.svg", text)
	for d := xml.NewDecoder(strings.NewReader(text)); ; {
		if _, err := d.Token(); err == io.EOF {
			break
		} else if err != nil {
			t.Fatalf("the picture is no XML: %v", err)
		}
	}
	for _, c := range []struct {
		d    time.Duration
		want float64
	}{{0, marginLeft}, {msec, marginLeft}, {100 * time.Second, chartWidth - marginRight}, {time.Hour, chartWidth - marginRight}} {
		if got := axisX(c.d); got != c.want {
			t.Errorf("%s is drawn at %.1f, want %.1f", c.d, got, c.want)
		}
	}
	if a, b, c := axisX(10*msec), axisX(100*msec), axisX(time.Second); b-a < c-b-1e-6 || b-a > c-b+1e-6 {
		t.Errorf("the axis is not logarithmic: %.1f %.1f %.1f", a, b, c)
	}
	for _, s := range SystemNames {
		if colors[s] == "" {
			t.Errorf("%s has no colour", s)
		}
	}
}

func TestSummary(t *testing.T) {
	rs := Runs{
		{System: HadFast, Scenario: PowerCut, Outage: 40 * msec, Failed: 4},
		{System: HadFast, Scenario: PowerCut, Outage: 10 * msec, Failed: 1},
		{System: HadFast, Scenario: PowerCut, Outage: 30 * msec, Failed: 2, SplitBrain: 2 * msec},
		{System: HadFast, Scenario: PowerCut, Outage: 90 * msec, Failed: 9, SplitBrain: 5 * msec, SplitBrainOngoing: true},
		{System: KeepalivedFast, Scenario: PowerCut, Outage: time.Hour}, {System: HadFast, Scenario: NoFault, Outage: time.Hour},
	}
	got := rs.Summarize(HadFast, PowerCut)
	want := Summary{N: 4, Median: 35 * msec, Min: 10 * msec, Max: 90 * msec, Failed: 3, SplitBrain: 5 * msec, SplitBrainOngoing: 1}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := rs.Summarize(Manual, PowerCut); got != (Summary{}) {
		t.Errorf("nothing was run: %+v", got)
	}
	if got := rs[:3].Summarize(HadFast, PowerCut).Median; got != 30*msec {
		t.Errorf("the median of 10, 30 and 40 is %s", got)
	}
}
