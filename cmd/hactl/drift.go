package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// driftTimeout allows for the first, uncached scan of large web applications.
const driftTimeout = 30 * time.Second

// driftCmd implements `hactl config drift`.
type driftCmd struct {
	env        *env
	File       string // If set, only this file or directory is shown.
	ShowValues bool
	List       bool // Show what was compared instead of the differences.

	advice []catalog.Message // see drift.Report
}

func driftCommand(e *env) *cli.Command {
	return &cli.Command{Name: "drift", Usage: "Compare the files that must be identical on all nodes",
		ArgsUsage: "[FILE]",
		Description: "Compares the applications, settings and certificates of each Tomcat, Apache and executable jar, and " +
			"the files in [[group.files]]. The output says which member has the newer file. " +
			"FILE limits the output to one file or " +
			"directory. The exit code is 1 if a file differs, if the comparison fails on a node, or if there is nothing to compare. " +
			"A file that the members skip, such as an unreadable trust store, only causes a warning.",
		UsageText: "hactl config drift\nhactl config drift server.xml --values\nhactl config drift --list",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "values", Usage: "Show each value that differs, not only the file names (administrators only)"},
			&cli.BoolFlag{Name: "list", Usage: "Show all files that were compared, whether they differ or not"}},
		Action: withOptionalArg("file", func(c *cli.Context, file string) error {
			return (&driftCmd{env: e, File: file, ShowValues: c.Bool("values"), List: c.Bool("list")}).run(c.Context)
		})}
}

func (cmd *driftCmd) run(ctx context.Context) error {
	report, err := cmd.env.compareFiles(ctx)
	if err != nil {
		return err
	}
	compared := slices.DeleteFunc(report.Compared, func(file string) bool { return !cmd.selects(file) })
	all := slices.DeleteFunc(report.Differences, func(d drift.Difference) bool {
		return d.Kind != drift.NotCompared && !cmd.selects(d.File)
	})
	if len(all) > 0 {
		cmd.advice = report.Advice
	}
	if cmd.List {
		err = cmd.listCompared(compared, all)
	} else {
		err = cmd.show(all, len(compared))
	}

	if cmd.ShowValues && report.AreValuesHidden && len(all) > 0 {
		cmd.env.warnf("only administrators can see the values, because the files may contain passwords")
	}
	for _, o := range report.Omitted {
		if cmd.selects(o.Path) || isUnder(cmd.File, o.Path) {
			cmd.env.warnf("not compared: %s", o)
		}
	}

	isEqual := len(all) == 0 && len(compared) > 0
	if err != nil || isEqual {
		return err
	}
	return exitError(exitFailed)
}

// listCompared prints the compared files, followed by the result of the comparison.
func (cmd *driftCmd) listCompared(compared []string, all []drift.Difference) error {
	if cmd.env.JSON {
		return cmd.env.printJSON(compared)
	}
	for _, file := range compared {
		cmd.env.printf("%s\n", sanitize(file))
	}
	cmd.env.printf("\n")
	return cmd.show(all, len(compared))
}

// selects reports whether the command shows a file. On a node, the argument may reach the file through other links than
// the service does, as /etc/tomcat10 does for /var/lib/tomcat10/conf.
func (cmd *driftCmd) selects(file string) bool {
	if cmd.File == "" || isUnder(file, cmd.File) {
		return true
	}
	named, err := filepath.Abs(cmd.File)
	isLocal := err == nil && cmd.env.Remote == "" && filepath.IsAbs(file)
	return isLocal && fsutil.IsBeneath(fsutil.EvalLinks(file), fsutil.EvalLinks(named))
}

