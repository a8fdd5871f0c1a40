package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	minStall        = 100 * time.Millisecond // shorter stalls do not justify a retry
	maxRetries      = 2
	maxSummaryLines = 15 // per failure in the summary
)

// interval is a period of wall-clock time. `labctl stalls` prints each pause of the machine in this form.
type interval struct{ Start, End time.Time }

func (s interval) length() time.Duration { return s.End.Sub(s.Start) }

// result is the outcome of a top-level test and its subtests.
type result struct {
	pkg, name string
	tally
	runningSince time.Time
	intervals    []interval // when the test ran, excluding the time that it waited in t.Parallel
	finalBecause string     // why the failure must not be retried; empty if it may be
	explanation  []string
}

// endInterval records that the top-level test has finished or is waiting in t.Parallel.
func (r *result) endInterval(e event) {
	if e.Test == r.name && !r.runningSince.IsZero() {
		r.intervals = append(r.intervals, interval{r.runningSince, e.Time})
		r.runningSince = time.Time{}
	}
}

// longestStall returns the longest stall that overlapped the test.
func (r *result) longestStall(stalls []interval) (out interval) {
	for _, s := range stalls {
		for _, span := range r.intervals {
			if s.Start.Before(span.End) && s.End.After(span.Start) && s.length() > out.length() {
				out = s
			}
		}
	}
	return out
}

// retryReason describes the stall that justifies a retry. It returns "" if the failure is final.
func (r *result) retryReason(stalls []interval) string {
	worst := r.longestStall(stalls)
	switch {
	case r.finalBecause != "":
		return ""
	case worst.length() >= minStall:
		return fmt.Sprintf("while the machine was paused for %d ms at %s", worst.length().Milliseconds(),
			worst.Start.Format("15:04:05"))
	}
	return ""
}

// applyRetry replaces the result with that of a retry. A retry that ran no test, or in which `go test` itself
// failed with err, does not count as a pass.
func (r *result) applyRetry(next *results, err error) {
	sum := next.sum()
	n := next.result(r.pkg, r.name)
	if sum.failed == 0 && (err != nil || n.passed == 0) {
		r.finalBecause = "it cannot be run alone"
		return
	}
	r.tally = sum
	r.intervals = n.intervals
	r.finalBecause = n.finalBecause
	if sum.failed > 0 {
		r.explanation = append(r.explanation, "    in the retry:\n")
		for _, one := range next.failed() {
			r.explanation = append(r.explanation, one.explanation...)
			if one.finalBecause != "" {
				r.finalBecause = one.finalBecause
			}
		}
	}
}

var (
	messageLine = regexp.MustCompile(`^ *([A-Za-z0-9_]+_test\.go):([0-9]+): (.*)`)
	logCall     = regexp.MustCompile(`^[^"]*\.Logf?\(`)
	crashLine   = regexp.MustCompile(`^\s*(panic|fatal error|goleak): |WARNING: DATA RACE`)
)

// skipReason returns the message in the log of a skipped test that begins with "needs ", or else the last one.
func skipReason(log string) (reason string) {
	for line := range strings.Lines(log) {
		if m := messageLine.FindStringSubmatch(line); m != nil {
			reason = m[3]
		}
		if strings.HasPrefix(reason, "needs ") {
			break
		}
	}
	return reason
}

// failureLines extracts the lines that explain a failure: messages that do not come from t.Log, with a few
// continuation lines, and the beginning of a crash report or of a list of leaked goroutines.
func failureLines(pkg, log string, source func(pkg, file string, line int) string) (out []string) {
	linesToKeep := 0
	for line := range strings.Lines(log) {
		m := messageLine.FindStringSubmatch(line)
		switch {
		case m != nil:
			linesToKeep = 0
			n, _ := strconv.Atoi(m[2])
			if logCall.MatchString(source(pkg, m[1], n)) {
				continue
			}
			linesToKeep = 3
		case crashLine.MatchString(line):
			linesToKeep = 12
		case linesToKeep == 0 || strings.HasPrefix(strings.TrimSpace(line), "---"):
			linesToKeep = 0
			continue
		default:
			linesToKeep--
		}
		if len(line) > 400 {
			line = line[:400] + "...\n"
		}
		out = append(out, line)
	}
	return out
}

// sourceLine returns one line of a file in this module, or "" if the file cannot be read. The working
// directory must be the root of the module.
func sourceLine(pkg, file string, line int) string {
	text, err := os.ReadFile(filepath.Join(packageDir(pkg), file))
	if err != nil {
		return ""
	}
	for s := range strings.Lines(string(text)) {
		line--
		if line == 0 {
			return s
		}
	}
	return ""
}
