package reporting

import (
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// inspectVerification finds a group that is healthy on its owner but unreachable for clients, and the nodes whose own
// path to the group is broken.
func (ins *inspector) inspectVerification(g *cluster.GroupPolicy, gs cluster.GroupState, a cluster.Assessment) {
	key := groupKey(catalog.GroupUnreachable, g.Name)
	v := ins.snap.Verify(g, a).WithOpenAlert(g.Name, &ins.snap.State)
	switch {
	case v.State == cluster.Doubtful:
		ins.add(newFinding(groupKey(catalog.OutsideChecksFail, g.Name), v.Summary(g.Name),
			"owner", gs.Owner, "endpoint", v.Endpoint, "reporters", v.By))
	case v.State == cluster.Unreachable && len(v.By) > 0:
		f := newFinding(key, catalog.Message{}, "owner", gs.Owner, "endpoint", v.Endpoint, "reporters", v.By, "error", v.Why.String())
		f.Since = ins.snap.View.Wall.Add(-v.FailedAfter)
		if ins.active(key) == nil {
			f.Periods = []incident.Period{{From: f.Since}}
		}
		f.Muted = ins.isOutageExpected(g, gs, "")
		ins.add(ins.withNextStep(f))
	case v.State == cluster.Unreachable, !a.Availability.IsAvailable() && a.Availability != cluster.Offline:
		ins.keep(key)
	}
	for _, node := range v.CutOff {
		f := newFinding(groupNodeKey(catalog.ObserverCutOff, g.Name, node), catalog.Message{}, "others", v.By)
		f.CoveredBy = []incident.Key{groupNodeKey(catalog.StandbyFailed, g.Name, node)}
		ins.add(f)
	}
}
