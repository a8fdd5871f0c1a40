package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file holds the decisions about a group with mirrored directories. However such a group has got its owner, it starts
// only with the permit that decideMirror proposes.

const (
	// copyReportWait is how long an owner that has booted waits for the other member, which would show that it was reverted.
	copyReportWait = 30 * time.Second
	// finalPassRetryInterval is the time between two automatic moves whose final pass fails. Each costs users a restart.
	finalPassRetryInterval = time.Hour
)

// decideMirror permits the reachable owner of a group to write, or moves the group to a member whose files it may use. It
// reports whether the group cannot start now, so that the rules for failures do not apply.
func (d *decider) decideMirror(g *cluster.GroupPolicy, gs cluster.GroupState) (isBlocked bool) {
	snap := d.snap
	report := snap.Report(gs.Owner, g.Name)
	if !g.IsMirrored() || report.Epoch != gs.Epoch || snap.hasOldConfig(gs.Owner) {
		return false
	}
	isRunning := slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return g.IsColdService(res) && !report.Resources[res.Name].IsVerifiedStopped()
	})

	//safeguard:mirror-permit-unchecked
	obstacle := snap.CheckCopies(g, gs.Owner)
	markRefused := func(isRefused bool) {
		if isRefused != gs.IsStartRefused() {
			d.propose(cluster.Proposal{Command: cluster.MarkRefused{Group: g.Name, Epoch: gs.Epoch, IsRefused: isRefused}})
		}
	}
	if obstacle.Kind == 0 {
		markRefused(false)
		hasPermit := d.permitWrites(g, gs)
		return !hasPermit && !isRunning
	}
	if len(report.Mirror.Directories) < len(g.MirroredData) && !gs.IsStartRefused() {
		return !isRunning
	}

	// The mirror stops no running service, unless an administrator has chosen the files of the other member.
	isRejected := slices.ContainsFunc(g.MirroredData, func(path string) bool { return gs.MirrorSource(path) != gs.Owner })
	if isRunning && !isRejected && !gs.IsStartRefused() {
		return false
	}

	target, rejected := d.placer.pickOwner(*g, Reserved, gs.Owner, obstacle.Why)
	if target.Node == "" {
		d.noteStranded(*g, catalog.New(catalog.WaitCopy, "group", g.Name, "owner", gs.Owner).With(obstacle.Why), explainRejected(withoutNode(rejected, gs.Owner)))
		markRefused(!isRunning || gs.IsStartRefused())
		return !isRunning
	}
	reason := cluster.Reason{Rule: cluster.RuleFailover, Cause: cluster.CauseIneligible, Rejected: rejected, Evidence: []catalog.Message{obstacle.Why},
		Message: catalog.New(catalog.MoveToCopy, "group", g.Name, "owner", gs.Owner, "to", target.Node)}
	move := cluster.Proposal{Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: target.Node}, Trigger: cluster.TriggerFailover, Reason: reason}
	if isRejected {
		move = move.WithPlan(cluster.Plan{}) // Like any switchover, it also happens in maintenance mode.
		move.Trigger, move.Reason.Rule, move.Reason.Cause = cluster.TriggerMove, cluster.RuleMove, cluster.CauseOther
	}
	d.proposePlacement(*g, move)
	return true
}

