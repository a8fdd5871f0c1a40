package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
)

var drainFlag = &cli.DurationFlag{Name: "drain-timeout", Value: 30 * time.Second,
	Usage: "how long open connections may finish on the old owner (hot standby); 0: they end with the move"}

func groupCommand(e *env) *cli.Command {
	admin := func(name, usage string, wantOffline bool) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, ArgsUsage: "GROUP", Flags: []cli.Flag{waitFlag, e.dryRun()},
			Action: withArg("group", func(c *cli.Context, group string) error {
				return e.switchGroup(c.Context, wantOffline, group, c.Bool("wait"))
			})}
	}
	return &cli.Command{Name: "group", Usage: "show and move groups, set them on- or offline", Subcommands: []*cli.Command{
		{Name: "list", Usage: "all groups", Action: list(e, func(st api.Status) []api.GroupStatus { return st.Groups },
			func(st api.Status, all []api.GroupStatus) {
				if len(all) == 0 {
					e.printf("%s\n", noGroups(st))
					return
				}
				e.groupsTable(all)
			})},
		{Name: "show", Usage: "all about one group", ArgsUsage: "GROUP",
			Action: withArg("group", func(c *cli.Context, group string) error { return e.showGroup(c.Context, group) })},
		{Name: "move", Usage: "move a group to another node, now or later", ArgsUsage: "GROUP [NODE]",
			Flags: []cli.Flag{&cli.StringFlag{Name: "to", Usage: "the new owner, a `NODE` (default: the cluster chooses)"},
				&cli.StringFlag{Name: "at", Usage: "not now, but at this `TIME`, for example 02:00"},
				&cli.StringFlag{Name: "pin-until", Usage: "keep the group there until this `TIME`, unless it fails there"},
				drainFlag, &cli.BoolFlag{Name: "force", Usage: "at once, also to a standby that is not ready; while the group is " +
					"leaving: kill what does not stop"}, waitFlag, e.dryRun()},
			Action: func(c *cli.Context) error {
				v, err := readMove(e, c)
				if err != nil {
					return err
				}
				return v.run(c.Context)
			}},
		{Name: "cancel", Usage: "cancel the planned move of a group, and its pin", ArgsUsage: "GROUP",
			Flags: []cli.Flag{e.dryRun()}, Action: withArg("group", func(c *cli.Context, group string) error {
				return e.order(c.Context, api.CancelMoveRequest{Group: group}, false, nil)
			})},
		admin("online", "bring a group online, and keep it online", false),
		admin("offline", "take a group offline; it stays so until `online`", true),
	}}
}

func (e *env) showGroup(ctx context.Context, name string) error {
	st, err := e.status(ctx)
	if err != nil {
		return err
	}
	g, err := st.FindGroup(name)
	if err != nil {
		return err
	}
	if e.JSON {
		return e.printJSON(g)
	}
	e.item("Group", g.Name)
	e.itemColor(stateColor(g.State), "State", g.State)
	e.item("Owner", fmt.Sprintf("%s, epoch %d, %s", cmp.Or(g.Owner, "none"), g.Epoch, g.Phase))
	e.item("Since", e.ago(g.Since)+" ("+e.clock(g.Since)+")")
	if len(g.Addresses) > 0 {
		e.item("Address", strings.Join(g.Addresses, ", "))
	}
	e.reason(g.Why)
	e.outage(g)
	for _, s := range g.Standbys {
		text := s.Node + ": ready"
		if !s.Ready {
			text = s.Node + ": not ready"
			if s.Why != "" {
				text += ": " + s.Why
			}
		}
		e.item("Standby", text)
	}
	e.notes(g)
	if len(g.Resources) > 0 {
		e.printf("\n")
		for i := range g.Resources {
			g.Resources[i].Group = "" // Omit the column, because the name is printed above.
		}
		e.resourcesTable(g.Resources)
	}
	return nil
}

// moveCmd implements `hactl group move`.
type groupMove struct {
	*env
	Group string
	To    string
	At    time.Time     // The zero time means now.
	Pin   time.Time     // If set, the group is pinned until then.
	Drain time.Duration // How long open connections may stay on the previous owner.
	Force bool
	Wait  bool
	Leave bool // Do not wait for those connections.
}

func readMove(e *env, c *cli.Context) (v *groupMove, err error) {
	v = &groupMove{env: e, Group: c.Args().First(), To: c.String("to"), Drain: c.Duration("drain-timeout"),
		Force: c.Bool("force"), Wait: c.Bool("wait")}
	if c.Args().Len() == 2 && v.To == "" {
		v.To = c.Args().Get(1)
		if v.To == "" {
			return nil, usagef("name it, or leave it out: then the cluster chooses", "the node is empty")
		}
	} else if v.Group, err = oneArg(c, "group"); err != nil {
		return nil, err
	}
	from := e.Now()
	if v.At, err = e.later(c, "at", from); err != nil {
		return nil, err
	}
	if !v.At.IsZero() {
		from = v.At // A time of day in --pin-until is relative to the move.
	}
	if v.Pin, err = e.later(c, "pin-until", from); err != nil {
		return nil, err
	}
	if !v.At.IsZero() && (v.Force || v.Wait) {
		return nil, usagef("leave them out; `hactl status` shows what is planned", "--at excludes --force and --wait")
	}
	return v, nil
}

func (v *groupMove) run(ctx context.Context) error {
	before, err := v.groupBefore(ctx, v.Group, v.Wait)
	if err != nil {
		return err
	}
	patience := defaultTimeout
	if v.Wait {
		v.Finish = v.Drain
		patience = defaultWait + v.Finish
	}
	ctx, cancel := v.bounded(ctx, patience)
	defer cancel()
	reply, err := v.whenReady(ctx, api.MoveRequest{Group: v.Group, Node: v.To, Force: v.Force,
		Drain: v.Drain, At: v.At, Pin: v.Pin})
	if err != nil {
		return err
	}
	goal := moved(v.Group, cmp.Or(reply.Target, v.To), before)
	if !v.Leave {
		goal = finished(v.Group, goal)
	}
	return v.accepted(ctx, reply, v.Wait, goal)
}

// switchGroup brings a group online or takes it offline.
func (e *env) switchGroup(ctx context.Context, wantOffline bool, group string, wait bool) error {
	before, err := e.groupBefore(ctx, group, wait)
	if err != nil {
		return err
	}
	goal := online(group, before)
	if wantOffline {
		goal = offline(group)
	}
	return e.order(ctx, api.GroupStateRequest{Offline: wantOffline, Group: group}, wait, goal)
}

// groupBaseline returns the status of the group before a request, for a goal to compare with. It does nothing
// unless wait is set.
func (e *env) groupBefore(ctx context.Context, name string, wait bool) (api.GroupStatus, error) {
	if !wait {
		return api.GroupStatus{}, nil
	}
	st, err := e.status(ctx)
	if err != nil {
		return api.GroupStatus{}, err
	}
	return st.FindGroup(name)
}

// printGroupNotes prints the notes of a group without repeating the reason for the last decision.
func (e *env) notes(g api.GroupStatus) {
	for _, n := range g.Notes {
		e.item("Note", strings.TrimPrefix(n, g.Why.Text+"; "))
	}
}

// printLastOutage prints the latest outage that ended without a move, if there is one.
func (e *env) outage(g api.GroupStatus) {
	if o := g.Outage; o != nil {
		e.item("Outage", fmt.Sprintf("%s (%s): %s", e.ago(o.Time), e.clock(o.Time), o.Reason.Text))
	}
}
