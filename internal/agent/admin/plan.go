package admin

import (
	"context"
	"fmt"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
	"hacluster/internal/timefmt"
)

// plan orders a move for later. now is why it would be refused at present; nil: it would not.
func (b *Backend) plan(ctx context.Context, w api.MoveRequest, to string, now *scheduler.Refusal) (api.Reply, error) {
	text := fmt.Sprintf("group %s moves to %s at %s", w.Group, to, timefmt.Timestamp(w.At))
	if !w.Pin.IsZero() {
		text += " and stays there until " + timefmt.Timestamp(w.Pin)
	}
	reply := api.Reply{Message: text, Target: to}
	if now != nil {
		reply.Warnings = []string{"at present it could not move: " + now.Why}
	}
	return reply, b.Controller.Submit(ctx, w, cluster.Proposal{
		Command: cluster.SetPlan{
			Group: w.Group,
			Node:  to,
			Plan:  &cluster.Plan{At: w.At, To: to, DrainTimeout: w.Drain, PinUntil: w.Pin},
		},
		Reason: cluster.Reason{Rule: cluster.RulePlan, Text: text},
	})
}

// pin keeps a group on the node that owns it.
func (b *Backend) pin(ctx context.Context, w api.MoveRequest, gs cluster.GroupState) (api.Reply, error) {
	text := fmt.Sprintf("group %s stays on %s until %s", w.Group, gs.Owner, timefmt.Timestamp(w.Pin))
	return api.Reply{Message: text, Target: gs.Owner, Epoch: gs.Epoch}, b.Controller.Submit(ctx, w,
		cluster.Proposal{
			Command: cluster.ResolvePlan{Group: w.Group, Node: gs.Owner, Plan: &cluster.Plan{PinUntil: w.Pin}},
			Reason:  cluster.Reason{Rule: cluster.RulePlan, Text: text},
		})
}

// cancelPlan cancels the planned move of a group, and its pin.
func (b *Backend) cancelPlan(ctx context.Context, w api.CancelMoveRequest) (api.Reply, error) {
	gs := b.Raft.State().Groups[w.Group]
	if gs.Plan == nil && gs.PinnedUntil.IsZero() {
		return api.Reply{Message: "nothing is planned for group " + w.Group, Already: true}, nil
	}
	text := "what was planned for group " + w.Group + " is cancelled"
	return api.Reply{Message: text}, b.Controller.Submit(ctx, w, cluster.Proposal{
		Command: cluster.SetPlan{Group: w.Group},
		Reason:  cluster.Reason{Rule: cluster.RulePlan, Text: text},
	})
}
