package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/catalog"
	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// statusCmd implements `hactl status`. Its exit code reflects the health of the cluster.
type statusCmd struct {
	env   *env
	Watch bool
	All   bool // Show all groups, even if they do not fit on a screen.
}

func statusCommand(e *env) *cli.Command {
	return &cli.Command{Name: "status", Usage: "Show the health of the cluster, its nodes and its groups",
		Description: "The exit code is 0 if the cluster is healthy, 1 if it is degraded, and 2 if a group is down or " +
			"quorum is lost.",
		UsageText: "hactl status\nhactl status --watch",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "watch", Aliases: []string{"w"},
			Usage: "Refresh every second until you press Ctrl-C or --timeout expires"},
			&cli.BoolFlag{Name: "all", Aliases: []string{"a"},
				Usage: "Show all groups, even if they do not fit on one screen"}},
		Action: withoutArgs(func(c *cli.Context) error {
			return (&statusCmd{env: e, Watch: c.Bool("watch"), All: c.Bool("all")}).run(c.Context)
		})}
}

func (cmd *statusCmd) run(ctx context.Context) error {
	if cmd.Watch {
		return cmd.watch(ctx)
	}
	st, err := cmd.fetchSettledStatus(ctx)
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

// fetchSettledStatus returns the status, and briefly rechecks an uncertain "down" to avoid false alerts in
// monitoring.
func (cmd *statusCmd) fetchSettledStatus(ctx context.Context) (api.Status, error) {
	ctx, cancel := cmd.env.withTimeout(ctx, defaultTimeout)
	defer cancel()
	recheckCtx, stop := context.WithTimeout(ctx, cmd.env.RecheckTimeout)
	defer stop()
	st, err := cmd.env.fetchStatus(ctx)
	for err == nil && st.IsDownUncertain() && cmd.env.waitForNextPoll(recheckCtx) {
		if again, err := cmd.env.fetchStatus(ctx); err == nil { // On an error, the previous status is more useful.
			st = again
		}
	}
	return st, err
}

// noGroupsMessage explains an empty group list. A node without a leader may not know the groups yet.
func noGroupsMessage(st api.Status) string {
	if st.Stale {
		return "This node does not know the groups before it has heard a leader.\n" +
			strings.TrimPrefix(st.Quorum.Description, "no quorum: ") + "."
	}
	return "No groups yet: describe them in a cluster.toml, then `hactl apply cluster.toml`."
}

func (cmd *statusCmd) printStatus(st api.Status) {
	st, notes, omitted := condenseStatus(st, cmd.All)
	rs := st.AllResources()
	for _, g := range st.Groups {
		for i := range g.Standbys {
			g.Standbys[i].Why = catalog.Quote(stripResourceDetails(g.Standbys[i].Why.String(), rs))
		}
	}
	cmd.printHeader(st)
	cmd.env.printf("\n")
	cmd.env.printNodes(st.Nodes)
	cmd.env.printf("\n")
	if len(st.Groups) == 0 {
		cmd.env.printf("%s\n", noGroupsMessage(st))
	} else {
		cmd.env.printGroups(st.Groups)
		if omitted != "" {
			cmd.env.printf("%s\n", wrapTo(cmd.env.Width, omitted, 0, 0))
		}
	}
	if len(rs) > 0 {
		cmd.env.printf("\n")
		cmd.env.printResources(rs)
	}
	cmd.printFooter(st, notes, rs)
}

// printFooter prints the warnings, the notes and the latest event. rs lists the resources that were already
// shown.
func (cmd *statusCmd) printFooter(st api.Status, notes []groupNote, rs []api.ResourceStatus) {
	var blank bool
	printItem := func(color, label, text string) {
		if !blank {
			cmd.env.printf("\n")
			blank = true
		}
		cmd.env.printColoredItem(color, label, text)
	}
	for _, w := range st.Warnings {
		printItem(yellow, "Warning", stripResourceDetails(w, rs))
	}
	for _, n := range st.Nodes {
		if text := n.Remedy(); text != "" {
			printItem("", "Note", text)
		}
	}
	if r := st.Rolling; r != nil {
		text := "rolling run `" + api.QuoteCommand(r.Command) + "`: "
		if now := r.Current(); now != nil {
			text += describeRunProgress(r, *now) + "; `hactl rolling run --continue` goes on if it was interrupted"
		} else {
			text += "stopped, " + r.Stopped.String() + "; `hactl rolling end` ends it"
		}
		printItem(yellow, "Note", text)
	}
	for _, m := range st.Maintenance {
		printItem(yellow, "Note", api.DescribeMaintenance(m))
	}
	reasonShown := false
	for _, n := range notes {
		if st.LastEvent != nil && strings.Contains(n.Text, st.LastEvent.Reason.Message.String()) {
			reasonShown = true
		}
		printItem("", "Note", abbreviateNames(n.Groups)+": "+n.Text)
	}
	if ev := st.LastEvent; ev != nil {
		text := fmt.Sprintf("%s (%s) %s", cmd.env.formatAgo(ev.Time), cmd.env.formatTime(ev.Time), eventHeadline(*ev))
		if !reasonShown {
			text += ": " + ev.Reason.Message.String()
		}
		printItem("", "Newest", text)
	}
}

// stripResourceDetails removes from text the details that the resource table already shows, which can be
// long.
func stripResourceDetails(text string, rs []api.ResourceStatus) string {
	for _, r := range rs {
		if r.Detail != "" {
			text = strings.ReplaceAll(text, ": "+r.Detail, "")
		}
	}
	return text
}

// printHeader prints the lines about the cluster as a whole.
func (cmd *statusCmd) printHeader(st api.Status) {
	color := red
	switch st.Health {
	case api.HealthOK:
		color = green
	case api.HealthDegraded:
		color = yellow
	}
	cmd.env.printf("%s  %s  %s\n", cmd.env.colorize(bold, "Cluster"), truncate(sanitize(st.Cluster), 40),
		cmd.env.colorize(color, strings.ToUpper(string(st.Health))))
	color = ""
	if st.Quorum.Alive < st.Quorum.Needed {
		color = red
	}
	cmd.env.printColoredItem(color, "Quorum", st.Quorum.Summary())
	if st.Quorum.FaultTolerance != "" {
		cmd.env.printItem("", st.Quorum.FaultTolerance)
	}
	if st.Leader == "" {
		cmd.env.printColoredItem(red, "Leader", "none")
	} else {
		cmd.env.printItem("Leader", st.Leader)
	}
	seen := fmt.Sprintf("config %d, timing %s, reported by %s at %s", st.Config, st.Profile, st.Node,
		cmd.env.formatTime(st.At))
	if st.Stale {
		cmd.env.printColoredItem(yellow, "State", seen+" from its own copy: it cannot reach the leader, so this may be old")
	} else {
		cmd.env.printItem("State", seen)
	}
	cmd.env.printItem("Lease", describeKernelLease(st.Timing.Layer))
}

func (e *env) printNodes(nodes []api.NodeStatus) {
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
	e.printTable(t)
}

func (e *env) printGroups(groups []api.GroupStatus) {
	t := table{head: []string{"GROUP", "STATE", "OWNER", "SINCE", "ADDRESSES", "STANDBY"}, shrink: []string{"ADDRESSES"}}
	for _, g := range groups {
		owner := cmp.Or(g.Owner, "-")
		if g.Phase == cluster.PhaseReleasing {
			owner += " (releasing)"
		}
		var standbys []string
		for _, s := range g.Standbys {
			why := cmp.Or(s.Why.String(), "not ready")
			if s.Ready && g.Why.Everywhere { // The standby handles requests like the owner.
				owner += ", " + s.Node
				continue
			} else if s.Ready {
				why = catalog.Quote("ready").String()
			}
			standbys = append(standbys, s.Node+" ("+why+")")
		}
		t.add(g.Name, g.State, owner, e.formatAgo(g.Since), strings.Join(g.Addresses, ","), strings.Join(standbys, ", "))
	}
	e.printTable(t)
}

func (e *env) printResources(rs []api.ResourceStatus) {
	t := table{head: []string{"GROUP", "RESOURCE", "TYPE", "NODE", "STATE", "VERDICT", "FOR", "DETAIL"},
		shrink: []string{"RESOURCE"}}
	for _, r := range rs {
		t.add(r.Group, r.Name, r.Type, r.Node, string(r.State), r.Health,
			strings.TrimSuffix(e.formatAgo(r.Since), " ago"), r.Detail)
	}
	e.printTable(t)
}
