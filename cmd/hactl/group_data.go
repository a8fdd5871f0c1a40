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
	mirroredDataUsage = "Data directory `DIR` whose files the cluster copies to the standby, such as uploads. Can be repeated"
	sharedDataUsage   = "Data directory `DIR` that is the same storage on all members, such as an NFS share. Can be repeated"
	localDataUsage    = "Data directory `DIR` of which each member may have its own, such as a cache. Can be repeated"
)

func groupDataCommand(e *env) *cli.Command {
	return &cli.Command{Name: "data", Usage: "Declare a data directory as mirrored, shared or local", ArgsUsage: "GROUP",
		Description: "Adds the directory to mirrored_data, shared_data or local_data in the configuration, and removes it from the " +
			"other keys. The cluster first checks the directory on the members. The service keeps running. The first copy of a " +
			"mirrored directory begins immediately, and `hactl status` shows its progress.",
		UsageText: "hactl group data web --mirrored /var/lib/shop\nhactl group data web --shared /srv/uploads\n" +
			"hactl group data web --local /var/cache/shop",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "mirrored", Usage: mirroredDataUsage},
			&cli.StringSliceFlag{Name: "shared", Usage: sharedDataUsage},
			&cli.StringSliceFlag{Name: "local", Usage: localDataUsage},
			&cli.StringFlag{Name: "from", Usage: "Copy a new mirrored directory from `NODE`, and set aside the files that only the other " +
				"member has. The group moves to that node"},
			yesFlag(), e.dryRunFlag(),
		},
		Action: withArg("group", func(c *cli.Context, group string) error {
			dirs, err := parseDataFlags(c, "")
			switch {
			case err != nil:
				return err
			case len(dirs) == 0:
				return usagef("add --mirrored DIR, --shared DIR or --local DIR. To see the directories that the cluster has found, run "+
					"`hactl validate`", "the directory is missing")
			case c.IsSet("from") && len(dirs[config.MirroredData]) == 0:
				return usagef("omit --from, or add --mirrored DIR", "--from applies only to a mirrored directory")
			}
			cmd := newApplyCmd(e, c)
			cmd.MirrorFrom = c.String("from")
			return cmd.declareData(c.Context, group, dirs)
		})}
}

// dataKinds lists the ways to declare a data directory, with the words that flags and answers have for them.
var dataKinds = []struct {
	kind config.DataKind
	word string
}{{config.MirroredData, answerMirrored}, {config.SharedData, answerShared}, {config.LocalData, answerLocal}}

// parseDataFlags returns the clean paths of the data directories. The name of each flag is the word for its kind and a suffix.
func parseDataFlags(c *cli.Context, suffix string) (map[config.DataKind][]string, error) {
	dirs := map[config.DataKind][]string{}
	var all []string
	for _, k := range dataKinds {
		for _, value := range c.StringSlice(k.word + suffix) {
			dir := path.Clean(value)
			switch {
			case !schema.IsAbs(dir), dir == "/":
				return nil, usagef("give a path such as /srv/uploads", "--%s %q is not the absolute path of a data directory", k.word+suffix, value)
			case slices.Contains(all, dir):
				return nil, usagef("give each directory once, as either mirrored, shared or local", "%s is given twice", dir)
			}
			dirs[k.kind], all = append(dirs[k.kind], dir), append(all, dir)
		}
	}
	return dirs, nil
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
func (cmd *applyCmd) declareData(ctx context.Context, group string, dirs map[config.DataKind][]string) (err error) {
	if err := cmd.loadCurrent(ctx, group); err != nil {
		return err
	}
	for _, k := range dataKinds {
		for _, dir := range dirs[k.kind] {
			if cmd.Text, err = config.DeclareData(cmd.Text, group, dir, k.kind); err != nil {
				return refusef("correct the command, or set "+string(k.kind)+" with `hactl config edit`", "%w", err)
			}
		}
	}
	if _, err := config.ParseCluster(cmd.File, []byte(cmd.Text), config.Environment{AllowHiddenSecrets: true}); err != nil {
		return refusef("correct the command, or change the configuration with `hactl config edit`", "nothing was changed: %w", err)
	}
	return cmd.run(ctx)
}
