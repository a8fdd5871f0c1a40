package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
)

var drainFlag = &cli.DurationFlag{Name: "drain-timeout", Value: 30 * time.Second,
	Usage: "Maximum time that open connections can continue on the previous owner of a hot standby group. Use 0 to " +
		"close them immediately"}

// allowOlderFlag returns the flag that overrides guarantee L6, and no other check.
func allowOlderFlag() cli.Flag {
	return &cli.BoolFlag{Name: "allow-older", Usage: "Proceed even if users then get older files, or lose undeclared data"}
}

func groupCommand(e *env) *cli.Command {
	return &cli.Command{Name: "group", Usage: "Show, move, start and stop groups",
		UsageText: "hactl group list\nhactl group offline web --wait",
		Subcommands: []*cli.Command{
			{Name: "list", Usage: "List all groups",
				UsageText: "hactl group list",
				Action: listAction(e, func(st api.Status) []api.GroupStatus { return st.Groups },
					func(st api.Status, all []api.GroupStatus) {
						if len(all) == 0 {
							e.printf("%s\n", noGroupsMessage(st))
							return
						}
						e.printGroups(all, false)
					})},
			{Name: "show", Usage: "Show the details of a group", ArgsUsage: "GROUP",
				UsageText: "hactl group show web",
				Action:    withArg("group", func(c *cli.Context, group string) error { return e.showGroup(c.Context, group) })},
			groupMoveCommand(e),
			groupDataCommand(e),
			groupExcludeCommand(e),
			{Name: "cancel", Usage: "Cancel the scheduled switchover of a group and unpin the group", ArgsUsage: "GROUP",
				UsageText: "hactl group cancel web",
				Flags:     []cli.Flag{e.dryRunFlag()}, Action: withArg("group", func(c *cli.Context, group string) error {
					return e.submit(c.Context, api.CancelMoveRequest{Group: group}, false, nil)
				})},
			{Name: "clear-failure", Usage: "Clear a failed start, so that the standby counts as ready again", ArgsUsage: "GROUP",
				Description: "A cold standby is not ready if its last start failed, or if the group was unreachable there. " +
					"The cluster clears a failed start " +
					"automatically when the files or the configuration of the service change. Use this command if you " +
					"have fixed another cause, such as a firewall. It also allows a sync from a standby on which the group has " +
					"failed in any way. The command starts and moves nothing by itself.",
				UsageText: "hactl group clear-failure web --node tomcat2",
				Flags: []cli.Flag{&cli.StringFlag{Name: "node", Usage: "Clear the failure only on `NODE` (default: all nodes)"},
					e.dryRunFlag()},
				Action: withArg("group", func(c *cli.Context, group string) error {
					return e.submit(c.Context, api.ClearFailureRequest{Group: group, Node: c.String("node")}, false, nil)
				})},
			{Name: "online", Aliases: []string{"start"}, Usage: "Bring a group online", ArgsUsage: "GROUP",
				Description: "If the group has failed on all nodes, the cluster tries to start it again immediately.",
				UsageText:   "hactl group online web --wait",
				Flags:       []cli.Flag{waitFlag, e.dryRunFlag()},
				Action: withArg("group", func(c *cli.Context, group string) error {
					return e.setGroupState(c.Context, false, group, c.Bool("wait"))
				})},
			{Name: "offline", Aliases: []string{"stop"}, Usage: "Take a group offline", ArgsUsage: "GROUP",
				Description: "The group stays offline until you run `hactl group online`. Asks for confirmation.\n\n" +
					"With --wait, the command also waits until the services on the standbys have stopped. The exit " +
					"code is 1 if a standby is down, because its service may still be running.",
				UsageText: "hactl group offline web --wait",
				Flags:     []cli.Flag{yesFlag(), waitFlag, e.dryRunFlag()},
				Action: withArg("group", func(c *cli.Context, group string) error {
					req := api.GroupStateRequest{Group: group, Offline: true}
					if err := e.confirmRequest(c, req, "Take group "+group+" offline?"); err != nil {
						return err
					}
					return e.setGroupState(c.Context, true, group, c.Bool("wait"))
				})},
		}}
}

