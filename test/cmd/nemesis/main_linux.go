// Command nemesis injects random faults into real clusters in network namespaces. It reports the downtime of
// clients and any violated guarantee. The faults depend only on the seed. scripts/nemesis runs it.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/test/e2e"
	"hacluster/test/lab"
	"hacluster/test/report"
)

var (
	rounds      = flag.Int("rounds", 100, "number of rounds")
	firstRound  = flag.Int("first", 1, "number of the first round")
	singleRound = flag.Int("round", 0, "this round only")
	seed        = flag.Uint64("seed", uint64(time.Now().UnixNano())%1_000_000, "`SEED` the faults are drawn from")
	parallel    = flag.Int("parallel", 2, "clusters side by side")
	only        = flag.String("only", "", "these `FAULTS` only, separated by commas; -faults lists them")
	withStore   = flag.Bool("witness-store", false, "use two members and a witness store, and add faults of the store")
	listFaults  = flag.Bool("faults", false, "list the faults, and end")
	writeDocs   = flag.Bool("write", false, "write the figures into test/README.md")
)

func main() {
	if len(os.Args) == 3 && os.Args[1] == "exclusive" { // The clusters run this binary as their exclusive service.
		os.Exit(e2e.RunExclusiveService(os.Args[2], os.Stderr))
	}
	flag.Parse()
	if *listFaults {
		for _, k := range e2e.FaultKinds {
			fmt.Println(k.Name)
		}
		return
	}
	code, done, err := lab.Reexec()
	if !done && err == nil {
		code, err = run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "nemesis:", err)
		code = 1
	}
	os.Exit(code)
}

func run() (code int, err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	bin, err := os.MkdirTemp("", "had-nemesis-bin-")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(bin)
	n := e2e.Nemesis{Seed: *seed, Parallel: *parallel, Bin: bin, DiagnosticsDir: filepath.Join(os.TempDir(), "had-nemesis"),
		WitnessStore: *withStore, OnRound: func(o e2e.Round) { fmt.Println(o) }, Log: func(s string) { fmt.Println(s) }}
	extraArgs := ""
	if *only != "" {
		n.Only = strings.Split(*only, ",")
		extraArgs = fmt.Sprintf(" -only %q", *only)
		for _, name := range n.Only {
			if _, ok := e2e.FindFaultKind(name); !ok {
				return 1, fmt.Errorf("no fault %q; -faults lists them", name)
			}
		}
	}
	if *withStore {
		extraArgs += " -witness-store"
	}
	for r := range *rounds {
		n.Rounds = append(n.Rounds, *firstRound+r)
	}
	if *singleRound > 0 {
		n.Rounds = []int{*singleRound}
	}
	if err := e2e.BuildNemesis(ctx, bin); err != nil {
		return 1, err
	}
	fmt.Printf("one round again: scripts/nemesis -seed %d -round N%s\n", *seed, extraArgs)
	begun := time.Now()
	tally, err := n.Run(ctx)
	sum := tally.Totals()
	fmt.Printf("\n%s\n%d rounds in %s, seed %d: split brain for %s, exclusive service on two nodes for %s "+
		"(and %s within the known limitations), %d stuck\n", tally, len(tally), time.Since(begun).Round(time.Second), *seed,
		sum.SplitBrain, sum.ServiceOverlap, sum.ExemptOverlap, sum.Stuck)
	if len(sum.FailedRounds) > 0 {
		fmt.Println("failed rounds:", sum.FailedRounds)
		code = 1
	}
	if err != nil || ctx.Err() != nil || !*writeDocs {
		return code, err
	}
	return code, report.ReplaceSection("test/README.md", "nemesis", tally.Markdown(fmt.Sprintf(
		"`scripts/nemesis -rounds %d -first %d -seed %d -parallel %d%s` on %s, on Linux %s with %d processors:",
		len(tally), n.Rounds[0], *seed, *parallel, extraArgs, time.Now().Format(time.DateOnly), kernelVersion(),
		runtime.NumCPU())))
}

// kernelVersion returns the Linux version without the distribution's suffix.
func kernelVersion() string {
	var u unix.Utsname
	_ = unix.Uname(&u) // This cannot fail. See uname(2).
	version, _, _ := strings.Cut(unix.ByteSliceToString(u.Release[:]), "-")
	return version
}
