package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"hacluster/internal/agent/controller"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/fence"
)

// fence executes an administrator's order and waits for the outcome. The order goes on when the caller goes away.
func (b *Backend) fence(ctx context.Context, w api.FenceRequest) (api.Reply, error) {
	st := b.Raft.State()
	action := cluster.FenceAction(cmp.Or(w.Action, string(st.Policy.Fencing.Action), string(cluster.FenceReboot)))
	var result chan fence.Report
	if !w.DryRun {
		result = make(chan fence.Report, 1)
	}
	o, refusal, err := b.Controller.Fence(ctx, w.Node, action, result)
	switch {
	case err != nil:
		return api.Reply{}, controller.NoLeader()
	case refusal != nil && refusal.NodeIsLeader && !w.DryRun:
		if err := b.Raft.TransferLeadership(ctx, ""); err == nil {
			return api.Reply{}, api.UntriedErrorf("repeat the command in a few seconds",
				"node %s leads and cannot fence itself; another node leads now", w.Node)
		}
		fallthrough
	case refusal != nil:
		return api.Reply{}, api.Errorf(api.CodeRefused, refusal.Hint, "%s", refusal.Why)
	case w.DryRun:
		return api.Reply{Message: fmt.Sprintf("%s of node %s would be tried now", action, w.Node),
			Changes: o.Why.Evidence}, nil
	}
	select {
	case r := <-result:
		return sayFenced(r), nil
	case <-ctx.Done():
		return api.Reply{}, api.Errorf(api.CodeTimeout, "hactl events shows what comes of it",
			"node %s is still being fenced", w.Node)
	}
}

func sayFenced(r fence.Report) api.Reply {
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

// fenceCheck asks every device of a node, or of all nodes, for its status. Nothing is changed. This node asks, not the
// leader: any member may come to lead.
func (b *Backend) fenceCheck(ctx context.Context, w api.FenceCheckRequest) (api.Reply, error) {
	st := b.Raft.State()
	if err := named(st, w.Info().Names); err != nil {
		return api.Reply{}, err
	}
	f, err := b.Devices.Fencer(ctx)
	if err != nil || len(f.Nodes()) == 0 {
		return api.Reply{}, api.Errorf(api.CodeRefused, "add a [[fence]] to cluster.toml and apply it",
			"no fence device is configured")
	}
	nodes := f.Nodes()
	if w.Node != "" {
		nodes = []string{w.Node}
	}
	all := make([][]fence.Health, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { all[i] = f.CheckDevices(ctx, node) })
	}
	asking.Wait()
	out := &api.FenceResult{Confirmed: true}
	now, _ := b.Status(ctx) // without it no node is known to run
	for _, h := range slices.Concat(all...) {
		if n, _ := now.FindNode(h.Node); h.State == fence.StateOff && n.Responds() {
			h.Reason = "it says off, but the node runs, so it would confirm a fencing that has stopped nothing: check its " +
				"plug, or switch it on (--action on) if it is one of two power supplies"
		}
		out.Health = append(out.Health, api.FenceHealth{Node: h.Node, Device: h.Device, Level: h.Level,
			State: string(h.State), Fault: h.Reason})
		out.Confirmed = out.Confirmed && h.Reason == ""
	}
	if len(out.Health) == 0 {
		return api.Reply{}, api.Errorf(api.CodeRefused, "name the node in a [[fence]] of cluster.toml and apply it",
			"no fence device is configured for node %s", w.Node)
	}
	return api.Reply{Message: "asked from node " + b.Node, Target: b.Node, Fenced: out}, nil
}
