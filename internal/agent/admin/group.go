package admin

import (
	"context"
	"fmt"
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// setGroupState takes a group offline or brings it online. If req names a resource, only that resource is affected.
func (b *Backend) setGroupState(ctx context.Context, req api.ResourceStateRequest) (api.Reply, error) {
	offline := req.Offline
	word, rule := "online", cluster.RuleOnline
	if offline {
		word, rule = "offline", cluster.RuleOffline
	}
	gs := b.Raft.State().Groups[req.Group]
	event := catalog.New(catalog.GroupStateRequested, "group", req.Group, "state", word)
	what := "group " + req.Group
	if req.Resource != "" {
		what = "resource " + req.Resource + " of " + what
		event = catalog.New(catalog.ResourceStateRequested, "group", req.Group, "resource", req.Resource,
			"node", req.Node, "state", word)
	}
	if req.Node != "" {
		word += " on " + req.Node
	}
	reply := api.Reply{Message: fmt.Sprintf("%s is going %s", what, word), Epoch: gs.Epoch}
	if offline {
		reply.Effects = describeOfflineImpact(b.Raft.State(), req)
	} else if req.Resource == "" {
		view, _ := b.Controller.View()
		reply.Warnings = warnOwnerWillBeFenced(b.Raft.State(), view, req.Group)
	}
	return reply, b.Controller.Submit(ctx, req,
		cluster.Proposal{
			Command: cluster.SetGroupAdmin{Group: req.Group, Resource: req.Resource, Node: req.Node, Offline: offline},
			Reason:  cluster.Reason{Rule: rule, Message: event},
		})
}

// clearStartFailure handles `hactl group clear-failure`.
func (b *Backend) clearStartFailure(ctx context.Context, req api.ClearFailureRequest) (api.Reply, error) {
	subject := "group " + req.Group
	if req.Node != "" {
		subject += " on " + req.Node
	}
	gs := b.Raft.State().Groups[req.Group]

	// Another kind of failure leaves a standby ready, but can prevent a sync from there. ClearFailure would ignore it.
	cleared := gs.Recovery
	for node := range gs.Recovery.Failures { // order-free: removes a set
		if node != gs.Owner && (req.Node == "" || req.Node == node) {
			cleared = cleared.WithoutFailure(node)
		}
	}
	if !gs.HasFailureToClear(req.Node) && !cleared.Equal(gs.Recovery) {
		return api.Reply{Message: "cleared the failure of " + subject}, b.Controller.Submit(ctx, req, cluster.Proposal{
			Command: cluster.RecordRecovery{Group: req.Group, Epoch: gs.Epoch, Recovery: cleared}})
	}

	if !gs.HasFailureToClear(req.Node) {
		return api.Reply{Message: "no failed start is recorded for " + subject, Unchanged: true}, nil
	}
	return api.Reply{Message: "cleared the failed start of " + subject}, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.ClearFailure{Group: req.Group, Node: req.Node},
		Reason: cluster.Reason{Rule: cluster.RuleOnline,
			Message: catalog.New(catalog.StartFailureCleared, "group", req.Group, "node", req.Node)},
	})
}

// describeOfflineImpact describes how taking a group or resource offline affects clients. The reply has to
// state this, because a requested outage sends no notification.
func describeOfflineImpact(st cluster.State, req api.ResourceStateRequest) []string {
	gs := st.Groups[req.Group]
	g, _ := st.Policy.Group(req.Group)
	res, _ := g.Resource(req.Resource)
	until := "the service is unavailable to clients until you run `hactl resource online " + req.Resource + "`"
	switch {
	case gs.Owner == "":
	case req.Resource == "":
		return []string{"the service is unavailable to clients until you run `hactl group online " + req.Group + "`"}
	case gs.Needs(g, res) && req.Node == "":
		return []string{until}
	case !gs.Needs(g, res) || req.Node != gs.Owner:
	case g.Standby == cluster.StandbyHot && st.Maintenance.Covering(req.Group, req.Resource, req.Node) == nil:
		return []string{until + " or the group moves to another node, unless a hot standby is ready"}
	default:
		return []string{until + " or `hactl switchover " + req.Group + "`"}
	}
	return nil
}

// warnOwnerWillBeFenced returns a warning if bringing an offline group online would fence its owner. That
// happens when the stop of the group is blocked there, because the next start has to wait for that stop.
func warnOwnerWillBeFenced(st cluster.State, v scheduler.View, group string) []string {
	gs := st.Groups[group]
	stopBlocked := gs.Offline && !v.Nodes[gs.Owner].Report.Groups[group].Blocked.IsZero()
	canFence := slices.Contains(st.Policy.Fencing.Nodes, gs.Owner)
	if !stopBlocked || !canFence {
		return nil
	}
	return []string{fmt.Sprintf("group %s has failed to stop on %s. Bringing it online fences that node, which "+
		"interrupts all of its groups. To avoid this, first stop the remaining processes on that node manually", group, gs.Owner)}
}
