package api

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// plannedDowntimeGrace is how long a switchover or a first start may take before the group counts as down.
const plannedDowntimeGrace = 30 * time.Second

// IsDown reports whether the group should be online but is unavailable. Brief planned downtime does not
// count.
func (g GroupStatus) IsDown(at time.Time) bool {
	switch g.State {
	case GroupFailed, GroupUnknown:
		return true
	case GroupOffline:
		return !g.Offline && !g.allResourcesTakenOffline()
	case GroupPending:
		return !g.Offline && !g.IsAvailable() && !g.isPlannedTransition(at)
	case GroupPartial: // A resource was taken offline or is hung.
		return slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool { return g.clientsNeed(r) && r.isHung() }) &&
			!g.IsAvailable() && !(g.Why.Everywhere && g.HasReadyStandby())
	}
	return false
}

// IsDownUncertain reports whether HealthDown may only reflect missing information. That happens during an
// election and until a restarted agent has found its running resources. Clients are unaffected in both cases.
func (s Status) IsDownUncertain() bool {
	return s.Health == HealthDown && (s.Stale || slices.ContainsFunc(s.Groups, func(g GroupStatus) bool {
		return slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool {
			return g.clientsNeed(r) && (r.State == cluster.StateUnknown || r.State == cluster.StateInitializing)
		})
	}))
}

// UnhealthyResource returns the name of a resource that clients need and that responds with errors on the
// owner, or "" if there is none.
func (g GroupStatus) UnhealthyResource() string {
	for _, r := range g.Resources {
		if g.clientsNeed(r) && r.Health == cluster.HealthUnhealthy {
			return r.Name
		}
	}
	return ""
}

// FailingOnOwner returns the first resource that clients need and that is failing on the owner.
func (g GroupStatus) FailingOnOwner() (ResourceStatus, bool) {
	for _, r := range g.Resources {
		if g.clientsNeed(r) && r.IsFailing() {
			return r, true
		}
	}
	return ResourceStatus{}, false
}

// HasReadyStandby reports whether another node could take over the group now.
func (g GroupStatus) HasReadyStandby() bool {
	return slices.ContainsFunc(g.Standbys, func(s StandbyStatus) bool { return s.Ready })
}

// IsOfflineAsRequested reports whether the group was taken offline and has stopped.
func (g GroupStatus) IsOfflineAsRequested() bool { return g.State == GroupOffline && g.Offline }

// allResourcesTakenOffline reports whether the group still has an owner, but every resource that clients need
// was taken offline individually.
func (g GroupStatus) allResourcesTakenOffline() bool {
	return g.State == GroupOffline && g.Phase == cluster.PhaseOwned
}

// clientsNeed reports whether r is on the owner and is not a side resource.
func (g GroupStatus) clientsNeed(r ResourceStatus) bool { return r.Node == g.Owner && !r.Optional }

func (r ResourceStatus) isHung() bool { return r.Health == cluster.HealthHung }

// IsFailing reports whether the resource has failed, is unhealthy or is hung.
func (r ResourceStatus) IsFailing() bool {
	return r.State == cluster.StateFailed || r.Health == cluster.HealthUnhealthy || r.isHung()
}

// IsComplete reports whether everything that should be online is online. It disregards side resources and
// resources that an administrator took offline.
func (g GroupStatus) IsComplete() bool {
	return g.State == GroupOnline || g.allResourcesTakenOffline() || g.State == GroupPartial &&
		!slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool {
			return g.clientsNeed(r) && (r.isHung() || r.State != cluster.StateOnline && r.State != cluster.StateOffline)
		})
}

// lacksOnlySideResources reports whether everything that clients need is online while a side resource is not.
func (g GroupStatus) lacksOnlySideResources() bool {
	incomplete := g.State == GroupPartial || g.State == GroupPending
	if !incomplete || g.Offline {
		return false
	}
	sideIsDown := false
	for _, r := range g.Resources {
		if r.Node != g.Owner || r.isUp() {
			continue
		}
		if !r.Optional {
			return false
		}
		sideIsDown = true
	}
	return sideIsDown
}

func (r ResourceStatus) isUp() bool { return r.State == cluster.StateOnline && !r.isHung() }

// IsAvailable reports whether clients can use the group at all: on the owner, at least one address and at
// least one service are up. A group that has no address, or no service, is judged by what it has.
func (g GroupStatus) IsAvailable() bool {
	var addresses, services tally
	for _, r := range g.Resources {
		if !g.clientsNeed(r) {
			continue
		}
		if r.Type == "address" {
			addresses.add(r.isUp())
		} else {
			services.add(r.isUp())
		}
	}
	if addresses.total+services.total == 0 {
		return false
	}
	return !addresses.allDown() && !services.allDown()
}

// tally counts resources and how many of them are up.
type tally struct{ total, up int }

func (t *tally) add(up bool) {
	t.total++
	if up {
		t.up++
	}
}

func (t *tally) allDown() bool { return t.total > 0 && t.up == 0 }

// isPlannedTransition reports whether a switchover or a first start is in progress and within its grace
// period.
func (g GroupStatus) isPlannedTransition(at time.Time) bool {
	switch g.Why.Rule {
	case cluster.RuleStart, cluster.RuleMove, cluster.RuleDrain, cluster.RuleFailback, cluster.RuleOnline,
		cluster.RuleNotPossible, cluster.RuleReconfigure, cluster.RuleNodeLeaving, cluster.RuleConfig:
	default: // The last decision was caused by a failure.
		return false
	}
	arrived := g.Phase == cluster.PhaseOwned && g.Move != nil && g.Move.Epoch == g.Epoch && g.Move.Done
	return !arrived && at.Sub(g.Since) <= plannedDowntimeGrace
}
