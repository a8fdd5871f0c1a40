package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/config"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

func configCommand(e *env) *cli.Command {
	withVersions := func(limit int, run func(*configCmd, context.Context, []uint64) error) cli.ActionFunc {
		return func(c *cli.Context) error {
			versions, err := parseVersionArgs(c, limit)
			if err != nil {
				return err
			}
			return run(&configCmd{env: e, apply: newApplyCmd(e, c)}, c.Context, versions)
		}
	}
	return &cli.Command{Name: "config", Usage: "Check, change and roll back the cluster configuration",
		UsageText: "hactl config edit\nhactl config show > cluster.toml\nhactl config apply cluster.toml --wait",
		Subcommands: []*cli.Command{
			checkCommand(e), planCommand(e), applyCommand(e), editCommand(e),
			{Name: "show", Usage: "Print the configuration with its secrets hidden", ArgsUsage: "[VERSION]",
				Description: "You can edit the output and apply it. Hidden secrets keep their values. The first line records " +
					"the version, so that you cannot undo the changes of another user by accident.",
				UsageText: "hactl config show > cluster.toml",
				Action:    withVersions(1, (*configCmd).show)},
			{Name: "diff", Usage: "Show the changes between two configuration versions", ArgsUsage: "[FROM] [TO]",
				Description: "FROM defaults to the previous version, and TO defaults to the current version.",
				UsageText:   "hactl config diff\nhactl config diff 3 5",
				Action:      withVersions(2, (*configCmd).diff)},
			{Name: "history", Usage: "List the recent configuration versions and their changes",
				Description: "The cluster keeps the last 10 versions.",
				UsageText:   "hactl config history",
				Action:      withoutArgs(withVersions(0, (*configCmd).history))},
			{Name: "rollback", Usage: "Apply an earlier configuration version again", ArgsUsage: "[VERSION]",
				Description: "VERSION defaults to the previous version. Asks for confirmation if the change causes more " +
					"downtime than a switchover.",
				UsageText: "hactl config rollback --dry-run\nhactl config rollback 3 --wait",
				Flags:     applyFlags(e),
				Action:    withVersions(1, (*configCmd).rollback)},
			{Name: "export", Usage: "Print the configuration including its secrets, for a backup", ArgsUsage: "[VERSION]",
				UsageText: "hactl config export > backup.toml",
				Action:    withVersions(1, (*configCmd).export)},
			driftCommand(e), renderCommand(e),
		}}
}

// parseVersionArgs parses up to limit arguments as configuration versions.
func parseVersionArgs(c *cli.Context, limit int) (versions []uint64, err error) {
	if c.Args().Len() > limit {
		return nil, usagef(helpHint(c), "%q accepts at most %s", commandName(c), pluralize(limit, "version"))
	}
	for _, arg := range c.Args().Slice() {
		n, err := strconv.ParseUint(arg, 10, 64)
		if err != nil || n == 0 {
			return nil, usagef("run `hactl config history` to see the versions", "%q is not a version number", arg)
		}
		versions = append(versions, n)
	}
	return versions, nil
}

// configCmd implements the subcommands of `hactl config`.
type configCmd struct {
	env   *env
	apply *applyCmd // For a rollback.
}

// fetchVersions returns the configurations that the cluster has retained, latest first.
func (cmd *configCmd) fetchVersions(ctx context.Context) ([]api.Config, error) {
	current, err := callAgent(ctx, cmd.env, defaultTimeout, (*api.Client).Config)
	switch {
	case err != nil:
		return nil, err
	case current.Version == 0:
		return nil, refusef("run `hactl apply FILE` to apply a configuration", "no configuration has been applied yet")
	}
	previous := current.Previous
	current.Previous = nil
	return append([]api.Config{current}, previous...), nil
}

// selectConfig returns the configuration that versions[argIndex] names, or all[defaultIndex] if that argument
// was omitted.
func selectConfig(all []api.Config, versions []uint64, argIndex, defaultIndex int) (api.Config, error) {
	i := defaultIndex
	if argIndex < len(versions) {
		i = slices.IndexFunc(all, func(c api.Config) bool { return c.Version == versions[argIndex] })
		if i < 0 {
			return api.Config{}, refusef("run `hactl config history` to see the available versions",
				"configuration version %d is not in the history", versions[argIndex])
		}
	}
	if i >= len(all) {
		return api.Config{}, refusef("run `hactl config history` to see the available versions", "the history has no previous "+
			"configuration version")
	}
	return all[i], nil
}

