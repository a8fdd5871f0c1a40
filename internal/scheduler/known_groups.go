package scheduler

import (
	"time"

	"hacluster/internal/cluster"
)

// IsServing reports whether a group has an owner on which no required resource is known to be down.
func (k *Snapshot) IsServing(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	if gs.Phase != cluster.PhaseOwned {
		return false
	}
	for _, res := range g.Resources {
		switch k.Report(gs.Owner, g.Name).Resources[res.Name].State {
		case cluster.StateOffline, cluster.StateFailed, cluster.StateOnlinePending, cluster.StateOfflinePending,
			cluster.StateFrozen:
			if g.IsWantedOnline(gs, res.Name) && !g.IsOptional(res) {
				return false
			}
		}
	}
	return true
}

// isOnline reports whether the group's owner is reachable and reports all required resources as online.
func (k *Snapshot) isOnline(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	if gs.Phase != cluster.PhaseOwned || !k.IsReachable(gs.Owner) {
		return false
	}
	for _, res := range g.Resources {
		if g.IsWantedOnline(gs, res.Name) && !g.IsOptional(res) &&
			k.Report(gs.Owner, g.Name).Resources[res.Name].State != cluster.StateOnline {
			return false
		}
	}
	return true
}

// isPinned reports whether an administrator has pinned the group to its owner.
func (k *Snapshot) isPinned(gs cluster.GroupState) bool {
	return gs.Phase == cluster.PhaseOwned && gs.PinnedUntil.After(k.View.Wall)
}

// hasFailedRecently reports whether the group failed on the node within the longest restart_period of its
// resources. It ignores a time in the future, which comes from a wrong clock.
func (k *Snapshot) hasFailedRecently(node string, g *cluster.GroupPolicy) bool {
	at, failed := k.State.Groups[g.Name].FailedOn[node]
	if !failed {
		return false
	}
	var period time.Duration
	for _, r := range g.Resources {
		period = max(period, r.RestartPeriod)
	}
	age := k.View.Wall.Sub(at)
	return 0 <= age && age < period
}

// mayGetAnotherOwner reports whether a node other than except may soon be able to take the group.
func (k *Snapshot) mayGetAnotherOwner(g cluster.GroupPolicy, except string) bool {
	// order-free: is there one
	for name, n := range k.State.Nodes {
		if name != except && n.Role == cluster.RoleMember && n.Admin == cluster.AdminUp && g.IsPossibleOwner(name) &&
			k.SinceLastHeartbeat(name) < nodeReturnTimeout &&
			!(k.IsReachable(name) && k.View.Nodes[name].Report.Leaving) {
			return true
		}
	}
	return false
}

// maintenanceNode returns the node whose maintenance mode applies to a group with the given owner. It returns
// "" for a drained owner, which has groups only as a last resort, and which its administrator believes to be
// empty.
func (k *Snapshot) maintenanceNode(owner string) string {
	if k.State.Nodes[owner].Admin == cluster.AdminDrain {
		return ""
	}
	return owner
}
