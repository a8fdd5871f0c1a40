package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func resourceCommand(e *env) *cli.Command {
	setState := func(offline bool) cli.ActionFunc {
		return withArg("resource", func(c *cli.Context, r string) error { return e.setResourceState(c, offline, r) })
	}
	return &cli.Command{Name: "resource", Usage: "Show, start, stop and restart resources",
		Description: "If several groups have a resource with the same name, write GROUP/RESOURCE.",
		UsageText:   "hactl resource list\nhactl resource restart tomcat",
		Subcommands: []*cli.Command{
			{Name: "list", Usage: "List all resources with their state on each node",
				UsageText: "hactl resource list",
				Action: listAction(e, api.Status.AllResources,
					func(_ api.Status, all []api.ResourceStatus) {
						if len(all) == 0 {
							e.printf("No resources are configured.\n")
							return
						}
						e.printResources(all)
					})},
			resourceShowCommand(e),
			{Name: "online", Aliases: []string{"start"}, Usage: "Bring a resource online", ArgsUsage: "RESOURCE",
				Description: "Also starts a resource that was stopped with the service manager of the operating system.",
				UsageText:   "hactl resource online tomcat --node tomcat2 --wait",
				Flags:       []cli.Flag{nodeFlag("Start the resource only on `NODE` (default: all nodes)"), waitFlag, e.dryRunFlag()},
				Action:      setState(false)},
			{Name: "offline", Aliases: []string{"stop"}, Usage: "Take a resource offline", ArgsUsage: "RESOURCE",
				Description: "The resource stays offline until you run `hactl resource online`. Asks for confirmation.\n\n" +
					"If you stop the resource only on the owner, the group moves to a ready hot standby. Without a " +
					"hot standby, the group is down. If several groups have a resource of this name, write " +
					"GROUP/RESOURCE.",
				UsageText: "hactl resource offline tomcat --node tomcat2 --wait",
				Flags: []cli.Flag{nodeFlag("Stop the resource only on `NODE` (default: all nodes)"), yesFlag(), waitFlag,
					e.dryRunFlag()},
				Action: setState(true)},
			restartCommand(e),
			failCommand(e),
			agentsCommand(e),
		}}
}

// setResourceState brings a resource online or takes it offline, on the node in --node or on all nodes.
func (e *env) setResourceState(c *cli.Context, wantOffline bool, resource string) error {
	st, err := e.fetchStatus(c.Context)
	if err != nil {
		return err
	}
	group, name, err := findResource(st, resource)
	if err != nil {
		return err
	}
	req := api.ResourceStateRequest{Offline: wantOffline, Group: group, Resource: name, Node: c.String("node")}
	want := cluster.StateOnline
	if wantOffline {
		want = cluster.StateOffline
		question := fmt.Sprintf("Take resource %s offline on %s?", name, cmp.Or(req.Node, "all nodes"))
		if err := e.confirmRequest(c, req, question); err != nil {
			return err
		}
	}
	return e.submit(c.Context, req, c.Bool("wait"), resourceStateGoal(group, name, req.Node, want))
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
	return "", "", api.Errorf(api.CodeInvalid, "include the group name: "+strings.Join(groups, "/"+name+" or ")+"/"+name,
		"the resource name %q is ambiguous: it exists in the groups %s", arg, strings.Join(groups, ", "))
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
			if want == cluster.StateOnline && r.State == want && r.Health.IsDown() {
				return progress + ", but is " + r.DescribeHealth(), false, nil
			}
			reached := r.State == want || (want == cluster.StateOffline && isStopped(r))
			if !reached {
				return progress, false, nil
			}
		}
		switch {
		case progress != "":
			return progress, true, nil
		case node != "": // The status lists a resource only on the nodes where it should run.
			return fmt.Sprintf("saved the request for %s on %s (it takes effect when that node owns group %s)",
				name, node, group), true, nil
		default:
			return name + " has not appeared in the status yet", false, nil
		}
	}
}
