package admin

import (
	"context"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// mirrorStatuses describes the copies of a group's mirrored directories. Only the leader knows them.
func (r *StatusReader) mirrorStatuses(st cluster.State, g cluster.GroupPolicy) (all []api.MirrorStatus) {
	if !g.IsMirrored() {
		return nil
	}
	view, leads := r.Controller.View()
	if !leads {
		return nil
	}
	snap := &scheduler.Snapshot{Policy: st.Policy, State: st, View: view, Now: r.Clock()}
	for _, path := range g.MirroredData {
		source := st.Groups[g.Name].MirrorSource(path)
		if node := st.MirrorPeer(g, source); node != "" && source != "" {
			all = append(all, describeCopy(snap, &g, path, source, node))
		}
	}
	return all
}

// describeCopy describes the copy that a node gets from source.
func describeCopy(snap *scheduler.Snapshot, g *cluster.GroupPolicy, path, source, node string) api.MirrorStatus {
	own, isRead := snap.Report(node, g.Name).Mirror.Directories[path]
	sender := snap.Report(source, g.Name).Mirror.Directories[path]
	m := api.MirrorStatus{Directory: path, Node: node, Remaining: sender.Remaining}

	switch {
	case !isRead || !snap.IsReachable(node) || own.Fault != "":
		m.Summary = catalog.New(catalog.MirrorUnknown, "path", path, "node", node)

	case snap.State.ReadMirrorRecord(g.Name, path, node, own.Record).IsComplete():
		m.Complete = true
		var behind any
		if age, isKnown := snap.CopyAge(g, node, path); isKnown {
			m.Behind, behind = &age, max(time.Second, age.Round(time.Second))
		}
		m.Summary = catalog.New(catalog.MirrorCurrent, "path", path, "node", node, "age", behind)

	default:
		m.CopiedBytes, m.TotalBytes = sender.CopiedBytes, sender.TotalBytes
		var copied, total, left any
		if m.TotalBytes > 0 {
			copied, total = text.FormatSize(min(m.CopiedBytes, m.TotalBytes)), text.FormatSize(m.TotalBytes)
		}
		if m.Remaining > 0 {
			left = m.Remaining
		}
		m.Summary = catalog.New(catalog.MirrorFirstCopy, "path", path, "node", node, "copied", copied, "total", total, "left", left)
	}
	return m
}

// moveWithDataLoss handles `hactl switchover --allow-data-loss`. It is not needed if the target has all files.
func (b *Backend) moveWithDataLoss(ctx context.Context, req api.MoveRequest) (_ api.Reply, isNeeded bool, _ error) {
	st := b.Raft.State()
	view, leads := b.Controller.View()
	if !leads {
		return api.Reply{}, true, controller.NoLeader()
	}
	if _, isNode := st.Nodes[req.Node]; !isNode {
		return api.Reply{}, false, nil // The ordinary switchover names the nodes.
	}
	c, refusal := scheduler.PlanDataLoss(st, view, b.Clock(), req.Group, req.Node)
	if refusal != nil {
		return api.Reply{}, true, moveError(refusal)
	}
	if c.Command == nil {
		return api.Reply{}, false, nil
	}

	reply := moveReply(api.MoveRequest{Group: req.Group, DryRun: req.DryRun}, c, st.Groups[req.Group], "", view.Wall)
	g, _ := b.StatusReader.Status().FindGroup(req.Group)
	if g.Owner != req.Node {
		addMoveCost(&reply, &st, view, g, req.Node)
	}
	reply.Effects = append(reply.Effects, catalog.Strings(c.Reason.Evidence)...)
	if c.Kind() == cluster.CmdRelease {
		reply.Effects = append(reply.Effects, catalog.New(catalog.DataLossIfPassFails, "owner", g.Owner).String())
	} else {
		reply.Message = catalog.New(catalog.DataLossAccepted, "group", req.Group, "node", req.Node).String()
		reply.Effects = append(reply.Effects, catalog.New(catalog.DataLossEffect, "node", req.Node).String())
	}
	if req.DryRun && c.Kind() != cluster.CmdRelease {
		reply.Message = "nothing was changed (dry run)"
	}
	return reply, true, b.Controller.Submit(ctx, req, c)
}
