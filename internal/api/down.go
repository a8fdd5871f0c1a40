package api

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// plannedDowntimeGrace is how long a planned move or a first start may take before the group counts as down.
const plannedDowntimeGrace = 30 * time.Second

// IsDown reports that clients of a group that should be online are not served, unless that is planned.
func (g GroupStatus) IsDown(at time.Time) bool {
	switch g.State {
	case GroupFailed, GroupUnknown:
		return true
	case GroupOffline:
		return !g.Offline && !g.allResourcesTakenOffline()
	case GroupPending:
		return !g.Offline && !g.IsAvailable() && !g.isPlannedTransition(at)
	case GroupPartial: // by order, or because something does not answer
		return slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool { return g.clientsNeed(r) && r.isHung() }) &&
			!g.IsAvailable() && !(g.Why.Everywhere && g.HasReadyStandby())
	}
	return false
}

// IsDownUncertain reports that the verdict "down" may rest on what is not known yet. So it is during an election, and until a
// restarted agent has found what runs. Clients are served in both cases.
func (s Status) IsDownUncertain() bool {
	return s.Health == HealthDown && (s.Stale || slices.ContainsFunc(s.Groups, func(g GroupStatus) bool {
		return slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool {
			return g.clientsNeed(r) && (r.State == cluster.StateUnknown || r.State == cluster.StateInitializing)
		})
	}))
}

// UnhealthyResource is a resource that clients need, and that gives wrong answers on the owner; empty: none does.
func (g GroupStatus) UnhealthyResource() string {
	for _, r := range g.Resources {
		if g.clientsNeed(r) && r.Verdict == cluster.VerdictUnwell {
			return r.Name
		}
	}
	return ""
}

// FailingOnOwner returns the first resource that clients need and that is Sick on the owner.
func (g GroupStatus) FailingOnOwner() (ResourceStatus, bool) {
	for _, r := range g.Resources {
		if g.clientsNeed(r) && r.IsFailing() {
			return r, true
		}
	}
	return ResourceStatus{}, false
}

// HasReadyStandby reports that another node could take the group now.
func (g GroupStatus) HasReadyStandby() bool {
	return slices.ContainsFunc(g.Standbys, func(s StandbyStatus) bool { return s.Ready })
}

// IsOfflineAsRequested reports that the group is to be offline, and has stopped.
func (g GroupStatus) IsOfflineAsRequested() bool { return g.State == GroupOffline && g.Offline }

// allResourcesTakenOffline reports that administrators have taken offline each resource that clients need.
func (g GroupStatus) allResourcesTakenOffline() bool {
	return g.State == GroupOffline && g.Phase == cluster.PhaseOwned
}

// clientsNeed reports whether clients depend on that resource on that node.
func (g GroupStatus) clientsNeed(r ResourceStatus) bool { return r.Node == g.Owner && !r.Side }

func (r ResourceStatus) isHung() bool { return r.Verdict == cluster.VerdictHung }

// IsFailing reports that a resource does not serve as it should, and that nobody has ordered that.
func (r ResourceStatus) IsFailing() bool {
	return r.State == cluster.StateFailed || r.Verdict == cluster.VerdictUnwell || r.isHung()
}

// IsComplete reports that all of the group is online that should be: administrators may have taken resources of it offline,
// and one that clients do not need may have failed.
func (g GroupStatus) IsComplete() bool {
	return g.State == GroupOnline || g.allResourcesTakenOffline() || g.State == GroupPartial &&
		!slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool {
			return g.clientsNeed(r) && (r.isHung() || r.State != cluster.StateOnline && r.State != cluster.StateOffline)
		})
}

// lacksOnlySideResources reports that all is online that clients need, while a side resource is down or starts.
func (g GroupStatus) lacksOnlySideResources() bool {
	lacks := map[bool]bool{} // by whether it is a side resource
	for _, r := range g.Resources {
		if r.Node == g.Owner && (r.State != cluster.StateOnline || r.isHung()) {
			lacks[r.Side] = true
		}
	}
	return (g.State == GroupPartial || g.State == GroupPending) && !g.Offline && lacks[true] && !lacks[false]
}

// IsAvailable reports that clients reach a part of the group: one of its addresses and one of its services, if it has them.
func (g GroupStatus) IsAvailable() bool {
	here, online := map[bool]bool{}, map[bool]bool{} // of addresses, and of services
	for _, r := range g.Resources {
		if g.clientsNeed(r) {
			address := r.Type == "address"
			here[address], online[address] = true, online[address] || r.State == cluster.StateOnline && !r.isHung()
		}
	}
	return len(here) > 0 && here[true] == online[true] && here[false] == online[false]
}

// isPlannedTransition reports whether a planned move or a first start is under way.
func (g GroupStatus) isPlannedTransition(at time.Time) bool {
	switch g.Why.Rule {
	case cluster.RuleStart, cluster.RuleMove, cluster.RuleDrain, cluster.RuleFailback, cluster.RuleOnline,
		cluster.RuleNotPossible, cluster.RuleRenew, cluster.RuleNodeLeaving, cluster.RuleConfig:
	default: // something has failed
		return false
	}
	arrived := g.Phase == cluster.PhaseOwned && g.Move != nil && g.Move.Epoch == g.Epoch && g.Move.Done
	return !arrived && at.Sub(g.Since) <= plannedDowntimeGrace
}
