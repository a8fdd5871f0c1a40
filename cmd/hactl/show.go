package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

func nodeShowCommand(e *env) *cli.Command {
	return &cli.Command{Name: "show", Usage: "Show the details, incidents and resources of a node", ArgsUsage: "NODE",
		UsageText: "hactl node show tomcat1",
		Action:    withArg("node", func(c *cli.Context, node string) error { return e.showNode(c.Context, node) })}
}

func resourceShowCommand(e *env) *cli.Command {
	return &cli.Command{Name: "show", Usage: "Show the state and the incidents of a resource on each node", ArgsUsage: "RESOURCE",
		UsageText: "hactl resource show tomcat\nhactl resource show web/tomcat",
		Action:    withArg("resource", func(c *cli.Context, r string) error { return e.showResource(c.Context, r) })}
}

// selectIncidents returns the matching incidents. The result is never nil, so that it is encoded as a JSON list.
func selectIncidents(st api.Status, matches func(incident.Description) bool) []incident.Description {
	selected := []incident.Description{}
	for _, in := range st.Incidents {
		if matches(in) {
			selected = append(selected, in)
		}
	}
	return selected
}

func (e *env) printIncidents(incidents []incident.Description) {
	for _, story := range incident.Stories(incidents) {
		e.printStory(storyView{Story: story})
	}
}

func (e *env) showGroup(ctx context.Context, name string) error {
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	g, err := st.FindGroup(name)
	if err != nil {
		return err
	}
	incidents := selectIncidents(st, func(in incident.Description) bool { return in.Subject.Group == g.Name })
	if e.JSON {
		return e.printJSON(struct {
			api.GroupStatus
			Incidents []incident.Description `json:"incidents"`
		}{g, incidents})
	}
	e.printItem("Group", g.Name)
	e.printColoredItem(stateColor(displayState(g)), "State", displayState(g))
	e.printItem("Owner", fmt.Sprintf("%s (epoch %d)", cmp.Or(g.Owner, "none"), g.Epoch))
	e.printItem("Since", e.formatMoment(g.Since))
	if len(g.Addresses) > 0 {
		e.printItem("Address", strings.Join(g.Addresses, ", "))
	}
	e.printReason(g.Why)
	for _, s := range g.Standbys {
		text := s.Node + " is ready."
		if !s.Ready {
			text = s.Node + " is not ready. " + s.Why.Sentence(e.formatTime)
		} else if !s.OlderFiles.IsZero() {
			text = s.Node + " is ready only for a failover. " + s.OlderFiles.Explain(e.formatTime)
		}
		switch {
		case s.Cold && s.LastRan.IsZero():
			text += " The service has never run there under the cluster's control."
		case s.Cold:
			text += " The service last ran there at " + e.formatMoment(s.LastRan) + "."
		}
		if len(s.UpdatedSince) > 0 {
			text += " The version of " + strings.Join(s.UpdatedSince, " and ") + " has changed since then."
		}
		e.printItem("Standby", text)
	}
	for _, m := range g.Mirrors {
		e.printItem("Mirror", m.Summary.Sentence(e.formatTime))
	}
	for _, note := range g.Notes {
		e.printItem("Note", note.Explain(e.formatTime))
	}
	e.printIncidents(incidents)
	if len(g.Resources) > 0 {
		e.printf("\n")
		for i := range g.Resources {
			g.Resources[i].Group = "" // Omit the column, because the name is printed above.
		}
		e.printResources(g.Resources)
	}
	if g.Uptime != nil {
		e.printUptime(*g.Uptime)
	}
	return nil
}

func (e *env) printUptime(u incident.Uptime) {
	e.printf("\nAvailability: %v%% since %s\n", u.Percent, e.formatMoment(u.Since))
	if u.Count == 0 {
		return
	}
	e.printf("Downtime: %s in %s (%s planned, %s unplanned)\n\n", timefmt.Duration(u.Planned+u.Unplanned),
		pluralize(u.Count, "outage"), timefmt.Duration(u.Planned), timefmt.Duration(u.Unplanned))

	t := table{head: []string{"START", "DURATION", "TYPE", "CAUSE"}}
	for _, o := range u.Outages {
		duration, kind := "ongoing", "unplanned"
		if !o.IsOngoing() {
			duration = timefmt.Duration(o.To.Sub(o.From))
		}
		if o.Planned {
			kind = "planned"
		}
		t.add(e.formatTime(o.From), duration, kind, o.Cause.Format(e.formatTime))
	}
	e.printTable(t)
	if unlisted := u.Count - len(u.Outages); unlisted > 0 {
		e.printf("The downtime also includes %s.\n", pluralize(unlisted, "earlier outage"))
	}
}

