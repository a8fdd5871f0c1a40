package scheduler

import (
	"cmp"
	"fmt"
	"time"

	"hacluster/internal/cluster"
)

// PlanInjectedFailure returns the proposal that makes a resource fail for a failover test. An empty node
// means the group's owner. It refuses a test that would have no effect or would leave the resource down.
func PlanInjectedFailure(s cluster.State, v View, now time.Time,
	group, resource, node string) (cluster.Proposal, *Refusal) {
	snap := newSnapshot(s.Policy, s, v, now)
	g, ok := s.Policy.Group(group)
	res, exists := g.Resource(resource)
	gs := s.Groups[group]
	node = cmp.Or(node, gs.Owner)
	m := s.Maintenance.Covering(group, resource, node)
	state := cmp.Or(snap.Report(node, group).Resources[resource].State, cluster.StateUnknown)
	const listHint = "hactl resource list shows what is online, and where"
	var refusal *Refusal
	switch {
	case !ok || !exists:
		refusal = newRefusal(listHint, "group %s has no resource %s", group, resource)
	case gs.Phase == cluster.PhaseUnowned:
		refusal = newRefusal("hactl group show "+group+" says why", "group %s is on no node", group)
	case gs.Phase == cluster.PhaseReleasing:
		refusal = newRefusal("wait until it is online again", "group %s is leaving %s", group, gs.Owner)
	case !snap.IsReachable(node) || state != cluster.StateOnline:
		refusal = newRefusal(listHint, "resource %s is not online on %s, so it cannot fail there: it is %s", resource, node, state)
	case m != nil:
		refusal = newRefusal("end the maintenance first: hactl maintenance off",
			"%s is in maintenance: what fails there is not restarted", m.Scope)
	case res.RestartAction == cluster.RestartNone:
		refusal = newRefusal("hactl resource offline stops it, and online starts it again",
			"nothing follows a failure of resource %s: its restart_action is none", resource)
	}
	if refusal != nil {
		return cluster.Proposal{}, refusal
	}
	return cluster.Proposal{
		Command: cluster.InjectFailure{Group: group, Epoch: gs.Epoch, Resource: resource, Node: node},
		At:      v.Wall,
		By:      v.Self,
		Reason: cluster.Reason{Rule: cluster.RuleTest,
			Text: fmt.Sprintf("an administrator has resource %s fail on %s, to see what follows", resource, node)},
	}, nil
}
