// Command testrun runs `go test` for scripts/test and summarizes the results.
//
//	testrun [FLAGS] -packages "PACKAGE..." -- GO-TEST-FLAGS...
//
// It adds four things to `go test`:
//
//   - It reports every 15 seconds which tests are running.
//   - It can run only the tests that a build tag adds.
//   - A test that skips with a reason beginning with "needs " counts as failed, because scripts/test must have
//     installed what the test needs.
//   - It retries a test that failed while the hypervisor had paused the machine, as measured by `labctl stalls`.
//     It never retries a unit test, a split brain (S1, S2), a data race or a crash.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "testrun:", err)
		os.Exit(1)
	}
}

func run() error {
	packageList := flag.String("packages", "", "import `paths` of the packages to test, separated by spaces")
	only := flag.String("only", "", "run only the tests in files that require this build `tag`")
	allowSkips := flag.Bool("allow-skips", false, "accept tests that skip because they lack root or a program")
	labctl := flag.String("labctl", "", "`path` of labctl, which measures stalls; without it no test is retried")
	reportDir := flag.String("report", "", "append to the files counts and failures in this `directory`")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	packages := strings.Fields(*packageList)
	tagged, err := findTaggedTests(packages)
	if err != nil {
		return err
	}
	pattern := ""
	if *only != "" {
		packages, pattern = tagged.selectByTag(*only)
	}
	if len(packages) == 0 {
		return errors.New("no package contains the requested tests")
	}
	monitor := &stallMonitor{}
	if *labctl != "" {
		if err := monitor.start(ctx, *labctl); err != nil {
			fmt.Println("Stalls of this machine cannot be measured, so no test will be retried:", err)
		}
		defer monitor.stop()
	}

	r := runner{goFlags: flag.Args(), allowSkips: *allowSkips}
	rs, err := r.goTest(ctx, packages, pattern)
	if err != nil && rs.sum().failed == 0 {
		return err
	}
	var retries []string
	for _, failed := range rs.failed() {
		if tagged[testID{failed.pkg, failed.name}] != "" {
			retries = append(retries, r.retryAfterStall(ctx, failed, monitor)...)
		}
	}
	if *reportDir != "" {
		if err := writeReport(*reportDir, rs, retries); err != nil {
			return err
		}
	}
	if sum := rs.sum(); sum.failed > 0 || sum.passed == 0 {
		return fmt.Errorf("%d tests passed and %d failed", sum.passed, sum.failed)
	}
	return nil
}

// runner runs `go test` with a fixed set of flags.
type runner struct {
	goFlags    []string
	allowSkips bool
}

// goTest runs the tests that match pattern, or all tests if pattern is empty. The results are valid even if it
// returns an error, which it does whenever `go test` fails.
func (r runner) goTest(ctx context.Context, packages []string, pattern string) (*results, error) {
	rs := newResults(r.allowSkips, os.Stdout)
	defer rs.finish()
	args := slices.Concat([]string{"test", "-json"}, packages, r.goFlags)
	if pattern != "" {
		args = append(args, "-run", pattern)
	}
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // lets the tests clean up
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return rs, err
	}
	if err := cmd.Start(); err != nil {
		return rs, err
	}
	readErr := rs.read(events)
	if err := cmd.Wait(); err != nil {
		return rs, fmt.Errorf("running go test: %w", err)
	}
	return rs, readErr
}

// retryAfterStall runs a failed test again for as long as its latest run overlapped a stall, up to maxRetries times.
// It returns a line for each retry.
func (r runner) retryAfterStall(ctx context.Context, test *result, monitor *stallMonitor) (retries []string) {
	for len(retries) < maxRetries && test.failed > 0 && ctx.Err() == nil {
		reason := test.retryReason(monitor.stalls())
		if reason == "" {
			break
		}
		line := fmt.Sprintf("RETRY %s %s: it failed %s\n", test.pkg, test.name, reason)
		fmt.Print(line)
		retries = append(retries, line)
		test.applyRetry(r.goTest(ctx, []string{test.pkg}, "^"+test.name+"$"))
	}
	return retries
}

// writeReport appends the numbers of passed, failed and skipped tests and of retries to dir/counts, and a
// description of each retry and failure to dir/failures.
func writeReport(dir string, rs *results, retries []string) error {
	sum := rs.sum()
	return errors.Join(
		appendToFile(filepath.Join(dir, "counts"), fmt.Sprintln(sum.passed, sum.failed, sum.skipped, len(retries))),
		appendToFile(filepath.Join(dir, "failures"), strings.Join(retries, "")+rs.failureSummary()),
	)
}

func appendToFile(path, text string) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
