package scheduler

import (
	"maps"
	"slices"

	"hacluster/internal/cluster"
)

// recordReportedSteps turns the steps that nodes report into events.
func (h *eventRecorder) recordReportedSteps() {
	for _, node := range slices.Sorted(maps.Keys(h.View.Nodes)) {
		if h.State.Nodes[node].Lost { // Its last report has been recorded and no longer changes.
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

// classifyStep returns the reason for a step's event, with a cause that reflects the impact on the group's
// clients. An optional resource neither starts nor ends an outage. An outage continues while another required
// service is down. A group that runs on all nodes has no outage while it is available on another node.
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
