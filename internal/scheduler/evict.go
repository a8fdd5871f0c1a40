package scheduler

import (
	"fmt"
	"slices"

	"hacluster/internal/cluster"
)

// evictIfRequired releases a group whose owner is stopping, drained, or no longer a possible owner. It
// reports whether it did.
func (d *decider) evictIfRequired(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	switch { // Explicit requests come first, because they can force the move.
	case d.snap.View.Nodes[gs.Owner].Report.Leaving:
		return d.moveOffStoppingNode(g, gs)
	case d.snap.State.Nodes[gs.Owner].Admin == cluster.AdminDrain:
		return d.moveOffDrainedNode(g, gs)
	case g.IsPossibleOwner(gs.Owner):
		return false
	}
	text := fmt.Sprintf("%s is no longer a possible owner of group %s", gs.Owner, g.Name)
	to, rejected := d.placer.pickOwner(g, gs.Owner, "it is to give the group up")
	why := "no node can take it: " + formatRejected(rejected)
	if to != "" {
		why = d.snap.switchoverWaitReason(g, gs, to)
	}
	if why != "" {
		d.note(g, "%s; it leaves as soon as another one is ready: %s", text, why)
		return false
	}
	d.proposeRelease(g, gs, to, cluster.Reason{Rule: cluster.RuleNotPossible, Text: text,
		Rejected: rejected})
	return true
}

// moveOffDrainedNode switches a group over from a drained owner, and reports whether it did. Unless the drain
// is forced, the group stays until another node is eligible and ready.
func (d *decider) moveOffDrainedNode(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	node := d.snap.State.Nodes[gs.Owner]
	text := gs.Owner + " was drained"
	to, rejected := d.placer.pickOwner(g, gs.Owner, "it is to give the group up")
	// An eligible target that the administrator has named overrides the ranking.
	isRequestedTarget := func(r cluster.Rejected) bool { return r.Node == node.DrainTo && !r.Ineligible }
	if i := slices.IndexFunc(rejected, isRequestedTarget); i >= 0 {
		rejected[i] = cluster.Rejected{Node: to, Why: "the drain is to " + node.DrainTo}
		to = node.DrainTo
	}
	if !node.DrainForce {
		if to == "" {
			d.note(g, "stays on %s, which is being drained: no node can take it: %s%s; "+
				"hactl node drain %s --force takes it offline", gs.Owner, formatRejected(rejected), d.placer.resumeHint(g, gs.Owner),
				gs.Owner)
			return false
		}
		// Wait even if the owner's service is down, because it may recover before the target is ready.
		if why := d.snap.notReadyReason(g, gs, to); why != "" {
			d.note(g, "leaves %s as soon as a standby is ready: %s; hactl node drain %s --force does not wait",
				gs.Owner, why, gs.Owner)
			return false
		}
	}
	c := cluster.Proposal{
		Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: to},
		Reason:  cluster.Reason{Rule: cluster.RuleDrain, Text: text, Rejected: rejected},
	}
	PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &c, node.DrainTimeout)
	d.proposePlacement(g, c)
	return true
}

// moveOffStoppingNode releases a group whose owner's agent is stopping, and reports whether it did. As long
// as that agent is willing to wait, the group stays until another node is ready.
func (d *decider) moveOffStoppingNode(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	to, rejected := d.placer.pickOwnerAllowingDrained(g, gs.Owner, "it is to give the group up")
	if d.snap.View.Nodes[gs.Owner].Report.WaitsForStandby {
		why := ""
		if to != "" {
			why = d.snap.notReadyReason(g, gs, to)
		} else if d.snap.IsServing(g, gs) && d.snap.mayGetAnotherOwner(g, gs.Owner) {
			why = "no node can take it: " + formatRejected(rejected)
		}
		if why != "" {
			d.note(g, "leaves %s, whose agent is stopping, as soon as a standby is ready: %s", gs.Owner, why)
			return false
		}
	}
	why := cluster.Reason{Rule: cluster.RuleNodeLeaving, Rejected: rejected,
		Text: fmt.Sprintf("the agent on %s is stopping", gs.Owner)}
	if to != "" && g.HasHotStandby() && !d.snap.isReadyStandby(to, g) {
		why.Cause = cluster.CauseStranded
	}
	d.proposeRelease(g, gs, to, why)
	return true
}

// switchOverAfterManualStop moves a group to a ready hot standby if one of its resources was stopped manually
// on the owner, and reports whether it did. Otherwise the group stays, because a cold start might take longer
// than the administrator's work.
func (d *decider) switchOverAfterManualStop(g cluster.GroupPolicy, gs cluster.GroupState, r cluster.GroupReport) bool {
	if r.StoppedManually == "" {
		return false
	}
	to, rejected := d.placer.pickOwnerAllowingDrained(g, gs.Owner, manualStopReason(r))
	if to == "" || !d.snap.isReadyStandby(to, g) {
		d.note(g, "%s on %s, and no hot standby is ready to take the group%s",
			describeManualStop(r), gs.Owner, manualStopHint(r, ": "))
		return false
	}
	d.triggerResource = r.StoppedManually
	d.proposeRelease(g, gs, to, cluster.Reason{Rule: cluster.RuleMove, Cause: cluster.CauseManualStop,
		Rejected: rejected,
		Text: fmt.Sprintf("%s on %s; group %s moves to %s, where it is ready",
			describeManualStop(r), gs.Owner, g.Name, to)})
	d.triggerResource = ""
	return true
}
