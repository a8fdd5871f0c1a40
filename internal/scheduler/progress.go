package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// progress proposes what has become of former decisions and orders.
type progress struct{ *decider }

// settleTakeovers marks takeovers as complete once everything on the previous owners has stopped, including
// exclusive services that had to be killed.
func (p *progress) settleTakeovers(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		since, cleared := p.View.Cleared[g.Name]
		switch taken := p.State.Groups[g.Name].TakeoverIndex; {
		case taken == 0 || !cleared:
		//safeguard:settled-early
		case g.ExclusiveStoppedBy(since).After(p.Now):
			p.wakeAt(g.ExclusiveStoppedBy(since))
		default:
			p.propose(cluster.Proposal{Command: cluster.Settle{Group: g.Name, Index: taken}})
		}
	}
}

// recordProvenProbes replicates which probes have passed since they were configured. Other probes may be
// misconfigured, which a restarted agent or a new owner needs to know. Reports that are based on an old
// configuration are ignored.
func (p *progress) recordProvenProbes(groups []cluster.GroupPolicy) {
	for _, node := range slices.Sorted(maps.Keys(p.View.Nodes)) {
		// Two unreachable nodes with different marks would overwrite each other forever.
		if p.View.Nodes[node].Report.ConfigVersion != p.State.ConfigVersion || !p.IsReachable(node) {
			continue
		}
		for i := range groups {
			name := groups[i].Name
			r := p.Report(node, name)
			if r.StaleConfig || len(r.Proven) == 0 {
				continue
			}
			for _, res := range slices.Sorted(maps.Keys(r.Proven)) {
				if marks := r.Proven[res]; p.State.Groups[name].LacksProven(res, marks) {
					if p.hasMixedVersions(node) { // another version may mark the same probe differently, and the two would alternate
						marks = slices.Compact(slices.Sorted(slices.Values(
							slices.Concat(marks, p.State.Groups[name].Proven[res]))))
					}
					p.propose(cluster.Proposal{Command: cluster.RecordProven{Group: name, Resource: res, Marks: marks}})
				}
			}
		}
	}
}

// hasMixedVersions reports whether any reachable agent runs a different version than the given node.
func (p *progress) hasMixedVersions(node string) bool {
	return slices.ContainsFunc(slices.Sorted(maps.Keys(p.View.Nodes)), func(other string) bool {
		return p.IsReachable(other) && p.View.Nodes[other].Report.Version != p.View.Nodes[node].Report.Version
	})
}

// drainReportTimeout is how long after the drain timeout the leader waits for the old owner's report.
const drainReportTimeout = 10 * time.Second

// recordDrainResult ends a group's connection drain and records the result as soon as it is known.
func (p *progress) recordDrainResult(g cluster.GroupPolicy, gs cluster.GroupState) {
	plan := gs.Drain
	if plan == nil {
		return
	}
	r := p.Report(plan.Node, g.Name).Drain
	c := cluster.Proposal{
		Command: cluster.EndDrain{Group: g.Name, Epoch: gs.Epoch},
		Reason:  cluster.Reason{Rule: cluster.RuleDrained},
	}
	_, member := p.State.Nodes[plan.Node]
	most := plan.Timeout + drainReportTimeout
	end := gs.Since.Add(most)
	switch left := end.Sub(p.View.Wall); {
	case r != nil && r.Epoch == plan.Epoch && r.Done && r.Failure != "":
		c.Reason.Text = fmt.Sprintf("the connections of group %s could not go on at %s: %s", g.Name, plan.Node, r.Failure)
	//safeguard:drain-of-another-move
	case r != nil && r.Epoch == plan.Epoch && r.Done:
		end, early := "finished", ""
		if down := p.stoppedHotService(g, plan.Node); down != "" && r.Total > r.Cut {
			end, early = "ended", "; "+down+" does not run there now: its stop may have ended them early"
		}
		c.Reason.Text = fmt.Sprintf("of %d connections of group %s that were open on %s, %d %s and %d were cut%s",
			r.Total, g.Name, plan.Node, r.Total-r.Cut, end, r.Cut, early)
	//safeguard:drain-lost-node
	case !member || p.State.Nodes[plan.Node].Lost:
		c.Reason.Text = fmt.Sprintf("node %s was lost with the connections of group %s that were still open there",
			plan.Node, g.Name)
	case r != nil && r.Epoch == plan.Epoch && p.IsReachable(plan.Node):
		// The old owner is still draining. Its timer is more reliable than the leader's wall clock.
		return
	case left <= 0, left > 2*most: // The report is overdue, or the clock was set far back.
		c.Reason.Text = fmt.Sprintf("node %s has not said what became of the connections of group %s", plan.Node, g.Name)
	default:
		p.wakeAtWallTime(end)
		return
	}
	p.propose(c)
}

// stoppedHotService returns a service that should run on every node but is not online on the given one, or
// "".
func (p *progress) stoppedHotService(g cluster.GroupPolicy, node string) string {
	for _, res := range g.Resources {
		r, told := p.Report(node, g.Name).Resources[res.Name]
		if told && res.RunOn == cluster.RunOnEveryNode && r.State != cluster.StateOnline {
			return res.Name
		}
	}
	return ""
}
