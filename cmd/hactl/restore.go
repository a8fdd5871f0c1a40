package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/lifecycle"
)

// restoreCmd implements `hactl restore`.
type restoreCmd struct {
	*lifecycle.Restore
	env       *env
	Yes, Wait bool
}

func restoreCommand(e *env) *cli.Command {
	return &cli.Command{Name: "restore", Usage: "Restore a backup into this cluster, or create a new cluster from it",
		ArgsUsage: "FILE",
		Description: "Applies the configuration, sets which groups and resources are offline, and adds the missing " +
			"users, all in one step. Asks for confirmation.\n\n" +
			"On a machine that is not a node, the command first creates a new cluster with new keys, and " +
			"afterwards prints the commands with which the other nodes join. Only then does it use the options " +
			"that it shares with `hactl init`. By default, this machine takes the name and the addresses of the " +
			"member that it replaces.\n\n" +
			"A restore into a new cluster is refused while a node of another cluster with the same name responds " +
			"at an address in the backup, or while another machine uses a virtual IP.",
		UsageText: "hactl restore idm.backup --wait\nhactl restore idm.backup --name tomcat1 --address 10.0.1.11",
		Flags: append([]cli.Flag{yesFlag(), waitFlag, e.dryRunFlag(),
			&cli.BoolFlag{Name: "show-config", Usage: "Print the cluster.toml of the backup, and change nothing"},
			&cli.StringFlag{Name: "cluster-toml",
				Usage: "Use the configuration in `FILE` instead of the one in the backup, for example with other addresses"},
		}, setupFlags()...),
		Action: withArg("file", func(c *cli.Context, file string) error {
			b, err := readBackup(file)
			if err != nil {
				return err
			}
			if c.Bool("show-config") {
				e.printf("%s", b.Config)
				return nil
			}
			replacement := c.String("cluster-toml")
			restore, err := lifecycle.NewRestore(b, file, replacement)
			if err != nil {
				return invalidFileError(replacement, err)
			}
			cmd := &restoreCmd{Restore: restore, env: e, Yes: c.Bool("yes"), Wait: c.Bool("wait")}
			return cmd.run(c)
		})}
}

func (cmd *restoreCmd) run(c *cli.Context) error {
	ctx, b := c.Context, cmd.Backup
	cmd.env.needsWholeWord = true
	if !cmd.env.JSON {
		cmd.env.printf("%s\n", wrap(fmt.Sprintf("Backup of cluster %s from %s: %s.", b.Cluster,
			cmd.env.formatTime(b.Created), describeBackup(b)), 0, 0))
	}
	_, err := callAgent(ctx, cmd.env, defaultTimeout, (*api.Client).View)
	if err != nil && cmd.isFreshMachine(c, err) {
		return cmd.restoreAsNewCluster(c)
	}
	if err != nil && cmd.env.Remote == "" {
		// The agent cannot start on a data directory of another format, so the advice to start it would not help.
		return cmp.Or(lifecycle.CheckDataFormat(c.String("data-dir")), err)
	}
	if err != nil {
		return err
	}
	return cmd.restore(ctx)
}

// checkTarget reads the state of the cluster that receives the backup. It returns an error unless that cluster is the
// only one with the name in the backup.
func (cmd *restoreCmd) checkTarget(ctx context.Context) error {
	view, err := retryUntilLeader(ctx, cmd.env, func() (api.View, error) {
		view, err := callAgent(ctx, cmd.env, defaultTimeout, (*api.Client).View)
		if err == nil && view.State.ID == "" { // A new cluster has no name and no ID until its first election.
			return view, api.RetryableErrorf("check `hactl status`, and repeat the command", "the cluster has no leader yet")
		}
		return view, err
	})
	if err != nil {
		return err
	}
	return cmd.SetTarget(ctx, view.State)
}

// isFreshMachine reports whether a query has failed because this machine is not a node. A node whose agent is
// only stopped must not become a new cluster.
func (cmd *restoreCmd) isFreshMachine(c *cli.Context, queryErr error) bool {
	if cmd.env.Remote != "" || api.AsError(queryErr).Code != api.CodeUnreachable {
		return false
	}
	_, err := os.Lstat(filepath.Join(c.String("dir"), "had.toml"))
	return errors.Is(err, fs.ErrNotExist) && !cmd.env.ConfigIsExplicit
}

