package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/drift"
	"hacluster/internal/scheduler"
	"hacluster/internal/timefmt"
)

// move starts a move of a group, plans it for later, or kills what does not stop in one.
func (b *Backend) move(ctx context.Context, w api.MoveRequest) (api.Reply, error) {
	st := b.Raft.State()
	if w.At.IsZero() && !w.DryRun {
		b.Controller.Moves.SetTrigger(w.Group, cluster.RuleMove, 0, b.Clock())
	}
	if c, ok := scheduler.PlanKill(st, w.Group, w.Node); ok && w.Force {
		gs := st.Groups[w.Group]
		reply := api.Reply{Message: fmt.Sprintf("what does not stop of group %s on %s is killed", w.Group, gs.Owner),
			Epoch: gs.Epoch, Target: gs.MoveTo}
		return reply, b.Controller.Submit(ctx, w, c)
	}
	view, leads := b.Controller.View()
	if !leads {
		return api.Reply{}, controller.NoLeader()
	}
	c, refusal := scheduler.PlanMove(st.Policy, st, view, b.Clock(), w.Group, w.Node)
	if refusal != nil && refusal.StandbyNotReady && w.Force {
		refusal = nil
	}
	if _, known := st.Groups[w.Group]; known && !w.At.IsZero() && (w.Node != "" || refusal == nil) {
		to := cmp.Or(w.Node, c.Node())
		if other, ok := errors.AsType[*api.Error](sameFiles(ctx, b, w, to)); ok && refusal == nil {
			refusal = &scheduler.Refusal{Why: other.Message + "; at that time they are not compared"}
		}
		return b.plan(ctx, w, to, cmp.Or(refusal, scheduler.CheckScheduledMove(st, w.Group, to)))
	}
	if refusal != nil {
		code := api.CodeRefused
		if refusal.StandbyNotReady {
			code = api.CodeNotReady
		}
		return api.Reply{}, api.Errorf(code, refusal.Hint, "%s", refusal.Why)
	}
	undrained := scheduler.PlanDrain(st.Policy, st, view, &c, w.Drain)
	switch {
	case c.Command == nil && !w.Pin.IsZero():
		return b.pin(ctx, w, st.Groups[w.Group])
	case c.Command == nil:
		return api.Reply{Message: fmt.Sprintf("group %s is on %s already", w.Group, w.Node), Already: true, Target: w.Node,
			Epoch: st.Groups[w.Group].Epoch}, nil
	}
	if err := sameFiles(ctx, b, w, c.Node()); err != nil {
		return api.Reply{}, err
	}
	c = c.WithPlan(cluster.Plan{PinUntil: w.Pin})
	return moving(w, c, st.Groups[w.Group], undrained, view.Wall), b.Controller.Submit(ctx, w, c)
}

// moving is the reply to a move. undrained is why open connections cannot finish; empty: nobody has asked for that, or
// they can.
func moving(w api.MoveRequest, c cluster.Proposal, gs cluster.GroupState, undrained string, now time.Time) api.Reply {
	reply := api.Reply{Message: fmt.Sprintf("group %s moves to %s", w.Group, c.Node()), Epoch: c.Epoch(), Target: c.Node()}
	if w.DryRun {
		reply.Message = fmt.Sprintf("group %s would move to %s", w.Group, c.Node())
	}
	switch {
	case c.Drain() != nil:
		reply.Message += fmt.Sprintf("; open connections may finish on %s for %s", c.Drain().Node, c.Drain().Timeout)
	case undrained != "":
		reply.Message += "; open connections end with it, because " + undrained
	}
	if !w.Pin.IsZero() {
		reply.Message += "; it stays there until " + timefmt.Timestamp(w.Pin)
	} else if gs.PinnedUntil.After(now) {
		reply.Warnings = []string{fmt.Sprintf("it was to stay on %s until %s: this move ends that", gs.Owner,
			timefmt.Timestamp(gs.PinnedUntil))}
	}
	return reply
}

// sameFiles refuses a move to a node on which files differ that must not, or may differ.
func sameFiles(ctx context.Context, b *Backend, w api.MoveRequest, to string) error {
	if w.Force || !slices.Contains(requiring(b.Raft.State()), w.Group) {
		return nil
	}
	var names []string
	for _, d := range b.Drift(ctx, to, w.Group) {
		if d.What == drift.Unread && cmp.Or(d.Group, w.Group) == w.Group {
			return api.Errorf(api.CodeRefused, "try again when `hactl drift show` compares them, or use --force",
				"the files on %s must be equal to the owner's, and were not compared: %s", to, d.Why)
		}
		if d.Group == w.Group && d.Required && !slices.Contains(names, d.File) {
			names = append(names, d.File)
		}
	}
	if len(names) == 0 {
		return nil
	}
	const most = 3
	more := ""
	if n := len(names) - most; n > 0 {
		names, more = names[:most], fmt.Sprintf(" and %d more", n)
	}
	return api.Errorf(api.CodeRefused, "make them equal (`hactl drift diff` shows the values), or use --force; "+
		"to deploy a new version, drain the owner instead",
		"files on %s differ from the owner's: %s%s", to, strings.Join(names, ", "), more)
}

// requiring are the groups whose files must be equal. An invalid configuration is reported elsewhere.
func requiring(st cluster.State) (groups []string) {
	c, _ := config.ParseApplied(st)
	for _, g := range c.Groups {
		if slices.ContainsFunc(g.Files, func(f drift.Files) bool { return f.Require }) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// otherFiles warns a drain of nodes with other files. It is not refused, because that is how a new version is deployed.
func otherFiles(ctx context.Context, b *Backend, w api.DrainRequest) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a file system that hangs may be the reason for the drain
	defer cancel()
	st := b.Raft.State()
	for _, group := range requiring(st) {
		if w.Force || st.Groups[group].Owner != w.Node {
			continue
		}
		all := b.Drift(ctx, w.To, group)
		if i := slices.IndexFunc(all, func(d drift.Difference) bool { return d.Required }); i >= 0 {
			warnings = append(warnings, fmt.Sprintf("group %s would be served with other files by %s, such as %s: "+
				"`hactl drift diff` shows them", group, all[i].Node, all[i].File))
		}
	}
	return warnings
}
