package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// statusCmd implements `hactl status`. Its exit code reflects the health of the cluster.
type statusVerb struct {
	*env
	Watch bool
	All   bool // Show all groups, even if they do not fit on a screen.
}

func statusCommand(e *env) *cli.Command {
	return &cli.Command{Name: "status", Usage: "the whole cluster on one screen; exit code 0 healthy, 1 degraded, 2 down",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "watch", Aliases: []string{"w"},
			Usage: "show it anew every second; ends with Ctrl-C or --timeout"},
			&cli.BoolFlag{Name: "all", Aliases: []string{"a"}, Usage: "every group, where there are more than a screen holds"}},
		Action: withoutArgs(func(c *cli.Context) error {
			return (&statusVerb{env: e, Watch: c.Bool("watch"), All: c.Bool("all")}).run(c.Context)
		})}
}

func (v *statusVerb) run(ctx context.Context) error {
	if v.Watch {
		return v.watch(ctx)
	}
	st, err := v.settled(ctx)
	if err != nil {
		return err
	}
	if v.JSON {
		if err := v.printJSON(st); err != nil {
			return err
		}
	} else {
		v.screen(st)
	}
	switch st.Health {
	case api.HealthOK:
		return nil
	case api.HealthDegraded:
		return exitError(exitFailed)
	}
	return exitError(exitDown)
}

// fetchSettledStatus returns the status, and briefly rechecks an uncertain "down" to avoid false alerts in
// monitoring.
func (v *statusVerb) settled(ctx context.Context) (api.Status, error) {
	ctx, cancel := v.bounded(ctx, defaultTimeout)
	defer cancel()
	doubting, stop := context.WithTimeout(ctx, v.Doubts)
	defer stop()
	st, err := v.status(ctx)
	for err == nil && st.IsDownUncertain() && v.pause(doubting) {
		if again, err := v.status(ctx); err == nil { // On an error, the previous status is more useful.
			st = again
		}
	}
	return st, err
}

// noGroupsMessage explains an empty group list. A node without a leader may not know the groups yet.
func noGroups(st api.Status) string {
	if st.Stale {
		return "This node does not know the groups before it has heard a leader.\n" +
			strings.TrimPrefix(st.Quorum.Margin, "no quorum: ") + "."
	}
	return "No groups yet: describe them in a cluster.toml, then `hactl apply cluster.toml`."
}

func (v *statusVerb) screen(st api.Status) {
	st, told, rest := overview(st, v.All)
	rs := st.AllResources()
	for _, g := range st.Groups {
		for i := range g.Standbys {
			g.Standbys[i].Why = untold(g.Standbys[i].Why, rs)
		}
	}
	v.cluster(st)
	v.printf("\n")
	v.nodesTable(st.Nodes)
	v.printf("\n")
	if len(st.Groups) == 0 {
		v.printf("%s\n", noGroups(st))
	} else {
		v.groupsTable(st.Groups)
		if rest != "" {
			v.printf("%s\n", wrapTo(v.Width, rest, 0, 0))
		}
	}
	if len(rs) > 0 {
		v.printf("\n")
		v.resourcesTable(rs)
	}
	v.footer(st, told, rs)
}

// printFooter prints the warnings, the notes and the latest event. rs lists the resources that were already
// shown.
func (v *statusVerb) footer(st api.Status, told []note, rs []api.ResourceStatus) {
	var blank bool
	say := func(color, label, text string) {
		if !blank {
			v.printf("\n")
			blank = true
		}
		v.itemColor(color, label, text)
	}
	for _, w := range st.Warnings {
		say(yellow, "Warning", untold(w, rs))
	}
	for _, n := range st.Nodes {
		if text := n.Remedy(); text != "" {
			say("", "Note", text)
		}
	}
	if r := st.Rolling; r != nil {
		text := "rolling run `" + api.QuoteCommand(r.Command) + "`: "
		if now := r.Current(); now != nil {
			text += turnText(r, *now) + "; `hactl rolling run --continue` goes on if it was interrupted"
		} else {
			text += "stopped, " + r.Stopped + "; `hactl rolling end` ends it"
		}
		say(yellow, "Note", text)
	}
	for _, m := range st.Maintenance {
		say(yellow, "Note", api.DescribeMaintenance(m))
	}
	reasonShown := false
	for _, n := range told {
		if st.LastEvent != nil && strings.Contains(n.Text, st.LastEvent.Reason.Text) {
			reasonShown = true
		}
		say("", "Note", firstNames(n.Groups)+": "+n.Text)
	}
	if ev := st.LastEvent; ev != nil {
		text := fmt.Sprintf("%s (%s) %s", v.ago(ev.Time), v.clock(ev.Time), eventWhat(*ev))
		if !reasonShown {
			text += ": " + ev.Reason.Text
		}
		say("", "Newest", text)
	}
}

