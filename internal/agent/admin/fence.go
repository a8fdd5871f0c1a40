package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"hacluster/internal/agent/controller"
	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/fence"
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
			return api.Reply{}, api.UntriedErrorf("repeat the command in a few seconds",
				"node %s leads and cannot fence itself; another node leads now", req.Node)
		}
	}
	if refusal != nil {
		return api.Reply{}, api.Errorf(api.CodeRefused, refusal.Hint(), "%s", refusal.Why)
	}
	if req.DryRun {
		return api.Reply{Message: fmt.Sprintf("%s of node %s would be tried now", action, req.Node),
			Changes: catalog.Strings(operation.Why.Evidence)}, nil
	}
	select {
	case r := <-result:
		return fenceReply(r), nil
	case <-ctx.Done():
		return api.Reply{}, api.Errorf(api.CodeTimeout, "hactl events shows what comes of it",
			"node %s is still being fenced", req.Node)
	}
}

func fenceReply(r fence.Report) api.Reply {
	reply := api.Reply{Target: r.Node, Fenced: &api.FenceResult{Confirmed: r.Confirmed, Reason: r.Reason,
		Devices: r.Lines()}}
	switch {
	case r.Confirmed && r.Action == fence.On:
		reply.Message = fmt.Sprintf("node %s was switched on: %s", r.Node, r.Reason)
	case r.Confirmed:
		reply.Message = fmt.Sprintf("node %s is fenced (%s): %s", r.Node, r.Action, r.Reason)
	default:
		reply.Message = fmt.Sprintf("%s of node %s is not confirmed: %s", r.Action, r.Node, r.Reason)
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
		return api.Reply{}, api.Errorf(api.CodeRefused, "add a [[fence]] to cluster.toml and apply it",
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
			h.Reason = "it says off, but the node runs, so it would confirm a fencing that has stopped nothing: check its " +
				"plug, or switch it on (--action on) if it is one of two power supplies"
		}
		out.Health = append(out.Health, api.FenceHealth{Node: h.Node, Device: h.Device, Level: h.Level,
			State: string(h.State), Fault: h.Reason})
		out.Confirmed = out.Confirmed && h.Reason == ""
	}
	if len(out.Health) == 0 {
		return api.Reply{}, api.Errorf(api.CodeRefused, "name the node in a [[fence]] of cluster.toml and apply it",
			"no fence device is configured for node %s", req.Node)
	}
	return api.Reply{Message: "asked from node " + b.Node, Target: b.Node, Fenced: out}, nil
}
