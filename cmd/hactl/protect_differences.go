package main

import (
	"context"
	"fmt"
	"slices"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/text"
)

// maxShownDifferences keeps the output readable if a standby lacks a whole directory.
const maxShownDifferences = 10

// compareMembers shows how the members of the new group differ, so that the first refused move is no surprise. The group
// already works, so a failure is only reported.
func (cmd *protectCmd) compareMembers(ctx context.Context, group string) {
	report, err := cmd.env.compareFiles(ctx)
	if err != nil {
		report.Differences = []drift.Difference{{Node: "the members", Kind: drift.NotCompared, Why: err.Error()}}
	}

	var differences []drift.Difference
	for _, d := range report.Differences {
		switch {
		case d.Group != group && d.Group != "":
		case d.Kind == drift.NotCompared:
			message := fmt.Sprintf("The files on %s were not compared: %s. To compare them, run `hactl config drift`.", d.Node, d.Why)
			cmd.env.printf("\n%s\n", wrap(sanitize(message), 0, 0))
		default:
			differences = append(differences, d)
		}
	}
	if len(differences) > 0 {
		cmd.printDifferences(group, differences)
	}
}

func (cmd *protectCmd) printDifferences(group string, all []drift.Difference) {
	e := cmd.env
	e.printf("\nThe members differ:\n")
	files := slices.CompactFunc(slices.Clone(all), func(a, b drift.Difference) bool { return a.Compare(b) == 0 })
	for _, d := range files[:min(len(files), maxShownDifferences)] {
		d.Key = ""
		line := text.WithoutBackticks(d.File) + " " + d.Text()
		if d.Kind == drift.Changed {
			line += " (" + d.Owner + ", " + d.Node + ")"
		}
		e.printf("  - %s\n", wrap(sanitize(line), 4, 4))
	}
	if len(files) > maxShownDifferences {
		e.printf("  - and %d more\n", len(files)-maxShownDifferences)
	}
	if slices.ContainsFunc(all, func(d drift.Difference) bool { return d.State.BlocksMove() }) {
		e.printf("A switchover is refused until you remove or accept the differences.\n")
	}

	advise := func(format string, args ...any) { e.printf("  - %s\n", wrap(fmt.Sprintf(format, args...), 4, 4)) }
	isSoftware := func(d drift.Difference) bool { return d.Kind == drift.Version || d.State == drift.Packaged }
	isCopyable := func(d drift.Difference) bool { return d.State.BlocksMove() && !d.HasPerNodeValues }
	e.printf("What you can do:\n")
	advise("To see the details, run `hactl config drift --values`.")
	if i := slices.IndexFunc(all, isCopyable); i >= 0 && all[i].NeedsManualCopy {
		advise("Copy these files from %s to %s, or repeat the change there.", all[i].Owner, all[i].Node)
	}
	for _, line := range adviseOnEachFile(files) {
		advise("%s", line)
	}
	if slices.ContainsFunc(all, func(d drift.Difference) bool { return d.HasPerNodeValues }) {
		advise("Correct a file with per-node values, such as jvmRoute, in an editor. Such a file is never copied.")
	}
	if slices.ContainsFunc(all, isSoftware) {
		advise("Install the same software versions on all members. Different versions cause only a warning.")
	}
	if slices.ContainsFunc(all, func(d drift.Difference) bool { return d.NeedsManualCopy && !isSoftware(d) }) {
		advise("If a setting or a key differs on purpose, run `hactl group exclude %s PATH`.", group)
	}
}
