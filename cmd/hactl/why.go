package main

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

// whyCmd implements `hactl why`, which explains the state of a group and what to do about it.
type whyCmd struct {
	env   *env
	Group string // It may be empty if there is only one group.
	Long  bool   // Also show the nodes that were not chosen and the duration of the last move.
}

func whyCommand(e *env) *cli.Command {
	return &cli.Command{Name: "why", Usage: "Explain the state of a group, its cause and what to do", ArgsUsage: "[GROUP]",
		Description: "Shows the open incidents with their cause and remedy, the last change of owner and the last outage. " +
			"You can omit GROUP if the cluster has only one group.",
		UsageText: "hactl why\nhactl why web --long",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "long", Aliases: []string{"l"},
			Usage: "Also show why other nodes were not chosen, and how long the last move took"}},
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
	if cmd.env.JSON {
		return cmd.env.printJSON(struct {
			explain.Explanation
			Move *api.Move `json:"move"`
		}{explain.Group(st, events, g, nil), g.Move})
	}
	cmd.printExplanation(explain.Group(st, events, g, cmd.env.formatTime), g.Move)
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

func (cmd *whyCmd) printExplanation(x explain.Explanation, move *api.Move) {
	e := cmd.env
	e.printParagraph(x.Summary)
	if x.Verification != "" {
		e.printParagraph(x.Verification)
	}
	if len(x.Incidents) == 0 {
		e.printParagraph("There are no open incidents.")
	}
	cmd.printStories(x.Incidents)
	if len(x.Notes) > 0 {
		e.printf("\n")
	}
	for _, note := range x.Notes {
		e.printItem("Note", note)
	}
	if change := x.LastChange; change != nil {
		if move != nil {
			cmd.printHeading("Last change of owner", describeOwnerChange(change.From, change.To))
		} else { // The change of owner is no longer in the history.
			cmd.printHeading("Last decision", string(change.Rule))
		}
		// While there are incidents, the evidence of an earlier change would only distract from them.
		cmd.printChange(*change, cmd.Long || len(x.Incidents) == 0)
	}
	if cmd.Long && move != nil {
		cmd.printMoveDetails(*move)
	}
	cmd.printResolved("Last outage", x.LastOutage, x.AdjoiningDowntime)
	cmd.printResolved("Last failure", x.LastFailure, 0)
}

// printStories prints each fault with the diagnostics of all its incidents.
func (cmd *whyCmd) printStories(incidents []explain.Incident) {
	var descriptions []incident.Description
	for _, in := range incidents {
		descriptions = append(descriptions, in.Description)
	}
	for _, story := range incident.Stories(descriptions) {
		var diagnostics []explain.Diagnostic
		for _, in := range incidents {
			isCause := in.Code == story.Code && in.Subject == story.Subject
			if isCause || in.CausedBy != 0 && in.CausedBy == story.ID {
				diagnostics = append(diagnostics, in.Diagnostics...)
			}
		}
		cmd.env.printStory(story, true)
		cmd.printDiagnostics(diagnostics)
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

func (cmd *whyCmd) printChange(change explain.OwnerChange, withEvidence bool) {
	e := cmd.env
	e.printField("Time", e.formatMoment(change.Time))
	e.printField("Reason", change.Reason)
	if change.RequestedBy != "" {
		e.printField("", "This was requested by "+change.RequestedBy+".")
	}
	e.printField("Downtime", describeMoveDowntime(change))
	if withEvidence {
		for _, evidence := range change.Evidence {
			e.printField("Evidence", evidence)
		}
		cmd.printDiagnostics(change.Diagnostics)
	}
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
	e.printField("Time", period)
	e.printField("Cause", in.Cause)
	cmd.printDiagnostics(in.Diagnostics)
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
}

func describeMoveDuration(m api.Move) string {
	return fmt.Sprintf("%s, of which the start on %s took %s", timefmt.Duration(m.Total), m.To, timefmt.Duration(m.Start))
}

func describeResets(m api.Move) string {
	return "reset " + pluralize(m.Tickled, "connection") + " to the lost owner"
}
