// Command mutants runs mutation tests. It removes one safeguard at a time from the code and verifies that the
// tests of that safeguard then fail.
//
// It passes the modified source to the compiler as an overlay and does not change any file. Do not edit the
// tree while it runs.
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

func main() {
	run := flag.String("run", "", "only mutants whose name matches this regular expression")
	sample := flag.Int("sample", 0, "test only this many mutants, chosen at random")
	seed := flag.Uint64("seed", uint64(time.Now().UnixNano())%1_000_000, "seed for -sample")
	jobs := flag.Int("p", runtime.NumCPU(), "number of mutants to test in parallel")
	list := flag.Bool("list", false, "list the mutants without testing them")
	verbose := flag.Bool("v", false, "show what the tests printed")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	all, err := locateMutants(".")
	if err == nil {
		all, err = selectMutants(all, *run, *sample, *seed)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(64)
	}
	if *list {
		for _, m := range all {
			fmt.Printf("%-32s %-24s %s\n", m.name, m.file, m.effect)
		}
		return
	}
	if !testMutants(ctx, all, *jobs, *verbose) {
		os.Exit(1)
	}
}

// selectMutants returns the mutants whose name matches run. If sample is positive, it returns a random subset
// of that size.
func selectMutants(all []mutant, run string, sample int, seed uint64) ([]mutant, error) {
	pattern, err := regexp.Compile(run)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(slices.Clone(all), func(m mutant) bool { return !pattern.MatchString(m.name) })
	if len(all) == 0 {
		return nil, fmt.Errorf("no mutant matches %q", run)
	}
	if sample > 0 && sample < len(all) {
		r := rand.New(rand.NewPCG(seed, 0))
		r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		all = all[:sample]
	}
	return all, nil
}

// testMutants prints the outcome for each mutant and reports whether the tests caught all of them.
func testMutants(ctx context.Context, all []mutant, jobs int, verbose bool) bool {
	var mu sync.Mutex // guards the output and caught
	var work sync.WaitGroup
	caught, slots := 0, make(chan struct{}, jobs)
	for _, m := range all {
		work.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if ctx.Err() != nil {
				return
			}
			begun := time.Now()
			caughtBy, output, err := testMutant(ctx, m)
			mu.Lock()
			defer mu.Unlock()
			if verbose {
				fmt.Print(output)
			}
			if err == nil {
				caught++
				fmt.Printf("caught   %6.1f s  %-32s %s\n", time.Since(begun).Seconds(), m.name, caughtBy)
			} else {
				fmt.Printf("FAILED   %6.1f s  %-32s %s (%s): %v\n", time.Since(begun).Seconds(), m.name, m.effect, m.file, err)
			}
		})
	}
	work.Wait()
	fmt.Printf("%d of %d mutants were caught\n", caught, len(all))
	return caught == len(all)
}
