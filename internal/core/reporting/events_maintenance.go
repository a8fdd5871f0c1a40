package reporting

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// recordSuppressedActions records the moves and restarts that maintenance mode has suppressed.
func (rec *eventRecorder) recordSuppressedActions(groups []cluster.GroupPolicy, omitted []scheduler.Omission) {
	if len(rec.snap.State.Maintenance) == 0 {
		return
	}
	for _, o := range omitted {
		rec.recordSuppressedAction(o)
	}
	members := rec.reachableMembers()
	for _, g := range groups {
		for _, m := range members {
			for _, res := range g.Resources {
				if rr := m.reports[g.Name].Resources[res.Name]; rr.Restart == cluster.RestartSuppressed {
					rec.recordSuppressedAction(scheduler.Omission{
						Group:       g.Name,
						Maintenance: rec.snap.State.Maintenance.Covering(g.Name, res.Name, m.name),
						Why:         catalog.New(catalog.RestartSuppressed, "resource", res.Name, "node", m.name),
						Evidence:    slices.DeleteFunc([]catalog.Message{rr.Detail}, catalog.Message.IsZero),
					})
				}
			}
		}
	}
}

// recordSuppressedAction records a suppressed action once per maintenance period.
func (rec *eventRecorder) recordSuppressedAction(o scheduler.Omission) {
	if o.Maintenance == nil { // The cause is something else, or maintenance mode has just ended.
		return
	}
	for _, e := range slices.Backward(rec.snap.State.Events) {
		if e.Seq <= o.Maintenance.Event {
			break
		}
		if e.Reason.Rule == cluster.RuleMaintenance && e.Group == o.Group && e.Reason.Message.Equal(o.Why) {
			return
		}
	}
	rec.add(cluster.Proposal{
		Command: cluster.RecordEvent{Group: o.Group, Epoch: rec.snap.State.Groups[o.Group].Epoch},
		Reason:  cluster.Reason{Rule: cluster.RuleMaintenance, Message: o.Why, Evidence: o.Evidence},
	})
}
