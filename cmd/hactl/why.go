package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

// recentOutageAge is for how long an outage that has ended is mentioned. An administrator may arrive only the next morning.
const recentOutageAge = 24 * time.Hour

// whyCmd implements `hactl why`, which explains the state of a group and what to do about it.
type whyCmd struct {
	env   *env
	Group string // It may be empty if there is only one group.
	Long  bool   // Show all incidents in full and the whole history.

	recentErrors []api.Excerpt        // what the services have logged although they pass their probes
	deployment   *cluster.Deployment  // the deployment that may have caused recentErrors
	shownChange  incident.Description // the incident whose changed files follow the summary, if there is one
}

func whyCommand(e *env) *cli.Command {
	return &cli.Command{Name: "why", Usage: "Explain the state of a group, its cause and what to do", ArgsUsage: "[GROUP]",
		Description: "Shows whether users are served, and the open incidents with their cause and remedy. If nothing is " +
			"wrong now, it shows which pages the probes check, the errors of the last 15 minutes in the log of the service, and " +
			"the last outage or change of owner. " +
			"You can omit GROUP if the cluster has only one group.",
		UsageText: "hactl why\nhactl why web --long",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "long", Aliases: []string{"l"},
			Usage: "Show all incidents in full, the last outage, and the details of the last move"}},
		Action: withOptionalArg("group", func(c *cli.Context, group string) error {
			return (&whyCmd{env: e, Group: group, Long: c.Bool("long")}).run(c.Context)
		})}
}

func (cmd *whyCmd) run(ctx context.Context) error {
	st, err := cmd.env.fetchSettledStatus(ctx) // The leader often changes just after a failover.
	if err != nil {
		return err
	}
	g, err := cmd.selectGroup(st)
	if err != nil {
		return err
	}
	events, err := cmd.env.fetchEvents(ctx, 0)
	if err != nil {
		return err
	}
	excerpts := cmd.env.fetchExcerpts(ctx, g.Name)
	if explain.AssessService(st, g).Works() {
		cmd.recentErrors = cmd.env.fetchRecentErrors(ctx, g.Name)
	}
	if len(cmd.recentErrors) > 0 {
		cmd.deployment = cmd.env.fetchRecentDeployment(ctx, g.Name, st.At)
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(struct {
			explain.Explanation
			Move     *api.Move     `json:"move"`
			Excerpts []api.Excerpt `json:"excerpts,omitempty"`
		}{explain.Group(st, events, g, nil), g.Move, slices.Concat(cmd.recentErrors, excerpts)})
	}
	cmd.printExplanation(st, g, explain.Group(st, events, g, cmd.env.formatTime), excerpts)
	return nil
}

func (cmd *whyCmd) selectGroup(st api.Status) (api.GroupStatus, error) {
	switch {
	case cmd.Group != "":
		return st.FindGroup(cmd.Group)
	case len(st.Groups) == 0:
		return api.GroupStatus{}, refusef("run `hactl status` to see the state of the cluster", "this node does not know any groups")
	case len(st.Groups) > 1:
		return api.GroupStatus{}, usagef("name the group, as in `hactl why "+st.Groups[0].Name+"`. `hactl status` lists the groups",
			"the cluster has %d groups", len(st.Groups))
	}
	return st.Groups[0], nil
}

