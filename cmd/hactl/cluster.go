package main

import (
	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
)

func clusterCommand(e *env) *cli.Command {
	return &cli.Command{Name: "cluster", Usage: "Rotate keys, recover from lost quorum and follow an upgrade",
		Subcommands: []*cli.Command{rotateKeysCommand(e), forceQuorumCommand(e), upgradeStatusCommand(e)}}
}

func rotateKeysCommand(e *env) *cli.Command {
	return &cli.Command{Name: "rotate-keys", Usage: "Rotate the cluster CA and the gossip encryption key",
		Flags: []cli.Flag{yesFlag(), e.dryRunFlag()}, Action: withoutArgs(func(c *cli.Context) error {
			return e.submit(c.Context, api.RotateKeysRequest{}, false, nil)
		})}
}
