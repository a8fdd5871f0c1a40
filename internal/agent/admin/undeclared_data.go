package admin

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// findUndeclaredData returns the undeclared data on the owners of all groups, if a request can move a group. It must be
// called before the request is carried out, because only a running service can be searched.
func (b *Backend) findUndeclaredData(ctx context.Context, req api.Request) (found []incident.Condition) {
	isUrgent := false
	switch req := req.(type) {
	case api.MoveRequest:
		isUrgent = req.Force
	case api.DrainRequest:
		isUrgent = req.Force
	case api.DeployRequest, api.SyncRequest, api.RestartResourceRequest, api.StartRollingRequest:
	default:
		return nil
	}
	if b.SearchData != nil && !isUrgent {
		found = b.SearchData(ctx)
		b.awaitDataReports(ctx, found)
	}

	// An owner may not have responded in time.
	st := b.Raft.State()
	for _, in := range st.Incidents.Open {
		isOnOwner := in.Code == catalog.DataUndeclared && st.Groups[in.Subject.Group].Owner == in.Subject.Node
		isListed := slices.ContainsFunc(found, func(c incident.Condition) bool { return c.Key() == in.Key() })
		if isOnOwner && in.IsActive() && !isListed {
			found = append(found, in.Condition)
		}
	}
	return found
}

// awaitDataReports waits briefly until the reports of the owners have the result of a search, because the scheduler decides by them.
func (b *Backend) awaitDataReports(ctx context.Context, found []incident.Condition) {
	const limit, pollInterval = time.Second, 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	for _, c := range found {
		for {
			view, _ := b.Controller.View()
			if slices.ContainsFunc(view.Nodes[c.Subject.Node].Report.Conditions, c.Equal) || !clock.Sleep(ctx, pollInterval) {
				break
			}
		}
	}
}

// warnUndeclaredData returns a warning for each group that an accepted request moves away from its data.
func warnUndeclaredData(found []incident.Condition, req api.Request, reply api.Reply) (warnings []string) {
	for _, c := range found {
		group, owner := c.Subject.Group, c.Subject.Node
		if !reply.Unchanged && movesGroup(req, reply, group, owner) {
			warnings = append(warnings, catalog.NewDataWarning(group, owner, c.Args).Explain(nil))
		}
	}
	return warnings
}

// movesGroup reports whether an accepted request takes a group from its owner.
func movesGroup(req api.Request, reply api.Reply, group, owner string) bool {
	isDeployed := reply.Deployment != nil && reply.Deployment.Group == group
	switch req := req.(type) {
	case api.MoveRequest:
		return req.Group == group && req.Node != owner
	case api.DrainRequest:
		return req.Node == owner
	case api.DeployRequest:
		return isDeployed && !reply.KeepsOwner
	case api.SyncRequest:
		return isDeployed && reply.Deployment.Sync.MovesGroup
	case api.RestartResourceRequest:
		return req.Group == group && reply.Target == owner && !reply.Outage // A restart in place has an outage.
	case api.StartRollingRequest:
		return slices.ContainsFunc(req.Rolling.Turns, func(t cluster.RollingTurn) bool { return t.Node == owner })
	}
	return false
}
