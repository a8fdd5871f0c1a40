package scheduler

import (
	"fmt"
	"slices"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// recordActiveActiveOutages records when a group that runs on all nodes is down on all of them, and when it
// recovers. Only the owner reports outages, and its report raises no alert while other nodes are available.
// It must run after recordReportedSteps.
func (h *eventRecorder) recordActiveActiveOutages(groups []cluster.GroupPolicy) {
	for i := range groups {
		g, gs := &groups[i], h.State.Groups[groups[i].Name]
		r := h.Report(gs.Owner, g.Name)
		if !g.RunsEverywhere() || gs.Offline || !h.IsReachable(gs.Owner) || r.Ready || h.hasProposedOutage(g.Name) {
			continue
		}
		event := cluster.RecordEvent{Group: g.Name, Epoch: gs.Epoch, Node: gs.Owner}
		u, told := h.State.OpenIncidents()[g.Name]
		others := h.otherServingNodes(g, gs.Owner)
		well := slices.IndexFunc(others, h.IsReachable)
		down := slices.IndexFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
			return r.Resources[res.Name].Down && !g.IsOptional(res) && !gs.IsResourceOffline(res.Name, gs.Owner)
		})
		switch {
		case told && u.Reason.Cause == cluster.CauseDown && well >= 0:
			event.Node = others[well]
			reason := cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseServed,
				Text:     fmt.Sprintf("group %s is served again, by %s", g.Name, others[well]),
				Evidence: []string{fmt.Sprintf("ended: event %d: %s", u.Seq, u.Reason.Text)}}
			h.propose(cluster.Proposal{Command: event, Reason: reason})
		case len(others) == 0 && down >= 0:
			event.Resource = g.Resources[down].Name
			event.Node = nodeExpectedToServe(&h.State, g, event.Resource)
			// An event about a node in maintenance mode has not triggered a notification.
			m := h.State.Maintenance
			muted := u.InMaintenance && m.Covering(g.Name, event.Resource, u.Node) != nil && m.Covering(g.Name, event.Resource, event.Node) == nil
			if u.Impact() == cluster.ImpactOutage && !muted {
				continue
			}
			reason := cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown,
				Text: fmt.Sprintf("no node serves group %s: %s is down on %s, and no other node is ready any more", g.Name,
					event.Resource, gs.Owner), Evidence: []string{"since " + timefmt.Timestamp(h.View.Wall)}}
			h.propose(cluster.Proposal{Command: event, Reason: reason})
		}
	}
}

// nodeExpectedToServe returns a node that is neither drained nor in maintenance mode, preferably the owner,
// so that an event about it triggers a notification. It falls back to the owner.
func nodeExpectedToServe(s *cluster.State, g *cluster.GroupPolicy, resource string) string {
	owner := s.Groups[g.Name].Owner
	for _, node := range append([]string{owner}, s.PossibleOwners(*g)...) {
		if s.Maintenance.Covering(g.Name, resource, node) == nil && s.Nodes[node].Admin != cluster.AdminDrain {
			return node
		}
	}
	return owner
}

// hasProposedOutage reports whether this call has already recorded that the group is down.
func (h *eventRecorder) hasProposedOutage(group string) bool {
	return slices.ContainsFunc(h.commands, func(c cluster.Proposal) bool {
		return c.Group() == group && c.Reason.Cause == cluster.CauseDown
	})
}

// otherServingNodes returns the other nodes on which a group that runs everywhere is available. An
// unreachable node counts until it is recorded as lost.
func (h *eventRecorder) otherServingNodes(g *cluster.GroupPolicy, besides string) (out []string) {
	for _, node := range h.State.PossibleOwners(*g) {
		n := h.State.Nodes[node]
		if node != besides && !n.Lost && n.Admin != cluster.AdminDrain &&
			(!h.IsReachable(node) || h.Report(node, g.Name).Ready) {
			out = append(out, node)
		}
	}
	return out
}

func (h *eventRecorder) isServedByOthers(g *cluster.GroupPolicy, node string) bool {
	return g.RunsEverywhere() && len(h.otherServingNodes(g, node)) > 0
}
