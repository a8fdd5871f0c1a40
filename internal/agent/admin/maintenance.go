package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// setMaintenance turns maintenance mode on or off for a node, a group, a resource or the whole cluster.
func (b *Backend) setMaintenance(ctx context.Context, req api.MaintenanceRequest) (api.Reply, error) {
	scope := cluster.Scope{Node: req.Node, Group: req.Group, Resource: req.Resource}
	if req.Off {
		return b.endMaintenance(ctx, req, scope)
	}
	return b.startMaintenance(ctx, req, scope)
}

func (b *Backend) startMaintenance(ctx context.Context, req api.MaintenanceRequest, scope cluster.Scope) (api.Reply,
	error) {
	m := cluster.Maintenance{Scope: scope, Reason: strings.TrimSpace(req.Reason)}
	if req.For > 0 {
		m.Until = time.Now().Add(req.For).Round(time.Second)
	}
	event := scope.Describe(catalog.MaintenanceStarted, "until", m.Until, "reason", m.Reason)
	reply := api.Reply{Message: event.String(), Warnings: warnMaintenanceShortened(b.Raft.State().Maintenance, m)}
	return reply, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.StartMaintenance{Maintenance: &m},
		Reason:  cluster.Reason{Rule: cluster.RuleMaintenance, Message: event},
	})
}

// endMaintenance turns off maintenance mode for exactly the given scope. The empty scope turns it off everywhere.
func (b *Backend) endMaintenance(ctx context.Context, req api.MaintenanceRequest, scope cluster.Scope) (api.Reply, error) {
	active := b.Raft.State().Maintenance
	enclosing := active.Covering(scope.Group, scope.Resource, scope.Node)
	var event catalog.Message
	switch {
	case scope == cluster.Scope{} && len(active) > 0:
		event = catalog.New(catalog.MaintenanceEndedEverywhere)
	case slices.ContainsFunc(active, func(m cluster.Maintenance) bool { return m.Scope == scope }):
		event = scope.Describe(catalog.MaintenanceEnded)
	case enclosing != nil:
		return api.Reply{}, api.Errorf(api.CodeRefused, "to turn it off, run `"+api.MaintenanceOffCommand(*enclosing)+"`",
			"cannot turn off maintenance mode for %s alone: it is on for %s", scope, enclosing.Scope)
	default:
		return api.Reply{Message: scope.String() + " is not in maintenance mode", Unchanged: true}, nil
	}
	return api.Reply{Message: event.String()}, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.EndMaintenance{Scope: scope},
		Reason:  cluster.Reason{Rule: cluster.RuleMaintenance, Message: event},
	})
}

// warnMaintenanceShortened returns a warning if m replaces a longer maintenance period with the same scope,
// on which another administrator may rely.
func warnMaintenanceShortened(all cluster.Maintenances, m cluster.Maintenance) []string {
	if m.Until.IsZero() {
		return nil
	}
	for _, existing := range all {
		lastsLonger := existing.Until.IsZero() || existing.Until.After(m.Until)
		if existing.Scope != m.Scope || !lastsLonger {
			continue
		}
		text := "this replaces a maintenance period that had no end time"
		if !existing.Until.IsZero() {
			text = "this replaces a maintenance period that would have lasted until " + timefmt.Timestamp(existing.Until)
		}
		if existing.Reason != "" {
			text += " (" + existing.Reason + ")"
		}
		return []string{text + ". If that period is still needed, run the command again with a longer --for"}
	}
	return nil
}
