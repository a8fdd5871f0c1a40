package scheduler

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// A node is stalled if it sends heartbeats but does not apply the Raft log, typically because its disk hangs.
// Such a node still reports that it is ready. It gives up the leases of the groups that it knows about by
// itself (see package lease), but only the leader can recover a group that was assigned to it later.
const (
	stallTimeout        = 2 * time.Second // after this time, the node receives no groups
	stalledOwnerTimeout = 4 * time.Second // after this time, the leader takes back a group, which ends the node's lease
	reasonStalled       = "the decisions of the cluster do not reach it: look at its disk and its network"
)

// isStalled reports whether a reachable node has been stalled for at least the given time.
func (k *facts) isStalled(node string, long time.Duration) bool {
	n := k.View.Nodes[node]
	return !n.StalledSince.IsZero() && k.IsReachable(node) && k.Now.Sub(n.StalledSince) >= long
}

// IsStalled reports whether the sender cannot store decisions: it reports a failing disk, or has not applied
// pending log entries for stallTimeout.
func (h Heartbeat) IsStalled(now time.Time) bool {
	return h.Report.DiskFailing || !h.StalledSince.IsZero() && now.Sub(h.StalledSince) >= stallTimeout
}

// checkStalledOwner reports whether a group must be taken from an owner that holds a lease but has never
// learned that it owns the group (L1).
func checkStalledOwner(d *decider, g cluster.GroupPolicy, gs cluster.GroupState) (ownerLoss, bool) {
	stuck := d.View.Nodes[gs.Owner].StalledSince
	if stuck.IsZero() || d.Report(gs.Owner, g.Name).Holding || d.unsafeTakeoverReason(g, gs.Owner) != "" ||
		!slices.ContainsFunc(g.Resources, func(r cluster.ResourcePolicy) bool {
			return r.RunOn == cluster.RunOnOwner && g.IsWantedOnline(gs, r.Name)
		}) {
		return ownerLoss{}, false
	}
	//safeguard:deaf-owner
	if !d.isStalled(gs.Owner, stalledOwnerTimeout) {
		if due := stuck.Add(stalledOwnerTimeout); due.After(d.Now) {
			d.wakeAt(due)
		}
		return ownerLoss{}, false
	}
	text := fmt.Sprintf("%s has not learned that it owns group %s, perhaps because its disk hangs", gs.Owner, g.Name)
	return ownerLoss{cluster.RuleNodeLost, text, text, reasonStalled, []string{fmt.Sprintf(
		"%s sends heartbeats, and has applied no decision for %s", gs.Owner, timefmt.Duration(d.Now.Sub(stuck)))}}, true
}

// drainRollbackTarget returns the previous owner if a node drain has sent the group to a stalled node, or ""
// otherwise. A drain without --force must not take a group offline. Other drained nodes do not qualify,
// because an administrator may be working on them.
func drainRollbackTarget(d *decider, g cluster.GroupPolicy, gs cluster.GroupState) string {
	if gs.Why.Rule != cluster.RuleDrain || !d.isStalled(gs.Owner, stallTimeout) || d.Report(gs.Owner, g.Name).Holding {
		return ""
	}
	for _, e := range slices.Backward(d.State.Events) {
		if e.Group == g.Name && e.ChangesOwner() {
			return d.suspendedFallbackOwner(g, cluster.GroupState{Owner: e.From})
		}
	}
	return ""
}