// restoreAsNewCluster makes this machine the first node of a new cluster, and restores the backup into that cluster.
func (cmd *restoreCmd) restoreAsNewCluster(c *cli.Context) error {
	ctx, e := c.Context, cmd.env
	setup, err := cmd.chooseNodeSetup(c)
	if err != nil {
		return err
	}
	first, err := cmd.PlanNewCluster(ctx, setup.Setup, e.Now())
	if err != nil {
		return err
	}
	plan := fmt.Sprintf("This machine becomes node %s of a new cluster with new keys, at %s. The groups that are not "+
		"offline start here immediately.", setup.Node.Name, setup.Node.Addresses[0])
	if e.DryRun {
		return e.handleReply(ctx, api.Reply{Message: plan, Warnings: cmd.NotRestored(e.Remote == "")}, false, nil)
	}
	if !cmd.Yes {
		question := wrap(plan+" Are all nodes of the original cluster shut down or wiped?", 0, 0)
		if err := e.newPrompter().confirm(ctx, question, "--yes"); err != nil {
			return err
		}
	}
	if err := first.Commit(ctx); err != nil {
		return err
	}
	agentStarted, err := setup.startAgent(ctx)
	if err != nil {
		return err
	}
	created := fmt.Sprintf("cluster %s with its first node, %s", cmd.Backup.Cluster, setup.Node.Name)
	if !agentStarted {
		return refusef("run `had install --now`, and then repeat this command",
			"created %s, but the backup is not restored yet, because had is not running", created)
	}
	if !e.JSON {
		e.printf("Created %s.\n", created)
	}
	e.Socket, e.ElectionTimeout = setup.Node.Socket, firstElectionTimeout
	cmd.Yes = true
	err = cmd.restore(ctx)
	if err != nil && !e.JSON {
		e.progressf("hactl: the new cluster exists. After you have corrected the following problem, repeat this command.")
	}
	return err
}

// chooseNodeSetup reads the options of `hactl init`. The name and the addresses default to those of the member that this
// machine replaces.
func (cmd *restoreCmd) chooseNodeSetup(c *cli.Context) (nodeSetup, error) {
	name, err := parseNodeName(c)
	if err != nil {
		return nodeSetup{}, err
	}
	if name, err = cmd.ChooseMember(name, c.IsSet("name")); err != nil {
		return nodeSetup{}, err
	}
	addresses := readList(c, "address")
	if len(addresses) == 0 {
		addresses = cmd.OwnAddressesOf(name)
	}
	setup, err := parseNodeSetup(c, addresses)
	setup.Node.Name = name
	return setup, err
}

// restoreResult is the JSON output of `hactl restore`.
type restoreResult struct {
	api.Reply
	JoinCommands map[string]string `json:"join_commands,omitempty"` // By node name.
}

// restore sends the backup to a running cluster.
func (cmd *restoreCmd) restore(ctx context.Context) error {
	// A cluster that this command has just created is checked again. If two machines restore at the same time, both
	// pass the first check, but at least one of them finds the other here.
	if err := cmd.checkTarget(ctx); err != nil {
		return err
	}
	e := cmd.env
	req := api.RestoreRequest{Backup: cmd.Backup, File: cmd.ConfigName, DryRun: true}
	plan, err := e.send(ctx, req)
	if err != nil {
		return err
	}
	apply := &applyCmd{env: e, Yes: cmd.Yes, AlwaysAsk: true}
	if e.DryRun {
		plan.Warnings = append(plan.Warnings, cmd.NotRestored(e.Remote == "")...)
		return apply.printPlan(plan)
	}
	if !e.JSON {
		apply.printChanges(plan)
	}
	if err := apply.confirmPlan(ctx, api.Reply{Changes: plan.Changes, Outage: plan.Outage}); err != nil {
		return err
	}
	before, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	req.DryRun, req.IfVersion = false, plan.Version
	var result restoreResult
	if result.Reply, err = e.send(ctx, req); err != nil {
		return err
	}
	result.Warnings = append(result.Warnings, cmd.NotRestored(e.Remote == "")...)
	if before.Config == 0 {
		if result.JoinCommands, err = cmd.createJoinCommands(ctx, before); err != nil {
			result.Warnings = append(result.Warnings, "failed to create join tokens. Run `hactl token` instead: "+err.Error())
		}
	}
	if !e.JSON {
		e.printWarnings(result.Reply)
		e.printMessage(result.Message)
		cmd.printJoinCommands(result.JoinCommands)
	}
	if cmd.Wait {
		progress, _, err := e.waitForGoal(ctx, e.appliedGoal(result.Version, before))
		if err != nil {
			return err
		}
		if !e.JSON {
			e.printMessage(progress)
		}
	}
	if e.JSON {
		return e.printJSON(result)
	}
	return nil
}

// createJoinCommands returns, by name, a command for each node of the backup that has not joined.
func (cmd *restoreCmd) createJoinCommands(ctx context.Context, st api.Status) (map[string]string, error) {
	self, err := st.FindNode(st.Node)
	if err != nil || len(self.Addresses) == 0 {
		return nil, errors.New("the address of this node is unknown")
	}
	commands := map[string]string{}
	for _, name := range cmd.Backup.NodeNames() {
		if _, err := st.FindNode(name); err == nil {
			continue
		}
		command, err := cmd.env.createJoinCommand(ctx, self.Addresses[0], cmd.Backup.Nodes[name].Role)
		if err != nil {
			return commands, err
		}
		commands[name] = command + " --name " + name
	}
	return commands, nil
}

func (cmd *restoreCmd) printJoinCommands(commands map[string]string) {
	if len(commands) == 0 {
		return
	}
	cmd.env.printf("\nNext, run these commands as %s. Each token works once and expires in one hour.\n", text.AdminAccount)
	for _, name := range cmd.Backup.NodeNames() {
		if commands[name] != "" {
			cmd.env.printf("\nOn %s:\n\n     %s\n", name, commands[name])
		}
	}
	cmd.env.printf("\n")
}
