package reporting

import (
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// inspectAnnounce finds an announce command that fails on the owner.
func (ins *inspector) inspectAnnounce(g *cluster.GroupPolicy, gs cluster.GroupState) {
	report, reachable := ins.snap.CurrentReport(gs.Owner, g.Name)
	announce := report.Announce.InEpoch(gs.Epoch)
	if !reachable || announce.Failure.IsZero() {
		return
	}
	f := newFinding(groupNodeKey(catalog.AnnounceFailed, g.Name, gs.Owner), announce.Describe(gs.Owner))
	f.CoveredBy = []incident.Key{groupKey(catalog.GroupDown, g.Name)}
	ins.add(f)
}
