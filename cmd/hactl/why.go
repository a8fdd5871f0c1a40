package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/explain"
)

// whyCmd implements `hactl why`, which explains the state of a group and what to do about it.
type whyCmd struct {
	env   *env
	Group string // It may be empty if there is only one group.
	Long  bool   // Show everything, including the details of the last move.
}

func whyCommand(e *env) *cli.Command {
	return &cli.Command{Name: "why",
		Usage: "Explain the state of a group, its last outage and what to do", ArgsUsage: "[GROUP]",
		Description: "You can omit GROUP if the cluster has only one group.",
		UsageText:   "hactl why\nhactl why web --long",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "long", Aliases: []string{"l"},
			Usage: "Also show the rejected nodes and the duration of each phase of the last move"}},
		Action: func(c *cli.Context) error {
			if c.Args().Len() > 1 {
				_, err := oneArg(c, "group")
				return err
			}
			return (&whyCmd{env: e, Group: c.Args().First(), Long: c.Bool("long")}).run(c.Context)
		}}
}

func (cmd *whyCmd) run(ctx context.Context) error {
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return err
	}
	if cmd.Group == "" && len(st.Groups) == 1 {
		cmd.Group = st.Groups[0].Name
	}
	g, err := st.FindGroup(cmd.Group)
	if err != nil {
		return err
	}
	events, err := cmd.env.fetchEvents(ctx, 0)
	if err != nil {
		return err
	}
	x := explain.Group(st, events, g)
	if cmd.env.JSON {
		return cmd.env.printJSON(struct {
			Group string    `json:"group"`
			Move  *api.Move `json:"move"`

			Outage    *cluster.Event      `json:"outage,omitempty"`
			Explained explain.Explanation `json:"explained"`
		}{g.Name, g.Move, g.Outage, x})
	}
	cmd.printExplanation(x)
	if cmd.Long && g.Move != nil {
		cmd.printMove(*g.Move)
	}
	return nil
}

// maxExplanationLines keeps an explanation short enough to read during an incident.
const maxExplanationLines = 15

// explanationItem is one labeled item. To save space, items are dropped from rank 5 down to rank 1. Rank 0 is
// always shown.
type explanationItem struct {
	label, text string
	rank        int
}

func (cmd *whyCmd) printExplanation(x explain.Explanation) {
	items := []explanationItem{{"Now", x.Now, 0}, {"Why", x.Why, 0}}
	for i, s := range x.Seen {
		items = append(items, explanationItem{"Seen", s, min(2*i, 5)})
	}
	if !x.When.IsZero() {
		items = append(items, explanationItem{"When", cmd.env.formatTime(x.When) + ", " + cmd.env.formatAgo(x.When), 0})
	}
	items = append(items, explanationItem{"Outage", x.Outage, 0})
	for _, n := range x.Notes {
		items = append(items, explanationItem{"Note", n, 4})
	}
	if len(x.Do) == 0 {
		items = append(items, explanationItem{"Do", "nothing: all is well now", 0})
	}
	for i, text := range x.Do {
		items = append(items, explanationItem{"Do", text, min(i, 3)})
	}
	if !cmd.Long {
		items = cmd.shorten(items)
	}
	for _, t := range items {
		cmd.env.printItem(t.label, t.text)
	}
}

// shorten drops the least important items until the rest fits, and adds a pointer to --long.
func (cmd *whyCmd) shorten(items []explanationItem) []explanationItem {
	lines := func(t explanationItem) int {
		return 1 + strings.Count(wrap(cmd.env.localizeTimes(t.text), labelWidth, labelWidth), "\n")
	}
	lineCount := 0
	for _, t := range items {
		lineCount += lines(t)
	}
	if lineCount <= maxExplanationLines {
		return items
	}
	for rank := 5; rank > 0; rank-- {
		for i := len(items) - 1; i >= 0 && lineCount >= maxExplanationLines; i-- {
			if items[i].rank == rank {
				lineCount -= lines(items[i])
				items = slices.Delete(items, i, i+1)
			}
		}
	}
	return append(items, explanationItem{"More", "`hactl why " + cmd.Group + " --long`", 0})
}

func (cmd *whyCmd) printMove(m api.Move) {
	cmd.env.printf("\n")
	cmd.env.printItem("Move", fmt.Sprintf("%s %s (epoch %d, event %d)", m.Group, describeOwnerChange(m.From, m.To), m.Epoch,
		m.Seq))
	cmd.env.printItem("When", cmd.env.formatTime(m.Time)+", "+cmd.env.formatAgo(m.Time))
	cmd.env.printReason(m.Reason)
	cmd.env.printPhases(m)
}

func describeOwnerChange(from, to string) string {
	switch {
	case from == to:
		return "stays on " + to
	case from == "":
		return "to " + to
	case to == "":
		return "from " + from
	}
	return from + " -> " + to
}

// printPhases prints the time of each phase of a move.
func (e *env) printPhases(m api.Move) {
	longest, ok := m.LongestPhase()
	if !ok {
		e.printItem("Took", "not measured: the leader changed meanwhile")
		return
	}
	line, label := "", "Took"
	for _, part := range append(describePhases(m), describeTotal(m)) {
		if line != "" && len(line)+3+len(part) > textWidth-labelWidth { // Break only between phases.
			e.printItem(label, line+",")
			line, label = "", ""
		}
		if line != "" {
			line += ", "
		}
		line += part
	}
	e.printItem(label, line)
	by := ""
	if longest.Node != "" {
		by = " on " + longest.Node
	}
	if m.Tickled > 0 {
		e.printItem("Clients", describeTickles(m))
	}
	e.printItem("Longest", fmt.Sprintf("%s%s: %s of %s", longest.Name, by, timefmt.Duration(longest.Took),
		timefmt.Duration(m.Total)))
}

func describePhases(m api.Move) (parts []string) {
	for _, p := range m.Phases {
		parts = append(parts, p.Name+" "+timefmt.Duration(p.Took))
	}
	return parts
}

func describeTickles(m api.Move) string {
	return fmt.Sprintf("tickled %d clients of the lost owner", m.Tickled)
}

func describeTotal(m api.Move) string {
	word := "total"
	switch {
	case m.Partial: // The leader changed during the move.
		word = "known"
	case !m.Done: // The new owner has not reported completion.
		word = "so far"
	}
	return word + " " + timefmt.Duration(m.Total)
}
