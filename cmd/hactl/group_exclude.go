package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"hacluster/internal/app/drift"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
)

func groupExcludeCommand(e *env) *cli.Command {
	return &cli.Command{Name: "exclude", Usage: "Let a file differ between the members", ArgsUsage: "GROUP PATH...",
		Description: "Adds the file to `exclude` in [[group.files]], so that the cluster no longer compares or copies it. Use the command " +
			"for a file of which each member needs its own version, such as a key. Give the path as `hactl config drift` shows it. " +
			"The command does not restart or move the service. To undo it, remove the entry with `hactl config edit`.",
		UsageText: "hactl group exclude web /var/lib/tomcat10/conf/node.p12",
		Flags:     []cli.Flag{yesFlag(), e.dryRunFlag()},
		Action: func(c *cli.Context) error {
			if c.NArg() < 2 {
				return usagef("name the group and a file from `hactl config drift`", "the group or the path is missing")
			}
			return newApplyCmd(e, c).excludeFiles(c.Context, c.Args().First(), c.Args().Tail())
		}}
}

// excludeFiles adds exceptions to a group of the current configuration, and applies the result.
func (cmd *applyCmd) excludeFiles(ctx context.Context, group string, paths []string) error {
	if err := cmd.loadCurrent(ctx, group); err != nil {
		return err
	}
	report, err := callAgent(ctx, cmd.env, driftTimeout, (*api.Client).Drift)
	if err != nil {
		return err
	}
	isComplete := !slices.ContainsFunc(report.Differences, func(d drift.Difference) bool { return d.Kind == drift.NotCompared })

	for _, path := range paths {
		edited, err := config.ExcludeFile(cmd.Text, group, path)
		if err != nil {
			return refusef("change [[group.files]] with `hactl config edit`", "%w", err)
		}

		// A file can have several paths, and an exception for another one would have no effect.
		if edited != cmd.Text && isComplete && !slices.Contains(report.Compared, path) {
			return refusef("give the full path of a file, as `hactl config drift --list` shows it", "the cluster compares no file at %q", path)
		}
		cmd.Text = edited
	}
	return cmd.run(ctx)
}
