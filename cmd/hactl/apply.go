package main

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/schema"
	"hacluster/internal/config"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

// applyCmd implements `hactl apply`.
type applyCmd struct {
	env        *env
	File       string // The file to read or, if Text is set, its name in messages.
	Text       string // The configuration, if it does not come from a file.
	IfVersion  uint64
	MirrorFrom string
	DryRun     bool
	Wait       bool
	Yes        bool // Do not ask for confirmation.
	AlwaysAsk  bool // Ask for confirmation even if the change causes no downtime.
}

func applyCommand(e *env) *cli.Command {
	return &cli.Command{Name: "apply", Usage: "Apply a cluster.toml file to the cluster", ArgsUsage: "FILE",
		Description: "Asks for confirmation if the change causes more downtime than a switchover. A file from " +
			"`hactl config show` is refused if a different file has been applied since.\n\n" +
			"Changes to probes, limits and timing restart nothing. Changes to command, env, user, dir, start, " +
			"unit, address or interface restart the resource. With a hot standby, the standby restarts " +
			"first, and then the group moves to it. Use --dry-run to see the restarts in advance.\n\n" +
			"With --wait, the command returns when all nodes use the configuration and the groups and " +
			"standbys are ready. The exit code is 1 if a group fails.",
		UsageText: "hactl config apply cluster.toml --wait\nhactl config apply cluster.toml --dry-run",
		Flags: append(applyFlags(e),
			&cli.Uint64Flag{Name: "if-version", Usage: "Apply the file only if the current configuration has version `N`"}),
		Action: withArg("file", func(c *cli.Context, file string) error {
			cmd := newApplyCmd(e, c)
			cmd.File, cmd.IfVersion = file, c.Uint64("if-version")
			return cmd.run(c.Context)
		})}
}

// applyFlags returns the flags of all commands that change the configuration.
func applyFlags(e *env) []cli.Flag {
	return []cli.Flag{yesFlag(), waitFlag, e.dryRunFlag()}
}

// newApplyCmd returns a command with the options from applyFlags.
func newApplyCmd(e *env, c *cli.Context) *applyCmd {
	return &applyCmd{env: e, DryRun: e.DryRun, Wait: c.Bool("wait"), Yes: c.Bool("yes")}
}

// planCommand returns `hactl config plan`, an alias for `hactl apply --dry-run`.
func planCommand(e *env) *cli.Command {
	return &cli.Command{Name: "plan", Usage: "Show what applying a file would start, stop, move and restart",
		UsageText: "hactl config plan cluster.toml",
		ArgsUsage: "FILE", Action: withArg("file", func(c *cli.Context, file string) error {
			return (&applyCmd{env: e, File: file, DryRun: true}).run(c.Context)
		})}
}

// confirmPlan asks for confirmation if the plan requires it.
func (cmd *applyCmd) confirmPlan(ctx context.Context, plan api.Reply) error {
	switch {
	case cmd.Yes:
		return nil
	case plan.Outage:
		return cmd.env.newPrompter().confirm(ctx, "This change causes downtime. Apply it?", "--yes")
	case cmd.AlwaysAsk && len(plan.Changes) > 0:
		cmd.env.printWarnings(plan)
		return cmd.env.newPrompter().confirm(ctx, "Apply these changes?", "--yes")
	}
	return nil
}

func (cmd *applyCmd) run(ctx context.Context) error {
	text, err := cmd.readConfig()
	if err != nil {
		return err
	}
	req := api.ApplyRequest{Config: string(text), File: cmd.File, IfVersion: cmd.IfVersion, MirrorFrom: cmd.MirrorFrom, DryRun: true}
	plan, err := cmd.env.send(ctx, req)
	if err != nil {
		return err
	}
	if cmd.DryRun {
		return cmd.printPlan(plan)
	}
	if !cmd.env.JSON {
		cmd.printChanges(plan)
	}
	if err := cmd.confirmPlan(ctx, plan); err != nil {
		return err
	}
	var before api.Status
	if cmd.Wait {
		if before, err = cmd.env.fetchStatus(ctx); err != nil {
			return err
		}
	}
	req.DryRun = false
	req.IfVersion = plan.Version // Fail if the configuration has changed since the plan.
	reply, err := cmd.env.send(ctx, req)
	if err != nil {
		return err
	}
	return cmd.env.handleReply(ctx, reply, cmd.Wait, cmd.env.appliedGoal(reply.Version, before))
}

// readConfig returns the text of the configuration after validating it.
func (cmd *applyCmd) readConfig() ([]byte, error) {
	text := []byte(cmd.Text)
	if cmd.Text == "" {
		var err error
		if text, err = schema.ReadFile(cmd.File); err != nil {
			return nil, fmt.Errorf("reading the configuration: %w", err)
		}
	}
	// Find errors without contacting the cluster. The leader checks again against the actual nodes.
	if _, err := config.ParseCluster(cmd.File, text, config.Environment{AllowHiddenSecrets: true}); err != nil {
		if cmd.Text != "" {
			return nil, &localError{err: fmt.Errorf("%s is not valid for this version of had: %w", cmd.File, err), code: api.CodeInvalid,
				hint: "export it with `hactl config export`, correct the errors, and apply the corrected file"}
		}
		return nil, invalidFileError(cmd.File, err)
	}
	return text, nil
}

func (cmd *applyCmd) printPlan(plan api.Reply) error {
	if cmd.env.JSON {
		return cmd.env.printJSON(plan)
	}
	cmd.printChanges(plan)
	if plan.Outage {
		plan.Warnings = append(plan.Warnings, "this change causes downtime, so applying it requires confirmation or --yes")
	}
	cmd.env.printWarnings(plan)
	cmd.env.printMessage(plan.Message)
	return nil
}

func (cmd *applyCmd) printChanges(r api.Reply) {
	for _, c := range r.Changes {
		cmd.env.printf("  %s\n", wrap(c, 2, 4))
	}
	for _, e := range r.Effects {
		cmd.env.printf("%s\n", wrap("Effect: "+e, 0, 2))
	}
	if len(r.Effects) == 0 && len(r.Changes) > 0 {
		cmd.env.printf("No running resource is restarted.\n")
	}
}

// loadClusterFile parses a cluster.toml without contacting a cluster. It accepts secrets that `config show`
// has hidden.
func loadClusterFile(file string, layer lease.Layer) (config.Cluster, error) {
	text, err := schema.ReadFile(file)
	if err != nil {
		return config.Cluster{}, fmt.Errorf("reading the configuration: %w", err)
	}
	c, err := config.ParseCluster(file, text, config.Environment{LeaseEnforcement: layer, AllowHiddenSecrets: true})
	if err != nil {
		return config.Cluster{}, invalidFileError(file, err)
	}
	return c, nil
}

// invalidFileError converts a parse error into an error that lists every problem in the file.
func invalidFileError(file string, err error) error {
	faults := schema.Errors(err)
	if len(faults) == 0 {
		return err
	}
	l := &localError{err: fmt.Errorf("%s has %s", file, pluralize(len(faults), "error")),
		hint: "correct the file, then check it again with `hactl config check " + file + "`", code: api.CodeInvalid}
	for _, f := range faults {
		l.faults = append(l.faults, f.Error())
	}
	return l
}
