package admin

import (
	"context"
	"fmt"

	"hacluster/internal/agent/controller"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// restartResource records the request for a restart. The scheduler carries it out.
func (b *Backend) restartResource(ctx context.Context, req api.RestartResourceRequest) (api.Reply, error) {
	st := b.Raft.State()
	view, leads := b.Controller.View()
	if !leads {
		return api.Reply{}, controller.NoLeader()
	}
	plan, refusal := scheduler.PlanManualRestart(st, view, b.Clock(), req.Group, req.Resource, req.Node)
	if refusal != nil {
		return api.Reply{}, api.Errorf(api.CodeRefused, api.HintFor(refusal.Why), "%s", refusal.Why)
	}

	// A restart usually follows the change of a file, and a move to a standby without that change would undo it.
	node := plan.Proposal.Node()
	var warnings []string
	switch {
	case plan.MovesTo == "":
	case req.AllowOlder:
		plan = plan.AllowingOlder()
	default:
		refusal, notCompared, err := b.checkHandovers(ctx, b.planHandovers(req.Group, node, plan.MovesTo))
		warnings = notCompared
		switch {
		case err != nil:
			return api.Reply{}, err
		case refusal == nil:
		case refusal.Obstacles.Has(scheduler.UnknownFiles): // Without a known difference, the downtime would be for nothing.
			return api.Reply{}, olderFilesError(refusal)
		default:
			plan = plan.InPlace()
			stays := catalog.New(catalog.RestartStaysOnOwner, "group", req.Group, "owner", node).With(refusal.Obstacles.Why())
			warnings = []string{stays.String() + ". For a restart without downtime, first " + api.HintFor(refusal.Why)}
		}
	}

	reply := api.Reply{Message: fmt.Sprintf("restarting resource %s on %s", req.Resource, node), Target: node,
		Epoch: plan.Proposal.Epoch(), Outage: plan.Outage, Warnings: warnings}
	if req.DryRun {
		reply.Message = fmt.Sprintf("would restart resource %s on %s", req.Resource, node)
	}

	g, _ := b.StatusReader.Status().FindGroup(req.Group)
	switch {
	case plan.Outage:
		// Replicated sessions survive only if another Tomcat is running.
		var sessions string
		switch g.Sessions {
		case cluster.SessionsMoved:
			sessions = ". Tomcat is configured to save its sessions"
		case cluster.SessionsShared, cluster.SessionsLost:
			sessions = ". Users may have to log in again"
		}
		reply.Effects = []string{describeDowntime(&st, g.Name) + sessions}
	case plan.MovesTo != "":
		reply.Effects = []string{fmt.Sprintf("group %s first moves to %s, without downtime%s", g.Name, plan.MovesTo,
			sessionEffects[g.Sessions])}
		reply.Warnings = append(reply.Warnings, warnFilesDiffer(&st, view, g.Name, plan.MovesTo)...)
		reply.Warnings = append(reply.Warnings, warnSessionsNotReplicated(&st, view, g.Name, plan.MovesTo)...)
	case st.Policy.RunsEverywhere(g.Name):
		reply.Effects = []string{fmt.Sprintf("requests that %[1]s is handling can fail. To avoid that, first run "+
			"`hactl node drain %[1]s --wait`", node)}
	}
	return reply, b.Controller.Submit(ctx, req, plan.Proposal)
}
