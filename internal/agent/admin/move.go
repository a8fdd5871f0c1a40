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
	"hacluster/internal/app/drift"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// moveGroup handles `hactl switchover`. It starts or schedules a switchover. With Force, it kills the
// resources that block a switchover in progress.
func (b *Backend) moveGroup(ctx context.Context, req api.MoveRequest) (api.Reply, error) {
	if reply, isAnswered, err := b.overrideMigration(ctx, req); isAnswered {
		return reply, err
	}

	if req.AllowDataLoss {
		if reply, isNeeded, err := b.moveWithDataLoss(ctx, req); isNeeded {
			return reply, err
		}
	}

	st := b.Raft.State()
	if c, ok := scheduler.PlanKill(st, req.Group, req.Node); ok && req.Force {
		gs := st.Groups[req.Group]
		reply := api.Reply{Message: fmt.Sprintf("killing the resources of group %s that have not stopped on %s", req.Group, gs.Owner),
			Epoch: gs.Epoch, Target: gs.MoveTo}
		return reply, b.Controller.Submit(ctx, req, c)
	}
	view, leads := b.Controller.View()
	if !leads {
		return api.Reply{}, controller.NoLeader()
	}
	c, refusal := scheduler.PlanMove(st.Policy, st, view, b.Clock(), req.Group, req.Node)
	refusal = refusal.Overridden(req.AllowOlder || req.Force)
	if refusal != nil && refusal.StandbyNotReady && req.Force {
		refusal = nil
	}
	checksFiles := !req.AllowOlder && !st.Policy.RunsEverywhere(req.Group)
	_, exists := st.Groups[req.Group]
	hasTarget := req.Node != "" || refusal == nil
	if !req.At.IsZero() && exists && hasTarget {
		to := cmp.Or(req.Node, c.Node())
		err := b.checkRequiredFiles(ctx, req, to)
		if driftErr, ok := errors.AsType[*api.Error](err); ok && refusal == nil {
			refusal = &scheduler.Refusal{Why: catalog.Quote(driftErr.Message + ". The setting require_match does not apply at the scheduled time")}
		}
		if refusal == nil && c.Command != nil && checksFiles {
			refusal, _, _ = b.checkHandovers(ctx, b.planHandovers(req.Group, st.Groups[req.Group].Owner, to))
		}
		return b.scheduleMove(ctx, req, to, cmp.Or(refusal, scheduler.CheckScheduledMove(st, req.Group, to)))
	}
	if refusal != nil {
		return api.Reply{}, moveError(refusal)
	}
	alreadyThere := c.Command == nil
	switch {
	case alreadyThere && !req.Pin.IsZero():
		return b.pinGroup(ctx, req, st.Groups[req.Group])
	case alreadyThere:
		return api.Reply{Message: fmt.Sprintf("group %s is already on %s", req.Group, req.Node), Unchanged: true,
			Target: req.Node,
			Epoch:  st.Groups[req.Group].Epoch}, nil
	}
	if err := b.checkRequiredFiles(ctx, req, c.Node()); err != nil {
		return api.Reply{}, err
	}

	var warnings []string
	var err error
	switch {
	case req.Force:
	case !req.DryRun:
		c, err = b.confirmMove(ctx, req, c.Node())
		warnings = catalog.Strings(c.Reason.Evidence)
		st = b.Raft.State()
		view, _ = b.Controller.View()
	case checksFiles:
		warnings, err = b.refuseOlderFiles(ctx, b.planHandovers(req.Group, st.Groups[req.Group].Owner, c.Node()))
	}
	if err != nil {
		return api.Reply{}, err
	}

	noDrainReason := scheduler.PlanDrain(st.Policy, st, view, &c, req.Drain)
	c = c.WithPlan(cluster.Plan{PinUntil: req.Pin})
	reply := moveReply(req, c, st.Groups[req.Group], noDrainReason.String(), view.Wall)
	reply.Warnings = append(reply.Warnings, warnings...)
	g, _ := b.StatusReader.Status().FindGroup(req.Group)
	addMoveCost(&reply, &st, view, g, c.Node())
	return reply, b.Controller.Submit(ctx, req, c)
}