func switchoverCommand(e *env) *cli.Command {
	return &cli.Command{Name: "switchover", Aliases: []string{"failover"}, Usage: "Move a group to another node",
		ArgsUsage: "[GROUP]",
		Description: "You can omit GROUP if the cluster has only one group. With a cold standby, the service is " +
			"unavailable while it starts on the new node. In a terminal, the command then shows how long the last start " +
			"took, asks for confirmation, and waits.\n\n" +
			"While the owner is healthy, the switchover waits until the standby is ready. If the standby is " +
			"not ready within --timeout (30s without --wait), has older files, has failed its last start, has a slow disk, " +
			"or fails a probe that the owner passes, nothing moves and the exit code is 1. With --wait, the command also " +
			"waits for the open connections on the previous owner, and fails if the group does not come " +
			"online on the chosen node. Ctrl-C stops the waiting, but not the switchover.\n\n" +
			"TIME is in your time zone. A group has at most one scheduled switchover, which `hactl group " +
			"cancel` cancels. If the new owner is not ready at that time, or maintenance mode is on, the " +
			"switchover waits for up to 10 minutes and is then canceled. A pin prevents automatic failback, " +
			"but not a failover or a drain.",
		UsageText: "hactl switchover --wait\nhactl switchover web --to tomcat2\nhactl switchover web --at 02:00",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "Move the group to `NODE` (default: the best standby)"},
			&cli.StringFlag{Name: "at", Usage: "Schedule the switchover for `TIME`, such as 02:00"},
			&cli.StringFlag{Name: "pin-until", Usage: "Keep the group on the new node until `TIME`, unless it fails on that node"},
			drainFlag,
			&cli.BoolFlag{Name: "force", Usage: "Move immediately, even if the standby is not ready. If the group is already " +
				"stopping, kill the resources that do not stop"},
			allowOlderFlag(),
			&cli.BoolFlag{Name: "allow-data-loss", Usage: "Continue with the files that the node in --to has in the mirrored directories, " +
				"even if it lacks changes"},
			yesFlag(), waitFlag, e.dryRunFlag()},
		Action: func(c *cli.Context) error {
			cmd, err := parseMoveCmd(e, c)
			if err != nil {
				return err
			}
			return cmd.run(c.Context)
		}}
}

// groupMoveCommand returns `hactl group move`, which is a switchover that requires the name of the group.
func groupMoveCommand(e *env) *cli.Command {
	move := switchoverCommand(e)
	switchover := move.Action
	move.Name, move.Aliases, move.ArgsUsage = "move", nil, "GROUP [NODE]"
	move.Description = "This is the same as `hactl switchover`, except that GROUP is required."
	move.UsageText = "hactl group move web --to tomcat2 --wait"
	move.Action = func(c *cli.Context) error {
		if !c.Args().Present() {
			return missingArgError(c, "group")
		}
		return switchover(c)
	}
	return move
}

// moveCmd implements `hactl switchover` and `hactl group move`.
type moveCmd struct {
	env           *env
	Group         string // If empty, the cluster must have exactly one group.
	To            string
	At            time.Time     // The zero time means now.
	Pin           time.Time     // If set, the group is pinned until then.
	Drain         time.Duration // How long open connections may stay on the previous owner.
	Force         bool
	AllowOlder    bool
	AllowDataLoss bool
	Wait          bool
	Confirm       bool // Ask before a move that causes downtime.
	SkipDrainWait bool // Do not wait for those connections.
}

func parseMoveCmd(e *env, c *cli.Context) (v *moveCmd, err error) {
	v = &moveCmd{env: e, Group: c.Args().First(), To: c.String("to"), Drain: c.Duration("drain-timeout"),
		Force: c.Bool("force"), Wait: c.Bool("wait"), Confirm: !c.Bool("yes"), AllowOlder: c.Bool("allow-older"),
		AllowDataLoss: c.Bool("allow-data-loss")}
	if c.Args().Len() == 2 && v.To == "" {
		v.To = c.Args().Get(1)
		if v.To == "" {
			return nil, usagef("name a node, or omit the argument to let the cluster choose", "the node argument is empty")
		}
	} else if c.Args().Len() > 1 {
		return nil, extraArgsError(c, "group")
	}
	if c.Args().Present() && v.Group == "" {
		return nil, usagef(helpHint(c), "the group argument is empty")
	}
	from := e.Now()
	if v.At, err = e.parseFutureFlag(c, "at", from); err != nil {
		return nil, err
	}
	if !v.At.IsZero() {
		from = v.At // A time of day in --pin-until is relative to the move.
	}
	if v.Pin, err = e.parseFutureFlag(c, "pin-until", from); err != nil {
		return nil, err
	}
	if !v.At.IsZero() && (v.Force || v.Wait) {
		return nil, usagef("omit --force and --wait. `hactl status` shows the scheduled switchover", "--at cannot be "+
			"combined with --force or --wait")
	}
	return v, nil
}

