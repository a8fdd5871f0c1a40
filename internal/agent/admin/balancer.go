package admin

import (
	"context"
	"fmt"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// setBalancerState handles `hactl balancer drain`, `disable` and `activate`.
func (b *Backend) setBalancerState(ctx context.Context, req api.BalancerRequest) (api.Reply, error) {
	st := b.Raft.State()
	hasMember, drainTimeout := b.Balancers.HasMember(req.Node)
	if !hasMember {
		return api.Reply{}, api.Errorf(api.CodeRefused,
			"`hactl balancer status` shows all; if a member is not called like "+
				"its node, write members = { "+req.Node+" = \"NAME\" } in its [[balancer]]",
			"no balancer has a member for node %s", req.Node)
	}
	request := cluster.BalancerRequest(req.Action)
	text := map[string]string{
		"drain": fmt.Sprintf("gets no new sessions, and no requests after %s at the latest",
			timefmt.Duration(drainTimeout)),
		"disable":  "gets no requests any more; those under way may finish",
		"activate": "gets requests again when its service is ready"}[req.Action]
	if text == "" {
		return api.Reply{}, api.Errorf(api.CodeInvalid, "use drain, disable or activate", "the action %q is unknown",
			req.Action)
	}
	reply := api.Reply{Message: req.Node + " " + text, Already: st.Balancing.Requests[req.Node] == request,
		Finish: drainTimeout}
	reason := cluster.Reason{Rule: cluster.RuleBalancer, Message: catalog.Quote("an administrator's order: " + reply.Message)}
	if name := b.Balancers.BalancerDependingOn(req.Node); name != "" && req.Action != "activate" {
		reply.Warnings = []string{fmt.Sprintf("no other member of balancer %s serves: %s gets requests until one does",
			name,
			req.Node)}
	}
	if req.Action == "activate" {
		if st.Nodes[req.Node].Admin != cluster.AdminUp {
			return api.Reply{}, api.Errorf(api.CodeRefused,
				"run `hactl node resume "+req.Node+"`, which also puts its members back",
				"node %s is paused or drained", req.Node)
		}
		request = ""
		reply.Already = st.Balancing.Requests[req.Node] == ""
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
	if reply.Already {
		return reply, nil
	}
	return reply, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.SetBalancerRequest{Node: req.Node, Request: request},
		Reason:  reason,
	})
}
