package scheduler

import (
	"maps"
	"slices"

	"hacluster/internal/cluster"
)

// escalations records the steps that nodes report.
func (h *history) escalations() {
	for _, node := range slices.Sorted(maps.Keys(h.View.Nodes)) {
		if h.State.Nodes[node].Lost { // its last report does not change and is recorded already
			continue
		}
		for _, step := range h.View.Nodes[node].Report.Steps {
			if !h.State.Recorded(node, step) {
				h.propose(cluster.Command{Kind: cluster.CmdNote, Group: step.Group, Resource: step.Resource, Node: node,
					Epoch: h.State.Groups[step.Group].Epoch, Reason: h.meaning(node, step)})
			}
		}
	}
}

// meaning says what the step of one resource means for the clients of its group. A resource that they do not need
// begins and ends no outage, and an outage that was told does not end while another service is still missing.
// A group that runs everywhere has no outage while other nodes serve it: see everywhere.go.
func (h *history) meaning(node string, step cluster.Step) cluster.Reason {
	s, r := &h.State, h.Report(node, step.Group)
	g, _ := s.Policy.Group(step.Group)
	res, _ := g.Resource(step.Resource)
	side := g.Side(res)
	missing := func(o cluster.ResourcePolicy) bool {
		return o.Name != res.Name && !o.Address && !r.Resources[o.Name].Well() && !g.Side(o) &&
			g.Wanted(s.Groups[g.Name], o.Name)
	}
	out := step.Reason(node)
	switch step.Kind {
	case cluster.StepDown, cluster.StepProbe:
		if side {
			out.Cause = cluster.CauseWarning
		} else if step.Kind == cluster.StepDown && h.othersServe(&g, node) {
			out.Cause = cluster.CauseOther
		}
	case cluster.StepBlocked:
		if owner := s.Groups[g.Name].Owner; owner != node && owner != "" {
			out.Cause = cluster.CauseLeft
		}
	case cluster.StepServes:
		told := s.Unended()[g.Name].Seq > 0
		if side || told && slices.ContainsFunc(g.Resources, missing) || !told && h.othersServe(&g, node) {
			out.Cause = cluster.CauseOther
		}
	}
	return out
}