// permitWrites proposes the permit for an owner whose copies are usable. It reports whether the owner has one already.
func (d *decider) permitWrites(g *cluster.GroupPolicy, gs cluster.GroupState) (hasPermit bool) {
	snap, last := d.snap, gs.Mirror.Permit
	permit := cluster.PermitWrites{Group: g.Name, Epoch: gs.Epoch, BootID: snap.Report(gs.Owner, g.Name).Mirror.BootID, Records: map[string]cluster.MirrorRecord{}}
	peer := snap.State.MirrorPeer(*g, gs.Owner)

	hasPermit = gs.HasMirrorPermit(gs.Owner, permit.BootID)
	isClaimed, mayBeReverted := true, false
	for _, path := range g.MirroredData {
		c, declaration := snap.readCopy(g, gs.Owner, path), gs.Mirror.Directories[path]
		permit.Records[path] = c.Record
		hasPermit = hasPermit && declaration.IsSeeded
		isHead := c.record.Kind == cluster.CopyHead && c.record.Position.Epoch == gs.Epoch
		isClaimed = isClaimed && (c.record.Claim == gs.Epoch || isHead)

		hasBooted := last.Node == gs.Owner && last.BootID != permit.BootID || last.Node != gs.Owner && c.CurrentAt.IsZero()
		isPeerKnown := peer == "" || snap.IsReachable(peer) && snap.readCopy(g, peer, path).isRead
		mayBeReverted = mayBeReverted || declaration.IsSeeded && hasBooted && !isPeerKnown
	}
	//safeguard:mirror-permit-unclaimed
	if hasPermit || !isClaimed {
		return hasPermit
	}

	//safeguard:mirror-boot-does-not-wait
	if mayBeReverted {
		due := d.keepTimer(Timer{condition: timerBooted, group: g.Name, node: gs.Owner, epoch: gs.Epoch}).Add(copyReportWait)
		if due.After(snap.Now) {
			d.wakeAt(due)
			d.note(*g, catalog.New(catalog.WaitCopyReport, "group", g.Name, "owner", gs.Owner, "node", peer, "duration", copyReportWait))
			return false
		}
	}
	d.propose(cluster.Proposal{Command: permit})
	return false
}

// addCopyEvidence names the time of the cut in the reason of a command that gives a group to a member with a recent copy.
func (s *Snapshot) addCopyEvidence(c *cluster.Proposal) {
	isHandover := c.Kind() == cluster.CmdAssign || c.Kind() == cluster.CmdTakeover || c.Kind() == cluster.CmdReleased
	mirror := s.State.Groups[c.Group()].Mirror
	if !isHandover || c.Node() == "" || len(mirror.Directories) == 0 {
		return
	}
	g, _ := s.Policy.Group(c.Group())
	for _, path := range s.findInexactCopies(&g, c.Node()) {
		if age, isKnown := s.CopyAge(&g, c.Node(), path); isKnown {
			c.Reason.Evidence = append(slices.Clip(c.Reason.Evidence), catalog.New(catalog.StartsOnRecentCopy,
				"node", c.Node(), "paths", path, "at", s.View.Wall.Add(-age), "owner", mirror.Permit.Node))
		}
	}
}

// awaitReleasedCopy reports whether the next owner of a released group cannot be chosen yet.
func (d *decider) awaitReleasedCopy(g *cluster.GroupPolicy, gs cluster.GroupState) (isWaiting bool) {
	if !g.IsMirrored() {
		return false
	}

	// The release can arrive before the report of the member that it has made exact.
	exact := d.snap.Report(gs.Owner, g.Name).Mirror.MadeExact
	//safeguard:mirror-release-overtakes
	if exact != "" && d.snap.IsReachable(exact) && len(d.snap.findInexactCopies(g, exact)) > 0 {
		due := d.keepTimer(Timer{condition: timerMadeExact, group: g.Name, node: exact, epoch: gs.Epoch}).Add(max(time.Second, d.snap.Policy.SuspectAfter))
		if due.After(d.snap.Now) {
			d.wakeAt(due)
			return true
		}
	}
	return d.acceptTargetsCopy(g, gs)
}

// acceptTargetsCopy carries out --allow-data-loss once no final pass can help any more. It reports whether it has proposed that.
func (d *decider) acceptTargetsCopy(g *cluster.GroupPolicy, gs cluster.GroupState) (isProposed bool) {
	if !gs.Mirror.AllowsDataLoss || !d.snap.IsReachable(gs.MoveTo) || !d.snap.canAcceptCopies(g, gs.MoveTo) {
		return false
	}
	accept := d.snap.planAcceptCopy(g, gs.MoveTo)
	return accept.Command != nil && d.propose(accept)
}

