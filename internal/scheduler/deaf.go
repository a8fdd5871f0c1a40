package scheduler

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// A node whose disk hangs still sends heartbeats and reports that it is ready, but no decision reaches it. For the
// groups that it knows of it gives up its lease on its own (lease.deaf). Of any other group only the leader knows.
const (
	stallTimeout        = 2 * time.Second // it is given no group
	stalledOwnerTimeout = 4 * time.Second // what it was given is taken back; that also ends its lease for its other groups
	reasonStalled       = "the decisions of the cluster do not reach it: look at its disk and its network"
)

// isStalled reports whether a node has sent heartbeats for so long, and has applied none of the decisions that it lacks.
func (k *facts) isStalled(node string, long time.Duration) bool {
	n := k.View.Nodes[node]
	return !n.StalledSince.IsZero() && k.IsReachable(node) && k.Now.Sub(n.StalledSince) >= long
}

// IsStalled reports that the sender of a heartbeat stores no decisions: it says so, or has applied none for a while.
func (h Heartbeat) IsStalled(now time.Time) bool {
	return h.Report.DiskFailing || !h.StalledSince.IsZero() && now.Sub(h.StalledSince) >= stallTimeout
}

// checkStalledOwner is the part of decider.gone for an owner that holds a lease, and has never learned that it got a group (L1).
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

// drainRollbackTarget returns the node that gets a group back which its drain has sent to a deaf node; empty: none. Without
// --force a drain takes no group offline. Any other drained node may be worked on.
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
