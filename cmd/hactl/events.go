package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// eventsCmd implements `hactl events`.
type eventsCmd struct {
	env    *env
	Follow bool
	Since  string // An event number, a duration or a time.
	Last   int    // The maximum number of events. 0 selects the default.
	Long   bool   // Also show evidence, remedies and rejected candidates.
	Filter eventFilter

	printedHeader bool
	codeWidth     int // The width of the EVENT column.
}

// eventFilter selects events. An empty field matches all events.
type eventFilter struct {
	Group, Node   string
	Code          string           // The code of an incident, or the rule of another event.
	Severity      catalog.Severity // The lowest severity to show.
	OnlyIncidents bool
}

// defaultEventCount is how many events are shown without --since and --last.
const defaultEventCount = 20

func eventsCommand(e *env) *cli.Command {
	return &cli.Command{Name: "events", Usage: "List the decisions, requests and incidents in the history of the cluster",
		Description: "The cluster keeps the latest 1000 events, which are the same on every node. Each incident has " +
			"one event when it begins and one when it is resolved. With --long, a request also shows the user " +
			"who made it.",
		UsageText: "hactl events\nhactl events --since 2d --severity warning\nhactl events --node tomcat2 --long\n" +
			"hactl events --code group-down --follow",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "Keep printing new events until Ctrl-C or --timeout"},
			&cli.IntFlag{Name: "last", Aliases: []string{"n"}, Usage: "Show only the latest `N` events (default: 20, or all with --since)"},
			&cli.StringFlag{Name: "since", Usage: "Show the events after `WHEN`, which is a duration such as 10m or 2d, a time such " +
				"as 02:30 or \"2026-12-21 02:30\", or an event number (0 for all)"},
			&cli.StringFlag{Name: "group", Usage: "Show only the events of `GROUP`"},
			nodeFlag("Show only the events that concern `NODE`"),
			&cli.StringFlag{Name: "severity", Usage: "Show only the events with at least this `SEVERITY`: info, warning or critical"},
			&cli.StringFlag{Name: "code", Usage: "Show only the events with this `CODE` in the EVENT column, such as group-down or failover"},
			&cli.BoolFlag{Name: "incidents", Usage: "Show only the start and the end of incidents"},
			&cli.BoolFlag{Name: "long", Aliases: []string{"l"},
				Usage: "Also show the evidence, the remedies, the nodes that were not chosen and the duration of each move"},
		},
		Action: withoutArgs(func(c *cli.Context) error {
			if c.IsSet("last") && c.Int("last") < 1 {
				return usagef("use a positive number, as in --last 5", "--last %d would show no events", c.Int("last"))
			}
			filter := eventFilter{Group: c.String("group"), Node: c.String("node"), Code: c.String("code"),
				Severity: catalog.Severity(strings.ToLower(c.String("severity"))), OnlyIncidents: c.Bool("incidents")}
			if filter.Severity != "" && filter.Severity.Rank() < 0 {
				return usagef("use info, warning or critical", "--severity %q is not a severity", c.String("severity"))
			}
			return (&eventsCmd{env: e, Follow: c.Bool("follow"), Since: c.String("since"), Last: c.Int("last"), Long: c.Bool("long"),
				Filter: filter}).run(c.Context)
		})}
}

func (cmd *eventsCmd) run(ctx context.Context) error {
	after, age, err := cmd.parseSince()
	if err != nil {
		return err
	}
	events, err := cmd.env.fetchEvents(ctx, after)
	if err != nil {
		return err
	}
	if len(events) > 0 {
		oldest := events[0]
		someDiscarded := oldest.Seq > after+1
		wantsOlder := age == 0 || cmd.env.Now().Sub(oldest.Time) < age
		if cmd.Since != "" && someDiscarded && wantsOlder {
			cmd.env.progressf("hactl: events before number %d are no longer kept. They are in the log of the node that was the "+
				"leader at that time.", oldest.Seq)
		}
		after = events[len(events)-1].Seq
	}
	events = cmd.selectEvents(events, age)
	if len(events) == 0 {
		if err := cmd.checkFilterNames(ctx); err != nil {
			return err
		}
	}
	if err := cmd.print(events); err != nil || !cmd.Follow {
		return err
	}
	return cmd.follow(ctx, after)
}

