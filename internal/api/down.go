package api

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// planned is how long a planned move or a first start may take before the group counts as down.
const planned = 30 * time.Second

// Down reports that clients of a group that should be online are not served, unless that is planned.
func (g GroupStatus) Down(at time.Time) bool {
	switch g.State {
	case GroupFailed, GroupUnknown:
		return true
	case GroupOffline:
		return !g.Offline && !g.emptied()
	case GroupPending:
		return !g.Offline && !g.Served() && !g.comes(at)
	case GroupPartial: // by order, or because something does not answer
		return slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool { return g.needs(r) && r.hangs() }) &&
			!g.Served() && !(g.Why.Everywhere && g.HasReadyStandby())
	}
	return false
}

// Unsure reports that the verdict "down" may rest on what is not known yet. So it is during an election, and until a
// restarted agent has found what runs. Clients are served in both cases.
func (s Status) Unsure() bool {
	return s.Health == HealthDown && (s.Stale || slices.ContainsFunc(s.Groups, func(g GroupStatus) bool {
		return slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool {
			return g.needs(r) && (r.State == cluster.StateUnknown || r.State == cluster.StateInitializing)
		})
	}))
}

// Unwell is a resource that clients need, and that gives wrong answers on the owner; empty: none does.
func (g GroupStatus) Unwell() string {
	for _, r := range g.Resources {
		if g.needs(r) && r.Verdict == cluster.VerdictUnwell {
			return r.Name
		}
	}
	return ""
}

// SickOnOwner returns the first resource that clients need and that is Sick on the owner.
func (g GroupStatus) SickOnOwner() (ResourceStatus, bool) {
	for _, r := range g.Resources {
		if g.needs(r) && r.Sick() {
			return r, true
		}
	}
	return ResourceStatus{}, false
}

// HasReadyStandby reports that another node could take the group now.
func (g GroupStatus) HasReadyStandby() bool {
	return slices.ContainsFunc(g.Standbys, func(s StandbyStatus) bool { return s.Ready })
}

// OfflineAsOrdered reports that the group is to be offline, and has stopped.
func (g GroupStatus) OfflineAsOrdered() bool { return g.State == GroupOffline && g.Offline }

// emptied reports that administrators have taken offline each resource that clients need.
func (g GroupStatus) emptied() bool {
	return g.State == GroupOffline && g.Phase == cluster.PhaseOwned
}

// needs reports whether clients depend on that resource on that node.
func (g GroupStatus) needs(r ResourceStatus) bool { return r.Node == g.Owner && !r.Side }

func (r ResourceStatus) hangs() bool { return r.Verdict == cluster.VerdictHung }

// Sick reports that a resource does not serve as it should, and that nobody has ordered that.
func (r ResourceStatus) Sick() bool {
	return r.State == cluster.StateFailed || r.Verdict == cluster.VerdictUnwell || r.hangs()
}

// Whole reports that all of the group is online that should be: administrators may have taken resources of it offline,
// and one that clients do not need may have failed.
func (g GroupStatus) Whole() bool {
	return g.State == GroupOnline || g.emptied() || g.State == GroupPartial &&
		!slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool {
			return g.needs(r) && (r.hangs() || r.State != cluster.StateOnline && r.State != cluster.StateOffline)
		})
}

// lacksSideOnly reports that all is online that clients need, while a side resource is down or starts.
func (g GroupStatus) lacksSideOnly() bool {
	lacks := map[bool]bool{} // by whether it is a side resource
	for _, r := range g.Resources {
		if r.Node == g.Owner && (r.State != cluster.StateOnline || r.hangs()) {
			lacks[r.Side] = true
		}
	}
	return (g.State == GroupPartial || g.State == GroupPending) && !g.Offline && lacks[true] && !lacks[false]
}

// Served reports that clients reach a part of the group: one of its addresses and one of its services, if it has them.
func (g GroupStatus) Served() bool {
	here, online := map[bool]bool{}, map[bool]bool{} // of addresses, and of services
	for _, r := range g.Resources {
		if g.needs(r) {
			address := r.Type == "address"
			here[address], online[address] = true, online[address] || r.State == cluster.StateOnline && !r.hangs()
		}
	}
	return len(here) > 0 && here[true] == online[true] && here[false] == online[false]
}

// comes reports whether a planned move or a first start is under way.
func (g GroupStatus) comes(at time.Time) bool {
	switch g.Why.Rule {
	case cluster.RuleStart, cluster.RuleMove, cluster.RuleDrain, cluster.RuleFailback, cluster.RuleOnline,
		cluster.RuleNotPossible, cluster.RuleRenew, cluster.RuleNodeLeaving, cluster.RuleConfig:
	default: // something has failed
		return false
	}
	arrived := g.Phase == cluster.PhaseOwned && g.Move != nil && g.Move.Epoch == g.Epoch && g.Move.Done
	return !arrived && at.Sub(g.Since) <= planned
}
