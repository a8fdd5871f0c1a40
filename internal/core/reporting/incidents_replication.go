package reporting

import (
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// inspectReplication finds out whether the sessions of the owner cannot reach a member that is up.
func (ins *inspector) inspectReplication(g *cluster.GroupPolicy, gs cluster.GroupState, node string, r *cluster.GroupReport) {
	onOwner, isReachable := ins.snap.CurrentReport(gs.Owner, g.Name)
	if !isReachable || node == gs.Owner {
		return
	}
	if cause := cluster.FindReplicationFault(*g, gs.Owner, node, onOwner, *r, ins.snap.View.Wall); !cause.IsZero() {
		ins.add(newFinding(groupNodeKey(catalog.SessionsNotReplicated, g.Name, node), cause))
	}
}