// checkFilterNames reports a misspelled filter. It is called only if no event has matched, because a removed group or
// node may still have events.
func (cmd *eventsCmd) checkFilterNames(ctx context.Context) error {
	f := cmd.Filter
	if _, isIncident := catalog.Lookup(catalog.Code(f.Code)); f.Code != "" && !isIncident {
		var codes []string
		for _, k := range catalog.Kinds() {
			codes = append(codes, string(k.Code))
		}
		// This is only a hint, because the code may be a rule that has not been applied yet.
		if closest := text.ClosestMatch(f.Code, codes); closest != "" {
			cmd.env.progressf("hactl: no event has the code %q. Did you mean %q?", f.Code, closest)
		}
	}
	if f.Group == "" && f.Node == "" {
		return nil
	}
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil || st.Stale {
		return nil // The names cannot be checked now, and an empty list is still correct.
	}
	if _, err := st.FindGroup(f.Group); err != nil && f.Group != "" {
		return err
	}
	if _, err := st.FindNode(f.Node); err != nil && f.Node != "" {
		return err
	}
	return nil
}

// follow prints new events until Ctrl-C or --timeout.
func (cmd *eventsCmd) follow(ctx context.Context, after uint64) error {
	watchCtx, cancel := cmd.env.withOptionalTimeout(ctx)
	defer cancel()
	unreachable := false
	for cmd.env.waitForNextPoll(watchCtx) {
		events, err := cmd.env.fetchEvents(watchCtx, after)
		if err != nil && !unreachable && watchCtx.Err() == nil {
			cmd.env.progressf("hactl: %s; trying again", sanitize(err.Error()))
		}
		unreachable = err != nil
		for _, ev := range events {
			if after != 0 && ev.Seq > after+1 {
				cmd.env.progressf("hactl: %d events between %d and %d are no longer kept", ev.Seq-after-1, after, ev.Seq)
			}
			after = ev.Seq
			if !cmd.isShown(ev) {
				continue
			}
			if err := cmd.printEvent(ev); err != nil {
				return err
			}
		}
	}
	return watchResult(ctx)
}

func (cmd *eventsCmd) parseSince() (after uint64, age time.Duration, err error) {
	if cmd.Since == "" {
		return 0, 0, nil
	}
	if after, err = strconv.ParseUint(cmd.Since, 10, 64); err == nil {
		return after, 0, nil
	}
	if age, err = timefmt.ParseDuration(cmd.Since); err == nil && age > 0 {
		return 0, age, nil
	}
	if at := cmd.env.parseTime(cmd.Since, cmd.env.Now(), towardPast); !at.IsZero() && at.Before(cmd.env.Now()) {
		return 0, cmd.env.Now().Sub(at), nil
	}
	return 0, 0, usagef("use a value such as 10m, 2d, 02:30 or \"2026-12-21 02:30\"",
		"--since %q is not a duration, a time in the past or an event number", cmd.Since)
}

// selectEvents returns the events that the flags select.
func (cmd *eventsCmd) selectEvents(events []cluster.Event, age time.Duration) []cluster.Event {
	kept := []cluster.Event{}
	for i, ev := range events {
		if !cmd.env.JSON && api.IsCompletedRelease(ev, events[i+1:]) {
			continue // The later event has the same information.
		}
		if cmd.isShown(ev) && (age == 0 || cmd.env.Now().Sub(ev.Time) <= age) {
			kept = append(kept, ev)
		}
	}
	last := cmd.Last
	if last == 0 && cmd.Since == "" {
		last = defaultEventCount
	}
	if last > 0 && len(kept) > last {
		kept = kept[len(kept)-last:]
	}
	return kept
}

