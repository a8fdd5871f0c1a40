package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/config"
	"hacluster/internal/schema"
)

func configCommand(e *env) *cli.Command {
	verb := func(name, usage, args string, run func(*configVerb, context.Context, []uint64) error,
		flags ...cli.Flag) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, ArgsUsage: args, Flags: flags, Action: func(c *cli.Context) error {
			versions, err := versionsOf(c, strings.Count(args, "["))
			if err != nil {
				return err
			}
			return run(&configVerb{env: e, Wait: c.Bool("wait"), AllowOutage: c.Bool("allow-outage")}, c.Context, versions)
		}}
	}
	return &cli.Command{Name: "config", Usage: "the cluster.toml in force, and those before it",
		Subcommands: []*cli.Command{
			verb("show", "print it without its secrets, for reading and changing", "[VERSION]", (*configVerb).show),
			verb("export", "print it with its secrets, as it was applied", "[VERSION]", (*configVerb).export),
			verb("history", "which were in force, since when", "", (*configVerb).history),
			verb("diff", "what has changed since a version (default: the one before)", "[FROM] [TO]", (*configVerb).diff),
			verb("rollback", "apply a former one again (default: the one before)", "[VERSION]", (*configVerb).rollback,
				allowOutageFlag(), e.dryRun(), waitFlag),
		}}
}

// parseVersionArgs parses up to limit arguments as configuration versions.
func versionsOf(c *cli.Context, most int) (versions []uint64, err error) {
	if c.Args().Len() > most {
		return nil, usagef(helpHint(c), "%s takes no more than %s", c.Command.Name, count(most, "version"))
	}
	for _, arg := range c.Args().Slice() {
		n, err := strconv.ParseUint(arg, 10, 64)
		if err != nil || n == 0 {
			return nil, usagef("`hactl config history` lists them", "%q is no version", arg)
		}
		versions = append(versions, n)
	}
	return versions, nil
}

// configCmd implements the subcommands of `hactl config`.
type configVerb struct {
	*env
	Wait        bool
	AllowOutage bool
}

// fetchVersions returns the configurations that the cluster has retained, latest first.
func (v *configVerb) all(ctx context.Context) ([]api.Config, error) {
	f, err := ask(ctx, v.env, defaultTimeout, (*api.Client).Config)
	switch {
	case err != nil:
		return nil, err
	case f.Version == 0:
		return nil, refusef("apply one: hactl apply FILE", "no configuration has been applied yet")
	}
	former := f.Former
	f.Former = nil
	return append([]api.Config{f}, former...), nil
}

// selectConfig returns the configuration that versions[argIndex] names, or all[defaultIndex] if that argument
// was omitted.
func pick(all []api.Config, versions []uint64, n, back int) (api.Config, error) {
	i := back
	if n < len(versions) {
		i = slices.IndexFunc(all, func(c api.Config) bool { return c.Version == versions[n] })
		if i < 0 {
			return api.Config{}, refusef("`hactl config history` lists those that are kept",
				"configuration %d is not kept", versions[n])
		}
	}
	if i >= len(all) {
		return api.Config{}, refusef("`hactl config history` lists those that are kept", "there is none before this one")
	}
	return all[i], nil
}

func (v *configVerb) show(ctx context.Context, versions []uint64) error {
	return v.print(ctx, versions, false)
}

func (v *configVerb) export(ctx context.Context, versions []uint64) error {
	return v.print(ctx, versions, true)
}

func (v *configVerb) print(ctx context.Context, versions []uint64, secrets bool) error {
	all, err := v.all(ctx)
	if err != nil {
		return err
	}
	f, err := pick(all, versions, 0, 0)
	if err != nil {
		return err
	}
	hidden := 0
	if !secrets {
		f.Text, hidden = config.HideSecrets(f.Text)
	} else if withheld(f.Text) {
		return refusef("ask somebody with the role admin, or take `hactl config show`",
			"the secrets of the configuration are for the role admin")
	}
	if v.JSON {
		return v.printJSON(struct {
			api.Config
			Hidden int `json:"hidden"` // The number of hidden secrets.
		}{f, hidden})
	}
	v.printf("%s", f.Text) // Print nothing else, so that stdout can be redirected to a file.
	if hidden > 0 {
		v.progress("hactl: %s hidden; applied again, they keep their value", count(hidden, "secret value"))
	}
	return nil
}

func (v *configVerb) history(ctx context.Context, _ []uint64) error {
	all, err := v.all(ctx)
	if err != nil {
		return err
	}
	if v.JSON {
		for i := range all {
			all[i].Text, _ = config.HideSecrets(all[i].Text)
		}
		return v.printJSON(all)
	}
	t := table{head: []string{"VERSION", "APPLIED", "ON", "CHANGES"}}
	for i, f := range all {
		changes := "the oldest that is kept"
		if i+1 < len(all) {
			changes = strings.Join(differences(all[i+1], f), "; ")
		}
		t.add(fmt.Sprint(f.Version), v.clock(f.At), f.By, changes)
	}
	v.render(t)
	return nil
}

// diffConfigs describes the changes between two configurations.
func differences(from, to api.Config) []string {
	var parsed [2]config.Cluster
	for i, f := range []api.Config{from, to} {
		var err error
		if parsed[i], err = config.ParseCluster("cluster.toml", []byte(f.Text), config.Environment{AlreadyApplied: true}); err != nil {
			return []string{fmt.Sprintf("this hactl cannot read configuration %d", f.Version)}
		}
	}
	return config.Diff(parsed[0], parsed[1])
}

func (v *configVerb) diff(ctx context.Context, versions []uint64) error {
	all, err := v.all(ctx)
	if err != nil {
		return err
	}
	from, err := pick(all, versions, 0, 1)
	if err != nil {
		return err
	}
	to, err := pick(all, versions, 1, 0)
	if err != nil {
		return err
	}
	changes := append([]string{}, differences(from, to)...) // Encode an empty list as [] instead of null.
	if v.JSON {
		return v.printJSON(changes)
	}
	v.printf("From configuration %d (%s) to %d (%s):\n", from.Version, v.clock(from.At), to.Version, v.clock(to.At))
	for _, c := range changes {
		v.printf("  %s\n", wrap(c, 2, 4))
	}
	switch {
	case len(changes) > 0:
	case withheld(from.Text) || withheld(to.Text):
		v.printf("  no difference but in comments and layout, or in secrets, which are for the role admin\n")
	default:
		v.printf("  no difference but in comments and layout\n")
	}
	return nil
}

func (v *configVerb) rollback(ctx context.Context, versions []uint64) error {
	all, err := v.all(ctx)
	if err != nil {
		return err
	}
	f, err := pick(all, versions, 0, 1)
	if err != nil {
		return err
	}
	return (&applyVerb{env: v.env, File: fmt.Sprintf("configuration %d", f.Version), Text: f.Text,
		IfVersion: all[0].Version, DryRun: v.DryRun, Wait: v.Wait, AllowOutage: v.AllowOutage}).run(ctx)
}

// hasHiddenSecrets reports whether the agent has replaced secrets in text with placeholders. A placeholder in
// a comment does not count.
func withheld(text string) bool {
	_, readable := config.HideSecrets(text)
	_, secrets := config.HideSecrets(strings.ReplaceAll(text, schema.Hidden, "x"))
	return readable < secrets
}
