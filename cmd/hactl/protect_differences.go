package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/protect"
)

// prepareStandbys compares the members of the new group, so that the first refused move is no surprise. It unpacks a WAR file
// that an update of Tomcat would hide, and returns the remaining differences. The group already works, so a failure is only
// reported.
func (cmd *protectCmd) prepareStandbys(ctx context.Context, group string) []drift.Difference {
	report, err := cmd.env.compareFiles(ctx)
	if err != nil {
		return []drift.Difference{{Node: "the members", Kind: drift.NotCompared, Why: err.Error()}}
	}
	all := slices.DeleteFunc(report.Differences, func(d drift.Difference) bool { return d.Group != group && d.Group != "" })

	// A sync of the file would also replace it on a third member that has another version, which nobody has asked for.
	req := api.SyncRequest{Group: group}
	for _, d := range all {
		differsElsewhere := slices.ContainsFunc(all, func(other drift.Difference) bool { return other.ID == d.ID && other.Kind != d.Kind })
		if d.Kind == drift.NotUnpacked && !differsElsewhere {
			req.Paths = append(req.Paths, d.File)
		}
	}
	if len(req.Paths) == 0 {
		return all
	}
	if _, err := (&syncCmd{deployCmd: deployCmd{env: cmd.env, Yes: true}}).syncGroup(ctx, req); err != nil {
		cmd.env.warnf("failed to unpack the application on the standby: %v", err)
		return all
	}
	return slices.DeleteFunc(all, func(d drift.Difference) bool { return slices.Contains(req.Paths, d.File) })
}

// adviseNextStep returns the last paragraph of the command, which names the commands that make the members of a group equal.
func adviseNextStep(g protect.Group, all []drift.Difference, hasOtherGroups bool) string {
	group, owner := g.Name, g.Owners[0]
	var sentences, files []string
	var blocksMove bool
	for _, d := range all {
		if d.Kind == drift.NotCompared {
			sentences = append(sentences, fmt.Sprintf("The files on %s were not compared: %s.", d.Node, d.Why))
			continue
		}
		blocksMove = blocksMove || d.State.BlocksMove()
		if file := text.WithoutBackticks(d.File); !slices.Contains(files, file) {
			files = append(files, file)
		}
	}

	switch {
	case blocksMove:
		sentences = append(sentences, "A switchover is refused while the members differ in "+protect.ListFew(files)+".")
	case len(files) > 0:
		sentences = append(sentences, "The members differ in "+protect.ListFew(files)+".")
	case len(sentences) > 0:
		return strings.Join(append(sentences, "To compare them, run `hactl config drift`."), " ")
	case len(g.ListDataThatPreventsMoves()) > 0:
		return "Next, declare " + protect.ListFew(g.ListDataThatPreventsMoves()) + " as shared or local. For the steps, run " +
			"`hactl explain " + string(catalog.DataUndeclared) + "`."
	default:
		return "Next, run `hactl status`, and test a move with `hactl switchover " + group + "`."
	}
	sentences = append(sentences, "For the details, run `hactl config drift`.")

	// One sync copies most files. Each of the others needs its own command.
	const maxChoices = 3
	choices := adviseOnEachFile(slices.DeleteFunc(slices.Clone(all), drift.Difference.NeedsOnlySync))
	if slices.ContainsFunc(all, drift.Difference.NeedsOnlySync) {
		command := "hactl sync"
		if hasOtherGroups {
			command += " --group " + group
		}
		sentences = append(sentences, "To copy the files of "+owner+", run `"+command+"`.")
	}
	return strings.Join(append(sentences, choices[:min(len(choices), maxChoices)]...), " ")
}
