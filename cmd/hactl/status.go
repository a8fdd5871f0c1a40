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
	return &cli.Command{Name: "status", Usage: "Show whether users are served, and what needs attention",
		Description: "The exit code is 0 if the cluster is healthy, 1 if it is degraded, and 2 if a group is down or " +
			"quorum is lost. With -o wide, it also shows what is in order: quorum, versions, resources and probe results.\n\n" +
			"The cluster is degraded if a warning or critical incident is open, a node is down, or a group is " +
			"not fully online or has no ready standby. A group whose service responds with errors counts as " +
			"down. Without quorum, the command shows the local copy of the state, which may be out of date.",
		UsageText: "hactl status\nhactl status --watch\nhactl status -o wide",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "watch", Aliases: []string{"w"}, Usage: "Refresh the status every second until Ctrl-C or --timeout"},
			&cli.BoolFlag{Name: "all", Aliases: []string{"a"}, Usage: "Show all groups, and all incidents in full"},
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

// printStatus prints whether users are served, then what is wrong, and then the tables. What is in order appears only
// with -o wide.
func (cmd *statusCmd) printStatus(st api.Status) {
	e := cmd.env
	service := explain.AssessService(st, st.Groups...)
	cmd.printAnswer(st, service)

	stories, listed := arrangeStories(explain.SortIncidents(st), service, cmd.All)
	for i, story := range stories {
		if i == 0 && story.CauseMessage.Contains(catalog.LogLocation) {
			story.Detail = func() { e.printField("", adviseOnLog(st, story.Description)) }
		}
		if i < maxIncidentsShown || cmd.All {
			e.printStory(story)
		} else {
			listed = slices.Insert(listed, i-maxIncidentsShown, story.Story)
		}
	}
	e.printListed(listed, "hactl status --all")

	condensed, omittedGroups := condenseStatus(st, cmd.All)
	cmd.printNotes(st, condensed.Groups)
	e.printf("\n")
	if len(st.Groups) == 0 {
		e.printParagraph(noGroupsMessage(st))
	} else {
		e.printGroups(condensed.Groups, !e.Wide)
	}
	if omittedGroups != "" {
		e.printParagraph(omittedGroups)
	}
	e.printf("\n")
	e.printNodes(condensed.Nodes, explain.CurrentOperation(st), !e.Wide)
	if resources := cmd.selectResources(condensed); len(resources) > 0 {
		e.printf("\n")
		e.printResources(resources)
	}
	cmd.printFooter(st)
}

// adviseOnLog says how to see the log that the cause of an incident names. A witness may not read the logs of services.
func adviseOnLog(st api.Status, in incident.Description) string {
	advice := "To see the errors in that log, run `hactl why " + in.Subject.Group + "`"
	if self, _ := st.FindNode(st.Node); self.Role == cluster.RoleWitness {
		advice += " on " + cmp.Or(in.CauseMessage.Args["node"], in.Subject.Node, "a member")
	}
	return advice + "."
}

// printAnswer prints the first sentences, which say whether users are served.
func (cmd *statusCmd) printAnswer(st api.Status, service explain.Service) {
	name := "Cluster " + truncate(st.Cluster, 40)
	answer := name + " is " + strings.ToUpper(string(st.Health)) + ". " + explain.Summarize(st, st.Groups...)
	switch {
	case service.State == explain.NoGroups:
		answer = name + " is " + strings.ToUpper(string(st.Health)) + "."
	case service.State == explain.Down, st.Stale:
		answer = name + ": " + service.Text + "."
	}
	cmd.env.printf("%s\n", cmd.env.colorize(stateColor(string(st.Health)), wrap(answer, 0, 0)))
}

