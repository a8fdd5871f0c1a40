package reporting

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// inspectRollback finds a planned move that was rolled back.
func (ins *inspector) inspectRollback(g *cluster.GroupPolicy, gs cluster.GroupState) {
	r := gs.Rollback
	if r == nil || !slices.Contains(ins.members, r.FailedOn) {
		return
	}
	key := groupNodeKey(catalog.MoveRolledBack, g.Name, r.FailedOn)
	ins.add(newFinding(key, r.Describe(g.Name), "from", r.From))
}

// inspectSuppressedRecovery finds an outage that only maintenance mode prolongs, because it prevents the restart of a
// failed resource or the takeover from a lost owner. A service that was stopped manually or that responds with errors
// is what maintenance mode is meant for. outage is the muted finding about the group.
func (ins *inspector) inspectSuppressedRecovery(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment,
	outage incident.Finding) {
	report, hasOwner := ins.snap.CurrentReport(a.Node, g.Name)
	awaitsRestart := slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return report.Resources[res.Name].Restart == cluster.RestartSuppressed && !g.IsOptional(res)
	})
	if hasOwner && !awaitsRestart {
		return
	}

	// Other administrators may be working under other scopes.
	var flags string
	if m := ins.snap.State.Maintenance.Covering(g.Name, a.Resource, ins.snap.MaintenanceNode(gs.Owner)); m != nil {
		flags = m.Scope.Flags()
	}
	f := newFinding(groupKey(catalog.GroupDownInMaintenance, g.Name), catalog.New(catalog.CauseMaintenance).With(outage.Cause),
		"owner", gs.Owner, "scope_flags", flags)
	f.CoveredBy = []incident.Key{outage.Key()} // The outage may have been notified before maintenance mode began.
	ins.add(f)
}

// inspectDeployment finds a deployment that has failed or does not end. The hactl that started it may be gone.
func (ins *inspector) inspectDeployment(group string) {
	const stalledAfter = 20 * time.Minute
	st := &ins.snap.State
	d := st.RunningDeployment()
	if d == nil || d.Group != group {
		d = st.LatestDeployment(group)
	} else if ins.hasPassed(d.Since, stalledAfter) {
		key := incident.Key{Code: catalog.DeployStalled, Subject: incident.Subject{Group: group, Name: st.Rolling.Current().Node}}
		ins.add(newFinding(key, catalog.Message{}, "task", d.Task(), "files", d.FileNames()))
	}
	if d == nil || d.Failure.IsZero() {
		return
	}

	cause := catalog.New(catalog.DeployHasFailed, "task", d.Task(), "number", d.Number).With(d.Failure)
	if d.Result != "" {
		shownFor := time.Minute
		if d.Result == cluster.DeploymentFailed {
			shownFor = 24 * time.Hour
		}
		if ins.hasPassed(d.Until, shownFor) {
			return
		}
		cause = d.DescribeResult()
	}
	ins.add(newFinding(groupKey(catalog.DeployFailed, group), cause, "task", d.Task(), "files", d.FileNames()))
}

// isBeingDeployed reports whether a running deployment has changed a group's files on a node. The deployment then
// reports the failures of that standby.
func (ins *inspector) isBeingDeployed(group, node string) bool {
	d := ins.snap.State.RunningDeployment()
	return d != nil && d.Group == group && ins.snap.State.Rolling.HasChanged(node)
}
