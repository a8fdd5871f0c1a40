package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"hacluster/internal/agent/controller"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/guard/fence"
	"hacluster/internal/manage/api"
)

// fenceNode starts a fence operation and waits for its result. The operation continues if the caller
// disconnects.
func (b *Backend) fenceNode(ctx context.Context, req api.FenceRequest) (api.Reply, error) {
	st := b.Raft.State()
	action := cluster.FenceAction(cmp.Or(req.Action, string(st.Policy.Fencing.Action), string(cluster.FenceReboot)))
	var result chan fence.Report
	if !req.DryRun {
		result = make(chan fence.Report, 1)
	}
	operation, refusal, err := b.Controller.Fence(ctx, req.Node, action, result)
	if err != nil {
		return api.Reply{}, controller.NoLeader()
	}
	if refusal != nil && refusal.NodeIsLeader && !req.DryRun {
		if err := b.Raft.TransferLeadership(ctx, ""); err == nil {
			return api.Reply{}, api.RetryableErrorf("run the command again in a few seconds",
				"node %s was the leader and cannot fence itself. Leadership has been transferred to another node", req.Node)
		}
	}
	if refusal != nil {
		return api.Reply{}, api.Errorf(api.CodeRefused, api.HintFor(refusal.Why), "%s", refusal.Why)
	}
	if req.DryRun {
		return api.Reply{Message: fmt.Sprintf("would fence node %s (action: %s)", req.Node, action),
			Changes: catalog.Strings(operation.Why.Evidence)}, nil
	}
	select {
	case r := <-result:
		return fenceReply(r), nil
	case <-ctx.Done():
		return api.Reply{}, api.Errorf(api.CodeTimeout, "run `hactl events` to see the result",
			"the fence operation on node %s is still in progress", req.Node)
	}
}

func fenceReply(r fence.Report) api.Reply {
	reply := api.Reply{Target: r.Node, Fenced: &api.FenceResult{Confirmed: r.Confirmed, Reason: r.Reason,
		Devices: r.Lines()}}
	switch {
	case r.Confirmed && r.Action == fence.On:
		reply.Message = fmt.Sprintf("node %s was powered on: %s", r.Node, r.Reason)
	case r.Confirmed:
		reply.Message = fmt.Sprintf("node %s is fenced (%s): %s", r.Node, r.Action, r.Reason)
	default:
		reply.Message = fmt.Sprintf("the fence operation (%s) on node %s was not confirmed: %s", r.Action, r.Node, r.Reason)
	}
	return reply
}

// checkFenceDevices queries the power state from the fence devices of one node or of all nodes. It changes
// nothing. The check runs on this node rather than on the leader, because any member may become the leader
// and must be able to fence.
func (b *Backend) checkFenceDevices(ctx context.Context, req api.FenceCheckRequest) (api.Reply, error) {
	st := b.Raft.State()
	if err := checkNamesExist(st, req.Info().Names); err != nil {
		return api.Reply{}, err
	}
	f, err := b.FenceDevices.Fencer(ctx)
	if err != nil || len(f.Nodes()) == 0 {
		return api.Reply{}, api.Errorf(api.CodeRefused, "add a [[fence]] table to cluster.toml and run `hactl apply`",
			"no fence device is configured")
	}
	nodes := f.Nodes()
	if req.Node != "" {
		nodes = []string{req.Node}
	}
	all := make([][]fence.Health, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { all[i] = f.CheckDevices(ctx, node) })
	}
	wg.Wait()
	out := &api.FenceResult{Confirmed: true}
	status, _ := b.Status(ctx) // After an error, no node counts as running.
	for _, h := range slices.Concat(all...) {
		n, _ := status.FindNode(h.Node)
		if h.State == fence.StateOff && n.Responds() {
			h.Reason = "the device reports that the power is off, but the node is running, so fencing would be " +
				"confirmed without stopping the node. Check the plug setting of the device. If the outlet feeds one " +
				"of two power supplies, power it on with --action on"
		}
		out.Health = append(out.Health, api.FenceHealth{Node: h.Node, Device: h.Device, Level: h.Level,
			State: string(h.State), Error: h.Reason})
		out.Confirmed = out.Confirmed && h.Reason == ""
	}
	if len(out.Health) == 0 {
		return api.Reply{}, api.Errorf(api.CodeRefused, "add the node to a [[fence]] table in cluster.toml and run `hactl apply`",
			"no fence device is configured for node %s", req.Node)
	}
	return api.Reply{Message: "checked from node " + b.Node, Target: b.Node, Fenced: out}, nil
}
