package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// settleTakeovers marks takeovers as complete once everything on the previous owners has stopped, including
// exclusive services that had to be killed.
func (d *decider) settleTakeovers(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		index := d.snap.State.Groups[g.Name].TakeoverIndex
		clearedAt, cleared := d.snap.View.Cleared[g.Name]
		if index == 0 || !cleared {
			continue
		}
		stoppedBy := g.ExclusiveStoppedBy(clearedAt)
		//safeguard:settled-early
		if stoppedBy.After(d.snap.Now) {
			d.wakeAt(stoppedBy)
			continue
		}
		d.propose(cluster.Proposal{Command: cluster.Settle{Group: g.Name, Index: index}})
	}
}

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

// drainReportTimeout is how long after the drain timeout the leader waits for the old owner's report.
const drainReportTimeout = 10 * time.Second

// recordDrainResult ends a group's connection drain and records the result as soon as it is known.
func (d *decider) recordDrainResult(g cluster.GroupPolicy, gs cluster.GroupState) {
	plan := gs.Drain
	if plan == nil {
		return
	}
	r := d.snap.Report(plan.Node, g.Name).Drain
	reported := r != nil && r.Epoch == plan.Epoch
	c := cluster.Proposal{
		Command: cluster.EndDrain{Group: g.Name, Epoch: gs.Epoch},
		Reason:  cluster.Reason{Rule: cluster.RuleDrained},
	}
	_, member := d.snap.State.Nodes[plan.Node]
	maxWait := plan.Timeout + drainReportTimeout
	deadline := gs.Since.Add(maxWait)
	switch {
	case reported && r.Done && r.Failure != "":
		c.Reason.Text = fmt.Sprintf("the connections of group %s could not go on at %s: %s", g.Name, plan.Node, r.Failure)
	case reported && r.Done:
		outcome := "finished"
		caveat := ""
		if down := d.snap.stoppedHotService(g, plan.Node); down != "" && r.Total > r.Cut {
			outcome = "ended"
			caveat = "; " + down + " does not run there now: its stop may have ended them early"
		}
		c.Reason.Text = fmt.Sprintf("of %d connections of group %s that were open on %s, %d %s and %d were cut%s",
			r.Total, g.Name, plan.Node, r.Total-r.Cut, outcome, r.Cut, caveat)
	case !member || d.snap.State.Nodes[plan.Node].Lost:
		c.Reason.Text = fmt.Sprintf("node %s was lost with the connections of group %s that were still open there",
			plan.Node, g.Name)
	case reported && d.snap.IsReachable(plan.Node):
		// The old owner is still draining. Its timer is more reliable than the leader's wall clock.
		return
	case !d.snap.isWaitPending(deadline, 2*maxWait): // The factor allows for a new leader whose clock is slightly behind.
		c.Reason.Text = fmt.Sprintf("node %s has not said what became of the connections of group %s", plan.Node, g.Name)
	default:
		d.wakeAtWallTime(deadline)
		return
	}
	d.propose(c)
}

// stoppedHotService returns a service that should run on every node but is not online on the given one, or
// "".
func (s *Snapshot) stoppedHotService(g cluster.GroupPolicy, node string) string {
	for _, res := range g.Resources {
		r, reported := s.Report(node, g.Name).Resources[res.Name]
		if reported && res.RunOn == cluster.RunOnEveryNode && r.State != cluster.StateOnline {
			return res.Name
		}
	}
	return ""
}
