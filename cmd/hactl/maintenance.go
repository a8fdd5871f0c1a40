package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func maintenanceCommand(e *env) *cli.Command {
	targetFlags := func(more ...cli.Flag) []cli.Flag {
		return append([]cli.Flag{
			nodeFlag("Select everything that runs on `NODE`"),
			&cli.StringFlag{Name: "group", Usage: "Select `GROUP`"},
			&cli.StringFlag{Name: "resource", Usage: "Select `RESOURCE`, or GROUP/RESOURCE if the name is not unique"},
		}, append(more, e.dryRunFlag())...)
	}
	action := func(c *cli.Context) error {
		if c.Args().Present() {
			arg := c.Args().First()
			return usagef(fmt.Sprintf("use --group %[1]s, --node %[1]s or --resource %[1]s", arg), "unexpected argument %q", arg)
		}
		return (&maintenanceCmd{env: e, Off: c.Command.Name == "off", All: c.Bool("all"), Node: c.String("node"),
			Group: c.String("group"), Resource: c.String("resource"), For: c.Duration("for"),
			Reason: c.String("reason")}).run(c.Context)
	}
	return &cli.Command{Name: "maintenance", Usage: "Suspend automatic restarts and failover while you work",
		UsageText: "hactl maintenance on --node tomcat2 --for 2h\nhactl maintenance off --node tomcat2",
		Subcommands: []*cli.Command{
			{Name: "on", Usage: "Turn on maintenance mode and suspend automatic restarts and failover",
				Description: "Without --node, --group or --resource, maintenance mode applies to the whole cluster.\n\n" +
					"Your own commands, such as a switchover or a drain, still work. Automatic failback and scheduled " +
					"switchovers wait. Fencing stays active, and an exclusive service that you start on a standby is " +
					"still killed.\n\n" +
					"Warning: If you reboot an owner that is in maintenance mode, its groups do not fail over. Drain " +
					"the node first.",
				UsageText: `hactl maintenance on --node tomcat2 --for 2h --reason "Java upgrade"`,
				Flags: targetFlags(
					&cli.DurationFlag{Name: "for", Usage: "Turn off maintenance mode automatically after `DURATION`, such as 2h or 3d"},
					&cli.StringFlag{Name: "reason", Usage: "Show `TEXT` to other users as the reason"}),
				Action: action},
			{Name: "off", Usage: "Turn off maintenance mode and resume automatic restarts and failover",
				UsageText: "hactl maintenance off --node tomcat2\nhactl maintenance off --all",
				Flags: targetFlags(&cli.BoolFlag{Name: "all",
					Usage: "Turn off maintenance mode everywhere, even where other users turned it on"}),
				Action: action},
			{Name: "list", Usage: "List everything that is in maintenance mode",
				UsageText: "hactl maintenance list",
				Action: listAction(e,
					func(st api.Status) []cluster.Maintenance { return append([]cluster.Maintenance{}, st.Maintenance...) },
					func(_ api.Status, all []cluster.Maintenance) { e.printMaintenance(all) })},
		}}
}

func (e *env) printMaintenance(all []cluster.Maintenance) {
	if len(all) == 0 {
		e.printf("Nothing is in maintenance mode.\n")
		return
	}
	t := table{head: []string{"TARGET", "SINCE", "UNTIL", "REASON"}}
	for _, m := range all {
		t.add(m.Scope.String(), e.formatTime(m.Since), cmp.Or(e.formatTime(m.Until), "turned off"), m.Reason)
	}
	e.printTable(t)
}

// maintenanceCmd implements `hactl maintenance on` and `off`. At most one of Node, Group and Resource may be
// set.
type maintenanceCmd struct {
	env                   *env
	Off                   bool
	All                   bool // Turn maintenance mode off everywhere.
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
	switch {
	case named > 1:
		return usagef("use only one of them. To select a resource of a group, write --resource GROUP/RESOURCE",
			"--node, --group and --resource cannot be combined")
	case cmd.All && named > 0:
		return usagef("use only one of them", "--all cannot be combined with --node, --group or --resource")
	case cmd.Off && !cmd.All && named == 0:
		// Without a target, the command undoes only `maintenance on` without a target.
		st, err := cmd.env.fetchStatus(ctx)
		if err != nil {
			return err
		}
		if all := st.Maintenance; len(all) != 1 || all[0].Scope != (cluster.Scope{}) || all[0].ForRollingRun {
			return usagef("add --node, --group or --resource, or add --all to turn off maintenance mode everywhere. "+
				"`hactl maintenance list` shows what is in maintenance mode", `"maintenance off" needs a target`)
		}
	case cmd.For < 0:
		return usagef("use a duration such as 30m, 2h or 3d", "--for must be positive, but is %v", cmd.For)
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
