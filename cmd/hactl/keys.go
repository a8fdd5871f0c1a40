package main

import (
	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
)

func keysCommand(e *env) *cli.Command {
	return &cli.Command{Name: "keys", Usage: "replace what all nodes share", Subcommands: []*cli.Command{
		{Name: "rotate", Usage: "make a new authority and a new gossip key, without an outage",
			Flags: []cli.Flag{e.dryRunFlag()}, Action: withoutArgs(func(c *cli.Context) error {
				return e.submit(c.Context, api.RotateKeysRequest{}, false, nil)
			})},
	}}
}
