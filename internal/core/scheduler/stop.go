package scheduler

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A plannedStop describes what planned work is about to take out of service.
type plannedStop struct {
	node string
	// group is set if only services of that group stop. Otherwise the whole node may go away, together with its vote.
	group string
	// drainsFirst means that the work begins with a drain, so the node may still have clients.
	drainsFirst bool
}

// stillNeededReason is the only answer to the question whether a node may stop now. Rolling runs, patches, deployments,
// syncs and planned restarts all ask it. It returns why the cluster still needs the node, or the zero Message.
func (d *decider) stillNeededReason(stop plannedStop) catalog.Message {
	if why := d.snap.unfinishedMoveReason(stop); !why.IsZero() {
		return why
	}
	isWholeNode := stop.group == ""
	if isWholeNode && d.snap.isVoteNeeded(stop.node) {
		return catalog.New(catalog.RollingNeedsQuorum, "node", stop.node)
	}

	for _, g := range d.snap.Policy.Groups {
		gs := d.snap.State.Groups[g.Name]
		if gs.Offline || !stop.concerns(g.Name) {
			continue
		}

		// A node may stay away for long, so every group must be available. Work on a service may be its repair.
		down := catalog.New(catalog.RollingGroupDown, "group", g.Name)
		if isWholeNode && !d.snap.isOnline(g, gs) {
			return down
		}
		p := d.newPlanner(&g, gs)
		if p.isStranded() {
			continue
		}

		// Until the owner has reported, nobody knows whether the group needs its standby.
		moving := catalog.New(catalog.DeployAwaitsMove, "group", g.Name)
		switch {
		case gs.Phase != cluster.PhaseOwned:
			return moving
		case !d.snap.IsReachable(gs.Owner):
			return catalog.New(catalog.NodeIsUnreachable, "node", gs.Owner)
		case p.report.Epoch != gs.Epoch:
			return moving
		case stop.node == gs.Owner:
			continue // Draining an unhealthy owner removes no standby, and may end the outage.
		}

		if isWholeNode {
			if cluster.AssessNode(g, gs, gs.Owner, p.report).AwaitsAnnounce { // Clients do not reach the owner yet.
				return down
			}
			if resource := d.snap.unhealthyOnOwner(g, gs, stop.node); resource != "" {
				return catalog.New(catalog.RollingOwnerUnhealthy, "group", g.Name, "owner", gs.Owner, "resource", resource)
			}
		}
		if p.isAboutToFailOverTo(stop.node) {
			return down
		}
	}
	return catalog.Message{}
}

func (stop plannedStop) concerns(group string) bool { return stop.group == "" || stop.group == group }

// unfinishedMoveReason names the groups that still have clients on the node, or one that may have to return there. It
// returns the zero Message if there are none.
func (s *Snapshot) unfinishedMoveReason(stop plannedStop) (why catalog.Message) {
	var owned []string
	for _, g := range s.Policy.Groups {
		gs := s.State.Groups[g.Name]
		hasConnections := gs.Drain != nil && gs.Drain.Node == stop.node
		switch {
		case !stop.concerns(g.Name):
		case gs.Owner == stop.node && !stop.drainsFirst:
			owned = append(owned, g.Name)
		case hasConnections && !stop.drainsFirst:
			why = FirstMessage(why, catalog.New(catalog.DeployAwaitsConnections, "node", stop.node))
		case gs.Recovery.Trial.From == stop.node && gs.Owner != stop.node && gs.Owner != "" && !gs.Offline:
			why = FirstMessage(why, catalog.New(catalog.RollingStartUnverified, "group", g.Name))
		}
	}
	if len(owned) > 0 {
		return catalog.New(catalog.RollingGroupsRemain, "node", stop.node, "groups", owned)
	}
	return why
}

// isVoteNeeded reports whether the other voters would lose quorum without a node.
func (s *Snapshot) isVoteNeeded(node string) bool {
	voters := len(s.State.Voters.Names)
	remaining := 0
	for _, name := range s.State.Voters.Names {
		isUp := name == s.View.Self || s.IsReachable(name) || s.isWitnessVoteUsableWithout(name, node)
		if name != node && isUp {
			remaining++
		}
	}
	return voters > 1 && remaining <= voters/2
}

// isAboutToFailOverTo reports whether a hot standby works while the owner does not.
func (p *planner) isAboutToFailOverTo(node string) bool {
	// The hook of certbot starts a sync while Apache is stopped for the challenge. The group stays.
	if d := p.snap.State.RunningDeployment(); d != nil && d.Sync != nil && p.report.StoppedManually != "" {
		return false
	}
	return p.group.OnlyAddressesMove() && !p.health.Works() && p.snap.assessHotServices(p.group, node).works
}

// isStranded reports whether the group has lost its owner, and no node can take it over.
func (p *planner) isStranded() bool {
	isOwnerGone := !p.snap.IsReachable(p.owner) && p.snap.IsLeaseExpired(p.owner)
	isLost := p.owner == "" || isOwnerGone
	return isLost && !slices.ContainsFunc(p.standbys(), func(s Suitability) bool { return s.Level >= Reserved })
}

// unhealthyOnOwner returns a resource that fails its probes on the owner, so that the group may soon need the standby.
// It returns "" if there is none.
func (s *Snapshot) unhealthyOnOwner(g cluster.GroupPolicy, gs cluster.GroupState, standby string) string {
	for _, res := range g.Resources {
		if !g.IsWantedOnline(gs, res.Name) || g.IsOptional(res) {
			continue
		}
		// A standby that fails the same probes is no help, and the run may be deploying the fix.
		r := s.Report(gs.Owner, g.Name).Resources[res.Name]
		isShared := containsAll(s.Report(standby, g.Name).Resources[res.Name].FailedProbes, r.FailedProbes)
		failsOnlyOnOwner := r.Health == cluster.HealthFailing && !isShared
		if r.Health == cluster.HealthDead || len(r.SuspectProbes) > 0 || failsOnlyOnOwner {
			return res.Name
		}
	}
	return ""
}