// isUnder reports whether file is the named path or is inside it. A relative path matches at any depth. Both
// separators are accepted because the node may run a different operating system.
func isUnder(file, named string) bool {
	file = strings.ReplaceAll(file, `\`, "/") + "/"
	named = strings.TrimRight(strings.ReplaceAll(named, `\`, "/"), "/") + "/"
	return strings.HasPrefix(file, named) || strings.Contains(file, "/"+named)
}

func (cmd *driftCmd) show(all []drift.Difference, compared int) error {
	advice := adviseOnDifferences(all)
	if !cmd.ShowValues {
		all = slices.CompactFunc(all, func(a, b drift.Difference) bool { return a.Compare(b) == 0 })
	}
	switch {
	case cmd.env.JSON:
		return cmd.env.printJSON(all)
	case len(all) == 0 && compared == 0 && cmd.File != "":
		cmd.env.printMessage("no compared file matches " + cmd.File + ". To see the files, run `hactl config drift --list`")
	case len(all) == 0 && compared == 0:
		cmd.env.printMessage("no files were compared. List the files in a [[group.files]] table in cluster.toml. " +
			"The group also needs a standby")
	case len(all) == 0:
		cmd.env.printMessage(fmt.Sprintf("no differences found (files and versions compared: %d). "+
			"To see which files are compared, add --list", compared))
	case cmd.ShowValues:
		cmd.printValues(all)
	default:
		t := table{head: []string{"GROUP", "NODE", "OWNER", "FILE", "DIFFERENCE"}}
		for _, d := range all {
			if d.Kind == drift.Changed {
				d.Key = ""
			}
			t.add(d.Group, d.Node, d.Owner, text.WithoutBackticks(d.File), describeDifference(d))
		}
		cmd.env.printTable(t)
	}

	for _, advice := range cmd.advice {
		cmd.env.printf("\n")
		cmd.env.printParagraph(advice.Explain(cmd.env.formatTime))
	}
	for _, line := range advice {
		cmd.env.printf("\n")
		cmd.env.printMessage(line)
	}
	return nil
}

// describeDifference says how a file differs, and which member has changed it last.
func describeDifference(d drift.Difference) string {
	switch d.State {
	case drift.Behind:
		return d.Text() + " (last changed on " + d.Owner + ")"
	case drift.Ahead:
		return d.Text() + " (last changed on " + d.Node + ")"
	case drift.Undecided, drift.Diverged:
		return d.Text() + " (unknown which is newer)"
	case drift.Inherited:
		return d.Text() + " (already different when first compared)"
	case drift.Packaged:
		return d.Text() + " (from a package)"
	}
	return d.Text()
}

// adviseOnDifferences says what the differences mean for planned moves, and how to remove them.
func adviseOnDifferences(all []drift.Difference) (lines []string) {
	for _, d := range all {
		var line string
		switch remedy := d.Remedy(); {
		case d.State.BlocksMove() && d.ID.IsRegistryKey():
			line = fmt.Sprintf("planned moves to %s are refused until its Tomcat service has the same Java settings as on %s. "+
				"Change them on the Java tab of the service's settings program, such as bin\\Tomcat10w.exe. "+
				"If they differ on purpose, add \"Parameters\" to `exclude` in [[group.files]]", d.Node, d.Owner)
		case d.State.BlocksMove() && d.NeedsManualCopy && d.Direction.AdvisesCopy():
			line = fmt.Sprintf("planned moves to %s are refused, because users could get older files there. Copy these files from %s, "+
				"or repeat the change. If a file differs on purpose, add it to `exclude` in [[group.files]]", d.Node, d.Owner)
		case d.State == drift.Ahead && !d.Direction.AdvisesCopy():
		case d.State == drift.Ahead && d.NeedsManualCopy:
			line = fmt.Sprintf("copy the newer files of %s to the other members, or repeat the change there", d.Node)
		case d.State.BlocksMove():
			line = fmt.Sprintf("planned moves to %s are refused, because users could get older files there", d.Node)
		case remedy == drift.Unpack:
			line = fmt.Sprintf("to unpack the application on %s, run `hactl sync`", d.Node)
		case remedy == drift.Restart:
			line = fmt.Sprintf("to load the changed files, run `hactl resource restart %s --node %s`", d.ID.Resource, d.Node)
		case d.NeedsJava > 0:
			line = fmt.Sprintf("%s is not ready until its service uses Java %d or later", d.Node, d.NeedsJava)
		case remedy == drift.UpdatePackages:
			line = "differences in packages do not prevent a move. Install the same updates on all members"
		}
		if line != "" && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return append(lines, adviseOnEachFile(all)...)
}

func isAdvisedAgainst(d drift.Difference) bool { return !d.Direction.AdvisesCopy() }

// maxShownDifferences keeps the output readable if a standby lacks a whole directory.
const maxShownDifferences = 10

// adviseOnEachFile words the remedies for the first few files.
func adviseOnEachFile(all []drift.Difference) (lines []string) {
	for _, d := range all {
		// Other paragraphs cover all files on Windows, and the way back.
		line := d.DescribeChoice()
		if d.NeedsManualCopy || d.Direction == cluster.DirectionUndo || line == "" || slices.Contains(lines, line) {
			continue
		}

		switch {
		case len(lines) < maxShownDifferences:
			lines = append(lines, line)
		case slices.ContainsFunc(all, drift.Difference.NeedsOnlySync) && !slices.ContainsFunc(all, isAdvisedAgainst):
			return append(lines, "More files differ. To copy all files that are newer on the owner, run `hactl sync`.")
		default:
			return append(lines, "More files differ.")
		}
	}
	return lines
}

func (cmd *driftCmd) printValues(all []drift.Difference) {
	last := ""
	for _, d := range all {
		head := text.WithoutBackticks(d.File) + " on " + d.Node + " (group " + d.Group + ")"
		if d.Kind == drift.NotCompared {
			head = "files on " + d.Node
		}
		if head != last {
			cmd.env.printf("%s\n", sanitize(head))
			last = head
		}
		cmd.env.printf("  %s\n", sanitize(describeDifference(d)))
		if d.Kind == drift.Changed && d.Key != "" {
			cmd.env.printf("    %s: %s\n    %s: %s\n", d.Node, sanitize(cmp.Or(d.NodeValue, "none")), d.Owner,
				sanitize(cmp.Or(d.OwnerValue, "none")))
		}
	}
}

// compareFiles compares the files of all groups. It shows the progress for as long as a member is reading.
func (e *env) compareFiles(ctx context.Context) (drift.Report, error) {
	retryCtx, cancel := e.withTimeout(ctx, math.MaxInt64)
	defer cancel()
	progress := e.newProgress()
	for {
		report, err := callAgent(ctx, e, driftTimeout, (*api.Client).Drift)
		reading := report.Summarize().Progress
		if err != nil || !reading.IsReading() || !e.waitForNextPoll(retryCtx) {
			return report, err
		}
		progress.show("waiting: " + reading.Describe().String())
	}
}
