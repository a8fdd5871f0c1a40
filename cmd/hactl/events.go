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

	"hacluster/internal/catalog"
	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// eventsCmd implements `hactl events`.
type eventsCmd struct {
	env    *env
	Follow bool
	Since  string // An event number, a duration or a time.
	Group  string // If set, only this group's events are shown.
	Last   int    // The maximum number of events. 0 selects the default.
	Long   bool   // Also show evidence and rejected candidates.
}

// defaultEventCount is how many events are shown without --since and --last.
const defaultEventCount = 20

func eventsCommand(e *env) *cli.Command {
	return &cli.Command{Name: "events", Usage: "Show the event log of the cluster",
		UsageText: "hactl events --since 2d --group web\nhactl events --follow",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"},
				Usage: "Keep printing new events until you press Ctrl-C or --timeout expires"},
			&cli.IntFlag{Name: "last", Aliases: []string{"n"},
				Usage: "Show only the last `N` events (default: 20, or all with --since)"},
			&cli.StringFlag{Name: "since",
				Usage: "Show the events since `TIME`: a duration (10m, 2d), a time (02:30, \"2026-12-21 02:30\") or an event " +
					"number (0 for all)"},
			&cli.StringFlag{Name: "group", Usage: "Show only the events of `GROUP`"},
			&cli.BoolFlag{Name: "long", Aliases: []string{"l"},
				Usage: "Also show diagnostics, rejected nodes and the duration of each move"},
		},
		Action: withoutArgs(func(c *cli.Context) error {
			if c.IsSet("last") && c.Int("last") < 1 {
				return usagef("use --last 5 to show the last five events", "--last must be at least 1, but is %d", c.Int("last"))
			}
			return (&eventsCmd{env: e, Follow: c.Bool("follow"), Since: c.String("since"), Group: c.String("group"),
				Last: c.Int("last"), Long: c.Bool("long")}).run(c.Context)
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
			cmd.env.progressf("hactl: events before number %d are no longer kept: look in the log of a node that led then",
				oldest.Seq)
		}
		after = events[len(events)-1].Seq
	}
	events = cmd.filter(events, age)
	// Check the group name only if nothing matched, because a removed group may still have events.
	if len(events) == 0 && cmd.Group != "" {
		if st, err := cmd.env.fetchStatus(ctx); err == nil && !st.Stale {
			if _, err := st.FindGroup(cmd.Group); err != nil {
				return err
			}
		}
	}
	if err := cmd.print(events); err != nil || !cmd.Follow {
		return err
	}
	return cmd.follow(ctx, after)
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
			if !cmd.matchesGroup(ev) {
				continue
			}
			if err := cmd.printEvent(ev); err != nil {
				return err
			}
		}
	}
	return watchResult(ctx)
}

// printEvent prints one event. JSON is printed as one object per line because a stream cannot be a closed
// list.
func (cmd *eventsCmd) printEvent(ev cluster.Event) error {
	if cmd.env.JSON {
		return json.NewEncoder(cmd.env.Out).Encode(ev)
	}
	cmd.printEventText(ev)
	return nil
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
	return 0, 0, usagef("use an event number, a duration such as 10m or 2d, or a time such as 02:30 or \"2026-12-21 "+
		"02:30\"",
		"--since %q is not an event number, a duration or a time", cmd.Since)
}

