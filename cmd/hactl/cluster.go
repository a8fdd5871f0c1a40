package main

import (
	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
)

func clusterCommand(e *env) *cli.Command {
	return &cli.Command{Name: "cluster", Usage: "Rotate keys, recover from lost quorum and follow an upgrade",
		UsageText:   "hactl cluster upgrade-status",
		Subcommands: []*cli.Command{rotateKeysCommand(e), forceQuorumCommand(e), upgradeStatusCommand(e)}}
}

func rotateKeysCommand(e *env) *cli.Command {
	return &cli.Command{Name: "rotate-keys", Usage: "Rotate the cluster CA and the gossip encryption key",
		Description: "Causes no downtime. All join tokens become invalid. Asks for confirmation.\n\n" +
			"The certificates of users stay valid on the existing members. To revoke one, run `hactl user remove`. " +
			"A user needs a new certificate only for a member that joins or rejoins later.",
		UsageText: "hactl cluster rotate-keys",
		Flags:     []cli.Flag{yesFlag(), e.dryRunFlag()}, Action: withoutArgs(func(c *cli.Context) error {
			const question = "All join tokens become invalid. Rotate the keys?"
			if err := e.confirmRequest(c, api.RotateKeysRequest{}, question); err != nil {
				return err
			}
			return e.submit(c.Context, api.RotateKeysRequest{}, false, nil)
		})}
}
