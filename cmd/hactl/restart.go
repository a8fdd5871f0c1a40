package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func restartCommand(e *env) *cli.Command {
	return &cli.Command{Name: "restart", Usage: "Stop a resource on one node and start it again", ArgsUsage: "RESOURCE",
		Description: "If a hot standby is ready and has no older files, the group first moves there. Otherwise, a restart " +
			"on the owner causes downtime. Asks for confirmation, and waits until the resource is online. " +
			"Ctrl-C stops the waiting, but not the restart.",
		UsageText: "hactl resource restart tomcat\nhactl resource restart tomcat --node tomcat2 --yes",
		Flags: []cli.Flag{nodeFlag("Restart the resource on `NODE` (default: the owner of its group)"), yesFlag(),
			allowOlderFlag(), e.dryRunFlag()},
		Action: withArg("resource", e.restartResource)}
}

func (e *env) restartResource(c *cli.Context, resource string) error {
	st, err := e.fetchStatus(c.Context)
	if err != nil {
		return err
	}
	group, name, err := findResource(st, resource)
	if err != nil {
		return err
	}
	g, _ := st.FindGroup(group)

	req := api.RestartResourceRequest{Group: group, Resource: name, Node: cmp.Or(c.String("node"), g.Owner),
		AllowOlder: c.Bool("allow-older")}
	if err := e.confirmRequest(c, req, fmt.Sprintf("Restart resource %s on %s?", name, req.Node)); err != nil {
		return err
	}
	e.ExtraWait = drainFlag.Value
	return e.submit(c.Context, req, true, restartedGoal(req))
}

// restartedGoal is reached when the resource has stopped and works again. It fails as soon as the start has failed.
func restartedGoal(req api.RestartResourceRequest) goal {
	const hint = "run `hactl status` to see the cause and what the cluster does next"
	var stoppedSince *time.Time
	return func(st api.Status) (string, bool, error) {
		g, err := st.FindGroup(req.Group)
		if err != nil {
			return "", false, err
		}

		if restart := g.Restart; restart.Resource == req.Resource && restart.Node == req.Node {
			switch restart.Step {
			case cluster.RestartCanceled:
				return "", false, refusef(hint, "%s", restart.Why)
			case cluster.RestartStopping:
				return req.Resource + " is stopping on " + req.Node, false, nil
			case cluster.RestartDraining:
				if note, isDraining := g.FindNote(catalog.NoteConnectionsDraining); isDraining {
					return note.String(), false, nil
				}
				return "moving the clients away from " + req.Node + ": " + describeGroup(g), false, nil
			}
		}

		// The status lists a cold service only on the owner.
		i := slices.IndexFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Name == req.Resource && r.Node == req.Node })
		if n, _ := st.FindNode(req.Node); i < 0 || g.Offline || n.State == api.NodeDown {
			return "", false, refusef(hint, "%s has not started again on %s, and %s", req.Resource, req.Node, describeGroup(g))
		}

		// A resource that had failed before the restart keeps that state until its start begins.
		r := g.Resources[i]
		stoppedSince = cmp.Or(stoppedSince, &r.Since)
		switch {
		case r.State == cluster.StateFailed && !r.Since.Equal(*stoppedSince):
			return "", false, refusef(hint, "%s failed to start on %s: %s", r.Name, r.Node, r.Detail)
		case r.State == cluster.StateOnlinePending, r.Health == cluster.HealthStarting:
			return r.Name + " is starting on " + r.Node, false, nil
		case r.State == cluster.StateOnline && g.Owner == r.Node && g.State == api.GroupPending: // The virtual IP follows.
			return describeGroup(g), false, nil
		}
		return resourceStateGoal(g.Name, r.Name, r.Node, cluster.StateOnline)(st)
	}
}
