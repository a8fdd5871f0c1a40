// Command testrun is how scripts/test runs tests: it runs `go test`, or reads the events of a test that ran elsewhere
// (test2json), says what passed, failed and was skipped without an excuse, and counts.
//
//	testrun [FLAGS] -packages "PACKAGE..." -- GO-TEST-FLAGS...
//	testrun [FLAGS] <EVENTS
//
// A test that fails beside others, which take its processor, is run again alone; and then once more if the machine
// itself was paused, as `labctl stalls` sees it. Final are two nodes that answered for one address (S1), a service
// that ran twice (S2), a data race
// and a panic.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
)

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// plan is what a run of tests was asked for.
type plan struct {
	rules    rules
	flags    []string // of go test
	out      io.Writer
	packages []string
	beside   bool   // other stages run at the same time
	watch    *watch // nil: nobody watches for stalls, so nothing is run again
}

func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	fs := flag.NewFlagSet("testrun", flag.ContinueOnError)
	fs.SetOutput(stderr)
	packages := fs.String("packages", "", "what go test is to run; without it the events come on standard input")
	skips := fs.String("skips", "", "`file` of the skips that are no fault: package or -, pattern, reason")
	root := fs.Bool("root", false, "a skip that needs root is a fault")
	labctl := fs.String("labctl", "", "`program` that watches for stalls")
	beside := fs.Bool("beside", false, "other tests run at the same time")
	counts := fs.String("counts", "", "`file` to write to: passed, failed, skipped, run again")
	reasons := fs.String("reasons", "", "`file` to append to: why tests failed")
	if err := fs.Parse(args); err != nil {
		return 2
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	allowed, err := readRules(*skips, *root)
	if err != nil {
		fmt.Fprintln(stderr, "testrun:", err)
		return 2
	}
	p := plan{rules: allowed, flags: fs.Args(), out: stdout, packages: strings.Fields(*packages), beside: *beside}
	j := newResults(allowed, stdout)
	failed := false
	if len(p.packages) == 0 {
		err = j.read(stdin)
	} else {
		if *labctl != "" {
			if p.watch = startWatch(ctx, *labctl); p.watch != nil {
				defer p.watch.close()
			}
		}
		err = p.test(ctx, j, p.packages)
	}
	if err != nil && j.sum().failed == 0 { // no test failed, but the command did
		failed = true
		fmt.Fprintln(stdout, err)
	}
	j.close()
	again := p.again(ctx, j)
	sum := j.sum()
	if err := writeAll(*counts, *reasons, sum, again, j.reasons()); err != nil {
		fmt.Fprintln(stderr, "testrun:", err)
		return 2
	}
	if failed || sum.failed > 0 || sum.passed == 0 {
		return 1
	}
	return 0
}

// test runs go test and takes its events. The error has what it said besides.
func (p plan) test(ctx context.Context, j *results, packages []string, more ...string) error {
	args := append([]string{"test", "-json"}, packages...)
	args = append(append(args, p.flags...), more...)
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it ends its tests
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	err = j.read(out)
	if end := cmd.Wait(); err == nil && end != nil {
		err = fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), end, said.Bytes())
	}
	return err
}

// again runs again what failed where the machine may be the cause, and says how many tests that were.
func (p plan) again(ctx context.Context, j *results) (tests int) {
	if p.watch == nil {
		return 0
	}
	for _, r := range j.failed() {
		r.beside = r.beside || p.beside
		for tries := 0; tries < mostTries && ctx.Err() == nil; tries++ {
			excuse := r.mayRetry(p.watch.stalls())
			if excuse == "" {
				break
			}
			if tries == 0 {
				tests++
			}
			fmt.Fprintf(p.out, "  %s failed %s; once more, alone\n", r.name, excuse)
			next := newResults(p.rules, p.out)
			err := p.test(ctx, next, []string{r.pkg}, "-count=1", "-run", "^"+r.name+"$") // no result of before
			next.close()
			r.retried(next, err)
			if r.failed == 0 {
				break
			}
		}
	}
	return tests
}

// watch collects what labctl stalls says.
type watch struct {
	cmd    *exec.Cmd
	reader sync.WaitGroup
	mu     sync.Mutex
	seen   []stall
}

// startWatch returns nil where it is not permitted to watch.
func startWatch(ctx context.Context, labctl string) *watch {
	cmd := exec.CommandContext(ctx, labctl, "stalls")
	out, err := cmd.StdoutPipe()
	if err != nil || cmd.Start() != nil {
		return nil
	}
	lines := bufio.NewScanner(out)
	if !lines.Scan() { // the first says that it watches
		_ = cmd.Wait()
		return nil
	}
	w := &watch{cmd: cmd}
	w.reader.Go(func() {
		for lines.Scan() {
			var s stall
			if json.Unmarshal(lines.Bytes(), &s) == nil {
				w.mu.Lock()
				w.seen = append(w.seen, s)
				w.mu.Unlock()
			}
		}
	})
	return w
}

func (w *watch) close() {
	_ = w.cmd.Process.Kill()
	w.reader.Wait()
	_ = w.cmd.Wait() // killed
}

func (w *watch) stalls() []stall {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.seen)
}

// writeAll writes the two files; an empty name is none.
func writeAll(counts, reasons string, sum tally, again int, why string) error {
	if counts != "" {
		if err := os.WriteFile(counts, fmt.Appendln(nil, sum.passed, sum.failed, sum.skipped, again), 0o644); err != nil {
			return err
		}
	}
	if reasons == "" {
		return nil
	}
	f, err := os.OpenFile(reasons, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(why)
	if e := f.Close(); err == nil {
		err = e
	}
	return err
}
