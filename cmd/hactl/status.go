package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

// statusCmd implements `hactl status`. Its exit code reflects the health of the cluster.
type statusCmd struct {
	env   *env
	Watch bool
	All   bool // Show all groups and incidents, even if they do not fit on a screen.
}

func statusCommand(e *env) *cli.Command {
	return &cli.Command{Name: "status", Usage: "Show the health, incidents, groups, nodes and resources of the cluster",
		Description: "The exit code is 0 if the cluster is healthy, 1 if it is degraded, and 2 if a group is down or " +
			"quorum is lost. With -o wide, the tables also show addresses, leases and probe results.\n\n" +
			"The cluster is degraded if a warning or critical incident is open, a node is down, or a group is " +
			"not fully online or has no ready standby. A group whose service responds with errors counts as " +
			"down. Without quorum, the command shows the local copy of the state, which may be out of date.",
		UsageText: "hactl status\nhactl status --watch\nhactl status -o wide",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "watch", Aliases: []string{"w"}, Usage: "Refresh the status every second until Ctrl-C or --timeout"},
			&cli.BoolFlag{Name: "all", Aliases: []string{"a"}, Usage: "Show all groups and incidents, even if they do not fit on a screen"},
		},
		Action: withoutArgs(func(c *cli.Context) error {
			return (&statusCmd{env: e, Watch: c.Bool("watch"), All: c.Bool("all")}).run(c.Context)
		})}
}

func (cmd *statusCmd) run(ctx context.Context) error {
	if cmd.Watch {
		return cmd.watch(ctx)
	}
	st, err := cmd.env.fetchSettledStatus(ctx)
	if err != nil {
		return err
	}
	if cmd.env.JSON {
		if err := cmd.env.printJSON(st); err != nil {
			return err
		}
	} else {
		cmd.printStatus(st)
	}
	switch st.Health {
	case api.HealthOK:
		return nil
	case api.HealthDegraded:
		return exitError(exitFailed)
	}
	return exitError(exitDown)
}

// fetchSettledStatus returns the status, and briefly rechecks an uncertain one to avoid false alerts in monitoring.
func (e *env) fetchSettledStatus(ctx context.Context) (api.Status, error) {
	ctx, cancel := e.withTimeout(ctx, defaultTimeout)
	defer cancel()
	recheckCtx, stop := context.WithTimeout(ctx, e.RecheckTimeout)
	defer stop()
	st, err := e.fetchStatus(ctx)
	for err == nil && st.IsUncertain() && e.waitForNextPoll(recheckCtx) {
		if again, err := e.fetchStatus(ctx); err == nil { // On an error, the previous status is more useful.
			st = again
		}
	}
	return st, err
}

// noGroupsMessage explains an empty group list. A node without a leader may not know the groups yet.
func noGroupsMessage(st api.Status) string {
	if st.Stale {
		return "The groups are unknown until this node can reach a leader."
	}
	return "No groups are configured yet. To add one, run `hactl protect` or `hactl apply cluster.toml`."
}

func (cmd *statusCmd) printStatus(st api.Status) {
	e := cmd.env
	cmd.printHeader(st)
	cmd.printIncidents(st)

	condensed, omittedGroups := condenseStatus(st, cmd.All)
	e.printf("\n")
	if len(st.Groups) == 0 {
		e.printParagraph(noGroupsMessage(st))
	} else {
		e.printGroups(condensed.Groups)
		e.printVerifications(condensed.Groups)
		e.printOlderFiles(condensed.Groups)
	}
	if omittedGroups != "" {
		e.printParagraph(omittedGroups)
	}
	e.printf("\n")
	e.printNodes(condensed.Nodes, explain.CurrentOperation(st))
	if resources := condensed.AllResources(); len(resources) > 0 {
		for i, r := range resources {
			isSelfExplanatory := !needsAttention(r) || st.HasIncidentAbout(r)
			if isSelfExplanatory && !e.Wide {
				resources[i].Detail = ""
			}
		}
		e.printf("\n")
		e.printResources(resources)
	}
	cmd.printNotes(st, condensed.Groups)
	cmd.printFooter(st)
}