// filter returns the events that the flags select.
func (cmd *eventsCmd) filter(events []cluster.Event, age time.Duration) []cluster.Event {
	kept := []cluster.Event{}
	for i, ev := range events {
		if !cmd.env.JSON && isCompletedRelease(ev, events[i+1:]) {
			continue // The later event has the same information.
		}
		if cmd.matchesGroup(ev) && (age == 0 || cmd.env.Now().Sub(ev.Time) <= age) {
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

// matchesGroup reports whether an event passes the --group filter. A loss of quorum affects every group.
func (cmd *eventsCmd) matchesGroup(ev cluster.Event) bool {
	return cmd.Group == "" || ev.Group == cmd.Group || ev.Reason.Rule == cluster.RuleNoQuorum
}

// isCompletedRelease reports whether ev starts a change of owner that one of the later events completes.
func isCompletedRelease(ev cluster.Event, later []cluster.Event) bool {
	return ev.Kind == string(cluster.CmdRelease) &&
		slices.ContainsFunc(later, func(e cluster.Event) bool { return e.Group == ev.Group && e.ChangesOwner() })
}

func (cmd *eventsCmd) print(events []cluster.Event) error {
	switch {
	case cmd.env.JSON && !cmd.Follow:
		return cmd.env.printJSON(events)
	case len(events) == 0 && !cmd.Follow:
		cmd.env.printf("No events.\n")
	}
	for _, ev := range events {
		if err := cmd.printEvent(ev); err != nil {
			return err
		}
	}
	return nil
}

// printEventText prints an event's headline, with the reason wrapped below it.
func (cmd *eventsCmd) printEventText(ev cluster.Event) {
	head := fmt.Sprintf("%5d  %s  ", ev.Seq, cmd.env.formatTime(ev.Time))
	cmd.env.printf("%s%s\n", head, cmd.env.colorize(bold, wrap(eventHeadline(ev), len(head), 7)))
	if ev.Reason.Message.String() != "" {
		cmd.env.printf("       %s\n", wrap(cmd.env.localizeTimes(ev.Reason.Message.String()), 7, 7))
	}
	if cmd.Long {
		for _, s := range ev.Reason.Evidence {
			cmd.env.printf("       seen: %s\n", wrap(cmd.env.localizeTimes(s.String()), 13, 13))
		}
		for _, r := range rejectedCandidates(ev.Reason) {
			cmd.env.printf("       not %s\n", wrap(cmd.env.localizeTimes(r.Node+": "+r.Why.String()), 11, 11))
		}
		if m := api.NewMove(ev, ev.Took, true); ev.ChangesOwner() && len(m.Phases) > 0 {
			cmd.env.printf("       took %s: %s\n", timefmt.Duration(m.Total),
				wrap(strings.Join(describePhases(m), ", "), 12+len(timefmt.Duration(m.Total))+2, 12))
			if m.Tickled > 0 {
				cmd.env.printf("       %s\n", describeTickles(m))
			}
		}
	}
}

// eventHeadline summarizes an event in a few words.
func eventHeadline(ev cluster.Event) string {
	var b strings.Builder
	word := cmp.Or(string(ev.Reason.Rule), ev.Kind)
	switch {
	case ev.Reason.Cause == cluster.CauseOutage:
		word = "outage"
	case ev.Reason.Cause == cluster.CauseDown && ev.Group != "":
		word = "down on"
	case ev.Reason.Rule == cluster.RuleDiagnostics:
		word = "evidence from"
	case ev.Reason.Rule == cluster.RuleEscalation:
		word = "escalation"
	case ev.Reason.Rule == cluster.RuleObserved && ev.Group == "":
		word = string(cluster.RuleNode)
	}
	if ev.Group != "" {
		b.WriteString(ev.Group + " ")
	}
	b.WriteString(word)
	switch {
	// The owner is irrelevant to these events.
	case ev.Kind == string(cluster.CmdGroupAdmin), ev.Kind == string(cluster.CmdTest):
		if ev.Node != "" {
			b.WriteString(" on " + ev.Node)
		}
	case ev.Kind == string(cluster.CmdRelease): // The group has no new owner yet.
		b.WriteString(" begins: " + ev.From + " gives it up")
	case ev.Reason.Everywhere && ev.From != "": // Nothing has moved.
		b.WriteString(" " + ev.From)
	case ev.From != "" && ev.To != "" && ev.From != ev.To:
		b.WriteString(" " + ev.From + " -> " + ev.To)
	case ev.To != "":
		b.WriteString(" on " + ev.To)
	case ev.From != "":
		b.WriteString(" from " + ev.From)
	case ev.Node != "":
		b.WriteString(" " + ev.Node)
	}
	if ev.Epoch != 0 {
		fmt.Fprintf(&b, " (epoch %d)", ev.Epoch)
	}
	return b.String()
}

// rejectedCandidates returns the nodes that were not chosen, without witnesses, which never own a group.
func rejectedCandidates(r cluster.Reason) []cluster.Rejected {
	return slices.DeleteFunc(slices.Clone(r.Rejected),
		func(x cluster.Rejected) bool { return x.Why.Code == catalog.NodeIsWitness })
}

// printReason prints the rule, the evidence and the rejected candidates of a decision.
func (e *env) printReason(r cluster.Reason) {
	if r.Message.String() != "" {
		e.printItem("Why", string(r.Rule)+": "+r.Message.String())
	}
	for _, s := range r.Evidence {
		e.printItem("Seen", s.String())
	}
	for _, x := range rejectedCandidates(r) {
		e.printItem("Not", x.Node+": "+x.Why.String())
	}
}
