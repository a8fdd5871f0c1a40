package reporting

import (
	"maps"
	"slices"

	"hacluster/internal/core/cluster"
)

// recordReportedSteps turns the steps that nodes report into events.
func (rec *eventRecorder) recordReportedSteps() {
	for _, node := range slices.Sorted(maps.Keys(rec.snap.View.Nodes)) {
		if rec.snap.State.Nodes[node].Lost { // Its last report has been recorded and no longer changes.
			continue
		}
		for _, step := range rec.snap.View.Nodes[node].Report.Steps {
			if !rec.snap.State.HasRecorded(node, step) {
				rec.propose(cluster.Proposal{
					Command: cluster.RecordEvent{
						Group:    step.Group,
						Resource: step.Resource,
						Node:     node,
						Epoch:    rec.snap.State.Groups[step.Group].Epoch,
					},
					Reason: step.Reason(node),
				})
			}
		}
	}
}
