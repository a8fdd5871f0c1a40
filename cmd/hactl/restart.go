package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// restartCmd implements `hactl resource restart` by taking the resource offline on one node and bringing it online
// again.
type restartCmd struct {
	env                   *env
	Group, Resource, Node string
}

func restartCommand(e *env) *cli.Command {
	return &cli.Command{Name: "restart", Usage: "Stop a resource on one node and start it again", ArgsUsage: "RESOURCE",
		Description: "A restart on the owner causes downtime. If a hot standby is ready, the group moves to the standby. " +
			"Asks for confirmation, and waits until the resource is online.",
		UsageText: "hactl resource restart tomcat\nhactl resource restart tomcat --node tomcat2 --yes",
		Flags: []cli.Flag{nodeFlag("Restart the resource on `NODE` (default: the owner of its group)"), yesFlag(),
			e.dryRunFlag()},
		Action: withArg("resource", func(c *cli.Context, resource string) error {
			cmd := &restartCmd{env: e, Node: c.String("node")}
			st, err := e.fetchStatus(c.Context)
			if err != nil {
				return err
			}
			if err := cmd.selectTarget(st, resource); err != nil {
				return err
			}
			return cmd.run(c.Context, c.Bool("yes"))
		})}
}

// selectTarget fills in the group, the resource and the node. It refuses a resource that is offline, because the
// restart would start something that was stopped on purpose.
func (cmd *restartCmd) selectTarget(st api.Status, resource string) (err error) {
	if cmd.Group, cmd.Resource, err = findResource(st, resource); err != nil {
		return err
	}
	g, err := st.FindGroup(cmd.Group)
	if err != nil {
		return err
	}
	cmd.Node = cmp.Or(cmd.Node, g.Owner)
	if cmd.Node == "" {
		return refusef("run `hactl why "+g.Name+"` to see the reason", "cannot restart resource %q: group %q has no owner",
			cmd.Resource, g.Name)
	}
	if _, err := st.FindNode(cmd.Node); err != nil {
		return err
	}
	if !slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Name == cmd.Resource && r.Node == cmd.Node && r.State != cluster.StateOffline && !isStopped(r)
	}) {
		return refusef("run `hactl resource list` to see where it runs, or start it with `"+cmd.onlineCommand()+"`",
			"cannot restart resource %q: it is not running on %s", cmd.Resource, cmd.Node)
	}
	return nil
}

func (cmd *restartCmd) run(ctx context.Context, confirmed bool) error {
	e := cmd.env
	plan, err := e.send(ctx, api.AsDryRun(cmd.request(true)))
	if err != nil {
		return err
	}
	target := fmt.Sprintf("resource %s on %s", cmd.Resource, cmd.Node)
	impact := ""
	if len(plan.Effects) > 0 {
		impact = "Group " + cmd.Group + " is unavailable until the resource has started, unless a hot standby takes over."
	}
	if e.DryRun {
		reply := api.Reply{Message: target + " is restarted"}
		if impact != "" {
			reply.Effects = []string{impact}
		}
		return e.handleReply(ctx, reply, false, nil)
	}
	if !confirmed {
		if impact != "" && e.canPrompt() {
			e.progressf("%s", sanitize(impact))
		}
		if err := e.newPrompter().confirm(ctx, sanitize("Restart "+target+"?"), "--yes"); err != nil {
			return err
		}
	}
	stopErr := cmd.stop(ctx)
	// Even after a timeout or Ctrl-C, the resource must not be left offline.
	if _, err := e.send(context.WithoutCancel(ctx), cmd.request(false)); err != nil {
		return refusef("run `"+cmd.onlineCommand()+"`", "the restart was interrupted, so %s may stay offline: %w", target, err)
	}
	if stopErr != nil {
		return stopErr
	}
	return e.handleReply(ctx, api.Reply{Message: "restarting " + target}, true, cmd.goal(cluster.StateOnline))
}

// stop takes the resource offline and waits until it has stopped.
func (cmd *restartCmd) stop(ctx context.Context) error {
	if _, err := cmd.env.send(ctx, cmd.request(true)); err != nil {
		return err
	}
	_, _, err := cmd.env.waitForGoal(ctx, cmd.goal(cluster.StateOffline))
	return err
}

func (cmd *restartCmd) request(offline bool) api.Request {
	return api.ResourceStateRequest{Group: cmd.Group, Resource: cmd.Resource, Node: cmd.Node, Offline: offline}
}

func (cmd *restartCmd) goal(want cluster.ResourceState) goal {
	return resourceStateGoal(cmd.Group, cmd.Resource, cmd.Node, want)
}

func (cmd *restartCmd) onlineCommand() string {
	return fmt.Sprintf("hactl resource online %s/%s --node %s", cmd.Group, cmd.Resource, cmd.Node)
}
