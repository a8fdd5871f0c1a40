package main

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
)

func maintenanceCommand(e *env) *cli.Command {
	verb := func(name, usage string, more ...cli.Flag) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, Flags: append([]cli.Flag{
			nodeFlag("what runs on this `NODE`"),
			&cli.StringFlag{Name: "group", Usage: "this `GROUP`"},
			&cli.StringFlag{Name: "resource", Usage: "this `RESOURCE`, or GROUP/RESOURCE"}}, append(more, e.dryRunFlag())...),
			Action: func(c *cli.Context) error {
				if c.Args().Present() {
					arg := c.Args().First()
					return usagef(fmt.Sprintf("say what %[1]s is: --group %[1]s, --node %[1]s or --resource %[1]s", arg),
						"%s takes no argument, not %q", name, arg)
				}
				return (&maintenanceCmd{env: e, Off: name == "off", Node: c.String("node"), Group: c.String("group"),
					Resource: c.String("resource"), For: c.Duration("for"), Reason: c.String("reason")}).run(c.Context)
			}}
	}
	return &cli.Command{Name: "maintenance", Usage: "work on something while the cluster leaves it alone",
		Subcommands: []*cli.Command{
			verb("on", "restart and move nothing because of a failure; without a flag: in the whole cluster",
				&cli.DurationFlag{Name: "for", Usage: "it ends automatically after this `TIME`, for example 2h"},
				&cli.StringFlag{Name: "reason", Usage: "`TEXT` for others who look at the cluster"}),
			verb("off", "go on as always; without a flag: everywhere"),
		}}
}

// maintenanceCmd implements `hactl maintenance on` and `off`. At most one of Node, Group and Resource may be
// set.
type maintenanceCmd struct {
	env                   *env
	Off                   bool
	Node, Group, Resource string
	For                   time.Duration // 0 means until it is turned off.
	Reason                string
}

func (cmd *maintenanceCmd) run(ctx context.Context) error {
	named := 0
	for _, name := range []string{cmd.Node, cmd.Group, cmd.Resource} {
		if name != "" {
			named++
		}
	}
	if named > 1 {
		return usagef("use one of them; GROUP/RESOURCE names a resource of a group",
			"--node, --group and --resource exclude each other")
	}
	if cmd.For < 0 {
		return usagef("use a time like 30m or 2h", "--for %v is not positive", cmd.For)
	}
	req := api.MaintenanceRequest{Off: cmd.Off, Node: cmd.Node, Group: cmd.Group, For: cmd.For, Reason: cmd.Reason}
	if cmd.Resource != "" {
		st, err := cmd.env.fetchStatus(ctx)
		if err != nil {
			return err
		}
		if req.Group, req.Resource, err = findResource(st, cmd.Resource); err != nil {
			return err
		}
	}
	return cmd.env.submit(ctx, req, false, nil)
}
