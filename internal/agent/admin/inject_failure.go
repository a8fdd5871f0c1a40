package admin

import (
	"context"
	"fmt"

	"hacluster/internal/agent/controller"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// injectFailure makes a resource fail on purpose, so that an administrator can test the recovery.
func (b *Backend) injectFailure(ctx context.Context, req api.FailResourceRequest) (api.Reply, error) {
	st := b.Raft.State()
	view, leads := b.Controller.View()
	if !leads {
		return api.Reply{}, controller.NoLeader()
	}
	c, refusal := scheduler.PlanInjectedFailure(st, view, b.Clock(), req.Group, req.Resource, req.Node)
	if refusal != nil {
		return api.Reply{}, api.Errorf(api.CodeRefused, api.HintFor(refusal.Why), "%s", refusal.Why)
	}
	action := "injected"
	if req.DryRun {
		action = "the test would inject"
	}
	reply := api.Reply{Message: fmt.Sprintf("%s a failure into resource %s of group %s on %s", action, req.Resource, req.Group, c.Node()),
		Epoch: c.Epoch(), Target: c.Node()}
	return reply, b.Controller.Submit(ctx, req, c)
}
