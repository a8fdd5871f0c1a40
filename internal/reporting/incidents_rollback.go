package reporting

import (
	"slices"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/incident"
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
	f := newFinding(groupKey(catalog.GroupDownInMaintenance, g.Name), catalog.New(catalog.CauseMaintenance).With(outage.Cause),
		"owner", gs.Owner)
	f.CoveredBy = []incident.Key{outage.Key()} // The outage may have been notified before maintenance mode began.
	ins.add(f)
}
