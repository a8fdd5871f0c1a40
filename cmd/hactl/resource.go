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
	admin := func(name, usage string, wantOffline bool) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, ArgsUsage: "RESOURCE",
			Flags: []cli.Flag{nodeFlag("on this `NODE` only (default: on every node)"), waitFlag, e.dryRun()},
			Action: withArg("resource", func(c *cli.Context, r string) error {
				return e.switchResource(c.Context, wantOffline, r, c.String("node"), c.Bool("wait"))
			})}
	}
	return &cli.Command{Name: "resource", Usage: "list resources, set them on- or offline", Subcommands: []*cli.Command{
		{Name: "list", Usage: "all resources, on each node where they run", Action: list(e, api.Status.AllResources,
			func(_ api.Status, all []api.ResourceStatus) {
				if len(all) == 0 {
					e.printf("No resources yet.\n")
					return
				}
				e.resourcesTable(all)
			})},
		admin("online", "bring a resource online, also one that was stopped by hand", false),
		admin("offline", "take a resource offline; it stays so until `online`", true),
		failCommand(e),
	}}
}

// switchResource brings a resource online or takes it offline. It is given by its name, or as GROUP/RESOURCE. Without
// a node it is that on every node.
func (e *env) switchResource(ctx context.Context, wantOffline bool, resource, node string, wait bool) error {
	st, err := e.status(ctx)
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
	return e.order(ctx, api.ResourceStateRequest{Offline: wantOffline, Group: group, Resource: name, Node: node}, wait,
		resourceIs(group, name, node, want))
}

// findResource finds the group of a resource that is given by its name, or as GROUP/RESOURCE.
func findResource(st api.Status, arg string) (group, name string, err error) {
	var in, names []string
	for _, r := range st.AllResources() {
		if !slices.Contains(names, r.Name) {
			names = append(names, r.Name)
		}
		if (r.Name == arg || r.Group+"/"+r.Name == arg) && !slices.Contains(in, r.Group) {
			in, name = append(in, r.Group), r.Name
		}
	}
	switch len(in) {
	case 0:
		return "", "", api.UnknownNameError("resource", arg, names)
	case 1:
		return in[0], name, nil
	}
	return "", "", api.Errorf(api.CodeInvalid, "name the group too: "+strings.Join(in, "/"+name+" or ")+"/"+name,
		"several groups have a resource %q: %s", arg, strings.Join(in, ", "))
}

// resourceIs is reached when the resource has that state on the given node or, without one, wherever a node reports it.
func resourceIs(group, name, node string, want cluster.ResourceState) goal {
	return func(st api.Status) (string, bool, error) {
		where, done := fmt.Sprintf("%s is not shown yet", name), false
		if node != "" { // the status shows a resource on each node where it is to run
			where, done = fmt.Sprintf("%s does not run on %s while group %s is elsewhere; the order is kept", name, node,
				group), true
		}
		for _, r := range st.AllResources() {
			n, _ := st.FindNode(r.Node)
			if r.Group != group || r.Name != name || node != "" && r.Node != node || node == "" && n.State == api.NodeDown {
				continue
			}
			where, done = fmt.Sprintf("%s is %s on %s", name, r.State, r.Node),
				r.State == want || want == cluster.StateOffline && stopped(r)
			if !done {
				break
			}
		}
		return where, done, nil
	}
}
