package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// setMaintenance turns maintenance mode on or off for a node, a group, a resource or the whole cluster.
func (b *Backend) setMaintenance(ctx context.Context, req api.MaintenanceRequest) (api.Reply, error) {
	m := cluster.Maintenance{Scope: cluster.Scope{Node: req.Node, Group: req.Group, Resource: req.Resource},
		Reason: strings.TrimSpace(req.Reason)}
	c := cluster.Proposal{Command: cluster.EndMaintenance{Scope: m.Scope}}
	st := b.Raft.State()
	text := fmt.Sprintf("the maintenance of %s has ended", m.Scope)
	if req.Off {
		over := st.Maintenance.Covering(req.Group, req.Resource, req.Node)
		switch {
		case m.Scope == cluster.Scope{} && len(st.Maintenance) > 0:
			text = "every maintenance has ended"
		case slices.ContainsFunc(st.Maintenance, func(o cluster.Maintenance) bool { return o.Scope == m.Scope }):
		case over != nil:
			return api.Reply{}, api.Errorf(api.CodeRefused, "`"+api.MaintenanceOffCommand(*over)+"` ends that",
				"%s is in maintenance because %s is", m.Scope, over.Scope)
		default:
			return api.Reply{Message: m.Scope.String() + " is not in maintenance", Already: true}, nil
		}
	} else {
		c.Command = cluster.StartMaintenance{Maintenance: &m}
		text = fmt.Sprintf("%s is in maintenance: what fails there is neither restarted nor moved", m.Scope)
		if req.For > 0 {
			m.Until = time.Now().Add(req.For).Round(time.Second)
			text += ", until " + timefmt.Timestamp(m.Until)
		}
		if m.Reason != "" {
			text += " (" + m.Reason + ")"
		}
	}
	c.Reason = cluster.Reason{Rule: cluster.RuleMaintenance, Text: text}
	reply := api.Reply{Message: text}
	if !req.Off {
		reply.Warnings = warnMaintenanceShortened(st.Maintenance, m)
	}
	return reply, b.Controller.Submit(ctx, req, c)
}

// warnMaintenanceShortened returns a warning if m replaces a longer maintenance period with the same scope,
// on which another administrator may rely.
func warnMaintenanceShortened(all cluster.Maintenances, m cluster.Maintenance) []string {
	for _, o := range all {
		if o.Scope != m.Scope || m.Until.IsZero() || !o.Until.IsZero() && !o.Until.After(m.Until) {
			continue
		}
		text := "this replaces a maintenance without an end"
		if !o.Until.IsZero() {
			text = "this replaces a maintenance until " + timefmt.Timestamp(o.Until)
		}
		if o.Reason != "" {
			text += " (" + o.Reason + ")"
		}
		return []string{text + "; if somebody still needs that, run the command again with a longer --for"}
	}
	return nil
}
