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
	rounds    = flag.Int("n", 1, "rounds: each system goes through each scenario this often")
	systems   = flag.String("systems", "", "these `SYSTEMS` only, separated by commas: "+strings.Join(SystemNames, ", "))
	scenarios = flag.String("scenarios", "", "these `SCENARIOS` only, separated by commas: "+strings.Join(Scenarios, ", "))
	before    = flag.String("before", "", "also run had as it was in this `REVISION`: the systems \"before ...\"")
	parallel  = flag.Int("parallel", 1, "run `N` labs at the same time; use at most two per processor")
	resume    = flag.Bool("resume", false, "keep the runs in the file of -json, and measure only the missing ones")
	keep      = flag.String("json", "", "write all runs to this `FILE`")
	load      = flag.Duration("load", 0,
		"no faults: all systems at once for `DURATION`, while every node has more to compute than it can")
	write = flag.Bool("write", false, "write the results into docs/performance.md, and the picture beside it")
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

// pick takes those of a list that are named; all without names.
func pick(list []string, names string) ([]string, error) {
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
	chosen, err := pick(SystemNames, *systems)
	faults, err2 := pick(Scenarios, *scenarios)
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	if *before == "" {
		chosen = slices.DeleteFunc(slices.Clone(chosen), isBefore)
		if *systems != "" && slices.ContainsFunc(strings.Split(*systems, ","), isBefore) {
			return errors.New("name the version to compare with: -before REVISION")
		}
	}
	// Root of a user namespace will not do: keepalived hears of processes in the machine's own namespaces only.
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
	if *before != "" {
		if err := lab.BuildRevision(ctx, filepath.Join(bin, beforeDir), *before); err != nil {
			return err
		}
	}
	say := func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
	r := Report{Date: time.Now(), Rounds: *rounds, Machine: thisMachine(ctx, chosen),
		Command: "scripts/bench"}
	flag.Visit(func(f *flag.Flag) {
		switch value := f.Value.String(); {
		case f.Name == "json", f.Name == "write", f.Name == "resume": // change no result
		case value == "true":
			r.Command += " -" + f.Name
		case strings.Contains(value, " "):
			r.Command += fmt.Sprintf(" -%s %q", f.Name, value)
		default:
			r.Command += fmt.Sprintf(" -%s %s", f.Name, value)
		}
	})
	if *resume {
		if r.Runs, err = readRuns(*keep); err != nil {
			return err
		}
	}
	section, text := "bench", ""
	if *load > 0 {
		var l LoadReport
		l, err = Load{For: *load, Systems: chosen, Bin: bin, Say: say}.Run(ctx)
		r.Load = &l
		section, text = "load", r.LoadSection()
	} else {
		done := func(x Run) {
			say("%s", x)
			r.Runs = append(r.Runs, x)
			if err := r.keep(); err != nil { // hours of work are not to be lost
				say("%v", err)
			}
		}
		err = Plan{N: *rounds, Systems: chosen, Scenarios: faults, Parallel: *parallel, Bin: bin, Say: say,
			Finished: slices.Clone(r.Runs), Done: done}.Run(ctx)
		text = r.Section()
	}
	fmt.Print(text)
	if err := errors.Join(err, ctx.Err(), r.keep()); err != nil || !*write {
		return err // a run that ended early is no result for the manual
	}
	if r.Load == nil {
		err = os.WriteFile("docs/performance.svg", []byte(r.Runs.SVG()), 0o644)
	}
	return errors.Join(err, report.ReplaceSection("docs/performance.md", section, text))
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

// keep writes the report to the file of -json.
func (r Report) keep() error {
	if *keep == "" {
		return nil
	}
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(*keep, append(text, '\n'), 0o644)
}
