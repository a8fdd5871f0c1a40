package controller

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
)

// Balancers reports on the load balancers in front of the nodes. Each blocker returns a reason to wait, or "". The
// blockers delay only planned steps, never a failover.
type Balancers interface {
	// DrainBlocker describes the sessions or requests that remain on a drained node.
	DrainBlocker(node string) string
	// ReactivationBlocker explains why a resumed node is not back in rotation yet.
	ReactivationBlocker(node string) string
	// RecoveryBlocker explains why a node whose service has restarted gets no requests yet.
	RecoveryBlocker(node string) string
	// ClusterConditions lists the problems of the balancers that do not depend on which node observes them.
	ClusterConditions() []incident.Condition
}

// deferForBalancers drops the proposals that must wait until clients have left a node or can use another one. The next
// round decides them again. It returns the other proposals, and the scheduler's notes with the reasons added.
func deferForBalancers(b Balancers, st cluster.State, observed scheduler.Observations,
	out scheduler.Effects) (ready []cluster.Proposal, notes []scheduler.Note) {
	notes = slices.Clone(out.Notes)
	for _, p := range out.Commands {
		var reasons []scheduler.Note
		switch c := p.Command.(type) {
		case cluster.Release:
			reasons = releaseWaitNotes(b, st, observed, c, p.Trigger)
		case cluster.AdvanceRollingRun:
			reasons = rollingWaitNotes(b, c.Turn)
		}
		if len(reasons) == 0 {
			ready = append(ready, p)
		}
		notes = append(notes, reasons...)
	}
	return ready, notes
}

// releaseWaitNotes explains why a release has to wait for the balancers. It returns nil if the release can proceed.
func releaseWaitNotes(b Balancers, st cluster.State, observed scheduler.Observations, release cluster.Release,
	trigger cluster.Trigger) []scheduler.Note {
	switch trigger {
	case cluster.TriggerReconfigure: // The owner is about to restart, so the target must be in rotation.
		return waitNote(scheduler.Note{Group: release.Group}, b.RecoveryBlocker(release.To))
	case cluster.TriggerDrain:
		owner := st.Groups[release.Group].Owner
		//safeguard:balancer-delays-failover
		if !isFaultFree(st, release.Group, observed.Nodes[owner].Report.Groups[release.Group]) {
			return nil // The move is in effect a failover.
		}
		why := b.DrainBlocker(owner)
		var notes []scheduler.Note
		if turn := st.Rolling.Current(); turn != nil && turn.Node == owner {
			notes = waitNote(scheduler.Note{RollingNode: owner}, why) // This supersedes the scheduler's own note.
		}
		return append(notes, waitNote(scheduler.Note{Group: release.Group}, why)...)
	}
	return nil
}

// rollingWaitNotes explains why a rolling run cannot enter the step of next yet. It returns nil if it can.
func rollingWaitNotes(b Balancers, next cluster.RollingTurn) []scheduler.Note {
	subject := scheduler.Note{RollingNode: next.Node}
	switch next.Step {
	case cluster.RollingFree, cluster.RollingInstalling:
		return waitNote(subject, b.DrainBlocker(next.Node))
	case cluster.RollingReady, cluster.RollingDone:
		return waitNote(subject, b.ReactivationBlocker(next.Node))
	}
	return nil
}

// waitNote returns one note, or nil if there is no reason to wait.
func waitNote(note scheduler.Note, why string) []scheduler.Note {
	if why == "" {
		return nil
	}
	note.Message = catalog.Quote(why)
	return []scheduler.Note{note}
}

// isFaultFree reports whether the owner has reported on a group, and has found nothing that keeps clients from using it.
func isFaultFree(st cluster.State, group string, r cluster.GroupReport) bool {
	g, _ := st.Policy.Group(group)
	gs := st.Groups[group]
	return len(r.Resources) > 0 && r.Blocked.IsZero() && !cluster.AssessNode(g, gs, gs.Owner, r).Availability.IsUnavailable()
}
