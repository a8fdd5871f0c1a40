package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// event is one line of the output of `go test -json` (see `go doc test2json`).
type event struct {
	Time                          time.Time
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

type tally struct{ passed, failed, skipped int }

// testID identifies a test, or a whole package if test is empty.
type testID struct{ pkg, test string }

// results collects the events of one `go test` run. It prints progress and failures as they arrive.
type results struct {
	allowSkips bool // accept skips for lack of root or a program
	out        io.Writer
	source     func(pkg, file string, line int) string // returns a line of source code

	logs           map[testID]*strings.Builder // output of tests that are still running
	results        map[testID]*result          // one per top-level test, and one per package
	order          []*result
	finalBecause   map[string]string   // by package: why none of its failures may be retried
	passedCount    map[string]int      // by package
	slow           map[string][]string // by package: a line for each slow test
	skipLines      []string            // printed at the end
	missingLines   []string
	compilerOutput []string
}

func newResults(allowSkips bool, out io.Writer) *results {
	return &results{allowSkips: allowSkips, out: out, source: sourceLine, logs: map[testID]*strings.Builder{}, results: map[testID]*result{},
		finalBecause: map[string]string{}, passedCount: map[string]int{}, slow: map[string][]string{}}
}

const progressInterval = 15 * time.Second

// read processes events until the stream ends, and reports the progress at regular intervals. It prints lines that
// are not JSON unchanged.
func (rs *results) read(r io.Reader) error {
	lines := make(chan []byte)
	var readErr error // valid after lines is closed
	go func() {
		defer close(lines)
		buffered := bufio.NewReader(r)
		for readErr == nil {
			var line []byte
			line, readErr = buffered.ReadBytes('\n')
			lines <- line
		}
	}()

	start := time.Now()
	ticks := time.Tick(progressInterval)
	for {
		select {
		case <-ticks:
			rs.printProgress(time.Since(start))
		case line, open := <-lines:
			if !open {
				if readErr == io.EOF {
					return nil
				}
				return fmt.Errorf("reading the events of the tests: %w", readErr)
			}
			var e event
			if err := json.Unmarshal(line, &e); err != nil {
				fmt.Fprintf(rs.out, "%s", line)
				continue
			}
			rs.handleEvent(e)
		}
	}
}

// printProgress prints the counts so far and the first few tests that are running.
func (rs *results) printProgress(elapsed time.Duration) {
	var running []string
	for _, r := range rs.order {
		if !r.runningSince.IsZero() && len(running) < 3 {
			running = append(running, r.name)
		}
	}
	activity := "building or starting tests"
	if len(running) > 0 {
		activity = "running " + strings.Join(running, ", ")
	}
	sum := rs.sum()
	fmt.Fprintf(rs.out, "  ...   %.0f s, %d passed, %d failed, %s\n", elapsed.Seconds(), sum.passed, sum.failed, activity)
}

func (rs *results) handleEvent(e event) {
	if e.Action == "build-output" {
		fmt.Fprint(rs.out, e.Output)
		rs.compilerOutput = append(rs.compilerOutput, e.Output)
		return
	}
	r := rs.result(e.Package, e.Test)
	switch e.Action {
	case "output":
		rs.recordOutput(r, e)
		return
	case "run", "cont":
		if e.Test == r.name {
			r.runningSince = e.Time
		}
		return
	case "pause":
		r.endInterval(e)
		return
	}
	if e.Test == "" {
		rs.finishPackage(e, r)
		return
	}
	r.endInterval(e)
	log := rs.log(e.Package, e.Test)
	switch e.Action {
	case "pass":
		r.passed++
		// A race report ends up in the log of whichever test printed last, which may be one that passes.
		if strings.Contains(log, "WARNING: DATA RACE") {
			fmt.Fprint(rs.out, log)
		}
		rs.passedCount[e.Package]++
		if e.Elapsed >= slowTestSeconds && !strings.Contains(e.Test, "/") {
			rs.slow[e.Package] = append(rs.slow[e.Package], fmt.Sprintf("%6.0f s  %s\n", e.Elapsed, e.Test))
		}
	case "skip":
		rs.recordSkip(r, e, skipReason(log))
	case "fail":
		r.failed++
		fmt.Fprint(rs.out, log)
		r.explanation = append(r.explanation, failureLines(e.Package, log, rs.source)...)
	default:
		return
	}
	delete(rs.logs, testID{e.Package, e.Test})
}

// result returns the result of the top-level test that contains the given test.
func (rs *results) result(pkg, test string) *result {
	top, _, _ := strings.Cut(test, "/")
	key := testID{pkg, top}
	if rs.results[key] == nil {
		rs.results[key] = &result{pkg: pkg, name: top}
		rs.order = append(rs.order, rs.results[key])
	}
	return rs.results[key]
}

// recordOutput stores a line of output and checks whether it rules out a retry.
func (rs *results) recordOutput(r *result, e event) {
	key := testID{e.Package, e.Test}
	if rs.logs[key] == nil {
		rs.logs[key] = &strings.Builder{}
	}
	rs.logs[key].WriteString(e.Output)
	text := strings.TrimSpace(e.Output)
	switch {
	case strings.Contains(text, "(S1)"):
		r.finalBecause = "two nodes answered"
	case strings.Contains(text, "(S2)"):
		r.finalBecause = "a service ran twice"
	case strings.Contains(text, "DATA RACE"), strings.Contains(text, "race detected during execution"):
		rs.finalBecause[e.Package] = "a data race" // the detector may report it during another test
	case strings.HasPrefix(text, "panic: "), strings.HasPrefix(text, "fatal error: "):
		rs.finalBecause[e.Package] = "a crash"
	}
}

func (rs *results) log(pkg, test string) string {
	if b := rs.logs[testID{pkg, test}]; b != nil {
		return b.String()
	}
	return ""
}

func (rs *results) recordSkip(r *result, e event, reason string) {
	if rs.allowSkips || !strings.HasPrefix(reason, "needs ") {
		r.skipped++
		rs.skipLines = append(rs.skipLines, fmt.Sprintf("    skipped %s: %s\n", e.Test, reason))
		return
	}
	r.failed++
	r.finalBecause = missingRequirement
	text := fmt.Sprintf("    skipped, but must run: %s %s: %s\n", e.Package, e.Test, reason)
	rs.missingLines = append(rs.missingLines, text)
	r.explanation = append(r.explanation, text)
}

// missingRequirement marks a test that was skipped because it lacked root or a program. We count this as a
// failure, but `go test` does not, so it cannot be the reason why a package failed.
const missingRequirement = "a skip"

// finishPackage prints the outcome of a package.
func (rs *results) finishPackage(e event, r *result) {
	slices.Sort(rs.slow[e.Package]) // sorts by duration, because the numbers are right-aligned
	defer func() { fmt.Fprint(rs.out, strings.Join(rs.slow[e.Package], "")) }()
	switch e.Action {
	case "pass":
		fmt.Fprintf(rs.out, "  ok    %-34s %6.1f s  %d tests\n", e.Package, e.Elapsed, rs.passedCount[e.Package])
	case "fail":
		// If the package crashed, timed out or did not compile, the remaining output shows why.
		if !rs.isExplainedByFailedTests(e.Package) {
			r.failed++
			r.explanation = append(r.explanation, rs.compilerOutput...)
			for _, key := range slices.SortedFunc(maps.Keys(rs.logs),
				func(a, b testID) int { return strings.Compare(a.test, b.test) }) {
				if key.pkg == e.Package {
					fmt.Fprint(rs.out, rs.logs[key])
					r.explanation = append(r.explanation, failureLines(e.Package, rs.logs[key].String(), rs.source)...)
				}
			}
		}
		fmt.Fprintf(rs.out, "  FAIL  %-34s\n", e.Package)
	}
}

// isExplainedByFailedTests reports whether a test of the package failed and all tests that started have finished.
// Only then can successful retries make up for the failure of the package.
func (rs *results) isExplainedByFailedTests(pkg string) bool {
	explained := false
	for _, test := range rs.order {
		if test.pkg != pkg {
			continue
		}
		if !test.runningSince.IsZero() {
			return false
		}
		if test.failed > 0 && test.finalBecause != missingRequirement {
			explained = true
		}
	}
	return explained
}

// slowTestSeconds is the duration from which a test is listed below its package.
const slowTestSeconds = 20

// finish prints the skipped tests and marks the failures that must not be retried.
func (rs *results) finish() {
	fmt.Fprint(rs.out, strings.Join(rs.skipLines, ""), strings.Join(rs.missingLines, ""))
	for _, r := range rs.order {
		if g := rs.finalBecause[r.pkg]; g != "" {
			r.finalBecause = g
		}
		if r.name == "" && r.failed > 0 {
			r.finalBecause = "a crash"
		}
	}
}

func (rs *results) sum() (out tally) {
	for _, r := range rs.order {
		out.passed += r.passed
		out.failed += r.failed
		out.skipped += r.skipped
	}
	return out
}

func (rs *results) failed() (out []*result) {
	for _, r := range rs.order {
		if r.failed > 0 {
			out = append(out, r)
		}
	}
	return out
}

// failureSummary returns a short explanation of each failure.
func (rs *results) failureSummary() string {
	var b strings.Builder
	for _, r := range rs.failed() {
		fmt.Fprintf(&b, "FAIL %s %s\n", r.pkg, r.name)
		if len(r.explanation) == 0 {
			b.WriteString("    see its output above\n")
		}
		for i, line := range r.explanation {
			if i == maxSummaryLines {
				fmt.Fprintf(&b, "    ... and %d lines more\n", len(r.explanation)-i)
				break
			}
			b.WriteString(line)
		}
	}
	return b.String()
}