// printExplanation prints whether users are served, then what is wrong now, and then what has happened last.
func (cmd *whyCmd) printExplanation(st api.Status, g api.GroupStatus, x explain.Explanation, excerpts []api.Excerpt) {
	e := cmd.env
	e.printParagraph(x.Summary)

	history := x.SelectHistory()
	if cmd.Long {
		history = explain.History{Change: x.LastChange, Outage: x.LastOutage, Failure: x.LastFailure}
	} else if len(cmd.recentErrors) > 0 { // The reader would take an old cause for that of the errors.
		history = explain.History{Omitted: cmp.Or(history.Outage, history.Omitted)}
	}
	printPast := func() {
		cmd.printHistory(history, x.AdjoiningDowntime, g.Move)
		isAfterFailure := history.Change != nil && g.Move != nil && g.Move.Reason.IsFailure()
		if history.Outage != nil || history.Failure != nil || isAfterFailure {
			e.printExcerpts(excerpts)
			excerpts = nil
		}
	}

	service := explain.AssessService(st, g)
	cmd.printChangedFiles(x, service)
	if service.Works() && (cmd.Long || len(cmd.recentErrors) > 0 || !x.HasRecentFailure(st.At)) {
		cmd.printUndetectedErrors(g, len(x.Incidents) > 0)
	}

	// An outage that has just ended comes before the warnings, unless something affects the users now.
	isCritical := slices.ContainsFunc(x.Incidents, func(in explain.Incident) bool { return in.Severity == catalog.Critical })
	isPastFirst := !cmd.Long && !isCritical && service.State <= explain.Running &&
		history.Outage != nil && st.At.Sub(history.Outage.End) < time.Hour
	if isPastFirst {
		printPast()
	}
	if service.State == explain.Starting && !cmd.Long { // A planned start has no incident, even if it is overdue.
		e.printExcerpts(slices.DeleteFunc(excerpts, func(x api.Excerpt) bool { return st.At.Sub(x.Time) > time.Minute }))
		excerpts = nil
	}
	excerpts = cmd.printStories(x, service, explain.HasSymptoms(st, g), excerpts)

	notes := append(x.Notes, e.describeOlderFiles(st, g)...)
	if x.Verification != "" && (cmd.Long || hasUnreportedCheckFailure(st, g)) {
		notes = append(notes, x.Verification)
	}
	e.printNotes(notes)

	if !isPastFirst {
		printPast()
	}
	if history.Omitted != nil && st.At.Sub(history.Omitted.End) < recentOutageAge {
		e.printf("\nAn earlier outage ended %s. To see it, add --long.\n", e.formatAgo(history.Omitted.End))
	}
}

// printChangedFiles continues the summary with the files that may have caused a failure, and with the way back. The story of
// an outage does that by itself.
func (cmd *whyCmd) printChangedFiles(x explain.Explanation, service explain.Service) {
	i := slices.IndexFunc(x.Incidents, func(in explain.Incident) bool { return in.Changed != "" })
	if i < 0 || service.State == explain.Down && service.Incident.Code != "" {
		return
	}
	cmd.shownChange = x.Incidents[i].Localized(cmd.env.formatTime)
	cmd.env.printField("Changed", cmd.shownChange.Changed)
	cmd.env.printField("Remedy", cmd.shownChange.WayBack)
}

// printUndetectedErrors helps a reader who has had a call although the probes pass.
func (cmd *whyCmd) printUndetectedErrors(g api.GroupStatus, hasIncidents bool) {
	e := cmd.env
	if len(g.CheckedPages) > 0 {
		e.printField("Checked", "The probes request only "+sanitize(strings.Join(g.CheckedPages, ", "))+". Errors on other pages are not detected.")
	}
	if len(cmd.recentErrors) == 0 {
		return
	}

	e.printExcerpts(cmd.recentErrors)

	// An open incident probably explains the errors. A restart beside its remedy would only add downtime.
	if hasIncidents {
		return
	}
	e.printf("\n")
	remedy := "Log in to the application. If that fails, repair what these errors name, such as the database or the permissions of a file. "
	if d := cmd.deployment; d != nil {
		e.printField("Changed", sanitize(strings.Join(d.FileNames(), ", "))+" was deployed "+e.formatAgo(d.Until)+".")
		remedy += "If the errors began with that version, run `hactl deploy --rollback --resource " + g.Name + "/" + d.Resource + "`."
	} else {
		remedy += "If they name nothing that you can repair, run `hactl resource restart " + g.Name + "/" + cmd.recentErrors[0].Resource + "`."
	}
	e.printField("Remedy", remedy)
}

