package scheduler

import (
	"cmp"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file keeps an older version away from a database that may have been migrated. See cluster.Migration.

// MissedMigration returns the resource of which a standby is known to have such a version, and the explanation. The owner
// is exempt, because nothing is gained by stopping what already serves the clients (L5).
func (s *Snapshot) MissedMigration(group, node string) (resource string, why catalog.Message) {
	d := s.State.FindMissedMigration(group, node, s.Report(node, group).Archives)
	if d == nil || node == s.State.Groups[group].Owner {
		return "", catalog.Message{}
	}
	return d.Resource, catalog.New(catalog.NodeMissedMigration, "group", group, "node", node, "number", d.Number)
}

// migrationObstacle returns why a node must not take a group after a migration, or the zero Message.
func (s *Snapshot) migrationObstacle(group, node string) catalog.Message {
	hasDeployments := len(s.State.Deployments) > 0 || s.State.Rolling != nil
	if !hasDeployments || node == s.State.Groups[group].Owner {
		return catalog.Message{}
	}

	// A reverted member sends heartbeats before it has learned of the deployment.
	if len(s.State.MigratedResources(group)) > 0 && !s.Report(node, group).Archives.IsChecked {
		return catalog.New(catalog.NodeIsInitializing, "node", node)
	}
	_, why := s.MissedMigration(group, node)
	return why
}

// endUndoneMigrations allows the older version on the standbys if the owner runs it. The deployment has then failed
// before the move, or an administrator has restored that version manually.
func (d *decider) endUndoneMigrations(groups []cluster.GroupPolicy) {
	if len(d.snap.State.Deployments) == 0 || d.snap.State.RunningDeployment() != nil {
		return
	}
	for _, g := range groups {
		gs := d.snap.State.Groups[g.Name]
		report, isReachable := d.snap.CurrentReport(gs.Owner, g.Name)
		if !isReachable || report.Epoch != gs.Epoch || d.decided[g.Name] {
			continue
		}

		missed := d.snap.State.FindMissedMigration(g.Name, gs.Owner, report.Archives)
		if missed != nil && report.Resources[missed.Resource].OverallHealth().Works() {
			event := catalog.New(catalog.OwnerHasOlderVersion, "group", g.Name, "node", gs.Owner, "number", missed.Number)
			d.propose(cluster.Proposal{Command: cluster.AllowOlderVersions{Group: g.Name},
				Reason: cluster.Reason{Rule: cluster.RuleRolling, Message: event}})
		}
	}
}

// A MigrationOverride is what a switchover with --allow-older does first if its target has missed a migration. It is a
// step of its own, because a hot standby starts only afterward.
type MigrationOverride struct {
	Proposal cluster.Proposal
	Target   string
	// FailsOver means that the group has no reachable owner and waits for the target, so no switchover has to follow.
	FailsOver bool
}

// PlanMigrationOverride returns nil if no migration keeps the group from the node to. An empty node means the best one.
func PlanMigrationOverride(s cluster.State, v View, now time.Time, group, to string) *MigrationOverride {
	g, exists := s.Policy.Group(group)
	gs := s.Groups[group]
	if !exists || gs.Offline {
		return nil
	}
	pickTarget := func(s cluster.State) string {
		best, _ := newPlacer(newSnapshot(s.Policy, s, v, now)).pickOwner(g, Doubtful, gs.Owner, catalog.Message{})
		return best.Node
	}

	// A standby with the current version comes first.
	proposal := cluster.Proposal{Command: cluster.AllowOlderVersions{Group: group}}
	overridden, _ := s.Apply(proposal)
	to = cmp.Or(to, pickTarget(s), pickTarget(overridden))

	snap := newSnapshot(s.Policy, s, v, now)
	if _, why := snap.MissedMigration(group, to); why.IsZero() || !snap.IsReachable(to) {
		return nil
	}
	proposal.Reason = cluster.Reason{Rule: cluster.RuleMove, Message: catalog.New(catalog.OlderVersionAllowed, "group", group, "node", to)}
	return &MigrationOverride{Proposal: proposal, Target: to, FailsOver: !snap.IsReachable(gs.Owner) && to == pickTarget(overridden)}
}
