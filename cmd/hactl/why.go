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
type why struct {
	*env
	Group string // It may be empty if there is only one group.
	Long  bool   // Show everything, including the details of the last move.
}

func whyCommand(e *env) *cli.Command {
	return &cli.Command{Name: "why",
		Usage:     "why a group is where it is, how long clients were not served, and what to do",
		ArgsUsage: "[GROUP]",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "long", Aliases: []string{"l"},
			Usage: "with what was not chosen, and where the time of the newest move went"}},
		Action: func(c *cli.Context) error {
			if c.Args().Len() > 1 {
				_, err := oneArg(c, "group")
				return err
			}
			return (&why{env: e, Group: c.Args().First(), Long: c.Bool("long")}).run(c.Context)
		}}
}

func (v *why) run(ctx context.Context) error {
	st, err := v.status(ctx)
	if err != nil {
		return err
	}
	if v.Group == "" && len(st.Groups) == 1 {
		v.Group = st.Groups[0].Name
	}
	g, err := st.FindGroup(v.Group)
	if err != nil {
		return err
	}
	events, err := v.history(ctx, 0)
	if err != nil {
		return err
	}
	x := explain.Group(st, events, g)
	if v.JSON {
		return v.printJSON(struct {
			Group string    `json:"group"`
			Move  *api.Move `json:"move"`

			Outage    *cluster.Event      `json:"outage,omitempty"`
			Explained explain.Explanation `json:"explained"`
		}{g.Name, g.Move, g.Outage, x})
	}
	v.explain(x)
	if v.Long && g.Move != nil {
		v.move(*g.Move)
	}
	return nil
}

// maxExplanationLines keeps an explanation short enough to read during an incident.
const mostLines = 15

// explanationItem is one labeled item. To save space, items are dropped from rank 5 down to rank 1. Rank 0 is
// always shown.
type told struct {
	label, text string
	rank        int
}

func (v *why) explain(x explain.Explanation) {
	items := []told{{"Now", x.Now, 0}, {"Why", x.Why, 0}}
	for i, s := range x.Seen {
		items = append(items, told{"Seen", s, min(2*i, 5)})
	}
	if !x.When.IsZero() {
		items = append(items, told{"When", v.clock(x.When) + ", " + v.ago(x.When), 0})
	}
	items = append(items, told{"Outage", x.Outage, 0})
	for _, n := range x.Notes {
		items = append(items, told{"Note", n, 4})
	}
	if len(x.Do) == 0 {
		items = append(items, told{"Do", "nothing: all is well now", 0})
	}
	for i, text := range x.Do {
		items = append(items, told{"Do", text, min(i, 3)})
	}
	if !v.Long {
		items = v.fit(items)
	}
	for _, t := range items {
		v.item(t.label, t.text)
	}
}

// shorten drops the least important items until the rest fits, and adds a pointer to --long.
func (v *why) fit(items []told) []told {
	lines := func(t told) int { return 1 + strings.Count(wrap(v.local(t.text), labelled, labelled), "\n") }
	left := 0
	for _, t := range items {
		left += lines(t)
	}
	if left <= mostLines {
		return items
	}
	for rank := 5; rank > 0; rank-- {
		for i := len(items) - 1; i >= 0 && left >= mostLines; i-- {
			if items[i].rank == rank {
				left -= lines(items[i])
				items = slices.Delete(items, i, i+1)
			}
		}
	}
	return append(items, told{"More", "`hactl why " + v.Group + " --long`", 0})
}

func (v *why) move(m api.Move) {
	v.printf("\n")
	v.item("Move", fmt.Sprintf("%s %s (epoch %d, event %d)", m.Group, fromTo(m.From, m.To), m.Epoch, m.Seq))
	v.item("When", v.clock(m.Time)+", "+v.ago(m.Time))
	v.reason(m.Reason)
	v.took(m)
}

func fromTo(from, to string) string {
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

// took prints the time of each phase of a move.
func (e *env) took(m api.Move) {
	longest, ok := m.LongestPhase()
	if !ok {
		e.item("Took", "not measured: the leader changed meanwhile")
		return
	}
	line, label := "", "Took"
	for _, part := range append(tookParts(m), total(m)) {
		if line != "" && len(line)+3+len(part) > width-labelled { // Break only between phases.
			e.item(label, line+",")
			line, label = "", ""
		}
		if line != "" {
			line += ", "
		}
		line += part
	}
	e.item(label, line)
	by := ""
	if longest.Node != "" {
		by = " on " + longest.Node
	}
	if m.Tickled > 0 {
		e.item("Clients", tickled(m))
	}
	e.item("Longest", fmt.Sprintf("%s%s: %s of %s", longest.Name, by, timefmt.Duration(longest.Took), timefmt.Duration(m.Total)))
}

func tookParts(m api.Move) (parts []string) {
	for _, p := range m.Phases {
		parts = append(parts, p.Name+" "+timefmt.Duration(p.Took))
	}
	return parts
}

func tickled(m api.Move) string {
	return fmt.Sprintf("tickled %d clients of the lost owner", m.Tickled)
}

func total(m api.Move) string {
	word := "total"
	switch {
	case m.Part: // The leader changed during the move.
		word = "known"
	case !m.Done: // The new owner has not reported completion.
		word = "so far"
	}
	return word + " " + timefmt.Duration(m.Total)
}