// fetchRecentDeployment returns the latest deployment of a group if it has installed a new version in the last hour, or nil.
func (e *env) fetchRecentDeployment(ctx context.Context, group string, now time.Time) *cluster.Deployment {
	all, _ := callAgent(ctx, e, excerptTimeout, (*api.Client).Deployments) // The rest of the explanation is still useful.
	all = slices.DeleteFunc(all, func(d cluster.Deployment) bool { return d.Group != group || d.Sync != nil })
	if len(all) == 0 {
		return nil
	}
	d := slices.MaxFunc(all, func(a, b cluster.Deployment) int { return cmp.Compare(a.Number, b.Number) })
	if d.Result != cluster.DeploymentSucceeded || d.Reverts || d.NoRollback || now.Sub(d.Until) > time.Hour {
		return nil
	}
	return &d
}

// printStories prints each fault with the diagnostics of all its incidents. The first failure also gets the excerpts.
// If there is none, they are returned.
func (cmd *whyCmd) printStories(x explain.Explanation, service explain.Service, hasSymptoms bool, excerpts []api.Excerpt) []api.Excerpt {
	var descriptions []incident.Description
	for _, in := range x.Incidents {
		descriptions = append(descriptions, in.Description)
	}
	stories, listed := arrangeStories(descriptions, service, cmd.Long)
	for _, story := range stories {
		// The cause of an earlier failover does not explain the errors that users get now.
		if story.Code == catalog.GroupFailedOver && hasSymptoms && !cmd.Long {
			listed = append(listed, story.Story)
			continue
		}

		// A warning about differing files adds nothing to the way back.
		story.OmitsChange = story.OmitsChange || cmd.shownChange.HasSameChange(story.Description)
		if story.OmitsChange && story.CauseCode == catalog.CauseChangeSuspected && !cmd.Long {
			listed = append(listed, story.Story)
			continue
		}

		var diagnostics []explain.Diagnostic
		for _, in := range x.Incidents {
			isCause := in.Code == story.Code && in.Subject == story.Subject
			if !isCause && (in.CausedBy == 0 || in.CausedBy != story.ID) {
				continue
			}
			diagnostics = append(diagnostics, in.Diagnostics...)
			if in.Code == catalog.GroupFailedOver && x.LastOutage != nil && in.Args["downtime"] == "" && x.LastOutage.Includes(in.Start) {
				story.Downtime = max(story.Downtime, x.LastOutage.Downtime)
			}
		}

		var own []api.Excerpt
		if story.HasFailure() {
			own, excerpts = excerpts, nil
		}
		if !cmd.Long {
			own = dropOtherLogs(own, story.CauseMessage.Args["node"])
		}
		if slices.ContainsFunc(own, func(x api.Excerpt) bool { return x.Kind == api.ExcerptLog }) { // Its heading names the log.
			story.CauseMessage = story.CauseMessage.Without(catalog.LogLocation)
		}
		story.Detail = func() {
			cmd.printDiagnostics(diagnostics)
			cmd.env.printExcerpts(own)
			if len(own) > 0 {
				cmd.env.printf("\n")
			}
		}
		cmd.env.printStory(story)
	}
	cmd.env.printListed(listed, "hactl why --long")
	return excerpts
}

// printHistory prints what has happened, the latest first. planned is the downtime directly before or after the outage.
func (cmd *whyCmd) printHistory(h explain.History, planned time.Duration, move *api.Move) {
	cmd.printResolved("Last failure", h.Failure, 0) // It is always the latest.

	// A failover is the end of its outage, and has the same cause.
	change := h.Change
	if change != nil && h.Outage != nil && h.Outage.Includes(change.Time) && change.From != "" && change.To != "" && !cmd.Long {
		outage := *h.Outage
		outage.Diagnostics = slices.Concat(change.Diagnostics, outage.Diagnostics)
		cmd.printResolved("Last outage", &outage, planned)
		cmd.env.printField("Result", change.Reason)
		return
	}

	isOutageLater := change == nil || h.Outage != nil && h.Outage.Start.After(change.Time)
	if isOutageLater {
		cmd.printResolved("Last outage", h.Outage, planned)
	}
	if change != nil && (cmd.Long || h.Failure == nil && !isOutageLater) {
		if move != nil {
			cmd.printHeading("Last change of owner", describeOwnerChange(change.From, change.To))
		} else { // The change of owner is no longer in the history.
			cmd.printHeading("Last decision", string(change.Rule))
		}
		cmd.printChange(*change, move != nil && move.Reason.Message.NamesRequester())
		if cmd.Long && move != nil {
			cmd.printMoveDetails(*move)
		}
	}
	if !isOutageLater {
		cmd.printResolved("Last outage", h.Outage, planned)
	}
}

