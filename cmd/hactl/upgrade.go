package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/manage/explain"
)

func upgradeStatusCommand(e *env) *cli.Command {
	return &cli.Command{Name: "upgrade-status", ArgsUsage: "[VERSION]",
		Usage: "Show the progress of a had upgrade and the next step",
		Description: "The exit code is 0 if all nodes run VERSION, 1 if the upgrade is not complete, and 2 if the " +
			"cluster has no leader.\n\n" +
			"VERSION defaults to the latest version that any node runs. Specify VERSION before you upgrade " +
			"the first node, and during a downgrade.",
		UsageText: "hactl cluster upgrade-status v2.2.0",
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return e.upgradeStatus(c.Context, "")
			}
			return withArg("version", func(c *cli.Context, to string) error { return e.upgradeStatus(c.Context, to) })(c)
		}}
}

// upgradeStatus prints the progress of an upgrade to the given version, which defaults to the latest that any
// node runs.
func (e *env) upgradeStatus(ctx context.Context, to string) error {
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	u := explain.UpgradeStatus(st, strings.ReplaceAll(to, "~", "-")) // Package versions look like 1.0.0~rc.1.
	if !u.HasValidTarget() {
		return usagef("name a version such as 2.4.0", "%q is not a version of had", to)
	}
	if e.JSON {
		err = e.printJSON(u)
	} else {
		e.printUpgrade(u)
	}
	switch {
	case err != nil:
		return err
	case st.Stale || st.Leader == "":
		return exitError(exitDown)
	case !u.Done:
		return exitError(exitFailed)
	}
	return nil
}

func (e *env) printUpgrade(u explain.Upgrade) {
	done := 0
	t := table{head: []string{"NODE", "ROLE", "GROUPS", "VERSION", "UPGRADE"}, shrink: []string{"GROUPS"}}
	for _, n := range u.Nodes {
		version, turn := n.Version, "pending"
		switch {
		case n.Done:
			turn = "done"
			done++
		case !n.Responds && version != "":
			version, turn = "unknown (was "+version+")", "unknown"
		case !n.Responds:
			version, turn = "unknown", "unknown"
		case n.Name == u.Next:
			turn = "next"
		}
		t.add(n.Name, string(n.Role), strings.Join(n.Groups, ","), version, turn)
	}
	switch {
	case u.Done:
		e.printItem("Upgrade", "all nodes run "+u.To)
	case u.To == "":
		e.printItem("Upgrade", "the nodes run different versions")
	default:
		e.printItem("Upgrade", fmt.Sprintf("%d of %d nodes run %s", done, len(u.Nodes), u.To))
	}
	e.printTable(t)
	if u.Done {
		return
	}
	e.printf("\n")
	for _, w := range u.Blockers {
		e.printColoredItem(yellow, "Blocked", w)
	}
	switch {
	case u.SkipsVersion(), u.Next == "" && explain.IsOlderVersion(u.To, u.Latest): // The blocker has the only next step.
	case explain.IsOlderVersion(u.To, u.Latest):
		e.printItem("Note", "If you have added settings that only "+u.Latest+" supports, remove them before you downgrade: "+
			"with `hactl config edit`, and from had.toml on each node.")
		e.printColoredItem(yellow, "Warning", "Some features prevent a downgrade once you have used them. The changelog lists them. "+
			"If a downgraded node logs \"Upgrade had on this node\", reinstall "+u.Latest+" on that node.")
	case explain.IsOlderVersion(u.Oldest, u.To):
		e.printItem("Note", "Do not apply settings that are new in "+u.To+" until all nodes run that version.")
		if done > 0 {
			e.printItem("Undo", "If a node does not work with "+u.To+", reinstall "+u.Oldest+" on that node:")
			e.printInstallCommands(u.Oldest, true)
		}
	}
	// Print the next step last, because users copy the last command that they see.
	if i := slices.IndexFunc(u.Nodes, func(n explain.UpgradeNode) bool { return n.Name == u.Next }); i >= 0 {
		at := firstHost(u.Nodes[i].Addresses)
		e.printItem("Next", fmt.Sprintf("On %s (%s), run this as %s in the directory that contains %s:", u.Next, at, text.AdminAccount, u.To))
		e.printInstallCommands(u.To, explain.IsOlderVersion(u.To, u.Nodes[i].Version))
		again := "hactl cluster upgrade-status"
		if explain.IsOlderVersion(u.To, u.Latest) { // Without the version, it would suggest upgrading again.
			again += " " + u.To
		}
		e.printItem("", "Then run `"+again+"` again.")
	}
}

// printInstallCommands prints the commands that install a version of had.
func (e *env) printInstallCommands(version string, downgrade bool) {
	if file := text.InstallPackageCommand(version, downgrade); file != "" {
		e.printf("           %s\n         or, if had was installed without a package:\n", sanitize(file))
	}
	e.printf("           %s\n", text.InstallBinariesCommand)
}
