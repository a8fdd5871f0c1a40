package admin

import (
	"context"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// scheduleMove schedules a switchover for req.At. If the switchover would be refused right now,
// currentRefusal is the reason, which becomes a warning.
func (b *Backend) scheduleMove(ctx context.Context, req api.MoveRequest, to string,
	currentRefusal *scheduler.Refusal) (api.Reply, error) {
	event := catalog.New(catalog.SwitchoverScheduled, "group", req.Group, "to", to, "at", req.At, "until", req.Pin)
	reply := api.Reply{Message: event.String(), Target: to}
	if currentRefusal != nil {
		reply.Warnings = []string{"the switchover would be refused if it ran now: " + describeWait(currentRefusal.Why, currentRefusal.Obstacles.HasLoss())}
	}
	return reply, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.SetPlan{
			Group: req.Group,
			Node:  to,
			Plan:  &cluster.Plan{At: req.At, To: to, DrainTimeout: req.Drain, PinUntil: req.Pin, AllowOlder: req.AllowOlder},
		},
		Reason: cluster.Reason{Rule: cluster.RulePlan, Message: event},
	})
}

// pinGroup keeps a group on its current owner until req.Pin.
func (b *Backend) pinGroup(ctx context.Context, req api.MoveRequest, gs cluster.GroupState) (api.Reply, error) {
	event := catalog.New(catalog.GroupPinned, "group", req.Group, "owner", gs.Owner, "until", req.Pin)
	return api.Reply{Message: event.String(), Target: gs.Owner, Epoch: gs.Epoch}, b.Controller.Submit(ctx, req,
		cluster.Proposal{
			Command: cluster.ResolvePlan{Group: req.Group, Node: gs.Owner, Plan: &cluster.Plan{PinUntil: req.Pin}},
			Reason:  cluster.Reason{Rule: cluster.RulePlan, Message: event},
		})
}

// cancelScheduledMove cancels the scheduled switchover of a group and removes its pin. The state stores a
// scheduled switchover as a Plan, and a SetPlan command without a Plan clears both.
func (b *Backend) cancelScheduledMove(ctx context.Context, req api.CancelMoveRequest) (api.Reply, error) {
	gs := b.Raft.State().Groups[req.Group]
	if gs.Plan == nil && gs.PinnedUntil.IsZero() {
		return api.Reply{Message: "no switchover is scheduled and no pin is set for group " + req.Group, Unchanged: true}, nil
	}
	event := catalog.New(catalog.SwitchoverCanceled, "group", req.Group)
	return api.Reply{Message: event.String()}, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.SetPlan{Group: req.Group},
		Reason:  cluster.Reason{Rule: cluster.RulePlan, Message: event},
	})
}