// onlyGroup returns the name of the cluster's only group.
func (e *env) onlyGroup(ctx context.Context) (string, error) {
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return "", err
	}
	var names []string
	for _, g := range st.Groups {
		names = append(names, g.Name)
	}
	switch len(names) {
	case 0:
		return "", refusef("check the cluster with `hactl status`", "cannot switch over: no groups were found")
	case 1:
		return names[0], nil
	}
	return "", usagef("name the group, for example `hactl switchover "+names[0]+"`",
		"the group to move is required, because the cluster has %d groups", len(names))
}

func (cmd *moveCmd) run(ctx context.Context) error {
	if cmd.Group == "" {
		var err error
		if cmd.Group, err = cmd.env.onlyGroup(ctx); err != nil {
			return err
		}
	}
	timeout := moveTimeout
	if cmd.Wait {
		cmd.env.ExtraWait = cmd.Drain
		timeout = defaultWaitTimeout + cmd.env.ExtraWait
	}

	req := api.MoveRequest{Group: cmd.Group, Node: cmd.To, Force: cmd.Force, Drain: cmd.Drain, At: cmd.At, Pin: cmd.Pin,
		AllowOlder: cmd.AllowOlder, AllowDataLoss: cmd.AllowDataLoss}
	if cmd.Confirm {
		if err := cmd.env.confirmDowntime(ctx, req, timeout, "Switch over group "+cmd.Group+"?"); err != nil {
			return err
		}
	}

	// A user who has accepted the downtime wants to see it end.
	if cmd.env.confirmed.Outage && cmd.At.IsZero() {
		cmd.Wait, timeout = true, max(timeout, defaultWaitTimeout)
	}

	var before api.GroupStatus
	if cmd.Wait {
		st, err := cmd.env.fetchStatus(ctx)
		if err != nil {
			return err
		}
		if before, err = st.FindGroup(cmd.Group); err != nil {
			return err
		}
		cmd.env.watchMoves(st, cmd.Group)
	}

	ctx, cancel := cmd.env.withTimeout(ctx, timeout)
	defer cancel()
	reply, err := cmd.env.sendWhenReady(ctx, req)
	if err != nil {
		return err
	}
	cmd.env.printImpact(reply)
	return cmd.env.handleReply(ctx, reply, cmd.Wait, cmd.goal(cmp.Or(reply.Target, cmd.To), before))
}

// goal is reached when the group is online on target, and no longer depends on its previous owner.
func (cmd *moveCmd) goal(target string, before api.GroupStatus) goal {
	moved := movedGoal(cmd.Group, target, before)
	if !cmd.SkipDrainWait {
		moved = connectionsDrainedGoal(cmd.Group, moved)
	}
	return func(st api.Status) (string, bool, error) {
		progress, done, err := moved(st)
		if !done || before.Owner == "" || before.Owner == target {
			return progress, done, err
		}
		if isVoteMovingFrom(st, before.Owner) {
			return progress + ", but " + st.Quorum.Pending, false, nil
		}
		if st.Quorum.Voters == 1 && st.CrashLosesQuorum(before.Owner) {
			cmd.env.goalWarnings = []string{fmt.Sprintf("%[1]s is still the only voter, because the vote follows another "+
				"group. If %[1]s is powered off, group %[2]s stops too. To move all groups and the vote, run "+
				"`hactl node drain %[1]s --wait`", before.Owner, cmd.Group)}
		}
		cmd.env.goalWarnings = slices.Concat(cmd.env.goalWarnings, warnSessionsLost(st, cmd.Group), warnAccessNotVerified(st, cmd.Group))
		return progress, true, nil
	}
}

// setGroupState brings a group online or takes it offline.
func (e *env) setGroupState(ctx context.Context, wantOffline bool, group string, wait bool) error {
	before, err := e.groupBaseline(ctx, group, wait)
	if err != nil {
		return err
	}
	goal := onlineGoal(group, before)
	if wantOffline {
		goal = offlineGoal(group)
	}
	return e.submit(ctx, api.GroupStateRequest{Offline: wantOffline, Group: group}, wait, goal)
}

// groupBaseline returns the status of the group before a request, for a goal to compare with. It does nothing
// unless wait is set.
func (e *env) groupBaseline(ctx context.Context, name string, wait bool) (api.GroupStatus, error) {
	if !wait {
		return api.GroupStatus{}, nil
	}
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return api.GroupStatus{}, err
	}
	return st.FindGroup(name)
}
