package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"hacluster/test/sim"
)

// runYears simulates a year with each timing profile, prints the availability and returns the exit status.
func runYears(ctx context.Context, seed uint64, out io.Writer) int {
	all := sim.Years()
	var workers sync.WaitGroup
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	for _, y := range all {
		workers.Go(func() {
			slots <- struct{}{}
			y.Run(ctx, seed)
			<-slots
		})
	}
	workers.Wait()
	if ctx.Err() != nil {
		fmt.Fprintln(out, "stopped before the year had ended")
		return 1
	}
	return printYears(all, out)
}

func printYears(all []*sim.Year, out io.Writer) int {
	var events []string
	for _, name := range slices.Sorted(maps.Keys(all[0].Events)) {
		events = append(events, fmt.Sprintf("  %4d %s", all[0].Events[name], name))
	}
	fmt.Fprintf(out, "A simulated year of two nodes and a witness, with:\n%s\n\n", strings.Join(events, "\n"))
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t,
		"PROFILE\tSTANDBY\tAVAILABILITY\tADJUSTED\tDOWNTIME\tUNAVOIDABLE\tSNAPSHOTS\tLONGEST OTHER\tREADY STANDBY IDLE")
	for _, y := range all {
		served, own := y.Availability()
		fmt.Fprintf(t, "%s\t%s\t%.4f %%\t%.5f %%\t%s in %d\t%s\t%s\t%s\t%s\n", y.Profile, y.Standby,
			served, own, y.Down.Round(time.Second), y.Outages,
			y.Unavoidable.Round(time.Second), y.Paused.Round(time.Second),
			y.Longest.Round(time.Millisecond), y.Idle.Round(time.Millisecond))
	}
	t.Flush()
	fmt.Fprint(out, "\nADJUSTED excludes UNAVOIDABLE downtime, when no node could have run the group, "+
		"such as a database outage.\n"+
		"It also excludes SNAPSHOTS, the downtime while the owner was paused: a single server has it too.\n"+
		"READY STANDBY IDLE is the downtime beyond the bound of `hactl timing` while a standby was ready.\n")
	code := 0
	for _, y := range all {
		if y.Err != nil || y.Idle > 0 {
			fmt.Fprintf(out, "\n%s\nVIOLATION, %s, %s standby: %v\n", y.Trace, y.Profile, y.Standby, y.Err)
			code = 1
		}
	}
	return code
}
