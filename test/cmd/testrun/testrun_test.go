package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func at(seconds float64) time.Time { return noon.Add(time.Duration(seconds * float64(time.Second))) }

// replay feeds events of the form "SECONDS ACTION PACKAGE TEST OUTPUT" to a new results. A TEST of "-" means
// the package.
func replay(t *testing.T, allowSkips bool, lines string) (*results, string) {
	t.Helper()
	var out bytes.Buffer
	rs := newResults(allowSkips, &out)
	rs.source = func(_, _ string, line int) string {
		if line < 10 {
			return "\tt.Logf("
		}
		return "\tt.Errorf("
	}
	var events bytes.Buffer
	for line := range strings.Lines(lines) {
		w := strings.SplitN(strings.TrimSpace(line), " ", 5)
		if len(w) < 4 {
			continue
		}
		var seconds float64
		if _, err := fmt.Sscan(w[0], &seconds); err != nil {
			t.Fatal(line, err)
		}
		output := ""
		if len(w) == 5 {
			output = w[4] + "\\n"
		}
		fmt.Fprintf(&events, "{\"Time\":%q,\"Action\":%q,\"Package\":%q,\"Test\":%q,\"Elapsed\":1.5,\"Output\":\"%s\"}\n",
			at(seconds).Format(time.RFC3339Nano), w[1], w[2], strings.TrimPrefix(w[3], "-"), output)
	}
	if err := rs.read(&events); err != nil {
		t.Fatal(err)
	}
	rs.finish()
	return rs, out.String()
}

func TestCountsAndOutput(t *testing.T) {
	for title, c := range map[string]struct {
		events string
		want   tally
		out    string
		why    string
	}{
		"all tests pass": {"0 run p TestA\n0 pass p TestA\n0 run p TestA/x\n0 pass p TestA/x\n1 pass p -",
			tally{2, 0, 0}, "  ok    p                                     1.5 s  2 tests\n", ""},
		"a failure shows its log and its reason": {"0 run p TestA\n0 output p TestA     a_test.go:3: a log\n" +
			"0 output p TestA     a_test.go:30: wrong\n0 output p TestA         more of it\n" +
			"0 output p TestA     a_test.go:4: --- had on n1\n0 output p TestA         noise\n0 fail p TestA\n1 fail p -",
			tally{0, 1, 0}, "    a_test.go:3: a log\n    a_test.go:30: wrong\n        more of it\n" +
				"    a_test.go:4: --- had on n1\n        noise\n  FAIL  p                                 \n",
			"FAIL p TestA\n    a_test.go:30: wrong\n        more of it\n"},
		"a subtest fails with its test": {"0 run p TestA\n0 run p TestA/x\n0 output p TestA/x     a_test.go:30: wrong\n" +
			"0 fail p TestA/x\n0 fail p TestA\n1 fail p -", tally{0, 2, 0},
			"    a_test.go:30: wrong\n  FAIL  p                                 \n", "FAIL p TestA\n    a_test.go:30: wrong\n"},
		"a skip that says no need": {"0 run p TestC\n0 output p TestC     a_test.go:3: later\n0 skip p TestC\n1 pass p -",
			tally{0, 0, 1}, "  ok    p                                     1.5 s  0 tests\n    skipped TestC: later\n",
			""},
		"a skip that must run": {"0 run p TestC\n0 output p TestC     a_test.go:3: needs root\n0 skip p TestC\n1 pass p -",
			tally{0, 1, 0},
			"  ok    p                                     1.5 s  0 tests\n    skipped, but must run: p TestC: needs root\n",
			"FAIL p TestC\n    skipped, but must run: p TestC: needs root\n"},
		"a crash without a failed test": {"0 output p - panic: no\n1 fail p -",
			tally{0, 1, 0}, "panic: no\n  FAIL  p                                 \n", "FAIL p \npanic: no\n"},
		"a goroutine is left at the end": {"0 output p - PASS\n0 output p - goleak: Errors on successful test run\n" +
			"0 output p - p.serve()\n1 fail p -", tally{0, 1, 0},
			"PASS\ngoleak: Errors on successful test run\np.serve()\n  FAIL  p                                 \n",
			"FAIL p \ngoleak: Errors on successful test run\np.serve()\n"},
		"it does not build": {"0 build-output - - a.go:1: what\n1 fail p -",
			tally{0, 1, 0}, "a.go:1: what\n  FAIL  p                                 \n", "FAIL p \na.go:1: what\n"},
		"a failure without a word": {"0 run p TestA\n0 fail p TestA\n1 fail p -",
			tally{0, 1, 0}, "  FAIL  p                                 \n", "FAIL p TestA\n    see its output above\n"},
	} {
		t.Run(title, func(t *testing.T) {
			rs, out := replay(t, false, c.events)
			if got := rs.sum(); got != c.want {
				t.Errorf("counted %+v, want %+v", got, c.want)
			}
			if out != c.out {
				t.Errorf("printed\n%q, want\n%q", out, c.out)
			}
			if got := rs.failureSummary(); got != c.why {
				t.Errorf("because\n%q, want\n%q", got, c.why)
			}
		})
	}
	user, _ := replay(t, true, "0 run p TestC\n0 output p TestC     a_test.go:3: needs root\n0 skip p TestC\n1 pass p -")
	if got := user.sum(); got != (tally{0, 0, 1}) {
		t.Errorf("with -allow-skips %+v", got)
	}
}

