package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A node is stalled if it sends heartbeats but does not apply the Raft log, typically because its disk hangs.
// Such a node still reports that it is ready. It gives up the leases of the groups that it knows about by
// itself (see package lease), but only the leader can recover a group that was assigned to it later.
const (
	stallTimeout        = 2 * time.Second // after this time, the node receives no groups
	stalledOwnerTimeout = 4 * time.Second // after this time, the leader takes back a group, which ends the node's lease
)

// isStalled reports whether a reachable node has been stalled for at least the given time.
func (s *Snapshot) isStalled(node string, atLeast time.Duration) bool {
	n := s.View.Nodes[node]
	return !n.StalledSince.IsZero() && s.IsReachable(node) && s.Now.Sub(n.StalledSince) >= atLeast
}

// IsStalled reports whether the sender cannot store decisions: it reports a failing disk, or has not applied
// pending log entries for stallTimeout.
func (h Heartbeat) IsStalled(now time.Time) bool {
	timedOut := !h.StalledSince.IsZero() && now.Sub(h.StalledSince) >= stallTimeout
	return timedOut || h.Report.DiskFailing
}

// checkStalledOwner reports whether a group must be taken from an owner that holds a lease but has never
// learned that it owns the group (L1).
func (d *decider) checkStalledOwner(g cluster.GroupPolicy, gs cluster.GroupState) (ownerLoss, bool) {
	stalledSince := d.snap.View.Nodes[gs.Owner].StalledSince
	if stalledSince.IsZero() || d.snap.Report(gs.Owner, g.Name).Holding {
		return ownerLoss{}, false
	}
	shouldHold := slices.ContainsFunc(g.Resources, func(r cluster.ResourcePolicy) bool {
		return r.RunOn == cluster.RunOnOwner && g.IsWantedOnline(gs, r.Name)
	})
	if !shouldHold || !d.snap.unsafeTakeoverReason(g, gs.Owner).IsZero() {
		return ownerLoss{}, false
	}
	//safeguard:deaf-owner
	if !d.snap.isStalled(gs.Owner, stalledOwnerTimeout) {
		if due := stalledSince.Add(stalledOwnerTimeout); due.After(d.snap.Now) {
			d.wakeAt(due)
		}
		return ownerLoss{}, false
	}
	return ownerLoss{
		rule:      cluster.RuleNodeLost,
		why:       catalog.New(catalog.LossStalled, "owner", gs.Owner),
		rejection: catalog.New(catalog.NodeIsStalled, "node", gs.Owner),
		evidence: []catalog.Message{catalog.New(catalog.StalledFor, "owner", gs.Owner,
			"duration", d.snap.Now.Sub(stalledSince))},
	}, true
}

// drainRollbackTarget returns the previous owner if a node drain has sent the group to a stalled node, or ""
// otherwise. A drain without --force must not take a group offline. Other drained nodes do not qualify,
// because an administrator may be working on them.
func (d *decider) drainRollbackTarget(g cluster.GroupPolicy, gs cluster.GroupState) string {
	if gs.Trigger != cluster.TriggerDrain || !d.snap.isStalled(gs.Owner, stallTimeout) || d.snap.Report(gs.Owner, g.Name).Holding {
		return ""
	}
	return d.placer.suspendedFallbackOwner(g, gs.LastOwner)
}
