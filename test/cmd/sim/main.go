// Command sim runs the cluster simulator on all processors and prints its progress and results. It exits with
// status 1 if a guarantee was violated. scripts/sim builds and runs it.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"hacluster/test/report"
	"hacluster/test/sim"
	"hacluster/test/sim/longrun"
)

const (
	progressInterval    = 5 * time.Second
	maxReportedFailures = 20
	exitUsage           = 64 // EX_USAGE in sysexits.h
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func run(ctx context.Context, args []string, out, errs io.Writer) int {
	flags := flag.NewFlagSet("sim", flag.ContinueOnError)
	flags.SetOutput(errs)
	n := flags.Uint64("n", 10_000, "clusters to run")
	first := flags.Uint64("seed", 0, "first seed")
	weak := flags.String("weak", "", "disable the named safeguard")
	profile := flags.String("profile", "", "run this fault profile only")
	pairing := flags.String("pairing", "", "run only clusters of two members: with-witness, without-witness or with-witness-store")
	long := flags.Bool("long", false, "simulate pairs with default settings for hours, and compare them with a single server")
	trace := flags.Bool("trace", false, "run only the first seed and print its trace")
	write := flags.Bool("write", false, "write the figures into test/README.md")
	doc := flags.String("doc", "test/README.md", "file that -write changes")
	if err := flags.Parse(args); err != nil {
		return exitUsage
	}
	if flags.NArg() > 0 || *n == 0 {
		fmt.Fprintln(errs, "usage: sim -n N [-seed S] [-write]")
		return exitUsage
	}
	if *long {
		return runLong(ctx, longrun.Options{Seed: *first, Weak: longrun.Weakening(*weak)}, *n, *trace, out, errs)
	}
	o := sim.Options{Weak: sim.Weakening(*weak), Profile: sim.Profile(*profile), Pairing: sim.Pairing(*pairing)}
	if err := o.Validate(); err != nil {
		fmt.Fprintln(errs, "sim:", err)
		return exitUsage
	}
	if *trace {
		return traceSeed(o, *first, out)
	}
	debug.SetGCPercent(2000) // Runs are short and need little memory.
	r := sweep(ctx, o, *first, *n, out)
	if r.n < *n {
		fmt.Fprintf(out, "stopped after %s of %s seeds\n", formatCount(r.n), formatCount(*n))
	}
	r.print(out)
	fmt.Fprintf(out, "fingerprint of the decisions: %016x\n", r.stats.Fingerprint)
	if *write && len(r.failed) == 0 && r.n > 0 {
		if err := report.ReplaceSection(*doc, "sim", r.markdownSection()); err != nil {
			fmt.Fprintln(errs, err)
			return 1
		}
		fmt.Fprintf(out, "the figures are in %s\n", *doc)
	}
	if len(r.failed) > 0 {
		return 1
	}
	return 0
}

// traceSeed runs one seed, prints its trace and returns the exit status.
func traceSeed(o sim.Options, seed uint64, out io.Writer) int {
	o.Seed, o.TraceLines = seed, 100_000
	stats, trace, err := sim.Run(o)
	fmt.Fprintf(out, "%s\n%s\n", trace, stats)
	if err != nil {
		fmt.Fprintf(out, "seed %d: %v\n", seed, err)
		return 1
	}
	return 0
}

// result accumulates the results of a sweep.
type result struct {
	first, n   uint64
	stats      sim.Stats
	done       uint64
	violations uint64 // number of seeds that violated a guarantee
	failed     []failure
	startedAt  time.Time
	took       time.Duration
}

type failure struct {
	seed uint64
	err  error
}

// sweep runs n seeds, or fewer if ctx is canceled. It prints violations as they occur and continues.
func sweep(ctx context.Context, o sim.Options, first, n uint64, out io.Writer) *result {
	r := &result{first: first, n: n, startedAt: time.Now()}
	lastProgress := r.startedAt
	if ctx.Err() != nil {
		n = 0
	}
	r.n = sim.Sweep(o, first, n, func(seed uint64, stats sim.Stats, err error) bool {
		r.add(seed, stats, err, out)
		if time.Since(lastProgress) > progressInterval {
			lastProgress = time.Now()
			r.printProgress(out)
		}
		return ctx.Err() == nil
	})
	r.took = time.Since(r.startedAt)
	return r
}

func (r *result) add(seed uint64, stats sim.Stats, err error, out io.Writer) {
	r.done++
	r.stats.Add(stats)
	if err == nil {
		return
	}
	r.violations++
	if len(r.failed) < maxReportedFailures {
		r.failed = append(r.failed, failure{seed, err})
		fmt.Fprintf(out, "seed %d: %v\n", seed, err)
	}
}

func (r *result) printProgress(out io.Writer) {
	took := time.Since(r.startedAt)
	rate := float64(r.done) / took.Seconds()
	left := time.Duration(float64(r.n-r.done) / max(rate, 0.001) * float64(time.Second))
	fmt.Fprintf(out, "%9d of %d seeds, %5.0f per second, %s remaining, %d violations\n", r.done, r.n, rate,
		left.Round(time.Second), r.violations)
}