// confirmMove waits for the target of a switchover to confirm, and returns the proposal. Nothing else knows of the
// switchover until then, so it cannot happen after the request has failed.
func (b *Backend) confirmMove(ctx context.Context, req api.MoveRequest, to string) (cluster.Proposal, error) {
	const pollInterval = 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, api.ConfirmationTimeout)
	defer cancel()

	before := b.Raft.State().Groups[req.Group]
	number := before.ConfirmationRequest.Number + 1
	for {
		st := b.Raft.State()
		view, leads := b.Controller.View()
		if !leads {
			break
		}
		if gs := st.Groups[req.Group]; gs.Epoch != before.Epoch || gs.Owner == to {
			return cluster.Proposal{}, api.Errorf(api.CodeRefused, "check `hactl status` and try again",
				"group %s has moved for another reason before the switchover was started", req.Group)
		}

		move, refusal := scheduler.PlanConfirmedMove(st, view, b.Clock(),
			scheduler.Switchover{Group: req.Group, To: to, Number: number, AllowOlder: req.AllowOlder})
		if refusal == nil {
			return move, nil
		}
		if !refusal.AwaitsConfirmation {
			return cluster.Proposal{}, moveError(refusal)
		}
		// A member that hashes changed files can take minutes. One that only checks stamps would start again for each request.
		progress := refusal.Obstacles.Find(scheduler.Comparing).Progress
		if progress.ReadMB > 0 {
			return cluster.Proposal{}, readingError(progress)
		}

		if st.Groups[req.Group].ConfirmationRequest.Number < number {
			if err := b.Controller.Commit(ctx, cluster.Proposal{Command: cluster.RequestConfirmation{Group: req.Group}}); err != nil {
				break
			}
		}
		switch isWaiting := clock.Sleep(ctx, pollInterval); {
		case !isWaiting && progress.IsReading():
			return cluster.Proposal{}, readingError(progress)
		case !isWaiting:
			return cluster.Proposal{}, moveError(refusal)
		}
	}

	// The standby is usually the leader, and a very slow disk ends its leadership before it can report the write time.
	if why := scheduler.CheckWriteTime(to, b.Raft.LogWriteTime()); to == b.Node && !why.IsZero() {
		why = catalog.New(catalog.MoveUnconfirmed, "group", req.Group, "owner", before.Owner, "to", to).With(why)
		return cluster.Proposal{}, moveError(&scheduler.Refusal{Why: why})
	}
	return cluster.Proposal{}, api.RetryableErrorf("check `hactl status` and try again",
		"the switchover was not started, because the leader has changed or has lost quorum")
}

func moveError(refusal *scheduler.Refusal) error {
	if refusal.Obstacles.HasLoss() {
		return olderFilesError(refusal)
	}
	for _, detail := range refusal.Why.Details {
		if detail.Contains(catalog.NodeWasUnreachable) { // Nothing on a cold standby shows that its firewall is open again.
			return api.Errorf(api.CodeRefused, api.HintFor(detail)+". Then repeat this command", "%s", refusal.Why)
		}
	}
	if refusal.NeedsRepair { // A waiting switchover would begin in the middle of the repair, when the first file changes.
		return api.Errorf(api.CodeRefused, "repair the standby, and try again when `hactl status` shows that it is ready. Only if "+
			"you know that the service works there, add --force", "%s", refusal.Why)
	}
	code := api.CodeRefused
	if refusal.StandbyNotReady {
		code = api.CodeNotReady
	}
	return api.Errorf(code, api.HintFor(refusal.Why), "%s", refusal.Why)
}

// moveReply builds the reply to an accepted switchover. noDrainReason explains why open connections cannot be
// drained. It is empty if they can.
func moveReply(req api.MoveRequest, c cluster.Proposal, gs cluster.GroupState, noDrainReason string,
	now time.Time) api.Reply {
	reply := api.Reply{Message: fmt.Sprintf("switching group %s over to %s", req.Group, c.Node()), Epoch: c.Epoch(),
		Target: c.Node()}
	if req.DryRun {
		reply.Message = fmt.Sprintf("would switch group %s over to %s", req.Group, c.Node())
	}
	switch {
	case req.Drain == 0:
	case c.Drain() != nil:
		reply.Message += fmt.Sprintf(". Open connections can continue on %s for up to %s", c.Drain().Node, timefmt.Setting(c.Drain().Timeout))
	case noDrainReason != "":
		reply.Message += ". Open connections are closed, because " + noDrainReason
	}
	if !req.Pin.IsZero() {
		reply.Message += ". The group is pinned to that node until " + timefmt.Timestamp(req.Pin)
	} else if gs.PinnedUntil.After(now) {
		reply.Warnings = []string{fmt.Sprintf("the group was pinned to %s until %s. This switchover removes the pin", gs.Owner,
			timefmt.Timestamp(gs.PinnedUntil))}
	}
	return reply
}

// checkRequiredFiles refuses a switchover to a node whose required files differ from the owner's or could not
// be compared.
func (b *Backend) checkRequiredFiles(ctx context.Context, req api.MoveRequest, to string) error {
	if req.Force || !slices.ContainsFunc(listFileTables(b.Raft.State(), req.Group), func(f drift.Files) bool { return f.Require }) {
		return nil
	}
	var names []string
	for _, d := range b.CompareFiles(ctx, req.Group, to, "").Differences {
		if d.Progress.IsReading() {
			return readingError(d.Progress)
		}
		if d.Kind == drift.NotCompared && cmp.Or(d.Group, req.Group) == req.Group {
			return api.Errorf(api.CodeRefused, "run `hactl config drift` to check the comparison and try again. "+
				"Only if you know that the files match, add --force",
				"cannot verify that the required files on %s match those on the owner: %s", to, d.Why)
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
	return api.Errorf(api.CodeRefused, "run `hactl config drift --values` to see the differences and correct them, or add "+
		"--force. To deploy a new version, drain the owner instead",
		"required files on %s differ from those on the owner: %s%s", to, strings.Join(names, ", "), more)
}

// listFileTables returns the [[group.files]] of a group. It ignores an invalid configuration, which is reported elsewhere.
func listFileTables(st cluster.State, group string) []drift.Files {
	c, _ := config.ParseApplied(st)
	for _, g := range c.Groups {
		if g.Name == group {
			return g.Files
		}
	}
	return nil
}
