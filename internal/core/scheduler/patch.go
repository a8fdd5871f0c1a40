package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// `hactl node patch` runs unattended, and its node may reboot, so the leader takes every step and keeps every time limit.
// The reports of the members are the queue, and each turn is a rolling run of one node.

const (
	// patchCancelDelay keeps an election or one failed check from canceling a turn.
	patchCancelDelay = 5 * time.Second
	// patchContactTimeout is how long hactl may be missing from the report of its node. An update may restart the agent.
	patchContactTimeout = time.Minute
)

// grantPatchTurn starts the turn of the first waiting member, and notes why the others wait.
func (d *decider) grantPatchTurn() {
	var waiting []string
	// order-free: sorted below.
	for node, n := range d.snap.State.Nodes {
		if n.Role == cluster.RoleMember && d.snap.patchReport(node).IsWaiting() && d.snap.State.Rolling.PatchedNode() != node {
			waiting = append(waiting, node)
		}
	}
	if len(waiting) == 0 {
		return
	}

	// The owner goes last, so that its groups move only once, to a node that is already patched.
	owned := map[string]int{}
	for _, g := range d.snap.Policy.Groups {
		owned[d.snap.State.Groups[g.Name].Owner]++
	}
	slices.SortFunc(waiting, func(a, b string) int { return cmp.Or(cmp.Compare(owned[a], owned[b]), cmp.Compare(a, b)) })
	for i, node := range waiting {
		request := d.snap.patchReport(node)
		why := d.patchWaitReason(node)

		// An owner that is known to have newer files alerts without waiting for the standbys.
		if why.IsZero() && request.Defers && owned[node] > 0 && !d.mayBlockPatch(node) {
			why = catalog.New(catalog.PatchOwnerDefers, "node", node)
		}

		// A node with newer files waits outside a run, so that it blocks neither the repair nor the other members.
		var obstacles Obstacles
		if why.IsZero() && !request.AllowOlder {
			obstacles = d.awaitHandovers(node)
			why = obstacles.Why()
		}
		if obstacles.HasLoss() {
			d.decision.Notes = append(d.decision.Notes, Note{PatchNode: node, Message: why, IsLoss: true})
			continue
		}

		for _, other := range waiting[i+1:] {
			d.notePatchWait(other, catalog.New(catalog.PatchOtherNodeFirst, "node", node))
		}
		if why.IsZero() {
			d.startPatchTurn(node, request)
		} else {
			d.notePatchWait(node, why)
		}
		return
	}
}

// mayBlockPatch reports whether the latest comparisons of the files forbid the turn of a node.
func (d *decider) mayBlockPatch(node string) bool {
	return !d.snap.patchReport(node).AllowOlder && slices.ContainsFunc(d.placer.findHandovers(node, ""), func(h Handover) bool {
		return h.checkTargets(func(to string) Obstacles { return d.snap.findKnownLosses(h.Group, node, to) }).HasLoss()
	})
}

func (d *decider) startPatchTurn(node string, request cluster.PatchReport) {
	run := cluster.RollingRun{Patch: &request.Patch, Reboot: request.Reboot, DrainTimeout: request.DrainTimeout,
		Turns: []cluster.RollingTurn{{Node: node}}}
	d.proposeForPatch(cluster.StartRollingRun{Run: &run}, catalog.New(catalog.PatchTurnGranted, "node", node))
}

// patchWaitReason returns why a node cannot get a turn now, or the zero Message.
func (d *decider) patchWaitReason(node string) catalog.Message {
	st := &d.snap.State
	switch {
	case st.Rolling != nil && !st.Rolling.Stopped.IsZero():
		return catalog.New(catalog.PatchRunStopped)
	case st.Rolling.PatchedNode() != "":
		return catalog.New(catalog.PatchOtherNodeFirst, "node", st.Rolling.PatchedNode())
	case st.Rolling != nil:
		return catalog.New(catalog.PatchRunInProgress)
	case len(st.Maintenance) > 0: // It would also prevent the rollback of a failed move.
		return catalog.New(catalog.PatchInMaintenance, "scope", st.Maintenance[0].Scope)
	case st.Nodes[node].Admin != cluster.AdminUp: // The end of the turn would resume the node.
		return catalog.New(catalog.NodeIsPaused, "node", node)
	}
	for _, g := range d.snap.Policy.Groups {
		if gs := st.Groups[g.Name]; gs.Owner == node && d.snap.isPinned(gs) {
			d.wakeAtWallTime(gs.PinnedUntil)
			return catalog.New(catalog.WaitPinned, "group", g.Name, "owner", node, "until", gs.PinnedUntil)
		}
	}
	return FirstMessage(d.snap.missingVoteReason(node), d.stillNeededReason(plannedStop{node: node, drainsFirst: true}),
		d.missingStandbyReason(node))
}

