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

// applyVerb is `hactl apply`.
type applyVerb struct {
	*env
	File        string // required; names Text, if that is set
	Text        string // empty: that of the file
	IfVersion   uint64
	DryRun      bool
	Wait        bool
	AllowOutage bool // also what clients notice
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

// planCommand is `hactl apply --dry-run`, by the name under which people look for it.
func planCommand(e *env) *cli.Command {
	return &cli.Command{Name: "plan", Usage: "what hactl apply would start, stop, move and restart; nothing is changed",
		ArgsUsage: "FILE", Action: withArg("file", func(c *cli.Context, file string) error {
			return (&applyVerb{env: e, File: file, DryRun: true}).run(c.Context)
		})}
}

// outageAhead says why a configuration is refused that is not allowed an outage.
const outageAhead = "clients would notice more than a move"

func (v *applyVerb) run(ctx context.Context) error {
	text := []byte(v.Text)
	if v.Text == "" {
		var err error
		if text, err = os.ReadFile(v.File); err != nil {
			return fmt.Errorf("reading the configuration: %w", err)
		}
	}
	// The leader checks again, against the existing nodes; this check finds a mistake without asking it.
	if _, err := config.ParseCluster(v.File, text, config.Environment{AllowHiddenSecrets: true}); err != nil {
		if v.Text != "" {
			return &localError{err: fmt.Errorf("%s does not fit this version: %w", v.File, err), code: api.CodeInvalid,
				hint: "take it from `hactl config export`, correct it, and apply that file"}
		}
		return faulty(v.File, err)
	}
	w := api.ApplyRequest{Config: string(text), File: v.File, IfVersion: v.IfVersion, DryRun: true}
	plan, err := v.write(ctx, w)
	if err != nil {
		return err
	}
	if v.DryRun {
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
	w.DryRun, w.IfVersion = false, plan.Version // else it might do something else than planned
	reply, err := v.write(ctx, w)
	if err != nil {
		return err
	}
	return v.accepted(ctx, reply, v.Wait, applied(reply.Version, before, v.Now))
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

// clusterOf reads a cluster.toml that no cluster has to know. Its secrets may be hidden, as `config show` prints them.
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

// faulty shows all faults of a file.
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
