package api

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// AssessHealth returns the health of the whole cluster. It checks the nodes and groups as well as the incidents,
// because the leader records an incident only a moment after its cause is visible.
func (st Status) AssessHealth() Health {
	switch {
	case st.HasIncident(catalog.AgentStarting):
		return HealthDegraded
	case st.isDown():
		return HealthDown
	case st.isDegraded():
		return HealthDegraded
	}
	return HealthOK
}

func (st Status) isDown() bool {
	hasQuorum := !st.Stale && st.Quorum.Alive >= st.Quorum.Needed
	// Failed disks prevent decisions, but the voters still renew the leases.
	onlyDisksFail := st.HasIncident(catalog.DiskFailing) &&
		!slices.ContainsFunc(st.Groups, func(g GroupStatus) bool { return !g.Availability.IsAvailable() })
	lacksQuorum := !hasQuorum && !st.HasIncident(catalog.WitnessVotePending) && !onlyDisksFail
	if lacksQuorum || st.HasIncident(catalog.GroupDown, catalog.BalancerDown) {
		return true
	}
	return slices.ContainsFunc(st.Groups, func(g GroupStatus) bool { return g.Availability == cluster.Down })
}

func (st Status) isDegraded() bool {
	for _, in := range st.Incidents {
		if in.Severity != catalog.Info {
			return true
		}
	}
	for _, n := range st.Nodes {
		if n.State == NodeDown {
			return true
		}
	}
	for _, g := range st.Groups {
		isFullyOnline := g.Availability == cluster.Up && g.State == GroupOnline
		lacksStandby := len(g.Standbys) > 0 && !g.HasReadyStandby()
		if !isFullyOnline || lacksStandby || len(g.Blocked) > 0 {
			return true
		}
	}
	// For example, a node that has just joined has no vote yet.
	needsEveryVoter := len(st.Nodes) > 1 && st.Quorum.Voters == st.Quorum.Needed
	return needsEveryVoter && !st.isSettledPair()
}

// isSettledPair reports whether the cluster has two members, no witness, and the one voter that is normal for it.
func (st Status) isSettledPair() bool {
	hasWitness := len(st.Nodes) != 2 || st.Quorum.Witness != nil
	return st.Quorum.Dynamic && !hasWitness && st.Quorum.OnlyVoter != "" && st.Quorum.Pending == ""
}

// IsUncertain reports whether the health may only reflect missing information. That happens during an election and
// until a restarted agent has found its running resources. Clients are unaffected in both cases.
func (st Status) IsUncertain() bool {
	return st.Stale || slices.ContainsFunc(st.Groups, func(g GroupStatus) bool {
		owner, err := st.FindNode(g.Owner)
		return g.Availability == cluster.Unknown && err == nil && owner.Responds()
	})
}

// HasReadyStandby reports whether another node could take over the group now.
func (g GroupStatus) HasReadyStandby() bool {
	return slices.ContainsFunc(g.Standbys, func(s StandbyStatus) bool { return s.Ready })
}

// IsOfflineAsRequested reports whether the group was taken offline and has stopped.
func (g GroupStatus) IsOfflineAsRequested() bool { return g.State == GroupOffline && g.Offline }

// IsComplete reports whether the group has arrived on its owner, and everything that should be online there is
// available. That includes a group whose resources were all taken offline individually.
func (g GroupStatus) IsComplete() bool {
	if g.Phase != cluster.PhaseOwned || g.Offline {
		return false
	}
	return g.OwnerAvailability.IsAvailable() || g.OwnerAvailability == cluster.Offline
}

// lacksRequiredResource reports whether a resource that clients need is not online on the owner. For an available
// group, this means that an administrator took the resource offline.
func (g GroupStatus) lacksRequiredResource() bool {
	return slices.ContainsFunc(g.Resources, func(r ResourceStatus) bool {
		return r.Node == g.Owner && !r.Optional && r.State != cluster.StateOnline
	})
}

// FindNote returns the first note of the group that has the code.
func (g GroupStatus) FindNote(code catalog.Code) (catalog.Message, bool) {
	for _, note := range g.Notes {
		if note.Code == code {
			return note, true
		}
	}
	return catalog.Message{}, false
}
