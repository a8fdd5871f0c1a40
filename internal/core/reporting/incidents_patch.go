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
		ins.add(newFinding(groupNodeKey(catalog.MoveBlocked, b.Group, b.From), b.Why))
	}

	// The files of a patch are not checked while it waits for something else, which is no sign of a repair. During a run,
	// the other member may also have rebooted and lost its result.
	run := ins.snap.State.Rolling
	for _, in := range ins.snap.State.Incidents.Open {
		node := in.Subject.Node
		isQueued := run.PatchedNode() != node && ins.snap.View.Nodes[node].Report.Patch.IsWaiting()
		if in.Code != catalog.MoveBlocked || !isQueued {
			continue
		}
		isBehind := func(other string) bool {
			return len(ins.snap.Report(other, in.Subject.Group).Files.Peers[node].Behind) > 0
		}
		if run != nil || slices.ContainsFunc(ins.members, isBehind) {
			ins.keep(in.Key())
		}
	}
}
