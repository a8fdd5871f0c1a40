package main

import (
	"context"
	"fmt"
	"slices"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/text"
	"hacluster/internal/manage/protect"
)

// adviseNextStep compares the members of the new group, so that the first refused move is no surprise. The group already
// works, so a failed comparison is only reported.
func (cmd *protectCmd) adviseNextStep(ctx context.Context, group string) string {
	report, err := cmd.env.compareFiles(ctx)
	if err != nil {
		report.Differences = []drift.Difference{{Node: "the members", Kind: drift.NotCompared, Why: err.Error()}}
	}

	var files []string
	var failure string
	var blocksMove bool
	for _, d := range report.Differences {
		switch file := text.WithoutBackticks(d.File); {
		case d.Group != group && d.Group != "":
		case d.Kind == drift.NotCompared:
			failure += fmt.Sprintf("The files on %s were not compared: %s. ", d.Node, d.Why)
		default:
			blocksMove = blocksMove || d.State.BlocksMove()
			if !slices.Contains(files, file) {
				files = append(files, file)
			}
		}
	}

	const details = "For the details and the remedy, run `hactl config drift`."
	switch {
	case blocksMove:
		return failure + "A switchover is refused while the members differ in " + protect.ListFew(files) + ". " + details
	case len(files) > 0:
		return failure + "The members differ in " + protect.ListFew(files) + ". " + details
	case failure != "":
		return failure + "To compare them, run `hactl config drift`."
	}
	return "Next, run `hactl status`, and test a move with `hactl switchover " + group + "`."
}
