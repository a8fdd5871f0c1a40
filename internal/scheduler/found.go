package scheduler

import (
	"slices"

	"hacluster/internal/cluster"
)

// findRunningInstance returns the best node on which the service of a new group already runs, or "".
func (pl *placer) findRunningInstance(g cluster.GroupPolicy, gs cluster.GroupState) (node string, rejected []cluster.Rejected) {
	if !gs.IsNew() {
		return "", nil
	}
	var best rank
	for _, c := range pl.candidates {
		if c.isWitness || !pl.snap.IsReachable(c.name) {
			continue
		}
		if !isServiceRunningOn(g, c, gs) {
			continue
		}
		if r := pl.rankCandidate(c, &g); node == "" || r.compare(best) < 0 {
			node = c.name
			best = r
		}
	}
	for _, c := range pl.candidates {
		if c.name == node {
			continue
		}
		why := "it does not run there"
		if isServiceRunningOn(g, c, gs) {
			why = "it runs there, too, and is stopped there"
		}
		rejected = append(rejected, cluster.Rejected{Node: c.name, Why: why})
	}
	return node, rejected
}

// isServiceRunningOn reports whether one of the group's owner-only services runs on a node. Until the node
// has reported on all of them, it relies on what was found when the group was configured.
func isServiceRunningOn(g cluster.GroupPolicy, c *candidate, gs cluster.GroupState) bool {
	checked := true
	for _, res := range g.Resources {
		if res.RunOn != cluster.RunOnOwner || res.Address {
			continue
		}
		switch c.reports[g.Name].Resources[res.Name].State {
		case "", cluster.StateInitializing:
			checked = false
		case cluster.StateOnline, cluster.StateUnknown, cluster.StateOnlinePending:
			return true
		}
	}
	return !checked && slices.Contains(gs.FoundRunningOn, c.name)
}