func TestRetryOnlyAfterStall(t *testing.T) {
	const failure = "10 run p TestA\n12 output p TestA     a_test.go:30: %s\n14 fail p TestA\n15 fail p -"
	pause := interval{at(11), at(11.962)}
	for title, c := range map[string]struct {
		events string
		stall  interval
		want   bool
	}{
		"it was paused during it":     {fmt.Sprintf(failure, "late"), pause, true},
		"it was paused when it began": {fmt.Sprintf(failure, "late"), interval{at(9), at(10.01)}, true},
		"it did not":                  {fmt.Sprintf(failure, "late"), interval{}, false},
		"it was paused before":        {fmt.Sprintf(failure, "late"), interval{at(8), at(9)}, false},
		"it was paused after":         {fmt.Sprintf(failure, "late"), interval{at(14), at(15)}, false},
		"not for long enough":         {fmt.Sprintf(failure, "late"), interval{at(11), at(11.09)}, false},
		"two nodes answered":          {fmt.Sprintf(failure, "for 1ms (S1)"), pause, false},
		"a service ran twice":         {fmt.Sprintf(failure, "for 1ms (S2)"), pause, false},
		"two nodes answered in a subtest": {"10 run p TestA\n10 run p TestA/x\n11 output p TestA/x a_test.go:30: (S1)\n" +
			"12 fail p TestA/x\n14 fail p TestA\n15 fail p -", pause, false},
		"a data race, reported with another": {"9 output p TestB WARNING: DATA RACE\n9 pass p TestB\n" +
			fmt.Sprintf(failure, "late"), pause, false},
		"a data race in another package": {"9 output q TestB WARNING: DATA RACE\n9 pass q TestB\n" +
			fmt.Sprintf(failure, "late"), pause, true},
		"it crashed":          {"10 run p TestA\n12 output p TestA panic: no\n14 fail p TestA\n15 fail p -", pause, false},
		"the package crashed": {"10 run p TestA\n12 output p - fatal error: no\n15 fail p -", pause, false},
		"a skip that must run": {"10 run p TestA\n12 output p TestA a_test.go:3: needs root\n" +
			"14 skip p TestA\n15 pass p -", pause, false},
		"after a subtest": {"10 run p TestA\n10 run p TestA/x\n10.5 pass p TestA/x\n" +
			"14 fail p TestA\n15 fail p -", pause, true},
		"while others ran": {"9 run p TestA\n10 pause p TestA\n13 cont p TestA\n14 fail p TestA\n15 fail p -", pause, false},
		"two nodes answered beside others": {"9 run p TestA\n10 pause p TestA\n13 cont p TestA\n" +
			"13 output p TestA a_test.go:30: (S1)\n14 fail p TestA\n15 fail p -", pause, false},
	} {
		t.Run(title, func(t *testing.T) {
			rs, _ := replay(t, false, c.events)
			if n := len(rs.failed()); n != 1 {
				t.Fatalf("%d failures", n)
			}
			r := rs.failed()[0]
			if got := r.retryReason([]interval{c.stall}); (got != "") != c.want {
				t.Errorf("run again: %q, %q, ran %v", got, r.finalBecause, r.intervals)
			}
		})
	}
}

