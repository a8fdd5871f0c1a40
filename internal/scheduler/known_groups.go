package scheduler

import (
	"time"

	"hacluster/internal/cluster"
)

// IsServing reports whether the owner of a group serves clients: no resource that they need is known to be down.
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

// isOnline reports whether the owner of a group says that all of it that clients need runs.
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

// isPinned reports whether an administrator wants a group to stay on its owner for now.
func (k *Snapshot) isPinned(gs cluster.GroupState) bool {
	return gs.Phase == cluster.PhaseOwned && gs.PinnedUntil.After(k.View.Wall)
}

// hasFailedRecently reports whether the group failed on the node within the longest restart_period of its resources. The
// node is then the last choice, but remains one: an old failure proves nothing. A time in the future is from a clock
// that was wrong.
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

// mayGetAnotherOwner reports whether another node may be able to take the group soon: it is not paused, not leaving, and not
// lost for long.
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

// maintenanceNode returns the node whose maintenance covers a group with that owner; empty: that of no node does. A drained
// node has a group only for lack of another one, and whoever works on it believes that it is empty.
func (k *Snapshot) maintenanceNode(owner string) string {
	if k.State.Nodes[owner].Admin == cluster.AdminDrain {
		return ""
	}
	return owner
}
