package scheduler

import (
	"maps"
	"slices"

	"hacluster/internal/cluster"
)

// recordReportedSteps records the steps that nodes report.
func (h *eventRecorder) recordReportedSteps() {
	for _, node := range slices.Sorted(maps.Keys(h.View.Nodes)) {
		if h.State.Nodes[node].Lost { // its last report does not change and is recorded already
			continue
		}
		for _, step := range h.View.Nodes[node].Report.Steps {
			if !h.State.HasRecorded(node, step) {
				h.propose(cluster.Proposal{
					Command: cluster.RecordEvent{
						Group:    step.Group,
						Resource: step.Resource,
						Node:     node,
						Epoch:    h.State.Groups[step.Group].Epoch,
					},
					Reason: h.classifyStep(node, step),
				})
			}
		}
	}
}

// classifyStep says what the step of one resource means for the clients of its group. A resource that they do not need
// begins and ends no outage, and an outage that was told does not end while another service is still missing.
// A group that runs everywhere has no outage while other nodes serve it: see everywhere.go.
func (h *eventRecorder) classifyStep(node string, step cluster.Step) cluster.Reason {
	s, r := &h.State, h.Report(node, step.Group)
	g, _ := s.Policy.Group(step.Group)
	res, _ := g.Resource(step.Resource)
	side := g.IsOptional(res)
	missing := func(o cluster.ResourcePolicy) bool {
		return o.Name != res.Name && !o.Address && !r.Resources[o.Name].IsUp() && !g.IsOptional(o) &&
			g.IsWantedOnline(s.Groups[g.Name], o.Name)
	}
	out := step.Reason(node)
	switch step.Kind {
	case cluster.StepDown, cluster.StepProbeNeverPassed:
		if side {
			out.Cause = cluster.CauseWarning
		} else if step.Kind == cluster.StepDown && h.isServedByOthers(&g, node) {
			out.Cause = cluster.CauseOther
		}
	case cluster.StepBlocked:
		if owner := s.Groups[g.Name].Owner; owner != node && owner != "" {
			out.Cause = cluster.CauseStandbyBlocked
		}
	case cluster.StepRecovered:
		told := s.OpenIncidents()[g.Name].Seq > 0
		if side || told && slices.ContainsFunc(g.Resources, missing) || !told && h.isServedByOthers(&g, node) {
			out.Cause = cluster.CauseOther
		}
	}
	return out
}