// isShown applies the filter. The short form omits the moment at which an open incident became due for a notification.
func (cmd *eventsCmd) isShown(ev cluster.Event) bool {
	isAlert := ev.Incident != nil && ev.Incident.Transition == incident.Alerted
	if isAlert && !cmd.Long && !cmd.env.JSON {
		return false
	}
	return cmd.Filter.matches(ev)
}

func (f eventFilter) matches(ev cluster.Event) bool {
	affectsAll := api.AffectsWholeCluster(ev)
	switch {
	case f.OnlyIncidents && ev.Incident == nil:
		return false
	case f.Group != "" && ev.Group != f.Group && !affectsAll:
		return false
	case f.Node != "" && !concernsNode(ev, f.Node) && !affectsAll:
		return false
	case f.Code != "" && api.EventCode(ev) != f.Code:
		return false
	}
	return api.EventSeverity(ev).Rank() >= f.Severity.Rank()
}

func concernsNode(ev cluster.Event, node string) bool {
	if ev.Incident != nil {
		return isAboutNode(ev.Incident.Incident.Subject, ev.Incident.Incident.Args, node)
	}
	return ev.Node == node || ev.From == node || ev.To == node
}

func (cmd *eventsCmd) print(events []cluster.Event) error {
	switch {
	case cmd.env.JSON && !cmd.Follow:
		return cmd.env.printJSON(events)
	case len(events) == 0 && !cmd.Follow:
		cmd.env.printf("No events.\n")
	}
	for _, ev := range events {
		cmd.codeWidth = max(cmd.codeWidth, len(api.EventCode(ev)))
	}
	for _, ev := range events {
		if err := cmd.printEvent(ev); err != nil {
			return err
		}
	}
	return nil
}

// printEvent prints one event. JSON is printed as one object per line because a stream cannot be a closed list.
func (cmd *eventsCmd) printEvent(ev cluster.Event) error {
	if cmd.env.JSON {
		return json.NewEncoder(cmd.env.Out).Encode(ev)
	}
	cmd.printEventRow(ev)
	cmd.printLine(cmd.env.describeEvent(ev).Sentence(cmd.env.formatTime))
	if ev.Incident != nil {
		cmd.printIncidentDetails(*ev.Incident, ev.Time)
	} else {
		cmd.printDecisionDetails(ev)
	}
	return nil
}

// printEventRow prints the first line of an event. With --follow, a later row may widen the EVENT column.
func (cmd *eventsCmd) printEventRow(ev cluster.Event) {
	const timeAndSeverity, codeAndSubject = "%5s  %-15s  %s  ", "%-*s %s"
	const eventColumn, minCodeWidth = 34, 18
	cmd.codeWidth = max(cmd.codeWidth, minCodeWidth, len(api.EventCode(ev)))
	e := cmd.env
	if !cmd.printedHeader {
		cmd.printedHeader = true
		e.printf("%s\n", e.colorize(bold, fmt.Sprintf(timeAndSeverity+codeAndSubject, "SEQ", "TIME", "SEVERITY", cmd.codeWidth, "EVENT", "SUBJECT")))
	}
	severity, color := string(api.EventSeverity(ev)), severityColor(api.EventSeverity(ev))
	if ev.Incident != nil && ev.Incident.Transition == incident.Resolved {
		severity, color = "resolved", green
	}
	rest := strings.TrimSpace(sanitize(fmt.Sprintf(codeAndSubject, cmd.codeWidth, api.EventCode(ev), eventSubject(ev))))
	if len(rest) > e.Width-eventColumn {
		rest = wrapTo(e.Width, rest, eventColumn, eventColumn)
	}
	e.printf(timeAndSeverity+"%s\n", strconv.FormatUint(ev.Seq, 10), ev.Time.In(e.Zone).Format("Jan 02 15:04:05"),
		e.colorize(color, fmt.Sprintf("%-8s", severity)), e.colorize(bold, rest))
}

