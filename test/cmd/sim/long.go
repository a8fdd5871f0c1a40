package main

import (
	"context"
	"fmt"
	"io"
	"runtime/debug"
	"slices"

	"hacluster/test/sim/longrun"
)

// runLong simulates n long runs, or traces one, and returns the exit status.
func runLong(ctx context.Context, o longrun.Options, n uint64, trace bool, out, errs io.Writer) int {
	if o.Weak != "" && !slices.Contains(longrun.Weakenings, o.Weak) {
		fmt.Fprintf(errs, "sim: unknown weakening %q; valid values: %q\n", o.Weak, longrun.Weakenings)
		return exitUsage
	}
	if trace {
		o.Trace, n = out, 1
	}

	debug.SetGCPercent(1000) // A run needs little memory.
	summary := longrun.Sweep(ctx, o, n)
	fmt.Fprint(out, summary)
	if err := summary.Err(); err != nil {
		fmt.Fprintf(out, "\n%v\n", err)
		return 1
	}
	return 0
}