// stripResourceDetails removes from text the details that the resource table already shows, which can be
// long.
func untold(text string, rs []api.ResourceStatus) string {
	for _, r := range rs {
		if r.Detail != "" {
			text = strings.ReplaceAll(text, ": "+r.Detail, "")
		}
	}
	return text
}

// printHeader prints the lines about the cluster as a whole.
func (v *statusVerb) cluster(st api.Status) {
	color := red
	switch st.Health {
	case api.HealthOK:
		color = green
	case api.HealthDegraded:
		color = yellow
	}
	v.printf("%s  %s  %s\n", v.paint(bold, "Cluster"), cut(clean(st.Cluster), 40),
		v.paint(color, strings.ToUpper(string(st.Health))))
	color = ""
	if st.Quorum.Alive < st.Quorum.Needed {
		color = red
	}
	v.itemColor(color, "Quorum", st.Quorum.Summary())
	if st.Quorum.Survives != "" {
		v.item("", st.Quorum.Survives)
	}
	if st.Leader == "" {
		v.itemColor(red, "Leader", "none")
	} else {
		v.item("Leader", st.Leader)
	}
	seen := fmt.Sprintf("config %d, timing %s, reported by %s at %s", st.Config, st.Profile, st.Node, v.clock(st.At))
	if st.Stale {
		v.itemColor(yellow, "State", seen+" from its own copy: it cannot reach the leader, so this may be old")
	} else {
		v.item("State", seen)
	}
	v.item("Lease", kernelLease(st.Timing.Layer))
}

func (e *env) nodesTable(nodes []api.NodeStatus) {
	t := table{head: []string{"NODE", "ROLE", "STATE", "FLAGS", "SEEN", "LEASE", "OWNS", "VERSION", "ADDRESS"},
		shrink: []string{"OWNS"}}
	for _, n := range nodes {
		seen := ""
		switch {
		case n.LastSeen >= 0:
			seen = timefmt.Duration(n.LastSeen) + " ago"
		case n.State == api.NodeDown || n.State == api.NodeJoining: // In other states it is unknown.
			seen = "never"
		}
		lease := ""
		if n.Lease > 0 {
			lease = timefmt.Duration(n.Lease)
		}
		role := string(n.Role)
		if n.Leader {
			role += "*"
		}
		if !n.Voter {
			n.Flags = append(slices.Clone(n.Flags), "no-vote")
		}
		state := n.State
		// A drain also pauses the node. Show the state that the user requested.
		if i := slices.IndexFunc(n.Flags, api.IsDrainFlag); i >= 0 && state == api.NodePaused {
			state = n.Flags[i]
			n.Flags = slices.Delete(slices.Clone(n.Flags), i, i+1)
		}
		t.add(n.Name, role, state, strings.Join(n.Flags, ","), seen, lease, strings.Join(n.Groups, ","), n.Version,
			strings.Join(n.Addresses, ", "))
	}
	e.render(t)
}

func (e *env) groupsTable(groups []api.GroupStatus) {
	t := table{head: []string{"GROUP", "STATE", "OWNER", "SINCE", "ADDRESSES", "STANDBY"}, shrink: []string{"ADDRESSES"}}
	for _, g := range groups {
		owner := cmp.Or(g.Owner, "-")
		if g.Phase == cluster.PhaseReleasing {
			owner += " (releasing)"
		}
		var standbys []string
		for _, s := range g.Standbys {
			why := cmp.Or(s.Why, "not ready")
			if s.Ready && g.Why.Everywhere { // The standby handles requests like the owner.
				owner += ", " + s.Node
				continue
			} else if s.Ready {
				why = "ready"
			}
			standbys = append(standbys, s.Node+" ("+why+")")
		}
		t.add(g.Name, g.State, owner, e.ago(g.Since), strings.Join(g.Addresses, ","), strings.Join(standbys, ", "))
	}
	e.render(t)
}

func (e *env) resourcesTable(rs []api.ResourceStatus) {
	t := table{head: []string{"GROUP", "RESOURCE", "TYPE", "NODE", "STATE", "VERDICT", "FOR", "DETAIL"},
		shrink: []string{"RESOURCE"}}
	for _, r := range rs {
		t.add(r.Group, r.Name, r.Type, r.Node, string(r.State), r.Verdict,
			strings.TrimSuffix(e.ago(r.Since), " ago"), r.Detail)
	}
	e.render(t)
}
