package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/forecast"
)

// failCmd implements `hactl resource fail`.
type failCmd struct {
	env      *env
	Resource string // A resource name or GROUP/RESOURCE.
	Node     string // The default is the group's owner.
	Yes      bool
	Wait     bool
}

func failCommand(e *env) *cli.Command {
	return &cli.Command{Name: "fail", Usage: "Make a resource fail to test the recovery", ArgsUsage: "RESOURCE",
		Description: "The cluster reacts as it does to a real failure, which can cause downtime. The test does not " +
			"count toward the restart and failover limits. Asks for confirmation.\n\n" +
			"The test is refused if the resource would stay down, for example in maintenance mode. Use " +
			"--dry-run to see the expected downtime first.",
		UsageText: "hactl resource fail --test tomcat --wait",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "test",
			Usage: "Acknowledge that this is a test on the running cluster (required)"},
			nodeFlag("Make the resource fail on `NODE` (default: the owner of its group)"),
			yesFlag(), waitFlag, e.dryRunFlag()},
		Action: withArg("resource", func(c *cli.Context, r string) error {
			if !c.Bool("test") {
				return usagef("add --test. To stop the resource instead, run `hactl resource offline "+r+"`",
					`"resource fail" is only for tests and requires --test`)
			}
			return (&failCmd{env: e, Resource: r, Node: c.String("node"), Yes: c.Bool("yes"),
				Wait: c.Bool("wait")}).run(c.Context)
		})}
}

func (cmd *failCmd) run(ctx context.Context) error {
	before, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return err
	}
	group, name, err := findResource(before, cmd.Resource)
	if err != nil {
		return err
	}
	req := api.FailResourceRequest{Group: group, Resource: name, Node: cmd.Node, DryRun: true}
	if cmd.env.DryRun || !cmd.Yes {
		plan, err := cmd.env.send(ctx, req)
		if err != nil {
			return err
		}
		plan.Message += "; " + cmd.describeForecast(ctx, req)
		if cmd.env.DryRun {
			return cmd.env.handleReply(ctx, plan, false, nil)
		}
		if !cmd.env.JSON {
			cmd.env.printMessage(plan.Message)
		}
		if err := cmd.env.confirm(ctx); err != nil {
			return err
		}
	}
	req.DryRun = false
	reply, err := cmd.env.send(ctx, req)
	if err != nil {
		return err
	}
	return cmd.env.handleReply(ctx, reply, cmd.Wait, recoveredGoal(before, group, name, reply.Target))
}

// describeForecast simulates the failure and describes its impact on clients.
func (cmd *failCmd) describeForecast(ctx context.Context, req api.FailResourceRequest) string {
	c, err := cmd.env.fetchForecastInput(ctx)
	if err != nil {
		return "cannot predict the impact: " + err.Error()
	}
	r := c.Simulate([]forecast.Event{{Text: req.Resource + " fails", Kind: forecast.EventFailsForTest, Group: req.Group,
		Resource: req.Resource,
		Node:     req.Node}})
	i := slices.IndexFunc(r.Groups, func(g forecast.Outcome) bool { return g.Group == req.Group })
	if i < 0 {
		return "no downtime is expected"
	}
	g := r.Groups[i]
	what := "stays on its current node"
	if g.Owner != g.From {
		what = "moves to " + g.Owner
	}
	return fmt.Sprintf("group %s %s. Expected downtime: %s", req.Group, what, describeDowntime(g))
}

// recoveredGoal is reached when the resource has failed on the node and its group is online again.
func recoveredGoal(before api.Status, group, resource, node string) goal {
	find := func(st api.Status) (g api.GroupStatus, r api.ResourceStatus) {
		g, _ = st.FindGroup(group)
		if i := slices.IndexFunc(g.Resources, func(r api.ResourceStatus) bool {
			return r.Name == resource && r.Node == node
		}); i >= 0 {
			r = g.Resources[i]
		}
		return g, r
	}
	old, was := find(before)
	return func(st api.Status) (string, bool, error) {
		g, r := find(st)
		switch {
		case wasTakenOffline(g, old):
			return "", false, groupFailedError(g)
		case g.Epoch == old.Epoch && r.Since.Equal(was.Since):
			return fmt.Sprintf("%s has not failed on %s yet", resource, node), false, nil
		case g.BackingOff:
			return "", false, groupFailedError(g)
		case r.Name != "" && r.State != cluster.StateOnline:
			return fmt.Sprintf("%s; %s is %s on %s", describeGroup(g), resource, r.State, node), false, nil
		case !g.IsComplete():
			return describeGroup(g), false, nil
		}
		// The duration of the test includes the restart on the previous owner, so it must not read like downtime.
		result := describeGroup(g)
		if m := g.Move; m != nil && m.Epoch > old.Epoch && m.Total > 0 {
			result += "; the failover took " + timefmt.Duration(m.Total)
		}
		return result + "; the whole test was complete", true, nil
	}
}
