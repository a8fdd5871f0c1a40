package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file is the part of guarantee L6 that keeps a reboot from taking users to an old version or an empty directory. To
// return would cost a cold group a second outage, so it does not leave. A hot group moves, and failback.go returns it.

// maxRebootWait is how long a group waits for its rebooting owner. L1 states this time.
const maxRebootWait = 5 * time.Minute

// planRebootWait returns the wait with which a stopping owner releases a group to nobody, or nil if the group moves. target
// is the best other node, or the zero Suitability. isComparing means that the release must wait for the answer.
func (d *decider) planRebootWait(g cluster.GroupPolicy, gs cluster.GroupState, target Suitability) (wait *cluster.RebootWait, isComparing bool) {
	snap := d.snap
	isDrained := snap.State.Nodes[gs.Owner].Admin == cluster.AdminDrain
	if !snap.View.Nodes[gs.Owner].Report.Rebooting || isDrained || !g.NeedsColdStart() || !g.IsPossibleOwner(gs.Owner) {
		return nil, false
	}
	if !cluster.Assess(g, &snap.State, snap).Availability.IsAvailable() || !snap.allNodesRead(cluster.Format24) {
		return nil, false
	}

	// The periodic comparison can be a minute old. The owner serves its users during a new one.
	targets := []Suitability{target}
	if target.Node == "" { // A member that reboots too may be back first.
		targets = d.placer.rankNodes(&g, gs.Owner)
	} else if d.awaitFiles(g.Name, gs.Owner, target.Node, cluster.TriggerNodeLeaving, urgentComparisonWait).Has(Comparing) {
		return nil, true
	}

	for _, to := range targets {
		if paths := snap.findFilesToKeep(g.Name, gs.Owner, to); len(paths) > 0 {
			return &cluster.RebootWait{Node: gs.Owner, Until: snap.View.Wall.Add(maxRebootWait), Paths: paths}, false
		}
	}
	return nil, false
}

// findFilesToKeep names what users would miss on a node, as far as it is worth waiting for the owner.
func (s *Snapshot) findFilesToKeep(group, owner string, to Suitability) (paths []string) {
	if to.Obstacles.Has(UndeclaredData) {
		for _, dir := range s.Report(owner, group).Files.Undeclared {
			paths = append(paths, dir.Path)
		}
		paths = append(paths, s.findPartlyCopied(group, owner)...)
	}

	// A reboot may be an attempt to cure files that have not worked. A change describes only its most doubtful files, so
	// a new edit must not hide the version that users have had for weeks.
	c := s.Report(to.Node, group).Files.Peers[owner]
	hasWorked := func(change cluster.FileChange) bool {
		return change.Outcome == cluster.OutcomeWorked || change.HasOtherChanges && c.LacksServed
	}
	if to.Obstacles.Has(OlderFiles) && slices.ContainsFunc([]cluster.FileChange{c.Lacked, s.findChange(group, owner, to.Node)}, hasWorked) {
		paths = append(paths, c.Behind...)
	}
	return paths
}

// isAwaitingReboot reports whether a group must go to no other node than its rebooting owner.
func (s *Snapshot) isAwaitingReboot(g *cluster.GroupPolicy) bool {
	wait := s.State.Groups[g.Name].RebootWait
	if wait == nil {
		return false
	}
	node, isMember := s.State.Nodes[wait.Node]
	return isMember && node.Admin != cluster.AdminDrain && g.IsPossibleOwner(wait.Node) && s.isWaitPending(wait.Until, maxRebootWait)
}

// checkReboot returns the obstacle that keeps a group from a node while it waits for another one.
func (s *Snapshot) checkReboot(g *cluster.GroupPolicy, node string) Obstacle {
	if !s.isAwaitingReboot(g) || node == s.State.Groups[g.Name].RebootWait.Node {
		return Obstacle{}
	}
	return Obstacle{Kind: OwnerReboots, Why: s.State.Groups[g.Name].RebootWait.Describe(g.Name)}
}

// findRebootedOwner returns the node for which a group waits if that node can take the group, and otherwise "". A paused
// node can, because it keeps its groups.
func (pl *placer) findRebootedOwner(g *cluster.GroupPolicy) string {
	node := pl.snap.State.Groups[g.Name].RebootWait.Node
	if s := pl.suitabilityIfResumed(g, node); s.Level < Doubtful || s.initializing {
		return ""
	}
	return node
}

// assignAfterReboot gives an unowned group back to its owner as soon as that node has rebooted.
func (d *decider) assignAfterReboot(g cluster.GroupPolicy, gs cluster.GroupState) {
	to := d.placer.findRebootedOwner(&g)
	if to == "" {
		d.noteStranded(g, gs.RebootWait.Describe(g.Name), nil)
		return
	}
	if isWaiting := d.waitForDependencies(g, gs.Since); isWaiting {
		return
	}
	d.proposePlacement(g, cluster.Proposal{Command: cluster.Assign{Group: g.Name, Epoch: gs.Epoch, To: to}, Trigger: cluster.TriggerStart,
		Reason: cluster.Reason{Rule: cluster.RuleStart, Cause: cluster.CauseStranded,
			Message: catalog.New(catalog.AssignedAfterReboot, "group", g.Name, "to", to)}})
}
