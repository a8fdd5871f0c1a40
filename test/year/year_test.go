package year

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/test/report"
)

var rewrite = flag.Bool("rewrite", false, "update the tables and the chart in the manual")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestManualShowsSavedResults(t *testing.T) {
	assumptions, err := ReadAssumptions("assumptions.toml")
	must(t, err)
	results, err := ReadResults("results")
	must(t, err)
	r := Report{assumptions, results}

	report.CheckSection(t, "../../docs/project/benchmarks.md", "year", r.Tables(), *rewrite)
	const chart = "../../docs/images/year.svg"
	if *rewrite {
		must(t, os.WriteFile(chart, []byte(r.Chart()), 0o644))
	}
	if got, err := os.ReadFile(chart); string(got) != r.Chart() {
		t.Errorf("%s is out of date (%v). To update it, run this test with -rewrite.", chart, err)
	}
}

// exampleReport has all results of the single server.
func exampleReport() Report {
	r := Report{Assumptions{ReactionTime: 10 * time.Minute, RepairTime: time.Hour, WatchdogTime: time.Minute, HypervisorTime: 3 * time.Minute,
		TimesPerYear: map[string]float64{"pause": 100, "hang": 2, "dead-server": 0.5}}, Results{}}
	for _, key := range r.Missing(Systems[0]) {
		r.Results[key] = Cell{}
	}
	for i, seconds := range []float64{90, 6, 4, 7, 5} {
		r.Results[Key{"single", "pause", i + 1}] = Cell{DowntimeSeconds: seconds}
	}
	r.Results[Key{"single", "hang", 1}] = Cell{DowntimeSeconds: 120, LogoutsPerUser: 1, SkippedWait: &SkippedWait{AfterSeconds: 75}}
	r.Results[Key{"single", "dead-server", 1}] = Cell{DowntimeSeconds: 130, LogoutsPerUser: 1, TwoActiveSeconds: 3,
		SkippedWait: &SkippedWait{AfterSeconds: 80, NeedsRepair: true}}
	return r
}

func TestYearIsWeightedSumOfMediansAndAssumedWaits(t *testing.T) {
	for m, want := range map[metric]figure{
		downtime:  {value: 100*6 + 2*(600+45) + 0.5*(600+3600+50), assumed: 2*600 + 0.5*(600+3600)},
		logouts:   {value: 2.5},
		twoActive: {value: 1.5},
	} {
		if got := exampleReport().costPerYear(Systems[0], m, Events...); got != want {
			t.Errorf("%s: got %v, want %v", metricTitles[m], got, want)
		}
	}
}

func TestRequestsAreWeightedByFrequency(t *testing.T) {
	r := exampleReport()
	r.Results[Key{"single", "hang", 1}] = Cell{Requests: Requests{Failed: 7, StoredTwice: 1}}
	r.Results[Key{"single", "dead-server", 1}] = Cell{Requests: Requests{Failed: 40, LostUploads: 6}}
	for m, want := range map[metric]float64{failedRequests: 2*7 + 0.5*40, storedTwice: 2, lostUploads: 3} {
		if got := r.costPerYear(Systems[0], m, Events...); got != (figure{value: want}) {
			t.Errorf("%s: got %v, want %v", metricTitles[m], got, want)
		}
	}
}

func TestHotSystemsHaveNoEventsBehindApache(t *testing.T) {
	for _, system := range Systems {
		if got := slices.ContainsFunc(Results{}.Missing(system), Key.HasApache); got == system.Hot {
			t.Errorf("%s has events behind Apache: %t", system.Name, got)
		}
	}
}

func TestAutoRestartShortensOnlyTheAssumedWaits(t *testing.T) {
	want := figure{value: 2*(60+45) + 0.5*(180+50), assumed: 2*60 + 0.5*180}
	if got := exampleReport().costPerYear(restartedServer, downtime, chartEvents...); got != want {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestChartHatchesAssumedWaiting(t *testing.T) {
	const assumed, measured = 2*600 + 0.5*(600+3600), 2*45 + 0.5*50
	chart := exampleReport().Chart()
	for c, seconds := range map[category]float64{assumedWaiting: assumed, serverFailures: measured} {
		want := fmt.Sprintf(`width="%.1f" height="%d.0" fill=%q`, seconds/(assumed+measured)*longestBar, barHeight, c.color)
		if !strings.Contains(chart, want) {
			t.Errorf("the chart lacks %s:\n%s", want, chart)
		}
	}
}

func TestFloorOfDeadServerIsOneStartAfterTheToleratedPause(t *testing.T) {
	r := exampleReport()
	r.Results[Key{"single", "crash", 1}] = Cell{DowntimeSeconds: 43}
	if want := " | 53 | 0.5 |\n"; !strings.Contains(r.downtimeTable(), want) {
		t.Errorf("the table lacks %q:\n%s", want, r.downtimeTable())
	}
}

func TestOneMissingRunHidesTheTotal(t *testing.T) {
	r := exampleReport()
	if !strings.Contains(r.Tables(), "| Single server | 66.9 † |") || !strings.Contains(r.Chart(), ">57 †<") {
		t.Errorf("a complete system has no total:\n%s\n%s", r.Tables(), r.Chart())
	}

	delete(r.Results, Key{"single", "pause", 5})
	for _, want := range []string{"| Single server | not measured |", "| Snapshot pause | not measured |", "| JVM hang | 645 † |"} {
		if !strings.Contains(r.Tables(), want) {
			t.Errorf("the tables lack %q:\n%s", want, r.Tables())
		}
	}

	delete(r.Results, Key{"single", "crash", 1})
	if got := strings.Count(r.Chart(), ">"+notMeasured); got != len(chartRows) {
		t.Errorf("the chart shows %d systems as not measured, want all", got)
	}
}

func TestResumeSkipsOnlySavedCells(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "results")
	all := Results{}.Missing(Systems[0])
	saved := Cell{Key: all[1], Commit: "abc", DowntimeSeconds: 6, Requests: Requests{Total: 9}, SkippedWait: &SkippedWait{AfterSeconds: 1}}
	must(t, saved.Save(dir))
	must(t, Cell{Key: Key{"keepalived", "pause", 1}}.Save(dir))
	must(t, os.WriteFile(filepath.Join(dir, all[2].String()+".json.part"), []byte("{"), 0o644))
	for _, load := range []Load{{TimerDelaySeconds: 1}, {TomcatInitSeconds: 10}} {
		if err := (Cell{Key: all[3], Load: load}).Save(dir); !errors.Is(err, ErrOverloaded) {
			t.Errorf("saving a cell with %+v: %v", load, err)
		}
	}

	results, err := ReadResults(dir)
	must(t, err)
	if got := results[saved.Key]; !reflect.DeepEqual(got, saved) {
		t.Errorf("read %#v, want %#v", got, saved)
	}
	if got, want := results.Missing(Systems[0]), slices.Delete(all, 1, 2); !slices.Equal(got, want) {
		t.Errorf("missing: %v, want %v", got, want)
	}
}

func TestLostTime(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		succeeded         bool
		took, usual, want time.Duration
	}{
		{true, s / 2, 0, 0},
		{true, 6 * s, 0, 6 * s},
		{true, 8 * s, 8 * s, 0},
		{true, 11 * s, 8 * s, 3 * s},
		{false, 0, 0, s},
		{false, 15 * s, 8 * s, 16 * s},
	} {
		if got := LostTime(c.succeeded, c.took, c.usual); got != c.want {
			t.Errorf("%v: got %s", c, got)
		}
	}
}
