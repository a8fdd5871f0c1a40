package scheduler

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// manualStopWindow is how long after a manual stop or a shutdown a start counts as the end of the same work.
const manualStopWindow = 10 * time.Minute

// returnAfterManualStop completes a deployment by "stop, copy, start", "copy, restart" or "copy, reboot" on a hot pair. The stop
// has moved the group to the previous version, so the group returns when the service works again with newer files. The function
// reports whether that move has been proposed or waits for its confirmation.
//
// Every later move replaces the group's trigger, including this one. The group therefore returns at most once.
func (d *decider) returnAfterManualStop(g cluster.GroupPolicy, gs cluster.GroupState) (isReturning bool) {
	to, wasShutDown, wasRestarted := gs.LastOwner, gs.Trigger == cluster.TriggerNodeLeaving, gs.Trigger == cluster.TriggerRestart
	mayHaveChanged := gs.Trigger == cluster.TriggerManualStop || wasRestarted && !gs.ManualRestart.IsActive() ||
		wasShutDown && d.snap.lacksServedFiles(g.Name, to)
	if !mayHaveChanged || to == gs.Owner || !g.OnlyAddressesMove() {
		return false
	}
	hasOtherRequest := gs.MovedManually || d.snap.isPinned(gs) || d.snap.isPlanDue(gs) || d.snap.State.Rolling.Current() != nil
	report, _ := d.snap.CurrentReport(to, g.Name)
	if hasOtherRequest || !report.Files.IsCompared {
		return false
	}

	// A start that has begun in time may finish later. Only this leader remembers that start.
	startedAgain := Timer{condition: timerStartedAgain, group: g.Name, node: to, epoch: gs.Epoch}
	limit := manualStopWindow
	if _, hasStarted := d.snap.View.Timers[startedAgain]; hasStarted {
		limit += maxScheduleDelay
	}
	if !d.snap.isRecent(gs.Since, limit) {
		return false
	}
	d.wakeAtWallTime(gs.Since.Add(limit))

	args := []any{"group", g.Name, "owner", gs.Owner, "to", to}
	wait := func() {
		d.keepTimer(startedAgain)
		if !wasRestarted { // Most restarts load no change.
			d.note(g, catalog.New(catalog.WaitReturnAfterStop, args...))
		}
	}
	switch {
	case report.StoppedManually != "":
		d.note(g, catalog.New(catalog.WaitReturnAfterStop, append(args, "until", gs.Since.Add(manualStopWindow))...))
		return false
	case !d.snap.assessHotServices(&g, to).works:
		wait()
		return false
	case !d.placer.isFailbackTarget(to, gs.Owner, &g):
		return false
	}

	// The latest periodic comparison may be older than the copy, so both members compare again.
	isComparing := d.awaitFiles(g.Name, to, gs.Owner, cluster.TriggerFailback, comparisonWait).Has(Comparing)
	onOwner, onTarget := d.snap.Report(gs.Owner, g.Name).Files.Peers[to], report.Files.Peers[gs.Owner]

	// A shutdown does not say that the administrator wants these files, and may be an attempt to cure them.
	isUnproven := wasShutDown && onTarget.Own.Outcome != cluster.OutcomeWorked
	if isComparing || onTarget.Request < onOwner.Request || isUnproven {
		wait()
		return false
	}

	// If each member lacks a change, or the order is unknown, neither member has the newer files.
	if len(onOwner.Behind) == 0 || len(onTarget.Behind) > 0 {
		return false
	}

	// A restart moves a group only between equal files. Any other difference is a later change to the standby.
	if wasRestarted && onOwner.NeedsRestart == "" {
		return false
	}

	d.keepTimer(startedAgain)
	move := cluster.Proposal{
		Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: to, Trial: d.snap.planTrial(&g, gs)},
		Trigger: cluster.TriggerFailback,
		Reason:  cluster.Reason{Rule: cluster.RuleFailback, Message: catalog.New(catalog.MoveBackToNewerFiles, args...)},
	}
	PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &move, automaticDrainTimeout)
	d.proposePlannedMove(g, move)
	return true
}

// lacksServedFiles reports whether the owner lacks files with which another member has owned the group, and whose outcome that
// member knows. A change to a standby does not count, because an administrator may only be trying it there.
func (s *Snapshot) lacksServedFiles(group, member string) bool {
	owner := s.State.Groups[group].Owner
	return s.Report(member, group).Files.Peers[owner].Own.Outcome != "" && s.Report(owner, group).Files.Peers[member].LacksServed
}

// failBack moves a group to a more preferred owner if auto_failback allows it.
func (d *decider) failBack(g cluster.GroupPolicy, gs cluster.GroupState) {
	if !g.AutoFailback || d.snap.isPinned(gs) || gs.Recovery.Guesses > 0 {
		return
	}
	if d.snap.isPlanDue(gs) {
		return
	}
	morePreferred := g.PreferredOwners[:preferenceIndex(&g, gs.Owner)]
	for _, node := range morePreferred {
		// A hot standby counts as ready although its port is closed, so the same move would be undone again and again.
		wasUndone := gs.Why.Cause == cluster.CauseRollback && gs.LastOwner == node
		if !d.placer.isFailbackTarget(node, gs.Owner, &g) || wasUndone && cluster.IsNeverReached(g.Name, node, d.snap.observers) {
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
		move := cluster.Proposal{
			Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: node, Trial: d.snap.planTrial(&g, gs)},
			Trigger: cluster.TriggerFailback,
			Reason: cluster.Reason{Rule: cluster.RuleFailback,
				Message: catalog.New(catalog.MoveBack, "group", g.Name, "owner", gs.Owner, "to", node)},
		}
		PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &move, automaticDrainTimeout)
		d.proposePlannedMove(g, move)
		return
	}
}

// isPlanDue reports whether a scheduled switchover is due, which takes precedence over a return.
func (s *Snapshot) isPlanDue(gs cluster.GroupState) bool {
	return gs.Plan != nil && !gs.Plan.At.After(s.View.Wall)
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
