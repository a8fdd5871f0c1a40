package scheduler

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// absenceSettleTime is how long the owner and a returned standby must work without interruption before that standby is
// restarted. The group has no standby during the restart, which must therefore not begin while the network is flapping.
const absenceSettleTime = 15 * time.Second

// MissedSessions explains that a standby may lack replicated sessions, or returns the zero Message. This does not lower
// the node's Level, because a failover must not wait for sessions.
func (s *Snapshot) MissedSessions(group, node string) catalog.Message {
	absence := s.Report(node, group).Absence
	if absence.IsZero() || node == s.State.Groups[group].Owner {
		return catalog.Message{}
	}
	return catalog.New(catalog.NodeMissedSessions, "resource", absence.Resource, "node", node, "duration", absence.Length)
}

// checkSessions is like MissedSessions, but only if the cluster is going to repair that with a restart. A planned move
// to the node waits for it.
func (s *Snapshot) checkSessions(g *cluster.GroupPolicy, node string) Obstacle {
	why := s.MissedSessions(g.Name, node)
	if why.IsZero() {
		return Obstacle{}
	}

	//safeguard:absent-with-clients
	if g.StandbysServe {
		return Obstacle{}
	}
	res, exists := g.Resource(s.Report(node, g.Name).Absence.Resource)
	if !exists || res.MonitorOnly || res.RestartAction == cluster.RestartNone {
		return Obstacle{}
	}

	// A deployment restarts the standby by itself.
	if deployment := s.State.RunningDeployment(); deployment != nil && deployment.Group == g.Name {
		return Obstacle{}
	}

	// If the owner is in trouble, the standby may be needed at any moment, and may have the only copy of the sessions.
	gs := s.State.Groups[g.Name]
	ownerWorks := s.RunsOnOwner(*g, gs) && len(s.assessHotServices(g, gs.Owner).failedProbes) == 0
	if !ownerWorks {
		return Obstacle{}
	}
	return Obstacle{Kind: MissedSessions, Why: why}
}

// restartAfterAbsence restarts the Tomcat of an idle standby that may lack sessions, so that it copies them from the owner.
// The restart takes the steps of a manual one. It happens once, because the node forgets its absence when Tomcat stops.
func (d *decider) restartAfterAbsence(g *cluster.GroupPolicy, gs cluster.GroupState) {
	if !g.HasHotStandby() {
		return
	}

	for _, node := range d.snap.State.PossibleOwners(*g) {
		why := d.snap.checkSessions(g, node).Why
		if why.IsZero() {
			continue
		}
		d.note(*g, why)
		//safeguard:absent-but-needed
		if !d.canSpareStandby(g, gs, node) {
			continue
		}

		due := d.keepTimer(Timer{condition: timerReturned, group: g.Name, node: node, epoch: gs.Epoch}).Add(absenceSettleTime)
		if due.After(d.snap.Now) {
			d.wakeAt(due)
			continue
		}

		absence := d.snap.Report(node, g.Name).Absence
		restart := cluster.ManualRestart{Resource: absence.Resource, Node: node, Epoch: gs.Epoch, Step: cluster.RestartStopping}
		d.propose(cluster.Proposal{
			Command: cluster.SetManualRestart{Group: g.Name, Epoch: gs.Epoch, From: gs.ManualRestart.Step, Restart: restart},
			Reason: cluster.Reason{Rule: cluster.RuleRestart, Cause: cluster.CauseAbsence, Message: catalog.New(
				catalog.RestartForSessions, "resource", absence.Resource, "node", node, "owner", gs.Owner, "duration", absence.Length)},
		})
	}
}

// canSpareStandby reports whether a ready standby is idle, and nothing suggests that the group is about to need it.
func (d *decider) canSpareStandby(g *cluster.GroupPolicy, gs cluster.GroupState, node string) bool {
	isBusy := d.decided[g.Name] || gs.ManualRestart.IsActive() || gs.Recovery.InOutage() || gs.Recovery.Trial.From != ""
	if isBusy || !d.stillNeededReason(plannedStop{node: node, group: g.Name}).IsZero() {
		return false
	}

	// A rolling run does not touch the owner before the group has moved, and that move waits for this restart.
	onOwner := d.snap.State.Maintenance.Overlapping(g.Name, gs.Owner)
	isOwnerInMaintenance := onOwner != nil && !onOwner.ForRollingRun
	if isOwnerInMaintenance || d.snap.State.Maintenance.Overlapping(g.Name, node) != nil {
		return false
	}

	owner := d.snap.assessHotServices(g, gs.Owner)
	isOwnerSteady := owner.works && len(owner.doubtedProbes) == 0 && !d.snap.hasAnnouncedShutdown(gs.Owner)
	return isOwnerSteady && d.placer.suitability(g, node).IsReady()
}
