package reporting

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// inspectPatches finds a `hactl node patch` that has failed or makes no progress. It usually runs unattended.
func (ins *inspector) inspectPatches() {
	run := ins.snap.State.Rolling
	if node := run.PatchedNode(); node != "" && !run.Stopped.IsZero() {
		f := newFinding(nodeKey(catalog.PatchFailed, node), catalog.New(catalog.PatchTurnFailed, "node", node).With(run.Stopped))
		for _, g := range ins.snap.Groups {
			if r := ins.snap.State.Groups[g.Name].Rollback; r != nil && r.StoppedRun {
				f.CoveredBy = append(f.CoveredBy, groupNodeKey(catalog.MoveRolledBack, g.Name, r.FailedOn))
			}
		}
		ins.add(f)
	}

	for _, node := range ins.members {
		request := ins.snap.View.Nodes[node].Report.Patch
		if !ins.snap.IsReachable(node) || !request.IsWaiting() && request.Step != cluster.RollingRunning {
			continue
		}
		f := newFinding(nodeKey(catalog.PatchStalled, node), catalog.Message{})
		f.Since = ins.snap.ObservedSince(cluster.PatchReport{Patch: request.Patch, Step: request.Step})
		for _, note := range ins.snap.Notes {
			if note.PatchNode == node || note.RollingNode == node {
				f.Cause = note.Message
			}
		}
		ins.add(f)
	}
}

// inspectBlockedMoves finds the patch turns and other planned moves that wait because of older files (L6).
func (ins *inspector) inspectBlockedMoves() {
	for _, b := range ins.snap.Blocked {
		ins.add(newFinding(groupNodeKey(catalog.MoveBlocked, b.Group, b.From), b.Obstacles.Why()))
	}

	// The files are not checked while a patch waits for something else, or after it has given up. Neither is a sign of a
	// repair. During a run, the other member may also have rebooted and lost its result.
	run := ins.snap.State.Rolling
	for _, in := range ins.snap.State.Incidents.Open {
		node := in.Subject.Node
		if in.Code != catalog.MoveBlocked || run.PatchedNode() == node {
			continue
		}
		isQueued := ins.snap.View.Nodes[node].Report.Patch.IsWaiting()
		if isQueued && run != nil || ins.isHeldByFiles(in.Subject.Group, node) {
			ins.keep(in.Key())
		}
	}
}

// isHeldByFiles reports whether a node serves a group, and no other member is known to have its files.
func (ins *inspector) isHeldByFiles(group, node string) bool {
	g, exists := ins.snap.Policy.Group(group)
	isServing := ins.snap.State.Groups[group].Owner == node || g.RunsEverywhere()
	if !exists || !isServing || !ins.snap.Report(node, group).Files.IsCompared {
		return false
	}

	others := slices.DeleteFunc(slices.Clone(ins.snap.State.PossibleOwners(g)), func(other string) bool { return other == node })
	return len(others) > 0 && !slices.ContainsFunc(others, func(other string) bool {
		c, hasResult := ins.snap.Report(other, group).Files.Peers[node]
		return hasResult && c.Error == "" && len(c.Behind) == 0
	})
}

// keepStalledPatches keeps the alert about a patch that has given up, for as long as the next one would wait too. The node
// would otherwise stay unpatched behind a notification that says "resolved". It must run after inspectBlockedMoves.
func (ins *inspector) keepStalledPatches() {
	for _, node := range ins.members {
		key := nodeKey(catalog.PatchStalled, node)
		if ins.active(key) == nil || ins.isListed(key) || ins.snap.State.Rolling.PatchedNode() == node {
			continue
		}
		isBlocked := slices.ContainsFunc(ins.snap.Groups, func(g cluster.GroupPolicy) bool {
			return ins.isListed(groupNodeKey(catalog.MoveBlocked, g.Name, node))
		})
		if isBlocked || ins.snap.WouldPatchWait(node) {
			ins.keep(key)
		}
	}
}