func (cmd *whyCmd) printHeading(heading, text string) {
	cmd.env.printf("\n%s: %s\n", cmd.env.colorize(bold, heading), wrap(text, len(heading)+2, 2))
}

func (cmd *whyCmd) printDiagnostics(diagnostics []explain.Diagnostic) {
	label := "Details"
	for _, d := range diagnostics {
		cmd.env.printField(label, cmd.env.formatTime(d.Time)+" "+d.Text)
		label = ""
	}
}

func (cmd *whyCmd) printChange(change explain.OwnerChange, reasonNamesRequester bool) {
	e := cmd.env
	e.printField("Reason", change.Reason)
	if change.RequestedBy != "" && !reasonNamesRequester {
		e.printField("", "This was requested by "+change.RequestedBy+".")
	}
	for _, evidence := range change.Evidence {
		e.printField("Evidence", evidence)
	}
	cmd.printDiagnostics(change.Diagnostics)
	e.printField("Downtime", describeMoveDowntime(change))
	e.printField("Time", e.formatMoment(change.Time))
}

// describeMoveDowntime returns "" if the downtime is not known.
func describeMoveDowntime(change explain.OwnerChange) string {
	const shortest = 10 * time.Millisecond // A smaller figure would suggest more precision than the measurement has.
	switch {
	case change.Downtime > 0 && change.Partial:
		return "at least " + timefmt.Duration(change.Downtime)
	case change.Downtime >= shortest:
		return "about " + timefmt.Duration(change.Downtime)
	case change.Downtime > 0:
		return "less than " + timefmt.Duration(shortest)
	}
	return ""
}

// printResolved prints an incident that has ended. in may be nil. planned is the downtime directly before or after it.
func (cmd *whyCmd) printResolved(heading string, in *explain.Incident, planned time.Duration) {
	if in == nil {
		return
	}
	e := cmd.env
	if in.Downtime > 0 {
		cmd.printHeading(heading, timefmt.Duration(in.Downtime+planned)+" of downtime")
	} else {
		cmd.printHeading(heading, in.Summary)
	}
	period := "from " + e.formatTime(in.Start) + " to " + e.formatMoment(in.End)
	if planned >= time.Second {
		period += ", plus " + timefmt.Duration(planned) + " of planned work"
	}
	if !cmd.shownChange.HasSameChange(in.Description) {
		e.printField("Changed", in.Changed)
	}
	e.printField("Cause", in.Cause)
	cmd.printDiagnostics(in.Diagnostics)
	e.printField("Time", period)
}

func describeOwnerChange(from, to string) string {
	switch {
	case from == "" && to == "":
		return "no owner"
	case from == to:
		return "stayed on " + to
	case from == "":
		return "started on " + to
	case to == "":
		return "stopped on " + from
	}
	return from + " -> " + to
}

// printMoveDetails prints the nodes that were not chosen, and the duration of a move.
func (cmd *whyCmd) printMoveDetails(m api.Move) {
	e := cmd.env
	e.printField("Event", fmt.Sprintf("%d (epoch %d)", m.Seq, m.Epoch))
	for _, r := range rejectedCandidates(m.Reason) {
		e.printField("Rejected", r.Node+": "+r.Why.Format(e.formatTime))
	}
	if m.Total > 0 {
		e.printField("Duration", describeMoveDuration(m))
	}
	if m.Tickled > 0 {
		e.printField("Clients", describeResets(m))
	}
	if m.Held.Total() > 0 {
		e.printField("Clients", describeHeld(m.Held))
	}
}

func describeMoveDuration(m api.Move) string {
	return fmt.Sprintf("%s, of which the start on %s took %s", timefmt.Duration(m.Total), m.To, timefmt.Duration(m.Start))
}

func describeResets(m api.Move) string {
	return "reset " + pluralize(m.Tickled, "connection") + " to the lost owner"
}