// printHeader prints the lines about the cluster as a whole.
func (cmd *statusCmd) printHeader(st api.Status) {
	e := cmd.env
	e.printf("%s  %s  %s\n", e.colorize(bold, "Cluster"), truncate(sanitize(st.Cluster), 40),
		e.colorize(stateColor(string(st.Health)), strings.ToUpper(string(st.Health))))
	if op := explain.CurrentOperation(st); op != nil {
		e.printItem("Task", op.String())
	}
	color := ""
	if st.Quorum.Alive < st.Quorum.Needed {
		color = red
	}
	e.printColoredItem(color, "Quorum", st.Quorum.Summary())
	if st.Quorum.FaultTolerance != "" {
		e.printItem("", st.Quorum.FaultTolerance)
	}
	if st.Quorum.Witness != nil {
		e.printItem("Witness", st.Quorum.Witness.Summary())
	}
	if st.Stale {
		e.printColoredItem(yellow, "Warning", fmt.Sprintf("Node %s cannot reach a leader, so this status may be out of date.", st.Node))
	}
}

func (cmd *statusCmd) printIncidents(st api.Status) {
	stories := incident.Stories(st.Incidents)
	shown := stories
	if !cmd.All {
		shown = shown[:min(len(shown), maxIncidentsShown)]
	}
	for _, story := range shown {
		cmd.env.printStory(story, cmd.All)
	}
	if more := len(stories) - len(shown); more > 0 {
		cmd.env.printf("\nTo see %s, run `hactl status --all`.\n", pluralize(more, "more incident"))
	}
}

// printNotes prints the information about the shown groups, the nodes and the work in progress that is not an incident.
func (cmd *statusCmd) printNotes(st api.Status, groups []api.GroupStatus) {
	var notes []string
	if advice := adviseOnRun(st.Rolling); advice != "" {
		notes = append(notes, advice)
	}
	for _, m := range explain.ManualMaintenance(st) {
		notes = append(notes, api.MaintenanceNote(m).Explain(cmd.env.formatTime))
	}
	for _, note := range explain.Notes(st, groups...) {
		notes = append(notes, note.Explain(cmd.env.formatTime))
	}
	if len(notes) > 0 {
		cmd.env.printf("\n")
	}
	for _, note := range notes {
		cmd.env.printItem("Note", note)
	}
}

// adviseOnRun says how to continue or end a rolling run. It returns "" if the cluster does that by itself.
func adviseOnRun(r *api.RollingStatus) string {
	switch {
	case r == nil, r.Deployment != nil, r.Patch != nil && r.Current() != nil:
		return ""
	case r.Patch != nil:
		return "No node is patched until you run `hactl rolling end`."
	case r.Current() != nil:
		return fmt.Sprintf("If the rolling run of `%s` was interrupted, run `hactl rolling run --continue`.", api.QuoteCommand(r.Command))
	}
	return fmt.Sprintf("The rolling run of `%s` has stopped: %s. To end it, run `hactl rolling end`.", api.QuoteCommand(r.Command), r.Stopped)
}

// printFooter prints the settings of the cluster and the latest event.
func (cmd *statusCmd) printFooter(st api.Status) {
	e := cmd.env
	e.printf("\n")
	protection := "address lifetime"
	if st.Timing.Layer == lease.Filter {
		protection = "nftables"
	}
	e.printParagraph("Split-brain protection: " + protection)
	if st.Config == 0 {
		e.printParagraph("Configuration: not applied yet")
	} else {
		e.printParagraph(fmt.Sprintf("Configuration: version %d, timing profile %s", st.Config, st.Profile))
	}
	if e.Wide {
		e.printParagraph(fmt.Sprintf("Reported by: %s at %s", st.Node, e.formatTime(st.At)))
	}
	if ev := st.LastEvent; ev != nil {
		e.printf("%s\n", wrap(fmt.Sprintf("Last event: %s, %s", e.formatAgo(ev.Time), e.describeEvent(*ev).Format(e.formatTime)), 0, 2))
	}
}

// displayState returns the word for a group in a table. It is what clients get, which matters more than the states of
// the resources: a service that responds with errors is online, but its group is down.
func displayState(g api.GroupStatus) string {
	switch {
	case g.Offline && g.Phase != cluster.PhaseUnowned:
		return "stopping"
	case g.Phase == cluster.PhaseReleasing && g.Availability != cluster.Down:
		return "moving"
	case g.Availability == cluster.Up:
		return api.GroupOnline
	}
	return string(g.Availability)
}

