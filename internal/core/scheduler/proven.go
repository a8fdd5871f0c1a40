package scheduler

import (
	"maps"
	"slices"

	"hacluster/internal/core/cluster"
)

// recordProvenProbes replicates which probes have passed since they were configured. Other probes may be
// misconfigured, which a restarted agent or a new owner needs to know. Reports that are based on an old
// configuration are ignored.
func (d *decider) recordProvenProbes(groups []cluster.GroupPolicy) {
	for _, node := range slices.Sorted(maps.Keys(d.snap.View.Nodes)) {
		// Two unreachable nodes with different marks would overwrite each other forever.
		if d.snap.View.Nodes[node].Report.ConfigVersion != d.snap.State.ConfigVersion || !d.snap.IsReachable(node) {
			continue
		}
		for i := range groups {
			d.recordProvenProbesOfGroup(node, groups[i].Name)
		}
	}
}

func (d *decider) recordProvenProbesOfGroup(node, group string) {
	r := d.snap.Report(node, group)
	if r.StaleConfig || len(r.Proven) == 0 {
		return
	}
	gs := d.snap.State.Groups[group]
	for _, res := range slices.Sorted(maps.Keys(r.Proven)) {
		marks := r.Proven[res]
		if !gs.LacksProven(res, marks) {
			continue
		}
		if d.snap.hasMixedVersions(node) {
			// Two versions may mark the same probe differently. Keep both marks, or they would overwrite each other.
			marks = slices.Concat(marks, gs.Proven[res])
			slices.Sort(marks)
			marks = slices.Compact(marks)
		}
		d.propose(cluster.Proposal{Command: cluster.RecordProven{Group: group, Resource: res, Marks: marks}})
	}
}

// hasMixedVersions reports whether any reachable agent runs a different version than the given node.
func (s *Snapshot) hasMixedVersions(node string) bool {
	return slices.ContainsFunc(slices.Sorted(maps.Keys(s.View.Nodes)), func(other string) bool {
		return s.IsReachable(other) && s.View.Nodes[other].Report.Version != s.View.Nodes[node].Report.Version
	})
}