// printLine prints text below the row of an event. It prints nothing if the text is empty.
func (cmd *eventsCmd) printLine(line string) {
	if line != "" {
		cmd.env.printf("%*s%s\n", belowRowIndent, "", wrapTo(cmd.env.Width, line, belowRowIndent, belowRowIndent))
	}
}

func (cmd *eventsCmd) printIncidentDetails(change incident.Change, at time.Time) {
	in := change.Incident.Describe(at, cmd.env.formatTime)
	// An incident that was over before the leader could record it has only the event of its end.
	if change.Transition == incident.Opened || cmd.Long {
		cmd.printLine("Cause: " + in.Cause)
	}
	if cmd.Long && change.Transition != incident.Resolved {
		cmd.printLine("Remedy: " + in.Remedy)
	}
}

func (cmd *eventsCmd) printDecisionDetails(ev cluster.Event) {
	formatTime := cmd.env.formatTime
	for _, evidence := range ev.Reason.Evidence {
		if cmd.Long || evidence.Code == catalog.RequestedBy && !ev.Reason.Message.NamesRequester() {
			cmd.printLine(evidence.Sentence(formatTime))
		}
	}
	if !cmd.Long {
		return
	}
	for _, r := range rejectedCandidates(ev.Reason) {
		cmd.printLine("Not chosen: " + r.Node + ", because " + r.Why.Format(formatTime) + ".")
	}
	if m := api.NewMove(ev); m.Total > 0 {
		cmd.printLine("Duration: " + describeMoveDuration(m))
		if m.Tickled > 0 {
			cmd.printLine("Clients: " + describeResets(m))
		}
		if m.Held.Total() > 0 {
			cmd.printLine("Clients: " + describeHeld(m.Held))
		}
	}
}

// describeEvent returns what happened in an event.
func (e *env) describeEvent(ev cluster.Event) catalog.Message {
	return api.DescribeEvent(ev, e.formatTime).Reason.Message
}

// eventSubject names the group and the nodes of an event.
func eventSubject(ev cluster.Event) string {
	nodes := ev.Node
	switch {
	case ev.Kind == string(cluster.CmdGroupAdmin), ev.Kind == string(cluster.CmdTest), ev.Kind == string(cluster.CmdManualRestart),
		ev.Kind == string(cluster.CmdRestart):
		// The owner is irrelevant.
	case ev.Kind == string(cluster.CmdRelease):
		nodes = "stopping on " + ev.From
	case ev.Reason.Everywhere && ev.From != "": // Nothing has moved.
		nodes = ev.From
	case ev.From != "" && ev.To != "" && ev.From != ev.To:
		nodes = ev.From + " -> " + ev.To
	default:
		nodes = cmp.Or(ev.To, ev.From, ev.Node)
	}
	if ev.Group != "" && nodes != "" {
		return ev.Group + ": " + nodes
	}
	return ev.Group + nodes
}

// rejectedCandidates returns the nodes that were not chosen, without witnesses, which never own a group.
func rejectedCandidates(r cluster.Reason) []cluster.Rejected {
	return slices.DeleteFunc(slices.Clone(r.Rejected), func(x cluster.Rejected) bool { return x.Why.Code == catalog.NodeIsWitness })
}

// printReason prints the explanation, the evidence and the rejected candidates of a decision.
func (e *env) printReason(r cluster.Reason) {
	if !r.Message.IsZero() {
		e.printItem("Reason", r.Message.Sentence(e.formatTime))
	}
	for _, evidence := range r.Evidence {
		e.printItem("Evidence", evidence.Sentence(e.formatTime))
	}
	for _, x := range rejectedCandidates(r) {
		e.printItem("Rejected", x.Node+": "+x.Why.Format(e.formatTime))
	}
}