// selectResources returns the resources that have a problem which nothing above has stated, or all with -o wide.
func (cmd *statusCmd) selectResources(st api.Status) []api.ResourceStatus {
	resources := st.AllResources()
	if cmd.env.Wide {
		return resources
	}
	return slices.DeleteFunc(resources, func(r api.ResourceStatus) bool {
		g, _ := st.FindGroup(r.Group)
		node, _ := st.FindNode(r.Node)
		isExpected := g.Offline || !node.Responds() || g.Availability == cluster.Down && r.State == cluster.StateOffline
		return !needsAttention(r) || isExpected || st.HasIncidentAbout(r)
	})
}

// printNotes prints the information about the shown groups, the nodes and the work in progress that is not an incident.
func (cmd *statusCmd) printNotes(st api.Status, groups []api.GroupStatus) {
	e := cmd.env
	var notes []string
	if op := explain.CurrentOperation(st); op != nil {
		notes = append(notes, op.String())
	}
	if advice := adviseOnRun(st.Rolling); advice != "" {
		notes = append(notes, advice)
	}
	for _, m := range explain.ManualMaintenance(st) {
		notes = append(notes, api.MaintenanceNote(m).Explain(cmd.env.formatTime))
	}
	for _, note := range explain.Notes(st, groups...) {
		notes = append(notes, note.Explain(cmd.env.formatTime))
	}
	for _, g := range groups {
		if e.Wide && !g.Verification.Summary.IsZero() && !g.Offline || hasUnreportedCheckFailure(st, g) {
			notes = append(notes, g.Verification.Summary.Sentence(e.formatTime))
		}
		notes = append(notes, e.describeOlderFiles(st, g)...)
	}
	e.printNotes(notes)
}

func (e *env) printNotes(notes []string) {
	if len(notes) > 0 {
		e.printf("\n")
	}
	for _, note := range notes {
		e.printItem("Note", note)
	}
}

