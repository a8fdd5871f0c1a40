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
type applyVerb struct {
	*env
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
			return (&applyVerb{env: e, File: file, IfVersion: c.Uint64("if-version"), AllowOutage: c.Bool("allow-outage"),
				DryRun: c.Bool("dry-run"), Wait: c.Bool("wait")}).run(c.Context)
		})}
}

func allowOutageFlag() cli.Flag {
	return &cli.BoolFlag{Name: "allow-outage", Usage: "also if clients notice more than a move"}
}

// planCommand returns `hactl plan`, an alias for `hactl apply --dry-run`.
func planCommand(e *env) *cli.Command {
	return &cli.Command{Name: "plan", Usage: "what hactl apply would start, stop, move and restart; nothing is changed",
		ArgsUsage: "FILE", Action: withArg("file", func(c *cli.Context, file string) error {
			return (&applyVerb{env: e, File: file, DryRun: true}).run(c.Context)
		})}
}

// outageWarning explains why a change needs --allow-outage.
const outageAhead = "clients would notice more than a move"

func (v *applyVerb) run(ctx context.Context) error {
	text, err := v.readConfig()
	if err != nil {
		return err
	}
	w := api.ApplyRequest{Config: string(text), File: v.File, IfVersion: v.IfVersion, DryRun: true}
	plan, err := v.write(ctx, w)
	if err != nil {
		return err
	}
	if v.DryRun {
		return v.printPlan(plan)
	}
	if !v.JSON {
		v.changes(plan)
	}
	if plan.Outage && !v.AllowOutage {
		return refusef("apply it with --allow-outage when clients can do without it for a while", "nothing was changed: %s",
			outageAhead)
	}
	var before api.Status
	if v.Wait {
		if before, err = v.status(ctx); err != nil {
			return err
		}
	}
	w.DryRun = false
	w.IfVersion = plan.Version // Fail if the configuration has changed since the plan.
	reply, err := v.write(ctx, w)
	if err != nil {
		return err
	}
	return v.accepted(ctx, reply, v.Wait, applied(reply.Version, before, v.Now))
}

// readConfig returns the text of the configuration after validating it.
func (v *applyVerb) readConfig() ([]byte, error) {
	text := []byte(v.Text)
	if v.Text == "" {
		var err error
		if text, err = os.ReadFile(v.File); err != nil {
			return nil, fmt.Errorf("reading the configuration: %w", err)
		}
	}
	// Find errors without contacting the cluster. The leader checks again against the actual nodes.
	if _, err := config.ParseCluster(v.File, text, config.Environment{AllowHiddenSecrets: true}); err != nil {
		if v.Text != "" {
			return nil, &localError{err: fmt.Errorf("%s does not fit this version: %w", v.File, err), code: api.CodeInvalid,
				hint: "take it from `hactl config export`, correct it, and apply that file"}
		}
		return nil, faulty(v.File, err)
	}
	return text, nil
}

func (v *applyVerb) printPlan(plan api.Reply) error {
	if v.JSON {
		return v.printJSON(plan)
	}
	v.changes(plan)
	if plan.Outage {
		plan.Warnings = append(plan.Warnings, outageAhead+": apply needs --allow-outage")
	}
	v.warn(plan)
	v.say(plan.Message)
	return nil
}

func (v *applyVerb) changes(r api.Reply) {
	for _, c := range r.Changes {
		v.printf("  %s\n", wrap(c, 2, 4))
	}
	for _, e := range r.Effects {
		v.printf("%s\n", wrap("What runs: "+e, 0, 2))
	}
	if len(r.Effects) == 0 && len(r.Changes) > 0 {
		v.printf("Nothing that runs is restarted.\n")
	}
}

// loadClusterFile parses a cluster.toml without contacting a cluster. It accepts secrets that `config show`
// has hidden.
func clusterOf(file string, layer lease.Layer) (config.Cluster, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return config.Cluster{}, fmt.Errorf("reading the configuration: %w", err)
	}
	c, err := config.ParseCluster(file, text, config.Environment{KernelLease: layer, AllowHiddenSecrets: true})
	if err != nil {
		return config.Cluster{}, faulty(file, err)
	}
	return c, nil
}

// invalidFileError converts a parse error into an error that lists every problem in the file.
func faulty(file string, err error) error {
	faults := schema.Errors(err)
	if len(faults) == 0 {
		return err
	}
	l := &localError{err: fmt.Errorf("%s has %s", file, count(len(faults), "fault")),
		hint: "correct the file; `hactl check " + file + "` looks again", code: api.CodeInvalid}
	for _, f := range faults {
		l.faults = append(l.faults, f.Error())
	}
	return l
}
