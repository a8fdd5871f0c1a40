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
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/drift"
	"hacluster/internal/scheduler"
	"hacluster/internal/timefmt"
)

// moveGroup handles `hactl group move`. It starts or schedules a switchover. With Force, it kills the
// resources that block a switchover in progress.
func (b *Backend) moveGroup(ctx context.Context, req api.MoveRequest) (api.Reply, error) {
	st := b.Raft.State()
	if req.At.IsZero() && !req.DryRun {
		b.Controller.Moves.SetTrigger(req.Group, cluster.RuleMove, 0, b.Clock())
	}
	if c, ok := scheduler.PlanKill(st, req.Group, req.Node); ok && req.Force {
		gs := st.Groups[req.Group]
		reply := api.Reply{Message: fmt.Sprintf("what does not stop of group %s on %s is killed", req.Group, gs.Owner),
			Epoch: gs.Epoch, Target: gs.MoveTo}
		return reply, b.Controller.Submit(ctx, req, c)
	}
	view, leads := b.Controller.View()
	if !leads {
		return api.Reply{}, controller.NoLeader()
	}
	c, refusal := scheduler.PlanMove(st.Policy, st, view, b.Clock(), req.Group, req.Node)
	if refusal != nil && refusal.StandbyNotReady && req.Force {
		refusal = nil
	}
	_, exists := st.Groups[req.Group]
	hasTarget := req.Node != "" || refusal == nil
	if !req.At.IsZero() && exists && hasTarget {
		to := cmp.Or(req.Node, c.Node())
		err := b.checkRequiredFiles(ctx, req, to)
		if driftErr, ok := errors.AsType[*api.Error](err); ok && refusal == nil {
			refusal = &scheduler.Refusal{Why: catalog.Quote(driftErr.Message + "; at that time they are not compared")}
		}
		return b.scheduleMove(ctx, req, to, cmp.Or(refusal, scheduler.CheckScheduledMove(st, req.Group, to)))
	}
	if refusal != nil {
		code := api.CodeRefused
		if refusal.StandbyNotReady {
			code = api.CodeNotReady
		}
		return api.Reply{}, api.Errorf(code, refusal.Hint(), "%s", refusal.Why)
	}
	noDrainReason := scheduler.PlanDrain(st.Policy, st, view, &c, req.Drain)
	alreadyThere := c.Command == nil
	switch {
	case alreadyThere && !req.Pin.IsZero():
		return b.pinGroup(ctx, req, st.Groups[req.Group])
	case alreadyThere:
		return api.Reply{Message: fmt.Sprintf("group %s is on %s already", req.Group, req.Node), Already: true,
			Target: req.Node,
			Epoch:  st.Groups[req.Group].Epoch}, nil
	}
	if err := b.checkRequiredFiles(ctx, req, c.Node()); err != nil {
		return api.Reply{}, err
	}
	c = c.WithPlan(cluster.Plan{PinUntil: req.Pin})
	return moveReply(req, c, st.Groups[req.Group], noDrainReason.String(), view.Wall), b.Controller.Submit(ctx, req, c)
}

// moveReply builds the reply to an accepted switchover. noDrainReason explains why open connections cannot be
// drained. It is empty if they can, or if no drain was requested.
func moveReply(req api.MoveRequest, c cluster.Proposal, gs cluster.GroupState, noDrainReason string,
	now time.Time) api.Reply {
	reply := api.Reply{Message: fmt.Sprintf("group %s moves to %s", req.Group, c.Node()), Epoch: c.Epoch(),
		Target: c.Node()}
	if req.DryRun {
		reply.Message = fmt.Sprintf("group %s would move to %s", req.Group, c.Node())
	}
	switch {
	case c.Drain() != nil:
		reply.Message += fmt.Sprintf("; open connections may finish on %s for %s", c.Drain().Node, c.Drain().Timeout)
	case noDrainReason != "":
		reply.Message += "; open connections end with it, because " + noDrainReason
	}
	if !req.Pin.IsZero() {
		reply.Message += "; it stays there until " + timefmt.Timestamp(req.Pin)
	} else if gs.PinnedUntil.After(now) {
		reply.Warnings = []string{fmt.Sprintf("it was to stay on %s until %s: this move ends that", gs.Owner,
			timefmt.Timestamp(gs.PinnedUntil))}
	}
	return reply
}

// checkRequiredFiles refuses a switchover to a node whose required files differ from the owner's or could not
// be compared.
func (b *Backend) checkRequiredFiles(ctx context.Context, req api.MoveRequest, to string) error {
	if req.Force || !slices.Contains(groupsWithRequiredFiles(b.Raft.State()), req.Group) {
		return nil
	}
	var names []string
	for _, d := range b.FindDrift(ctx, to, req.Group) {
		if d.Kind == drift.NotCompared && cmp.Or(d.Group, req.Group) == req.Group {
			return api.Errorf(api.CodeRefused, "try again when `hactl config drift` compares them, or use --force",
				"the files on %s must be equal to the owner's, and were not compared: %s", to, d.Why)
		}
		if d.Group == req.Group && d.Required && !slices.Contains(names, d.File) {
			names = append(names, d.File)
		}
	}
	if len(names) == 0 {
		return nil
	}
	const maxListed = 3
	more := ""
	if n := len(names) - maxListed; n > 0 {
		names = names[:maxListed]
		more = fmt.Sprintf(" and %d more", n)
	}
	return api.Errorf(api.CodeRefused, "make them equal (`hactl config drift --values` shows the values), or use --force; "+
		"to deploy a new version, drain the owner instead",
		"files on %s differ from the owner's: %s%s", to, strings.Join(names, ", "), more)
}

// groupsWithRequiredFiles returns the groups that require files to be equal on all nodes. It ignores an
// invalid configuration, which is reported elsewhere.
func groupsWithRequiredFiles(st cluster.State) (groups []string) {
	c, _ := config.ParseApplied(st)
	for _, g := range c.Groups {
		if slices.ContainsFunc(g.Files, func(f drift.Files) bool { return f.Require }) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// warnAboutDrift warns if draining a node moves groups to nodes whose required files differ. The drain is not
// refused, because this is how administrators deploy a new version.
func (b *Backend) warnAboutDrift(ctx context.Context, req api.DrainRequest) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // A hung file system may be the reason for the drain.
	defer cancel()
	st := b.Raft.State()
	for _, group := range groupsWithRequiredFiles(st) {
		if req.Force || st.Groups[group].Owner != req.Node {
			continue
		}
		all := b.FindDrift(ctx, req.To, group)
		if i := slices.IndexFunc(all, func(d drift.Difference) bool { return d.Required }); i >= 0 {
			warnings = append(warnings, fmt.Sprintf("group %s would be served with other files by %s, such as %s: "+
				"`hactl config drift --values` shows them", group, all[i].Node, all[i].File))
		}
	}
	return warnings
}
