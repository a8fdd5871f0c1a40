package scheduler

import (
	"time"

	"hacluster/internal/cluster"
)

// IsServing reports whether a group has an owner on which no required resource is known to be down.
func (s *Snapshot) IsServing(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	if gs.Phase != cluster.PhaseOwned {
		return false
	}
	for _, res := range g.Resources {
		switch s.Report(gs.Owner, g.Name).Resources[res.Name].State {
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
func (s *Snapshot) isOnline(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	if gs.Phase != cluster.PhaseOwned || !s.IsReachable(gs.Owner) {
		return false
	}
	for _, res := range g.Resources {
		if g.IsWantedOnline(gs, res.Name) && !g.IsOptional(res) &&
			s.Report(gs.Owner, g.Name).Resources[res.Name].State != cluster.StateOnline {
			return false
		}
	}
	return true
}

// isPinned reports whether an administrator has pinned the group to its owner.
func (s *Snapshot) isPinned(gs cluster.GroupState) bool {
	return gs.Phase == cluster.PhaseOwned && gs.PinnedUntil.After(s.View.Wall)
}

// hasFailedRecently reports whether the group failed on the node within the longest restart_period of its
// resources. It ignores a time in the future, which comes from a wrong clock.
func (s *Snapshot) hasFailedRecently(node string, g *cluster.GroupPolicy) bool {
	at, failed := s.State.Groups[g.Name].FailedOn[node]
	if !failed {
		return false
	}
	var period time.Duration
	for _, r := range g.Resources {
		period = max(period, r.RestartPeriod)
	}
	return s.isRecent(at, period)
}

// mayGetAnotherOwner reports whether a node other than except may soon be able to take the group.
func (s *Snapshot) mayGetAnotherOwner(g cluster.GroupPolicy, except string) bool {
	// order-free: any match gives the same result.
	for name, n := range s.State.Nodes {
		mayOwn := n.Role == cluster.RoleMember && n.Admin == cluster.AdminUp && g.IsPossibleOwner(name)
		if name == except || !mayOwn {
			continue
		}
		stopping := s.IsReachable(name) && s.View.Nodes[name].Report.Leaving
		if !stopping && s.SinceLastHeartbeat(name) < nodeReturnTimeout {
			return true
		}
	}
	return false
}

// maintenanceNode returns the node whose maintenance mode applies to a group with the given owner. It returns
// "" for a drained owner, which has groups only as a last resort, and which its administrator believes to be
// empty.
func (s *Snapshot) maintenanceNode(owner string) string {
	if s.State.Nodes[owner].Admin == cluster.AdminDrain {
		return ""
	}
	return owner
}