// hasUnreportedCheckFailure reports whether the checks of a group from other nodes do not pass, and no incident says so.
func hasUnreportedCheckFailure(st api.Status, g api.GroupStatus) bool {
	why := g.Verification.Summary
	hasNoResult := slices.ContainsFunc([]catalog.Code{catalog.VerifyNotRunning, catalog.VerifyPending, catalog.VerifyNoCheck,
		catalog.VerifyNoObserver}, why.Contains)
	isReported := slices.ContainsFunc(st.Incidents, func(in incident.Description) bool {
		return in.Subject.Group == g.Name && (in.Code == catalog.GroupUnreachable || in.Code == catalog.OutsideChecksFail)
	})
	return !why.IsZero() && g.Verification.State != cluster.Verified && !hasNoResult && !isReported && !g.Offline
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

// printFooter prints the quorum and the settings of the cluster if they need attention, and always with -o wide.
func (cmd *statusCmd) printFooter(st api.Status) {
	e, q := cmd.env, st.Quorum
	var lines []string
	isAtRisk := len(st.Nodes) > 1 && (q.FailureTolerance() <= 0 || q.Alive < q.Voters || q.Pending != "")
	isInAnswer := st.Health == api.HealthOK && len(st.Groups) == 1 && q.Voters == 1 // A pair without a witness.
	if e.Wide || isAtRisk && !st.Stale && !isInAnswer {
		lines = append(lines, "Quorum: "+q.Summary()+".")
		if e.Wide || q.Voters < 3 {
			lines[0] += " " + q.FaultTolerance
		}
	}
	if q.Witness != nil { // The table of the nodes has no row for a store.
		lines = append(lines, "Witness: "+q.Witness.Summary())
	}
	if st.Timing.Layer != lease.Filter && (e.Wide || len(st.Groups) > 0) {
		lines = append(lines, "Split-brain protection: address lifetime")
	} else if e.Wide {
		lines = append(lines, "Split-brain protection: nftables")
	}
	for _, g := range st.Groups {
		if in := g.LastOutage; in != nil && len(st.Groups) == 1 && st.Health == api.HealthOK && st.At.Sub(in.End) < recentOutageAge {
			lines = append(lines, "The last outage ended "+e.formatAgo(in.End)+". For its cause, run `hactl why`.")
		}
	}

	if e.Wide {
		configuration := fmt.Sprintf("version %d, timing profile %s", st.Config, st.Profile)
		if st.Config == 0 {
			configuration = "not applied yet"
		}
		lines = append(lines, "Configuration: "+configuration, fmt.Sprintf("Reported by: %s at %s", st.Node, e.formatTime(st.At)))
		if ev := st.LastEvent; ev != nil {
			lines = append(lines, fmt.Sprintf("Last event: %s, %s", e.formatAgo(ev.Time), e.describeEvent(*ev).Format(e.formatTime)))
		}
	}

	if len(lines) > 0 {
		e.printf("\n")
	}
	for _, line := range lines {
		e.printf("%s\n", wrap(line, 0, 2))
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
	case g.Doubt != "":
		return "probe fails"
	}
	return string(g.Availability)
}

// printGroups prints the table of the groups. The compact table shows the last run only if a cold standby is untested.
func (e *env) printGroups(groups []api.GroupStatus, isCompact bool) {
	t := table{head: []string{"GROUP", "STATE", "OWNER", "SINCE", "VIRTUAL IP", "STANDBY", "RAN THERE"},
		intact: "VIRTUAL IP", oneLineIfPiped: true}
	for _, g := range groups {
		owner := cmp.Or(g.Owner, "-")
		var standbys, lastRuns []string
		for _, s := range g.Standbys {
			if s.Cold && (!isCompact || slices.ContainsFunc(g.Standbys, isUntested)) {
				lastRuns = append(lastRuns, e.formatLastRun(s))
			}
			switch {
			case s.Ready && g.Why.Everywhere: // The standby handles requests like the owner.
				owner += ", " + s.Node
			case s.Ready && s.OlderFiles.Contains(catalog.NodeHasOtherFiles):
				standbys = append(standbys, s.Node+" (files differ)")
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

func hasNeverRun(s api.StandbyStatus) bool { return s.Cold && s.LastRan.IsZero() }

func isUntested(s api.StandbyStatus) bool { return hasNeverRun(s) || len(s.UpdatedSince) > 0 }

// describeOlderFiles explains each standby that has older files, until the incident about these files opens.
func (e *env) describeOlderFiles(st api.Status, g api.GroupStatus) (notes []string) {
	for _, s := range g.Standbys {
		isReported := slices.ContainsFunc(st.Incidents, func(in incident.Description) bool {
			return in.Subject.Group == g.Name && (in.Code == catalog.FilesDiffer || in.Code == catalog.OwnerOutdated || in.WayBack != "")
		})
		if s.Ready && !s.OlderFiles.IsZero() && !isReported {
			notes = append(notes, s.OlderFiles.Explain(e.formatTime))
		}
	}
	return notes
}

// formatLastRun returns when the service last ran on a cold standby.
func (e *env) formatLastRun(s api.StandbyStatus) string {
	if s.LastRan.IsZero() {
		return "never"
	}
	if len(s.UpdatedSince) > 0 {
		return e.formatAgo(s.LastRan) + " (other " + strings.Join(s.UpdatedSince, " and ") + ")"
	}
	return e.formatAgo(s.LastRan)
}

// printNodes prints the table of the nodes. op may be nil. The compact table leaves out the groups, the leader, and the
// versions if they are equal.
func (e *env) printNodes(nodes []api.NodeStatus, op *explain.Operation, isCompact bool) {
	versions := map[string]bool{}
	for _, n := range nodes {
		versions[n.Version] = true
	}
	delete(versions, "")

	t := table{head: []string{"NODE", "ROLE", "STATE", "OWNS", "VERSION", "LAST SEEN", "LEASE", "ADDRESS", "DETAILS"},
		shrink: []string{"OWNS"}}
	for _, n := range nodes {
		if isCompact {
			n.Groups, n.Leader = nil, false
		}
		if isCompact && len(versions) < 2 {
			n.Version = ""
		}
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
