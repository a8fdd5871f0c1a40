package scheduler

import (
	"fmt"
	"slices"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// recordActiveActiveOutages records when a group that runs on all nodes is down on all of them, and when it
// recovers. Only the owner reports outages, and its report raises no alert while other nodes are available.
// It must run after recordReportedSteps.
func (rec *eventRecorder) recordActiveActiveOutages(groups []cluster.GroupPolicy) {
	for i := range groups {
		g := &groups[i]
		gs := rec.snap.State.Groups[groups[i].Name]
		r := rec.snap.Report(gs.Owner, g.Name)
		if !g.RunsEverywhere() || gs.Offline || !rec.snap.IsReachable(gs.Owner) || r.Ready || rec.hasProposedOutage(g.Name) {
			continue
		}
		event := cluster.RecordEvent{Group: g.Name, Epoch: gs.Epoch, Node: gs.Owner}
		incident, hasIncident := rec.snap.State.OpenIncidents()[g.Name]
		others := rec.otherServingNodes(g, gs.Owner)
		reachable := slices.IndexFunc(others, rec.snap.IsReachable)
		down := slices.IndexFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
			return r.Resources[res.Name].Down && !g.IsOptional(res) && !gs.IsResourceOffline(res.Name, gs.Owner)
		})
		switch {
		case hasIncident && incident.Reason.Cause == cluster.CauseDown && reachable >= 0:
			event.Node = others[reachable]
			reason := cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseServed,
				Message:  catalog.Quote(fmt.Sprintf("group %s is served again, by %s", g.Name, others[reachable])),
				Evidence: []catalog.Message{catalog.Quote(fmt.Sprintf("ended: event %d: %s", incident.Seq, incident.Reason.Message.String()))}}
			rec.propose(cluster.Proposal{Command: event, Reason: reason})
		case len(others) == 0 && down >= 0:
			event.Resource = g.Resources[down].Name
			event.Node = nodeExpectedToServe(&rec.snap.State, g, event.Resource)
			// An event about a node in maintenance mode has not triggered a notification.
			m := rec.snap.State.Maintenance
			muted := incident.InMaintenance && m.Covering(g.Name, event.Resource, incident.Node) != nil &&
				m.Covering(g.Name, event.Resource, event.Node) == nil
			if incident.Impact() == cluster.ImpactOutage && !muted {
				continue
			}
			reason := cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown,
				Message: catalog.Quote(fmt.Sprintf("no node serves group %s: %s is down on %s, and no other node is ready any more", g.Name,
					event.Resource, gs.Owner)), Evidence: []catalog.Message{catalog.Quote("since " + timefmt.Timestamp(rec.snap.View.Wall))}}
			rec.propose(cluster.Proposal{Command: event, Reason: reason})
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
func (rec *eventRecorder) hasProposedOutage(group string) bool {
	return slices.ContainsFunc(rec.commands, func(c cluster.Proposal) bool {
		return c.Group() == group && c.Reason.Cause == cluster.CauseDown
	})
}

// otherServingNodes returns the other nodes on which a group that runs everywhere is available. An
// unreachable node counts until it is recorded as lost.
func (rec *eventRecorder) otherServingNodes(g *cluster.GroupPolicy, besides string) (out []string) {
	for _, node := range rec.snap.State.PossibleOwners(*g) {
		n := rec.snap.State.Nodes[node]
		if node != besides && !n.Lost && n.Admin != cluster.AdminDrain &&
			(!rec.snap.IsReachable(node) || rec.snap.Report(node, g.Name).Ready) {
			out = append(out, node)
		}
	}
	return out
}

func (rec *eventRecorder) isServedByOthers(g *cluster.GroupPolicy, node string) bool {
	return g.RunsEverywhere() && len(rec.otherServingNodes(g, node)) > 0
}