// missingVoteReason returns which node or witness store is out of service, or the zero Message. Counting the voters is
// not enough, because dynamic quorum removes the vote of a witness that is down.
func (s *Snapshot) missingVoteReason(patched string) catalog.Message {
	for _, node := range slices.Sorted(maps.Keys(s.State.Nodes)) {
		switch {
		case node == patched:
		case !s.IsReachable(node) || s.hasAnnouncedShutdown(node):
			return catalog.New(catalog.NodeIsUnreachable, "node", node)
		case s.View.Nodes[node].Report.DiskFailing:
			return catalog.New(catalog.NodeDiskNotWritable, "node", node)
		}
	}

	hasStore := s.State.WitnessStore != nil
	if hasStore && !s.View.Nodes[s.State.OtherMember(patched)].Report.Witness.Usable {
		return catalog.New(catalog.PatchStoreUnusable)
	}
	hasThirdVote := hasStore || len(s.State.Nodes) >= 3
	if hasThirdVote && len(s.State.Voters.Names) < 3 {
		return catalog.New(catalog.PatchAwaitsVotes)
	}
	return catalog.Message{}
}

// missingStandbyReason names a group of the node that no other node is ready to take, or returns the zero Message.
func (d *decider) missingStandbyReason(node string) catalog.Message {
	for _, g := range d.snap.Policy.Groups {
		gs := d.snap.State.Groups[g.Name]
		if gs.Owner != node || gs.Phase != cluster.PhaseOwned || gs.Offline {
			continue
		}
		if !slices.ContainsFunc(d.placer.rankNodes(&g, node), Suitability.IsReady) {
			return catalog.New(catalog.PatchNoStandby, "group", g.Name)
		}
	}
	return catalog.Message{}
}

// supervisePatch takes the steps that hactl takes in other rolling runs, and ends a turn that cannot succeed. It returns
// false if the ordinary step of the run may follow.
func (d *decider) supervisePatch(t cluster.RollingTurn) (isHandled bool) {
	run := d.snap.State.Rolling
	request := d.snap.patchReport(t.Node)
	if request.ID != run.Patch.ID || request.Step == cluster.RollingDone {
		request = cluster.PatchReport{}
	}

	switch {
	case t.IsBeforeCommand():
		return d.awaitPatchStart(t, request)
	case request.Step == cluster.RollingFailed:
		d.failPatch(catalog.Quote(request.Error), t.Step != cluster.RollingRunning)
		return true
	case t.Step == cluster.RollingRunning:
		d.awaitPatchCommand(t, request)
		return true
	}

	// The command has succeeded. The node reboots or restarts its hot services, and must then become ready.
	var stopping catalog.Message
	if t.Step == cluster.RollingRan {
		stopping = d.snap.pendingStopReason(t.Node)
	}
	if d.hasPatchWaited(catalog.PatchNotReady, run.Patch.ReadyTimeout) {
		why := FirstMessage(stopping, catalog.New(catalog.PatchNotBack))
		if t.Step == cluster.RollingResuming {
			why = FirstMessage(d.awaitReadyNode(t.Node), catalog.New(catalog.PatchNotInRotation))
		}
		d.failPatch(catalog.New(catalog.PatchNotReady, "timeout", run.Patch.ReadyTimeout).With(why), true)
		return true
	}
	return d.holdTurn(t, stopping)
}

// awaitPatchStart lets the command start on a drained node. Until then the node is untouched, so it returns to service
// as soon as the cluster needs it or its hactl is gone. A hactl that is alive waits for another turn.
func (d *decider) awaitPatchStart(t cluster.RollingTurn, request cluster.PatchReport) (isHandled bool) {
	why := FirstMessage(d.snap.missingVoteReason(t.Node), d.missingStandbyReason(t.Node),
		d.findBlockingLosses("", t.Node, cluster.TriggerDrain).Why())
	isMoving := !d.snap.unfinishedMoveReason(plannedStop{node: t.Node}).IsZero()
	switch {
	case request.ID == "":
		why = catalog.New(catalog.PatchAbandoned)
	case t.Step == cluster.RollingWaiting && d.snap.State.Nodes[t.Node].Admin != cluster.AdminUp:
		why = d.snap.suspendedReason(t.Node)
	case t.Step != cluster.RollingWaiting && d.snap.State.Nodes[t.Node].Admin != cluster.AdminDrain:
		d.failPatch(catalog.New(catalog.PatchOverridden), false)
		return true
	case t.Step == cluster.RollingFree || !isMoving: // A cold group is down while it moves.
		why = FirstMessage(why, d.stillNeededReason(plannedStop{node: t.Node}))
	}

	//safeguard:patch-needed-node
	if !why.IsZero() {
		if d.hasPatchWaited(catalog.PatchCanceled, patchCancelDelay) {
			d.proposeForPatch(cluster.EndPatch{ID: d.snap.State.Rolling.Patch.ID, Resume: true},
				catalog.New(catalog.PatchCanceled, "node", t.Node).With(why))
		}
		return d.holdTurn(t, why)
	}
	if t.Step == cluster.RollingFree && request.Step == cluster.RollingRunning {
		t.Step = cluster.RollingRunning
		d.proposeForPatch(cluster.AdvanceRollingRun{Turn: t}, catalog.New(catalog.RollingCommandStarted, "node", t.Node))
	}
	return false
}

