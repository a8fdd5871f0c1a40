// Command mutants weakens the code on purpose, one safeguard at a time, and runs the tests that must notice. A test
// that has never been seen to fail proves nothing; this is the list of what was seen, and it can be seen again.
//
// The tree stays as it is: only the compiler is shown another text. Do not edit the tree meanwhile.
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
	sample := flag.Int("sample", 0, "only so many, chosen at random; 0: all")
	seed := flag.Uint64("seed", uint64(time.Now().UnixNano())%1_000_000, "of the random choice")
	jobs := flag.Int("p", runtime.NumCPU(), "mutants at once")
	list := flag.Bool("list", false, "only list them")
	verbose := flag.Bool("v", false, "show what the tests printed")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	all, err := mutants(".")
	if err == nil {
		all, err = choose(all, *run, *sample, *seed)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(64)
	}
	if *list {
		for _, m := range all {
			fmt.Printf("%-32s %-24s %s\n", m.name, m.file, m.does)
		}
		return
	}
	if !judgeAll(ctx, all, *jobs, *verbose) {
		os.Exit(1)
	}
}

// choose applies -run and -sample.
func choose(all []mutant, run string, sample int, seed uint64) ([]mutant, error) {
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

// judgeAll tells what becomes of each, and reports whether all were caught.
func judgeAll(ctx context.Context, all []mutant, jobs int, verbose bool) bool {
	var mu sync.Mutex // of the output and the count
	var work sync.WaitGroup
	caught, turn := 0, make(chan struct{}, jobs)
	for _, m := range all {
		work.Go(func() {
			turn <- struct{}{}
			defer func() { <-turn }()
			if ctx.Err() != nil {
				return
			}
			begun := time.Now()
			by, output, err := judge(ctx, m)
			mu.Lock()
			defer mu.Unlock()
			if verbose {
				fmt.Print(output)
			}
			if err == nil {
				caught++
				fmt.Printf("caught   %6.1f s  %-32s %s\n", time.Since(begun).Seconds(), m.name, by)
			} else {
				fmt.Printf("NOT      %6.1f s  %-32s %s (%s): %v\n", time.Since(begun).Seconds(), m.name, m.does, m.file, err)
			}
		})
	}
	work.Wait()
	fmt.Printf("%d of %d mutants were caught\n", caught, len(all))
	return caught == len(all)
}
