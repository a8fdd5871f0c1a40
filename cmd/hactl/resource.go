package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

func resourceCommand(e *env) *cli.Command {
	subcommand := func(name, alias, usage string, wantOffline bool) *cli.Command {
		return &cli.Command{Name: name, Aliases: []string{alias}, Usage: usage, ArgsUsage: "RESOURCE",
			Flags: []cli.Flag{nodeFlag("on this `NODE` only (default: on every node)"), yesFlag(), waitFlag, e.dryRunFlag()},
			Action: withArg("resource", func(c *cli.Context, r string) error {
				return e.setResourceState(c.Context, wantOffline, r, c.String("node"), c.Bool("wait"))
			})}
	}
	return &cli.Command{Name: "resource", Usage: "list resources, set them on- or offline", Subcommands: []*cli.Command{
		{Name: "list", Usage: "all resources, on each node where they run", Action: listAction(e, api.Status.AllResources,
			func(_ api.Status, all []api.ResourceStatus) {
				if len(all) == 0 {
					e.printf("No resources yet.\n")
					return
				}
				e.printResources(all)
			})},
		subcommand("online", "start", "bring a resource online, also one that was stopped by hand", false),
		subcommand("offline", "stop", "take a resource offline; it stays so until `online`", true),
		failCommand(e),
		agentsCommand(e),
	}}
}

// setResourceState brings a resource online or takes it offline, on one node or, if node is empty, on all.
func (e *env) setResourceState(ctx context.Context, wantOffline bool, resource, node string, wait bool) error {
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	group, name, err := findResource(st, resource)
	if err != nil {
		return err
	}
	want := cluster.StateOnline
	if wantOffline {
		want = cluster.StateOffline
	}
	return e.submit(ctx, api.ResourceStateRequest{Offline: wantOffline, Group: group, Resource: name, Node: node}, wait,
		resourceStateGoal(group, name, node, want))
}

// findResource resolves a resource name or GROUP/RESOURCE. It fails if the name is ambiguous.
func findResource(st api.Status, arg string) (group, name string, err error) {
	var groups, names []string
	for _, r := range st.AllResources() {
		if !slices.Contains(names, r.Name) {
			names = append(names, r.Name)
		}
		if (r.Name == arg || r.Group+"/"+r.Name == arg) && !slices.Contains(groups, r.Group) {
			groups = append(groups, r.Group)
			name = r.Name
		}
	}
	switch len(groups) {
	case 0:
		return "", "", api.UnknownNameError("resource", arg, names)
	case 1:
		return groups[0], name, nil
	}
	return "", "", api.Errorf(api.CodeInvalid, "name the group too: "+strings.Join(groups, "/"+name+" or ")+"/"+name,
		"several groups have a resource %q: %s", arg, strings.Join(groups, ", "))
}

// resourceStateGoal is reached when the resource is in the wanted state on node or, if node is empty, on all
// nodes that are not down.
func resourceStateGoal(group, name, node string, want cluster.ResourceState) goal {
	return func(st api.Status) (string, bool, error) {
		progress := ""
		for _, r := range st.AllResources() {
			if r.Group != group || r.Name != name {
				continue
			}
			if node != "" && r.Node != node {
				continue
			}
			if n, _ := st.FindNode(r.Node); node == "" && n.State == api.NodeDown {
				continue
			}
			progress = fmt.Sprintf("%s is %s on %s", name, r.State, r.Node)
			reached := r.State == want || (want == cluster.StateOffline && isStopped(r))
			if !reached {
				return progress, false, nil
			}
		}
		switch {
		case progress != "":
			return progress, true, nil
		case node != "": // The status lists a resource only on the nodes where it should run.
			return fmt.Sprintf("%s does not run on %s while group %s is elsewhere; the order is kept",
				name, node, group), true, nil
		default:
			return name + " is not shown yet", false, nil
		}
	}
}
