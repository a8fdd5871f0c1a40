package main

import (
	"context"
	"path"
	"slices"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/schema"
	"hacluster/internal/config"
)

const (
	sharedDataUsage = "Data directory `DIR` that is the same storage on all members, such as an NFS share. Can be repeated"
	localDataUsage  = "Data directory `DIR` of which each member may have its own, such as a cache. Can be repeated"
)

func groupDataCommand(e *env) *cli.Command {
	return &cli.Command{Name: "data", Usage: "Declare a data directory as shared or local", ArgsUsage: "GROUP",
		Description: "Adds the directory to shared_data or local_data in the configuration, and removes it from the other key. " +
			"The cluster first checks that the members really share a shared directory. " +
			"The command copies no files, and does not restart or move the service.",
		UsageText: "hactl group data web --shared /srv/uploads\nhactl group data web --local /var/cache/shop",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "shared", Usage: sharedDataUsage},
			&cli.StringSliceFlag{Name: "local", Usage: localDataUsage},
			yesFlag(), e.dryRunFlag(),
		},
		Action: withArg("group", func(c *cli.Context, group string) error {
			shared, local, err := parseDataFlags(c, "shared", "local")
			if err != nil {
				return err
			}
			if len(shared)+len(local) == 0 {
				return usagef("add --shared DIR or --local DIR. To see the directories that the cluster has found, run `hactl validate`",
					"the directory is missing")
			}
			return newApplyCmd(e, c).declareData(c.Context, group, shared, local)
		})}
}

// parseDataFlags returns the clean paths of the data directories in two flags.
func parseDataFlags(c *cli.Context, sharedFlag, localFlag string) (shared, local []string, _ error) {
	for _, flag := range []string{sharedFlag, localFlag} {
		for _, value := range c.StringSlice(flag) {
			switch dir := path.Clean(value); {
			case !schema.IsAbs(dir), dir == "/":
				return nil, nil, usagef("give a path such as /srv/uploads", "--%s %q is not the absolute path of a data directory", flag, value)
			case slices.Contains(shared, dir), slices.Contains(local, dir):
				return nil, nil, usagef("give each directory once, as either shared or local", "%s is given twice", dir)
			case flag == sharedFlag:
				shared = append(shared, dir)
			default:
				local = append(local, dir)
			}
		}
	}
	return shared, local, nil
}

// loadCurrent makes the current configuration the text to apply, if it has the group.
func (cmd *applyCmd) loadCurrent(ctx context.Context, group string) error {
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return err
	}
	if _, err := st.FindGroup(group); err != nil {
		return err
	}
	versions, err := (&configCmd{env: cmd.env}).fetchVersions(ctx)
	if err != nil {
		return err
	}

	cmd.File, cmd.Text, cmd.IfVersion = "cluster.toml", config.StripOrigin(versions[0].Text), versions[0].Version
	return nil
}

// declareData adds data directories to a group of the current configuration, and applies the result.
func (cmd *applyCmd) declareData(ctx context.Context, group string, shared, local []string) (err error) {
	if err := cmd.loadCurrent(ctx, group); err != nil {
		return err
	}
	for _, dir := range slices.Concat(shared, local) {
		kind := config.LocalData
		if slices.Contains(shared, dir) {
			kind = config.SharedData
		}
		if cmd.Text, err = config.DeclareData(cmd.Text, group, dir, kind); err != nil {
			return refusef("set shared_data or local_data with `hactl config edit`", "%w", err)
		}
	}
	return cmd.run(ctx)
}
