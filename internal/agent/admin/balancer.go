package admin

import (
	"context"
	"fmt"
	"slices"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// setBalancerState handles `hactl balancer drain`, `disable` and `activate`.
func (b *Backend) setBalancerState(ctx context.Context, req api.BalancerRequest) (api.Reply, error) {
	st := b.Raft.State()
	hasMember, drainTimeout := b.Balancers.HasMember(req.Node)
	if !hasMember {
		return api.Reply{}, api.Errorf(api.CodeRefused,
			"run `hactl balancer status` to list the members. If the member has neither the address nor the name of its node, add members = { "+req.Node+" = \"NAME\" } to the [[balancer]] table",
			"no load balancer has a member for node %s", req.Node)
	}
	request := cluster.BalancerRequest(req.Action)
	text := map[string]string{
		"drain": fmt.Sprintf("is draining: it receives no new sessions, and no requests after at most %s",
			timefmt.Duration(drainTimeout)),
		"disable":  "is disabled: it receives no new requests, and requests in progress can finish",
		"activate": "is activated: it receives requests as soon as its service is ready"}[req.Action]
	if text == "" {
		return api.Reply{}, api.Errorf(api.CodeInvalid, "use drain, disable or activate", "unknown action %q",
			req.Action)
	}
	reply := api.Reply{Message: req.Node + " " + text, Unchanged: st.Balancing.Requests[req.Node] == request,
		DrainTimeout: drainTimeout}
	reason := cluster.Reason{Rule: cluster.RuleBalancer,
		Message: catalog.New(catalog.BalancerActionRequested, "action", req.Action, "node", req.Node)}
	if name := b.Balancers.BalancerDependingOn(req.Node); name != "" && req.Action != "activate" {
		reply.Warnings = []string{fmt.Sprintf("no other member of balancer %s is available, so %s keeps receiving "+
			"requests until another member is available",
			name,
			req.Node)}
	}
	if req.Action != "activate" && !req.AllowOlder {
		keepsOwner := func(h handover) bool { return !st.Policy.RunsEverywhere(h.Group) }
		warnings, err := b.refuseOlderFiles(ctx, slices.DeleteFunc(b.planHandovers("", req.Node, ""), keepsOwner))
		if err != nil {
			return api.Reply{}, err
		}
		reply.Warnings = append(reply.Warnings, warnings...)
	}
	if req.Action == "activate" {
		if st.Nodes[req.Node].Admin != cluster.AdminUp {
			return api.Reply{}, api.Errorf(api.CodeRefused,
				"run `hactl node resume "+req.Node+"`, which also activates its balancer members",
				"cannot activate node %s in the load balancer: the node is paused or drained", req.Node)
		}
		request = ""
		reply.Unchanged = st.Balancing.Requests[req.Node] == ""
		if inactive := b.Balancers.ExternallyDisabled(req.Node); len(inactive) > 0 && !req.DryRun {
			// The cluster reactivates only the members that it has disabled itself, so record these members
			// as such.
			err := b.Controller.Commit(ctx, cluster.Proposal{
				Command: cluster.RecordBalancerMembers{Node: req.Node, Disabled: true, Members: inactive},
				Reason:  reason,
			})
			if err != nil {
				return api.Reply{}, err
			}
		}
	}
	if reply.Unchanged {
		return reply, nil
	}
	return reply, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.SetBalancerRequest{Node: req.Node, Request: request},
		Reason:  reason,
	})
}
