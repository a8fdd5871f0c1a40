package scheduler

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// failBack moves a group to a more preferred owner if auto_failback allows it.
func (d *decider) failBack(g cluster.GroupPolicy, gs cluster.GroupState) {
	if !g.AutoFailback || d.snap.isPinned(gs) || gs.Recovery.Guesses > 0 {
		return
	}
	if gs.Plan != nil && !gs.Plan.At.After(d.snap.View.Wall) {
		return // A scheduled switchover is due and takes precedence.
	}
	morePreferred := g.PreferredOwners[:preferenceIndex(&g, gs.Owner)]
	for _, node := range morePreferred {
		if !d.placer.isFailbackTarget(node, gs.Owner, &g) {
			continue
		}
		if gs.MovedManually && gs.PinnedUntil.IsZero() {
			d.note(g, catalog.New(catalog.WaitMovedManually, "group", g.Name, "owner", gs.Owner, "to", node))
			return
		}
		if !isInWindow(d.snap.View.Wall.Hour(), g.FailbackFrom, g.FailbackTo) {
			d.wakeAt(d.snap.Now.Add(time.Minute))
			d.note(g, catalog.New(catalog.WaitFailbackWindow, "group", g.Name, "to", node, "from_hour", g.FailbackFrom,
				"to_hour", g.FailbackTo))
			return
		}
		d.proposePlannedMove(g, cluster.Proposal{
			Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: node, Trial: d.snap.planTrial(&g, gs)},
			Trigger: cluster.TriggerFailback,
			Reason: cluster.Reason{Rule: cluster.RuleFailback,
				Message: catalog.New(catalog.MoveBack, "group", g.Name, "owner", gs.Owner, "to", node)},
		})
		return
	}
}

// isFailbackTarget reports whether a node is fully ready for the group and no worse a choice than the current
// owner.
func (pl *placer) isFailbackTarget(node, owner string, g *cluster.GroupPolicy) bool {
	target := pl.suitability(g, node)
	current := pl.rankCandidate(pl.candidateByName[owner], g)
	if target.inMaintenance && !current.inMaintenance {
		return false
	}
	if target.antiAffinityConflict && !current.antiAffinityConflict {
		return false
	}
	reliable := !target.quarantined && target.lastFailure == 0
	return target.IsReady() && reliable && !target.initializing && !pl.snap.hasOldConfig(node)
}

// isInWindow reports whether hour is in [from, to), which may span midnight. A negative bound or equal bounds
// allow every hour.
func isInWindow(hour, from, to int) bool {
	switch {
	case from < 0 || to < 0 || from == to:
		return true
	case from < to:
		return from <= hour && hour < to
	}
	return hour >= from || hour < to
}