// addFinalPassResult completes the ConfirmRelease of a group whose owner has not made the other member exact.
func (s *Snapshot) addFinalPassResult(g *cluster.GroupPolicy, gs cluster.GroupState, c *cluster.ConfirmRelease, reason *cluster.Reason) {
	if !g.IsMirrored() || gs.Offline {
		return
	}
	peer := s.State.MirrorPeer(*g, gs.Owner)
	paths := s.findInexactCopies(g, peer)
	if peer == "" || len(paths) == 0 || c.To == peer || gs.Mirror.Permit.Node != gs.Owner {
		return
	}
	for _, path := range paths {
		failed := catalog.New(catalog.FinalPassFailed, "path", path, "owner", gs.Owner)
		reason.Evidence = append(reason.Evidence, failed.With(s.readCopy(g, gs.Owner, path).Problem, s.readCopy(g, peer, path).Problem))
	}

	c.PassFailed = gs.MoveTo == peer && !gs.Trigger.IsFailure() && c.To == gs.Owner
	//safeguard:mirror-reboot-does-not-wait
	if c.To == "" && s.View.Nodes[gs.Owner].Report.Rebooting {
		c.RebootWait = &cluster.RebootWait{Node: gs.Owner, Until: s.View.Wall.Add(maxRebootWait), Paths: paths, CopyOn: peer}
	}
}

// checkCopiesCompared returns why a planned move must wait, unless the owner has compared its mirrored directories with those of
// the target after the ConfirmationRequest with a number. The final pass then needs no scan while users wait.
func (s *Snapshot) checkCopiesCompared(g *cluster.GroupPolicy, to string, number uint64) Obstacle {
	for _, path := range g.MirroredData {
		sender := s.readCopy(g, s.State.Groups[g.Name].Owner, path)
		if s.isSending(sender) && sender.Compared < number {
			return s.readCopy(g, to, path).refuse(UncomparedCopy, catalog.CopyBeingCompared)
		}
	}
	return Obstacle{}
}

// awaitCopies returns why an automatic planned move must not even ask its target for a confirmation yet.
func (d *decider) awaitCopies(g *cluster.GroupPolicy, to string) Obstacles {
	if !g.IsMirrored() {
		return nil
	}
	retryAt := d.snap.State.Groups[g.Name].Mirror.PassFailedAt.Add(finalPassRetryInterval)
	//safeguard:mirror-retries-at-once
	if d.snap.isWaitPending(retryAt, finalPassRetryInterval) {
		d.wakeAtWallTime(retryAt)
		return Obstacles{newObstacle(BusyCopy, catalog.CopyPassFailed, "group", g.Name, "node", to, "at", retryAt)}
	}
	return d.snap.listCopyObstacles(g, to).Preventing(PlannedMove)
}

// lacksFirstCopy reports whether the other member of a group is there, but could not take the group even after a final pass.
func (s *Snapshot) lacksFirstCopy(g *cluster.GroupPolicy, owner string) bool {
	if !g.IsMirrored() {
		return false
	}
	peer := s.State.MirrorPeer(*g, owner)
	return s.IsReachable(peer) && slices.ContainsFunc(g.MirroredData, func(path string) bool {
		c := s.readCopy(g, peer, path)
		return c.isRead && !c.record.IsComplete()
	})
}

// blameCopies replaces the details of the reason why no node can take a group, if no member that is up has usable copies. The
// first remedy is then the one that names the way out.
func (s *Snapshot) blameCopies(g *cluster.GroupPolicy, why catalog.Message) catalog.Message {
	if !g.IsMirrored() || why.Code != catalog.WaitOwnerLost && why.Code != catalog.NoEligibleNode {
		return why
	}
	var details []catalog.Message
	for _, node := range s.State.PossibleOwners(*g) {
		if !s.IsReachable(node) {
			continue
		}
		obstacle := s.CheckCopies(g, node)
		if !obstacle.prevents(RescueMove) {
			return why
		}
		details = append(details, obstacle.Why)
	}
	if len(details) > 0 {
		why.Details = slices.CompactFunc(details, catalog.Message.Equal)
	}
	return why
}
