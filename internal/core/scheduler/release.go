package scheduler

import (
	"cmp"
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// decideReleasing completes a release when the owner has reported it, or takes the group over if the owner is
// lost.
func (d *decider) decideReleasing(g cluster.GroupPolicy, gs cluster.GroupState) {
	r := d.snap.Report(gs.Owner, g.Name)
	//safeguard:released-any-epoch
	if r.Released >= gs.Epoch {
		d.confirmRelease(g, gs)
		return
	}
	if loss, lost := d.checkOwnerLost(g, gs); lost {
		if isProposed := d.acceptTargetsCopy(&g, gs); isProposed {
			return
		}
		to, rejected := d.placer.pickOwnerAfterRelease(g, gs)
		if waiting := d.waitForFencing(g, gs, to); waiting {
			return
		}
		d.propose(cluster.Proposal{
			Command: cluster.Takeover{Group: g.Name, Epoch: gs.Epoch, To: to, VIPsWereHeld: !r.VIPNotHeld},
			Trigger: cluster.TriggerNodeLost,
			Reason: cluster.Reason{Rule: loss.rule, Evidence: loss.evidence, Rejected: rejected,
				Message: catalog.New(catalog.ReleaseInterrupted, "group", g.Name).With(loss.why)},
		})
		return
	}

	switch {
	case r.Blocked.IsZero():
	case !d.snap.canAutoFence(gs.Owner):
		blocked := catalog.New(catalog.WaitBlockedStop, "group", g.Name, "owner", gs.Owner).With(describeBlocked(gs.Owner, r.Blocked))
		d.note(g, FirstMessage(d.snap.DescribeBlockingFileServer(&g, gs.Owner), blocked))
	case d.snap.IsReachable(gs.Owner) && !gs.Offline: // A start on another node waits for the blocked stop.
		d.fenceReasons[g.Name] = describeBlocked(gs.Owner, r.Blocked)
	}
	d.noteSlowStops(g, gs, r)
}

// confirmRelease hands a group that its owner has released to the next owner.
func (d *decider) confirmRelease(g cluster.GroupPolicy, gs cluster.GroupState) {
	// A new leader gives the target time to send its first heartbeat.
	targetNeverSeen := gs.MoveTo != "" && d.snap.View.Nodes[gs.MoveTo].LastSeen.IsZero()
	heartbeatDue := d.snap.View.LeaderSince.Add(d.snap.Policy.SuspectAfter)
	if targetNeverSeen && heartbeatDue.After(d.snap.Now) {
		d.wakeAt(heartbeatDue)
		return
	}
	if isWaiting := d.awaitReleasedCopy(&g, gs); isWaiting {
		return
	}
	to, rejected := d.placer.pickOwnerAfterRelease(g, gs)

	// Wait only if a dependency moves together with this group. One that was already down did not keep this group from
	// running before.
	dependencyMoves := slices.ContainsFunc(g.StartAfter, func(other string) bool {
		return !d.snap.State.Groups[other].Since.Before(gs.Since)
	})
	if to != "" && dependencyMoves && !g.OnlyAddressesMove() {
		if waiting := d.waitForDependencies(g, gs.Since); waiting {
			return
		}
	}

	reason := gs.Why
	reason.Evidence = append(slices.Clone(reason.Evidence),
		catalog.New(catalog.ReleaseConfirmed, "owner", gs.Owner, "epoch", gs.Epoch))
	if to != "" && to != gs.MoveTo {
		reason.Rejected = rejected
	}
	if to == gs.Owner && to != gs.MoveTo {
		reason.Message = catalog.New(catalog.MoveAbandoned, "group", g.Name, "owner", gs.Owner)
		if gs.MoveTo != "" {
			reason.Message = reason.Message.With(d.placer.suitability(&g, gs.MoveTo).Why)
		}
	}
	confirm := cluster.ConfirmRelease{Group: g.Name, Epoch: gs.Epoch, To: to, VIPsWereHeld: !d.snap.Report(gs.Owner, g.Name).VIPNotHeld}
	d.snap.addFinalPassResult(&g, gs, &confirm, &reason)
	d.propose(cluster.Proposal{Command: confirm, Reason: reason})
}

// noteSlowStops notes when each stopping resource will be killed, and how to kill it sooner.
func (d *decider) noteSlowStops(g cluster.GroupPolicy, gs cluster.GroupState, r cluster.GroupReport) {
	for _, res := range g.Resources {
		if rr := r.Resources[res.Name]; rr.State == cluster.StateOfflinePending && !rr.Next.IsZero() && !gs.Kill {
			d.note(g, catalog.New(catalog.WaitSlowStop, "group", g.Name, "owner", gs.Owner, "resource", res.Name,
				"at", rr.Next))
		}
	}
}

// pickOwnerAfterRelease returns the target of a release if it can still take the group, and otherwise the
// best node, which may be the old owner. It returns "" if the group should be offline, waits for a reboot, or no
// node can take it.
func (pl *placer) pickOwnerAfterRelease(g cluster.GroupPolicy, gs cluster.GroupState) (string, []cluster.Rejected) {
	if gs.Offline {
		return "", nil
	}
	if pl.snap.isAwaitingReboot(&g) {
		return pl.findRebootedOwner(&g), nil
	}
	if pl.suitability(&g, gs.MoveTo).Level >= Doubtful {
		return gs.MoveTo, nil
	}
	// A failover may have chosen a suspended node as a last resort. Keep that choice if it is still the best.
	if gs.Trigger == cluster.TriggerFailover {
		target, rejected := pl.pickOwner(g, Reserved, gs.Owner, catalog.New(catalog.NodeIsFailingOwner, "node", gs.Owner))
		to := target.Node
		if to != "" && to == gs.MoveTo {
			return to, rejected
		}
	}
	target, rejected := pl.pickOwner(g, Reserved, "", catalog.Message{})
	to := target.Node
	//safeguard:drained-offline
	if to == "" || pl.candidateByName[to].isBeingFenced() {
		to = cmp.Or(pl.suspendedFallbackOwner(g, gs.MoveTo, gs.Owner), to)
	}
	return to, rejected
}

// suspendedFallbackOwner returns the first of the nodes that is only paused or drained, or "". It is used for
// a move that no regular node can complete: a paused node keeps its groups, and a drain without --force takes
// no group offline.
func (pl *placer) suspendedFallbackOwner(g cluster.GroupPolicy, nodes ...string) string {
	for _, node := range nodes {
		c := pl.candidateByName[node]
		if c == nil || c.isBeingFenced() || pl.snap.State.Nodes[node].DrainForce {
			continue
		}
		if pl.suitability(&g, node).isOnlySuspended {
			return node
		}
	}
	return ""
}
