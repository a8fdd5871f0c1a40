package reporting

import (
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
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
