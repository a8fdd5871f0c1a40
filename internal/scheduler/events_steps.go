package scheduler

import (
	"maps"
	"slices"

	"hacluster/internal/cluster"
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
					Reason: rec.classifyStep(node, step),
				})
			}
		}
	}
}

// classifyStep returns the reason for a step's event, with a cause that reflects the impact on the group's
// clients. An optional resource neither starts nor ends an outage. An outage continues while another required
// service is down. A group that runs on all nodes has no outage while it is available on another node.
func (rec *eventRecorder) classifyStep(node string, step cluster.Step) cluster.Reason {
	s := &rec.snap.State
	r := rec.snap.Report(node, step.Group)
	g, _ := s.Policy.Group(step.Group)
	res, _ := g.Resource(step.Resource)
	optional := g.IsOptional(res)
	missing := func(o cluster.ResourcePolicy) bool {
		return o.Name != res.Name && !o.Address && !r.Resources[o.Name].IsUp() && !g.IsOptional(o) &&
			g.IsWantedOnline(s.Groups[g.Name], o.Name)
	}
	out := step.Reason(node)
	switch step.Kind {
	case cluster.StepDown, cluster.StepProbeNeverPassed:
		if optional {
			out.Cause = cluster.CauseWarning
		} else if step.Kind == cluster.StepDown && rec.isServedByOthers(&g, node) {
			out.Cause = cluster.CauseOther
		}
	case cluster.StepBlocked:
		if owner := s.Groups[g.Name].Owner; owner != node && owner != "" {
			out.Cause = cluster.CauseStandbyBlocked
		}
	case cluster.StepRecovered:
		hasIncident := s.OpenIncidents()[g.Name].Seq > 0
		stillDown := hasIncident && slices.ContainsFunc(g.Resources, missing)
		neverDown := !hasIncident && rec.isServedByOthers(&g, node)
		if optional || stillDown || neverDown {
			out.Cause = cluster.CauseOther
		}
	}
	return out
}