func (e *env) printGroups(groups []api.GroupStatus) {
	t := table{head: []string{"GROUP", "STATE", "OWNER", "SINCE", "VIRTUAL IP", "STANDBY", "RAN THERE"},
		intact: "VIRTUAL IP", oneLineIfPiped: true}
	for _, g := range groups {
		owner := cmp.Or(g.Owner, "-")
		var standbys, lastRuns []string
		for _, s := range g.Standbys {
			if s.Cold {
				lastRuns = append(lastRuns, e.formatLastRun(s))
			}
			switch {
			case s.Ready && g.Why.Everywhere: // The standby handles requests like the owner.
				owner += ", " + s.Node
			case s.Ready && !s.OlderFiles.IsZero():
				standbys = append(standbys, s.Node+" (older files)")
			case s.Ready:
				standbys = append(standbys, s.Node+" (ready)")
			case s.Why.Code == catalog.NoteStandbyUnknown:
				standbys = append(standbys, s.Node+" (unknown)")
			default:
				standbys = append(standbys, s.Node+" (not ready)")
			}
		}
		t.add(g.Name, displayState(g), owner, e.formatAgo(g.Since), strings.Join(g.Addresses, ","), strings.Join(standbys, ", "),
			strings.Join(lastRuns, ", "))
	}
	e.printTable(t)
}

// printVerifications states for each group that should be online whether other nodes can reach it.
func (e *env) printVerifications(groups []api.GroupStatus) {
	for _, g := range groups {
		if summary := g.Verification.Summary; !summary.IsZero() && !g.Offline {
			e.printParagraph(summary.Sentence(e.formatTime))
		}
	}
}

// printOlderFiles explains each standby that has older files. The incident about these files opens only later.
func (e *env) printOlderFiles(groups []api.GroupStatus) {
	for _, g := range groups {
		for _, s := range g.Standbys {
			if s.Ready && !s.OlderFiles.IsZero() {
				e.printParagraph(s.OlderFiles.Sentence(e.formatTime) + " " + s.OlderFiles.Remedy(nil, nil))
			}
		}
	}
}

// formatLastRun returns when the service last ran on a cold standby.
func (e *env) formatLastRun(s api.StandbyStatus) string {
	if s.LastRan.IsZero() {
		return "never"
	}
	return e.formatAgo(s.LastRan)
}

// printNodes prints the table of the nodes. op may be nil.
func (e *env) printNodes(nodes []api.NodeStatus, op *explain.Operation) {
	t := table{head: []string{"NODE", "ROLE", "STATE", "OWNS", "VERSION", "LAST SEEN", "LEASE", "ADDRESS", "DETAILS"},
		shrink: []string{"OWNS"}}
	for _, n := range nodes {
		state, details := describeNodeState(n)
		if op.HasNode(n.Name) {
			state, details = op.NodeState, slices.DeleteFunc(details, api.IsDrainFlag)
		}
		var lastSeen, lease, addresses string
		if e.Wide || n.State == api.NodeDown {
			lastSeen = describeLastSeen(n)
		}
		if e.Wide {
			addresses = strings.Join(n.Addresses, ",")
		}
		if e.Wide && n.Lease > 0 {
			lease = timefmt.Duration(n.Lease)
		}
		t.add(n.Name, string(n.Role), state, strings.Join(n.Groups, ","), n.Version, lastSeen, lease, addresses,
			strings.Join(details, ", "))
	}
	e.printTable(t)
}

// describeNodeState returns the word for a node in a table, and further words such as "leader".
func describeNodeState(n api.NodeStatus) (state string, details []string) {
	state = n.State
	if n.Leader {
		details = append(details, "leader")
	}
	for _, flag := range n.Flags {
		if api.IsDrainFlag(flag) && n.State == api.NodePaused {
			state = flag // A drain also pauses the node. Show the state that the user requested.
		} else {
			details = append(details, flag)
		}
	}
	if !n.Voter {
		details = append(details, "no-vote")
	}
	return state, details
}

// describeLastSeen returns the age of a node's last heartbeat, or "" if it is unknown.
func describeLastSeen(n api.NodeStatus) string {
	switch {
	case n.LastSeen >= 0:
		return timefmt.Duration(n.LastSeen) + " ago"
	case n.State == api.NodeDown || n.State == api.NodeJoining:
		return "never"
	}
	return ""
}

func (e *env) printResources(resources []api.ResourceStatus) {
	t := table{head: []string{"GROUP", "RESOURCE", "TYPE", "NODE", "STATE", "HEALTH", "SINCE", "DETAIL"},
		shrink: []string{"RESOURCE"}}
	for _, r := range resources {
		t.add(r.Group, r.Name, r.Type, r.Node, string(r.State), r.DescribeHealth(), e.formatAgo(r.Since), r.Detail)
	}
	e.printTable(t)
}
