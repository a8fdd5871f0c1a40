package admin

import (
	"context"
	"fmt"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
	"hacluster/internal/timefmt"
)

// scheduleMove schedules a switchover for req.At. If the switchover would be refused right now,
// currentRefusal is the reason, which becomes a warning.
func (b *Backend) scheduleMove(ctx context.Context, req api.MoveRequest, to string,
	currentRefusal *scheduler.Refusal) (api.Reply, error) {
	text := fmt.Sprintf("scheduled a switchover of group %s to %s at %s", req.Group, to, timefmt.Timestamp(req.At))
	if !req.Pin.IsZero() {
		text += ", pinned to that node until " + timefmt.Timestamp(req.Pin)
	}
	reply := api.Reply{Message: text, Target: to}
	if currentRefusal != nil {
		reply.Warnings = []string{"the switchover would be refused if it ran now: " + currentRefusal.Why.String()}
	}
	return reply, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.SetPlan{
			Group: req.Group,
			Node:  to,
			Plan:  &cluster.Plan{At: req.At, To: to, DrainTimeout: req.Drain, PinUntil: req.Pin},
		},
		Reason: cluster.Reason{Rule: cluster.RulePlan, Message: catalog.Quote(text)},
	})
}

// pinGroup keeps a group on its current owner until req.Pin.
func (b *Backend) pinGroup(ctx context.Context, req api.MoveRequest, gs cluster.GroupState) (api.Reply, error) {
	text := fmt.Sprintf("group %s is pinned to %s until %s", req.Group, gs.Owner, timefmt.Timestamp(req.Pin))
	return api.Reply{Message: text, Target: gs.Owner, Epoch: gs.Epoch}, b.Controller.Submit(ctx, req,
		cluster.Proposal{
			Command: cluster.ResolvePlan{Group: req.Group, Node: gs.Owner, Plan: &cluster.Plan{PinUntil: req.Pin}},
			Reason:  cluster.Reason{Rule: cluster.RulePlan, Message: catalog.Quote(text)},
		})
}

// cancelScheduledMove cancels the scheduled switchover of a group and removes its pin. The state stores a
// scheduled switchover as a Plan, and a SetPlan command without a Plan clears both.
func (b *Backend) cancelScheduledMove(ctx context.Context, req api.CancelMoveRequest) (api.Reply, error) {
	gs := b.Raft.State().Groups[req.Group]
	if gs.Plan == nil && gs.PinnedUntil.IsZero() {
		return api.Reply{Message: "no switchover is scheduled and no pin is set for group " + req.Group, Unchanged: true}, nil
	}
	text := "canceled any scheduled switchover and pin of group " + req.Group
	return api.Reply{Message: text}, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.SetPlan{Group: req.Group},
		Reason:  cluster.Reason{Rule: cluster.RulePlan, Message: catalog.Quote(text)},
	})
}
