package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"hacluster/test/lab"
	"hacluster/test/report"
)

var (
	roundsFlag    = flag.Int("n", 1, "rounds: each system goes through each scenario this often")
	systemsFlag   = flag.String("systems", "", "these `SYSTEMS` only, separated by commas: "+strings.Join(SystemNames, ", "))
	scenariosFlag = flag.String("scenarios", "", "these `SCENARIOS` only, separated by commas: "+strings.Join(Scenarios, ", "))
	beforeFlag    = flag.String("before", "", "also run had as it was in this `REVISION`: the systems \"before ...\"")
	parallelFlag  = flag.Int("parallel", 1, "run `N` labs at the same time; use at most two per processor")
	resumeFlag    = flag.Bool("resume", false, "keep the runs in the file of -json, and measure only the missing ones")
	jsonFlag      = flag.String("json", "", "write all runs to this `FILE`")
	loadFlag      = flag.Duration("load", 0,
		"no faults: all systems at once for `DURATION`, while every node has more to compute than it can")
	writeFlag = flag.Bool("write", false, "write the results into test/BENCHMARKS.md and test/performance.svg")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// selectNames splits a comma-separated flag value and checks that each name is in list. An empty value
// selects the whole list.
func selectNames(list []string, names string) ([]string, error) {
	if names == "" {
		return list, nil
	}
	picked := strings.Split(names, ",")
	for _, name := range picked {
		if !slices.Contains(list, name) {
			return nil, fmt.Errorf("%q is none of: %s", name, strings.Join(list, ", "))
		}
	}
	return picked, nil
}

func run(ctx context.Context) error {
	systems, err := selectNames(SystemNames, *systemsFlag)
	scenarios, scenarioErr := selectNames(Scenarios, *scenariosFlag)
	if err := errors.Join(err, scenarioErr); err != nil {
		return err
	}
	if *loadFlag > 0 && *writeFlag {
		return errors.New("the manual has no section for -load, so omit -write")
	}
	if *beforeFlag == "" {
		systems = slices.DeleteFunc(slices.Clone(systems), isBefore)
		if *systemsFlag != "" && slices.ContainsFunc(strings.Split(*systemsFlag, ","), isBefore) {
			return errors.New("name the version to compare with: -before REVISION")
		}
	}
	// Root in a user namespace is not enough, because keepalived receives process events only in the host's
	// namespaces.
	if os.Geteuid() != 0 {
		return errors.New("run it as root")
	}
	bin, err := os.MkdirTemp("", "had-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(bin)
	if err := lab.Build(ctx, bin, "hacluster/cmd/had", "hacluster/cmd/hactl", lab.TestService); err != nil {
		return err
	}
	if *beforeFlag != "" {
		if err := lab.BuildRevision(ctx, filepath.Join(bin, beforeDir), *beforeFlag); err != nil {
			return err
		}
	}
	return measureAndReport(ctx, bin, systems, scenarios)
}

// measureAndReport runs the benchmark or the load test and writes the outputs that the flags request.
func measureAndReport(ctx context.Context, bin string, systems, scenarios []string) (err error) {
	logf := func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
	r := Report{Date: time.Now(), Rounds: *roundsFlag, Machine: describeMachine(ctx, systems), Command: commandLine()}
	if *resumeFlag {
		if r.Runs, err = readRuns(*jsonFlag); err != nil {
			return err
		}
	}
	var text string
	if *loadFlag > 0 {
		var l LoadReport
		l, err = Load{Duration: *loadFlag, Systems: systems, Bin: bin, Logf: logf}.Run(ctx)
		r.Load = &l
		text = r.LoadSection()
	} else {
		done := func(x Run) {
			logf("%s", x)
			r.Runs = append(r.Runs, x)
			if err := r.saveJSON(); err != nil { // Save after each run, so that -resume can continue.
				logf("%v", err)
			}
		}
		err = Plan{Rounds: *roundsFlag, Systems: systems, Scenarios: scenarios, Parallel: *parallelFlag, Bin: bin, Logf: logf,
			Finished: slices.Clone(r.Runs), OnResult: done}.Run(ctx)
		text = r.Section()
	}
	fmt.Print(text)
	if err := errors.Join(err, ctx.Err(), r.saveJSON()); err != nil {
		return err // Incomplete results must not be recorded.
	}
	if !*writeFlag {
		return nil
	}
	err = os.WriteFile("test/performance.svg", []byte(r.Runs.SVG()), 0o644)
	return errors.Join(err, report.ReplaceSection("test/BENCHMARKS.md", "bench", text))
}

// commandLine returns the command that repeats this benchmark.
func commandLine() string {
	command := "scripts/bench"
	flag.Visit(func(f *flag.Flag) {
		switch value := f.Value.String(); {
		case f.Name == "json", f.Name == "write", f.Name == "resume": // These flags do not affect the results.
		case value == "true":
			command += " -" + f.Name
		case strings.Contains(value, " "):
			command += fmt.Sprintf(" -%s %q", f.Name, value)
		default:
			command += fmt.Sprintf(" -%s %s", f.Name, value)
		}
	})
	return command
}

// readRuns returns the runs in a file that -json wrote.
func readRuns(file string) (Runs, error) {
	var saved Report
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the file of -json (%q) to resume: %w", file, err)
	}
	return saved.Runs, nil
}

// saveJSON writes the report to the file named by -json, if any.
func (r Report) saveJSON() error {
	if *jsonFlag == "" {
		return nil
	}
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(*jsonFlag, append(text, '\n'), 0o644)
}
