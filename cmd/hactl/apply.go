package main

import (
	"context"
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/config"
	"hacluster/internal/lease"
	"hacluster/internal/schema"
)

// applyCmd implements `hactl apply`.
type applyCmd struct {
	env         *env
	File        string // The file to read or, if Text is set, its name in messages.
	Text        string // The configuration, if it does not come from a file.
	IfVersion   uint64
	DryRun      bool
	Wait        bool
	AllowOutage bool // Allow more downtime than a switchover causes.
}

func applyCommand(e *env) *cli.Command {
	return &cli.Command{Name: "apply", Usage: "make a cluster.toml the configuration of the cluster", ArgsUsage: "FILE",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "dry-run", Usage: "show what would change, change nothing"},
			allowOutageFlag(),
			&cli.Uint64Flag{Name: "if-version", Usage: "only if configuration `N` is in force"}, waitFlag},
		Action: withArg("file", func(c *cli.Context, file string) error {
			return (&applyCmd{env: e, File: file, IfVersion: c.Uint64("if-version"), AllowOutage: c.Bool("allow-outage"),
				DryRun: c.Bool("dry-run"), Wait: c.Bool("wait")}).run(c.Context)
		})}
}

func allowOutageFlag() cli.Flag {
	return &cli.BoolFlag{Name: "allow-outage", Usage: "also if clients notice more than a move"}
}

// planCommand returns `hactl config plan`, an alias for `hactl apply --dry-run`.
func planCommand(e *env) *cli.Command {
	return &cli.Command{Name: "plan", Usage: "what hactl apply would start, stop, move and restart; nothing is changed",
		ArgsUsage: "FILE", Action: withArg("file", func(c *cli.Context, file string) error {
			return (&applyCmd{env: e, File: file, DryRun: true}).run(c.Context)
		})}
}

// outageWarning explains why a change needs --allow-outage.
const outageWarning = "clients would notice more than a move"

func (cmd *applyCmd) run(ctx context.Context) error {
	text, err := cmd.readConfig()
	if err != nil {
		return err
	}
	req := api.ApplyRequest{Config: string(text), File: cmd.File, IfVersion: cmd.IfVersion, DryRun: true}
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
	if plan.Outage && !cmd.AllowOutage {
		return refusef("apply it with --allow-outage when clients can do without it for a while", "nothing was changed: %s",
			outageWarning)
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
	return cmd.env.handleReply(ctx, reply, cmd.Wait, appliedGoal(reply.Version, before, cmd.env.Now))
}

// readConfig returns the text of the configuration after validating it.
func (cmd *applyCmd) readConfig() ([]byte, error) {
	text := []byte(cmd.Text)
	if cmd.Text == "" {
		var err error
		if text, err = os.ReadFile(cmd.File); err != nil {
			return nil, fmt.Errorf("reading the configuration: %w", err)
		}
	}
	// Find errors without contacting the cluster. The leader checks again against the actual nodes.
	if _, err := config.ParseCluster(cmd.File, text, config.Environment{AllowHiddenSecrets: true}); err != nil {
		if cmd.Text != "" {
			return nil, &localError{err: fmt.Errorf("%s does not fit this version: %w", cmd.File, err), code: api.CodeInvalid,
				hint: "take it from `hactl config export`, correct it, and apply that file"}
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
		plan.Warnings = append(plan.Warnings, outageWarning+": apply needs --allow-outage")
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
		cmd.env.printf("%s\n", wrap("What runs: "+e, 0, 2))
	}
	if len(r.Effects) == 0 && len(r.Changes) > 0 {
		cmd.env.printf("Nothing that runs is restarted.\n")
	}
}

// loadClusterFile parses a cluster.toml without contacting a cluster. It accepts secrets that `config show`
// has hidden.
func loadClusterFile(file string, layer lease.Layer) (config.Cluster, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return config.Cluster{}, fmt.Errorf("reading the configuration: %w", err)
	}
	c, err := config.ParseCluster(file, text, config.Environment{KernelLease: layer, AllowHiddenSecrets: true})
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
	l := &localError{err: fmt.Errorf("%s has %s", file, pluralize(len(faults), "fault")),
		hint: "correct the file; `hactl check " + file + "` looks again", code: api.CodeInvalid}
	for _, f := range faults {
		l.faults = append(l.faults, f.Error())
	}
	return l
}