// awaitPatchCommand waits for the result of the command, and then permits the reboot or the restart of the hot services.
func (d *decider) awaitPatchCommand(t cluster.RollingTurn, request cluster.PatchReport) {
	run := d.snap.State.Rolling

	// The updates may be half installed, so the node stays drained. This includes a reboot during the command.
	if request.ID == "" {
		isNodeLost := d.hasPatchWaited(catalog.NodeIsUnreachable, run.Patch.ReadyTimeout)
		isClientLost := d.snap.IsReachable(t.Node) && d.hasPatchWaited(catalog.PatchInterrupted, patchContactTimeout)
		if isNodeLost || isClientLost {
			d.failPatch(catalog.New(catalog.PatchInterrupted), false)
		}
		return
	}
	if request.Step != cluster.RollingRan {
		return
	}

	// Another node may have failed during the command.
	var why catalog.Message
	if run.Reboot || !d.snap.pendingStopReason(t.Node).IsZero() {
		why = FirstMessage(d.snap.missingVoteReason(t.Node), d.stillNeededReason(plannedStop{node: t.Node}))
	}
	//safeguard:patch-reboots-needed-node
	if why.IsZero() {
		t.Step = cluster.RollingRan
		d.proposeForPatch(cluster.AdvanceRollingRun{Turn: t}, catalog.New(catalog.RollingCommandFinished, "node", t.Node))
		return
	}
	d.holdTurn(t, why)

	// A group that is down needs this node more than the node needs its reboot.
	isGroupDown := slices.ContainsFunc(d.snap.Policy.Groups, func(g cluster.GroupPolicy) bool {
		gs := d.snap.State.Groups[g.Name]
		return !gs.Offline && !d.snap.isOnline(g, gs)
	})
	isNeeded := isGroupDown && d.hasPatchWaited(catalog.RollingGroupDown, d.snap.Policy.PauseTolerance+patchCancelDelay)
	isOverdue := d.hasPatchWaited(catalog.PatchRestartSkipped, run.Patch.ReadyTimeout)
	if isNeeded || isOverdue {
		d.failPatch(catalog.New(catalog.PatchRestartSkipped).With(why), true)
	}
}

// pendingStopReason names a hot service that has yet to stop for its restart after a patch, or returns the zero Message.
func (s *Snapshot) pendingStopReason(node string) catalog.Message {
	for _, g := range s.Policy.Groups {
		for _, res := range g.Resources {
			r := s.Report(node, g.Name).Resources[res.Name]
			isStopped := r.IsVerifiedStopped()
			if !isStopped && g.IsPossibleOwner(node) && s.State.Rolling.RestartsAfterPatch(s.State.Groups[g.Name], res, node) {
				return catalog.New(catalog.PatchAwaitsStop, "resource", res.Name)
			}
		}
	}
	return catalog.Message{}
}

// patchReport returns the current request of a node, or the zero value.
func (s *Snapshot) patchReport(node string) cluster.PatchReport {
	if !s.IsReachable(node) {
		return cluster.PatchReport{}
	}
	return s.View.Nodes[node].Report.Patch
}

// hasPatchWaited keeps a timer running for a condition in the current step, and reports whether it has reached a limit.
func (d *decider) hasPatchWaited(condition catalog.Code, limit time.Duration) bool {
	type key struct {
		id        string
		step      cluster.RollingStep
		condition catalog.Code
	}
	run := d.snap.State.Rolling
	due := d.keepTimer(Timer{finding: key{run.Patch.ID, run.Turns[0].Step, condition}}).Add(limit)
	d.wakeAt(due)
	return !d.snap.Now.Before(due)
}

// holdTurn notes why a turn cannot advance, and reports whether there is such a reason.
func (d *decider) holdTurn(t cluster.RollingTurn, why catalog.Message) bool {
	if !why.IsZero() {
		losses := d.findBlockingLosses("", t.Node, "", cluster.TriggerDrain) // They come first, because they need an administrator.
		d.decision.Notes = append(d.decision.Notes, Note{RollingNode: t.Node, Message: FirstMessage(losses.Why(), why), IsLoss: len(losses) > 0})
	}
	return !why.IsZero()
}

func (d *decider) notePatchWait(node string, why catalog.Message) {
	d.decision.Notes = append(d.decision.Notes, Note{PatchNode: node, Message: why})
}

func (d *decider) failPatch(why catalog.Message, resume bool) {
	run := d.snap.State.Rolling
	d.proposeForPatch(cluster.EndPatch{ID: run.Patch.ID, Failure: why, Resume: resume},
		catalog.New(catalog.PatchTurnFailed, "node", run.PatchedNode()).With(why))
}

func (d *decider) proposeForPatch(c cluster.Command, event catalog.Message) {
	d.propose(cluster.Proposal{Command: c, Reason: cluster.Reason{Rule: cluster.RuleRolling, Message: event}})
}
