package scheduler

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// evictIfRequired releases a group whose owner is stopping, drained, or no longer a possible owner. It
// reports whether it did.
func (d *decider) evictIfRequired(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	switch { // Explicit requests come first, because they can force the move.
	case d.snap.View.Nodes[gs.Owner].Report.Leaving:
		return d.moveOffStoppingNode(g, gs)
	case d.snap.State.DrainApplies(gs.Owner, g.Name):
		return d.moveOffDrainedNode(g, gs)
	case g.IsPossibleOwner(gs.Owner):
		return false
	}
	target, rejected := d.placer.pickOwner(g, Doubtful, gs.Owner, catalog.New(catalog.NodeIsOwner, "node", gs.Owner))
	to := target.Node
	why := noOtherNode(rejected)
	if to != "" {
		why = d.snap.switchoverWaitReason(g, gs, target)
	}
	if !why.IsZero() {
		d.note(g, catalog.New(catalog.WaitImpossibleOwner, "group", g.Name, "owner", gs.Owner).With(why))
		return false
	}
	move := cluster.Proposal{
		Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: to},
		Trigger: cluster.TriggerNotPossible,
		Reason: cluster.Reason{Rule: cluster.RuleNotPossible, Rejected: rejected,
			Message: catalog.New(catalog.MoveOffImpossibleOwner, "group", g.Name, "owner", gs.Owner)},
	}
	PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &move, automaticDrainTimeout)
	return d.proposePlannedMove(g, move)
}

// moveOffDrainedNode switches a group over from a drained owner, and reports whether it did. Unless the drain
// is forced, the group stays until another node is eligible and ready.
func (d *decider) moveOffDrainedNode(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	node := d.snap.State.Nodes[gs.Owner]
	target, rejected := d.placer.pickOwner(g, Doubtful, gs.Owner, catalog.New(catalog.NodeIsOwner, "node", gs.Owner))
	to := target.Node
	// An eligible target that the administrator has named overrides the ranking.
	isRequestedTarget := func(r cluster.Rejected) bool { return r.Node == node.DrainTo && !r.Ineligible }
	if i := slices.IndexFunc(rejected, isRequestedTarget); i >= 0 {
		rejected[i] = cluster.Rejected{Node: to, Why: catalog.New(catalog.RankNotDrainTarget, "best", node.DrainTo)}
		to, target = node.DrainTo, d.placer.suitability(&g, node.DrainTo)
	}
	if !node.DrainForce {
		if to == "" {
			d.note(g, catalog.New(catalog.WaitDrainNoTarget, "group", g.Name,
				"owner", gs.Owner).With(noOtherNode(rejected)))
			return false
		}
		// The group returns to a drained hot standby if it fails elsewhere, and must not go back and forth.
		delay := moveBackoff.Delay(max(0, gs.Recovery.Moves-freeMoves))
		if due := gs.Recovery.StepAt.Add(delay); gs.Recovery.Moves >= freeMoves && d.snap.isWaitPending(due, delay) {
			d.wakeAtWallTime(due)
			target.Level, target.Why = Doubtful, catalog.New(catalog.NodeFailedRepeatedly, "node", to, "at", due)
		}
		// Wait even if the owner's service is down, because it may recover before the target is ready.
		if target.Level < NoWorse {
			d.note(g, catalog.New(catalog.WaitDrainStandby, "group", g.Name, "owner", gs.Owner).With(target.Why))
			return false
		}
	}
	release := cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: to}
	if !node.DrainForce {
		release.Trial = d.snap.planTrial(&g, gs)
	}
	c := cluster.Proposal{
		Command: release,
		Trigger: cluster.TriggerDrain,
		Reason: cluster.Reason{Rule: cluster.RuleDrain,
			Message: catalog.New(catalog.MoveOffDrainedNode, "owner", gs.Owner), Rejected: rejected},
	}
	if run := d.snap.State.Rolling; run.IsWorkingOn(gs.Owner) {
		c.Reason.Message = catalog.New(catalog.MoveForRun, "run", run.Name())
	}
	PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &c, node.DrainTimeout)
	if !node.DrainForce {
		return d.proposePlannedMove(g, c)
	}
	d.proposePlacement(g, c)
	return true
}

// moveOffStoppingNode releases a group whose owner's agent is stopping, and reports whether it did. As long
// as that agent is willing to wait, the group stays until another node is ready. A group that waits for the
// reboot of its owner needs no other node.
func (d *decider) moveOffStoppingNode(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	target, rejected := d.placer.pickOwner(g, Reserved, gs.Owner, catalog.New(catalog.NodeIsOwner, "node", gs.Owner))
	to := target.Node
	reboot, isComparing := d.planRebootWait(g, gs, target)
	if isComparing {
		return false
	}

	if reboot == nil && d.snap.View.Nodes[gs.Owner].Report.WaitsForStandby {
		var why catalog.Message
		if target.Level == Doubtful {
			why = target.Why
		} else if to == "" && d.snap.RunsOnOwner(g, gs) && d.snap.mayGetAnotherOwner(g, gs.Owner) && !d.snap.lacksFirstCopy(&g, gs.Owner) {
			why = noOtherNode(rejected)
		}
		if !why.IsZero() {
			d.note(g, catalog.New(catalog.WaitStoppingOwner, "group", g.Name, "owner", gs.Owner).With(why))
			return false
		}
	}

	why := cluster.Reason{Rule: cluster.RuleNodeLeaving, Rejected: rejected,
		Message: catalog.New(catalog.NodeIsStopping, "node", gs.Owner)}
	if reboot != nil {
		to, why.Message, why.Rejected = "", reboot.Describe(g.Name), nil
	}
	if to != "" && !target.hot.works {
		why.Cause = cluster.CauseStranded
	}
	move := cluster.Proposal{Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: to, RebootWait: reboot},
		Trigger: cluster.TriggerNodeLeaving, Reason: why}
	d.snap.planShutdownDrain(&move)
	d.proposePlacement(g, move)
	return true
}

// switchOverAfterManualStop moves a group to a ready hot standby if one of its resources was stopped manually
// on the owner, and reports whether it did. Otherwise the group stays, because a cold start might take longer
// than the administrator's work.
func (d *decider) switchOverAfterManualStop(g cluster.GroupPolicy, gs cluster.GroupState, r cluster.GroupReport) bool {
	if r.StoppedManually == "" {
		return false
	}
	stop := describeManualStop(gs.Owner, r)
	target, rejected := d.placer.pickOwner(g, Reserved, gs.Owner, stop)
	to := target.Node
	if !g.HasHotStandby() || !target.hot.works || target.isUnreachable {
		d.note(g, catalog.New(catalog.WaitManualStop, "group", g.Name).With(stop))
		return false
	}

	// A stop may last, so it moves the group like a shutdown. A restart ends by itself.
	if r.Restarting {
		if why := d.awaitRestartTarget(&g, to); !why.IsZero() {
			d.note(g, why)
			return false
		}
	}

	d.triggerResource = r.StoppedManually
	d.proposeRelease(g, gs, to, cluster.TriggerManualStop, cluster.Reason{Rule: cluster.RuleMove, Cause: cluster.CauseManualStop,
		Rejected: rejected,
		Message:  catalog.New(catalog.MoveAfterManualStop, "group", g.Name, "to", to).With(stop)})
	d.triggerResource = ""
	return true
}