func TestRetryReplacesResult(t *testing.T) {
	const first = "10 run p TestA\n10 run p TestA/x\n12 fail p TestA/x\n14 fail p TestA\n14 run p TestB\n" +
		"14 pass p TestB\n15 fail p -"
	stalls := []interval{{at(11), at(12)}, {at(51), at(52)}}
	for title, c := range map[string]struct {
		second string
		err    error
		want   tally
		again  bool
	}{
		"it passes": {"20 run p TestA\n20 run p TestA/x\n21 pass p TestA/x\n21 pass p TestA\n22 pass p -",
			nil, tally{3, 0, 0}, false},
		"it fails without a stall": {"20 run p TestA\n21 fail p TestA\n22 fail p -", fmt.Errorf("exit 1"),
			tally{1, 1, 0}, false},
		"it fails with another stall": {"50 run p TestA\n53 fail p TestA\n54 fail p -", fmt.Errorf("exit 1"),
			tally{1, 1, 0}, true},
		"two nodes answered this time": {"50 run p TestA\n51 output p TestA (S1)\n53 fail p TestA\n54 fail p -",
			fmt.Errorf("exit 1"), tally{1, 1, 0}, false},
		"it fails alone": {"20 run p TestA\n20 pause p TestA\n20 cont p TestA\n21 fail p TestA\n22 fail p -",
			fmt.Errorf("exit 1"), tally{1, 1, 0}, false},
		"it ran nothing": {"22 pass p -", nil, tally{1, 2, 0}, false},
		"it passes and the command does not": {"20 run p TestA\n21 pass p TestA\n22 pass p -", fmt.Errorf("exit 1"),
			tally{1, 2, 0}, false},
	} {
		t.Run(title, func(t *testing.T) {
			rs, _ := replay(t, false, first)
			r := rs.failed()[0]
			if r.retryReason(stalls) == "" {
				t.Fatal("not run again")
			}
			next, _ := replay(t, false, c.second)
			r.applyRetry(next, c.err)
			if got := rs.sum(); got != c.want {
				t.Errorf("counted %+v, want %+v", got, c.want)
			}
			if got := r.failed > 0 && r.retryReason(stalls) != ""; got != c.again {
				t.Errorf("a third time: %v", got)
			}
		})
	}
}

func TestRetryDoesNotHideKilledTestBinary(t *testing.T) {
	rs, _ := replay(t, false, "1 run p TestA\n2 fail p TestA\n2 run p TestKilled\n3 fail p -")
	retry, _ := replay(t, false, "4 run p TestA\n5 pass p TestA\n5 pass p -")
	rs.failed()[0].applyRetry(retry, nil)
	if rs.sum().failed == 0 {
		t.Error("the package passed although TestKilled never finished")
	}
}

func TestLaterLogDoesNotHideMissingRequirement(t *testing.T) {
	rs, _ := replay(t, false, "1 run p TestA\n1 output p TestA a_test.go:3: needs root\n"+
		"1 output p TestA a_test.go:4: cleaning up\n1 skip p TestA\n2 pass p -")
	if rs.sum().failed == 0 {
		t.Error("the skip was accepted")
	}
}

func TestProgressIsReportedWithoutEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events, goTest := io.Pipe()
		go func() {
			defer goTest.Close()
			time.Sleep(20 * time.Second)
			for _, e := range [][2]string{{"run", "TestA"}, {"pass", "TestA"}, {"run", "TestB"}, {"pause", "TestB"}, {"run", "TestC"}} {
				fmt.Fprintf(goTest, `{"Time":"2000-01-01T00:00:20Z","Package":"p","Action":%q,"Test":%q}`+"\n", e[0], e[1])
			}
			time.Sleep(20 * time.Second)
		}()

		var out bytes.Buffer
		err := newResults(false, &out).read(events)
		const want = "  ...   15 s, 0 passed, 0 failed, building or starting tests\n  ...   30 s, 1 passed, 0 failed, running TestC\n"
		if err != nil || out.String() != want {
			t.Errorf("got %q, %v, want %q", &out, err, want)
		}
	})
}