func (cmd *configCmd) show(ctx context.Context, versions []uint64) error {
	return cmd.print(ctx, versions, false)
}

func (cmd *configCmd) export(ctx context.Context, versions []uint64) error {
	return cmd.print(ctx, versions, true)
}

func (cmd *configCmd) print(ctx context.Context, versions []uint64, secrets bool) error {
	all, err := cmd.fetchVersions(ctx)
	if err != nil {
		return err
	}
	f, err := selectConfig(all, versions, 0, 0)
	if err != nil {
		return err
	}
	hidden := 0
	if !secrets {
		f.Text, hidden = config.HideSecrets(f.Text)
	} else if config.HasHiddenSecrets(f.Text) {
		return refusef("use an account with the admin role, or run `hactl config show`, which hides the secrets",
			"permission denied: exporting the secrets of the configuration requires the admin role")
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(struct {
			api.Config
			Hidden int `json:"hidden"` // The number of hidden secrets.
		}{f, hidden})
	}
	if !secrets { // An export is a backup, which must apply to any later version.
		f.Text = config.WithOrigin(f.Text, f.Version)
	}
	cmd.env.printf("%s", f.Text) // Print nothing else, so that stdout can be redirected to a file.
	if hidden > 0 {
		cmd.env.progressf("hactl: %s hidden. If you apply this output, hidden secrets keep their current values.", pluralize(hidden, "secret value"))
	}
	return nil
}

func (cmd *configCmd) history(ctx context.Context, _ []uint64) error {
	all, err := cmd.fetchVersions(ctx)
	if err != nil {
		return err
	}
	if cmd.env.JSON {
		for i := range all {
			all[i].Text, _ = config.HideSecrets(all[i].Text)
		}
		return cmd.env.printJSON(all)
	}
	t := table{head: []string{"VERSION", "APPLIED", "LEADER", "CHANGES"}}
	for i, f := range all {
		changes := "(oldest version in the history)"
		if i+1 < len(all) {
			changes = strings.Join(diffConfigs(all[i+1], f), "; ")
		}
		t.add(fmt.Sprint(f.Version), cmd.env.formatTime(f.At), f.By, changes)
	}
	cmd.env.printTable(t)
	return nil
}

// diffConfigs describes the changes between two configurations.
func diffConfigs(from, to api.Config) []string {
	var parsed [2]config.Cluster
	for i, f := range []api.Config{from, to} {
		var err error
		if parsed[i], err = config.ParseCluster("cluster.toml", []byte(f.Text),
			config.Environment{AlreadyApplied: true, LeaseEnforcement: lease.Layer(f.LeaseEnforcement)}); err != nil {
			return []string{fmt.Sprintf("this version of hactl cannot parse configuration version %d", f.Version)}
		}
	}
	return config.Diff(parsed[0], parsed[1])
}

func (cmd *configCmd) diff(ctx context.Context, versions []uint64) error {
	all, err := cmd.fetchVersions(ctx)
	if err != nil {
		return err
	}
	from, err := selectConfig(all, versions, 0, 1)
	if err != nil {
		return err
	}
	to, err := selectConfig(all, versions, 1, 0)
	if err != nil {
		return err
	}
	changes := append([]string{}, diffConfigs(from, to)...) // Encode an empty list as [] instead of null.
	if cmd.env.JSON {
		return cmd.env.printJSON(changes)
	}
	cmd.env.printf("Changes from version %d (%s) to version %d (%s):\n", from.Version, cmd.env.formatTime(from.At), to.Version,
		cmd.env.formatTime(to.At))
	for _, c := range changes {
		cmd.env.printf("  %s\n", wrap(c, 2, 4))
	}
	switch {
	case len(changes) > 0:
	case config.HasHiddenSecrets(from.Text) || config.HasHiddenSecrets(to.Text):
		cmd.env.printf("  No differences, except possibly in comments, formatting or secrets.\n  Comparing secrets " +
			"requires the admin role.\n")
	default:
		cmd.env.printf("  No differences, except possibly in comments or formatting.\n")
	}
	return nil
}

func (cmd *configCmd) rollback(ctx context.Context, versions []uint64) error {
	all, err := cmd.fetchVersions(ctx)
	if err != nil {
		return err
	}
	f, err := selectConfig(all, versions, 0, 1)
	if err != nil {
		return err
	}
	cmd.apply.File, cmd.apply.Text = fmt.Sprintf("configuration version %d", f.Version), f.Text
	cmd.apply.IfVersion = all[0].Version
	return cmd.apply.run(ctx)
}
