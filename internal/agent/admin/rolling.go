package admin

import (
	"cmp"
	"context"
	"slices"

	"hacluster/internal/agent/controller"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// startRollingRun starts a rolling run, in which hactl runs a command for one node at a time.
func (b *Backend) startRollingRun(ctx context.Context, req api.StartRollingRequest) (api.Reply, error) {
	r := *req.Rolling
	r.StartedBy, r.StartedByRoot = api.CallerName(ctx), api.CallerIsRoot(ctx) // The values in the request may be forged.

	// Only the scheduler grants the turn of a patch.
	r.Patch = nil
	r.Turns = sortTurns(b.Raft.State(), r.Turns)
	var names []string
	for _, t := range r.Turns {
		names = append(names, t.Node)
	}

	// The command may give the first member the files that the later members have, so those are checked in their turns.
	var handovers []handover
	isMember := func(node string) bool { return b.Raft.State().Nodes[node].Role == cluster.RoleMember }
	if first := slices.IndexFunc(names, isMember); first >= 0 && !r.AllowOlder {
		handovers = b.planHandovers("", names[first], "")
	}
	warnings, err := b.refuseOlderFiles(ctx, handovers)
	if err != nil {
		return api.Reply{}, err
	}

	r.Requested = b.Raft.State().SuspendedNodes()
	for _, node := range names {
		if r.Requested[node] != "" {
			warnings = append(warnings, "node "+node+" is paused or drained, and stays so until you run `hactl node resume "+node+"`")
		}
	}

	event := catalog.New(catalog.RollingStarted, "command", api.QuoteCommand(api.HideArguments(r).Command), "nodes", names)
	return api.Reply{Message: event.String(), Warnings: warnings}, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.StartRollingRun{Run: &r},
		Reason:  cluster.Reason{Rule: cluster.RuleRolling, Message: event},
	})
}

// sortTurns returns the turns with the witnesses first and the node that owns the most groups last, to keep
// the number of switchovers low.
func sortTurns(st cluster.State, turns []cluster.RollingTurn) []cluster.RollingTurn {
	weight := func(node string) int {
		if st.Nodes[node].Role == cluster.RoleWitness {
			return -1
		}
		return len(groupsOwnedBy(st, node))
	}
	out := slices.Clone(turns)
	slices.SortStableFunc(out, func(a, b cluster.RollingTurn) int { return cmp.Compare(weight(a.Node), weight(b.Node)) })
	return out
}

// advanceRollingRun records the progress that hactl reports for the current node of the rolling run.
func (b *Backend) advanceRollingRun(ctx context.Context, req api.RollingTurnRequest) (api.Reply, error) {
	t := req.Rolling.Turns[0]
	t.Why = catalog.ValidText(t.Why) // The output of a command must not inflate the Raft log.
	st := b.Raft.State()
	if st.RunningDeployment() != nil {
		return api.Reply{}, api.Errorf(api.CodeRefused, "run `hactl rolling status` to see its progress", "only the cluster can advance a deployment")
	}
	if node := st.Rolling.PatchedNode(); node != "" {
		return api.Reply{}, api.Errorf(api.CodeRefused, "run `hactl rolling status` to see the progress",
			"the current run belongs to `hactl node patch` on %s", node)
	}
	if startsCommand(st.Rolling.Current(), t) {
		if err := b.checkNodeIsFree(st, t.Node); err != nil {
			return api.Reply{}, err
		}
	}
	event := describeTurn(t)
	return api.Reply{Message: event.String()}, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.AdvanceRollingRun{Turn: t},
		Reason:  cluster.Reason{Rule: cluster.RuleRolling, Message: event},
	})
}

// startsCommand reports whether reported announces that hactl is about to run, or rerun, the command for the current
// turn.
func startsCommand(current *cluster.RollingTurn, reported cluster.RollingTurn) bool {
	if current == nil || current.Node != reported.Node {
		return false
	}
	ready := current.Step == cluster.RollingFree || current.Step == cluster.RollingRunning
	return ready && reported.Step == cluster.RollingRunning
}

// checkNodeIsFree verifies that the cluster can still do without a node. The node may have been resumed, or another
// node may have failed, since the rolling run drained it.
func (b *Backend) checkNodeIsFree(st cluster.State, node string) error {
	view, leads := b.Controller.View()
	if !leads {
		return controller.NoLeader()
	}
	if n := st.Nodes[node]; n.Role == cluster.RoleMember && n.Admin != cluster.AdminDrain {
		return api.Errorf(api.CodeRefused, "run `hactl node drain "+node+" --wait`, then `hactl rolling run "+
			"--continue`. Resume the node after its turn", "cannot run the command for node %s: the node was resumed and is no longer drained", node)
	}
	//safeguard:free-for-ever
	if why := scheduler.RollingBlockedReason(st, view, b.Clock(), node); !why.IsZero() {
		return api.Errorf(api.CodeNotReady, "run `hactl status` for details",
			"cannot run the command for node %s yet: %s", node, why)
	}
	return nil
}

// abortRollingRun cancels the rolling run. A node that the run has drained stays drained.
func (b *Backend) abortRollingRun(ctx context.Context, req api.AbortRollingRequest) (api.Reply, error) {
	st := b.Raft.State()
	r := st.Rolling
	if r == nil {
		return api.Reply{Message: "no rolling run is in progress", Unchanged: true}, nil
	}
	event := describeAbort(st)
	return api.Reply{Message: event.String()}, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.EndRollingRun{},
		Reason:  cluster.Reason{Rule: cluster.RuleRolling, Message: event},
	})
}

// describeTurn returns the message for a step of a rolling run that hactl reports.
func describeTurn(t cluster.RollingTurn) catalog.Message {
	code := catalog.RollingNodeDone
	switch t.Step {
	case cluster.RollingRunning:
		code = catalog.RollingCommandStarted
	case cluster.RollingRan:
		code = catalog.RollingCommandFinished
	case cluster.RollingFailed:
		code = catalog.RollingNodeFailed
	}
	return catalog.New(code, "node", t.Node, "error", t.Why)
}

// describeAbort returns the event for the cancellation of the rolling run.
func describeAbort(st cluster.State) catalog.Message {
	r := st.Rolling
	if r.Deployment != nil {
		return catalog.New(catalog.DeployCanceled)
	}
	var drained string
	if current := r.Current(); current != nil && st.Nodes[current.Node].Admin == cluster.AdminDrain {
		drained = current.Node
	}
	return catalog.New(catalog.RollingAborted, "work", r.Name(), "node", drained)
}