func (e *env) showNode(ctx context.Context, name string) error {
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	n, err := st.FindNode(name)
	if err != nil {
		return err
	}
	incidents := selectIncidents(st, func(in incident.Description) bool { return isAboutNode(in.Subject, in.Args, name) })
	resources := slices.DeleteFunc(st.AllResources(), func(r api.ResourceStatus) bool { return r.Node != name })
	if e.JSON {
		return e.printJSON(struct {
			api.NodeStatus
			Incidents []incident.Description `json:"incidents"`
			Resources []api.ResourceStatus   `json:"resources"`
		}{n, incidents, resources})
	}
	e.printNodeDetails(n)
	e.printIncidents(incidents)
	if len(resources) > 0 {
		e.printf("\n")
		for i := range resources {
			resources[i].Node = "" // Omit the column, because the name is printed above.
		}
		e.printResources(resources)
	}
	return nil
}

// isAboutNode reports whether an incident concerns a node, directly or as the owner of a group.
func isAboutNode(s incident.Subject, args map[string]string, node string) bool {
	return s.Node == node || s.Name == node || s.Node == "" && args["owner"] == node
}

func (e *env) printNodeDetails(n api.NodeStatus) {
	printIfSet := func(label, text string) {
		if text != "" {
			e.printItem(label, text)
		}
	}
	state, details := describeNodeState(n)
	e.printItem("Node", n.Name)
	e.printItem("Role", string(n.Role))
	e.printColoredItem(stateColor(state), "State", strings.Join(append([]string{state}, details...), ", "))
	printIfSet("Seen", describeLastSeen(n))
	printIfSet("Address", strings.Join(n.Addresses, ", "))
	printIfSet("Version", n.Version)
	if n.Config > 0 {
		e.printItem("Config", fmt.Sprintf("version %d", n.Config))
	}
	printIfSet("Owns", strings.Join(n.Groups, ", "))
	printIfSet("Clients", n.Clients)
	if n.Lease > 0 {
		e.printItem("Lease", timefmt.Duration(n.Lease)+" left")
	}
	var abilities []string
	for _, test := range n.Abilities {
		if test.Error == "" {
			abilities = append(abilities, string(test.Name))
		} else {
			e.printItem("Lacks", string(test.Name)+": "+test.Error)
		}
	}
	printIfSet("Supports", strings.Join(abilities, ", "))
	if count := len(n.Pauses); count > 0 {
		latest := n.Pauses[count-1]
		e.printItem("Pauses", fmt.Sprintf("%d in the last 14 days. The latest lasted %s and ended at %s.", count,
			timefmt.Duration(latest.Length), e.formatTime(latest.End)))
	}
	for _, note := range n.Notes {
		e.printItem("Note", note.Explain(e.formatTime))
	}
}

func (e *env) showResource(ctx context.Context, arg string) error {
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	group, name, err := findResource(st, arg)
	if err != nil {
		return err
	}
	instances := slices.DeleteFunc(st.AllResources(), func(r api.ResourceStatus) bool { return r.Group != group || r.Name != name })
	incidents := selectIncidents(st, func(in incident.Description) bool {
		return slices.ContainsFunc(instances, func(r api.ResourceStatus) bool { return r.IsSubjectOf(in) })
	})
	if e.JSON {
		return e.printJSON(struct {
			Group     string                 `json:"group"`
			Name      string                 `json:"name"`
			Nodes     []api.ResourceStatus   `json:"nodes"`
			Incidents []incident.Description `json:"incidents"`
		}{group, name, instances, incidents})
	}
	e.printItem("Resource", name)
	e.printItem("Group", group)
	for i, r := range instances {
		if i == 0 {
			e.printItem("Type", r.Type)
			e.printItem("Optional", yesNo(r.Optional))
		}
		e.printf("\n%s\n", e.colorize(bold, wrap("On "+cmp.Or(r.Node, "no node"), 0, 0)))
		e.printField("State", string(r.State))
		e.printField("Since", e.formatMoment(r.Since))
		e.printField("Health", r.DescribeHealth())
		e.printField("Detail", r.Detail)
	}
	e.printIncidents(incidents)
	return nil
}
