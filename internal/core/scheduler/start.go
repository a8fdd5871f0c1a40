package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// assignUnowned finds an owner for a group that has none.
func (d *decider) assignUnowned(g cluster.GroupPolicy, gs cluster.GroupState) {
	if gs.Offline {
		return
	}
	if adopted := d.adoptRunningService(g, gs); adopted {
		return
	}
	if d.snap.isAwaitingReboot(&g) {
		d.assignAfterReboot(g, gs)
		return
	}
	target, rejected := d.placer.pickOwner(g, Reserved, "", catalog.Message{})
	to := target.Node

	// A start that an administrator has requested waits for nothing.
	automatic := gs.Trigger != cluster.TriggerOnline
	if automatic {
		if waiting := d.waitForPreferredOwner(g, gs); waiting {
			return
		}
	}
	if to == "" {
		d.noteStranded(g, catalog.New(catalog.NoEligibleNode, "group", g.Name).With(explainRejected(rejected)...), nil)
		d.recoverStrandedGroup(&g, gs)
		return
	}
	if automatic {
		if waiting := d.waitForDependencies(g, gs.Since); waiting {
			return
		}
	}
	why := cluster.Reason{Rule: cluster.RuleStart, Rejected: rejected,
		Message: catalog.New(catalog.AssignedBestNode, "group", g.Name, "to", to)}
	if gs.Trigger.IsFailure() || gs.Trigger == cluster.TriggerNodeLeaving {
		why.Cause = cluster.CauseStranded
	}
	d.proposePlacement(g, cluster.Proposal{Command: cluster.Assign{Group: g.Name, Epoch: gs.Epoch, To: to},
		Trigger: cluster.TriggerStart, Reason: why})
}

// waitForPreferredOwner reports whether a group should wait for its first preferred owner, and if so adds a
// note and a wake-up. Groups wait for up to group_wait_delay at their first start and after all nodes have
// booted.
func (d *decider) waitForPreferredOwner(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	if len(g.PreferredOwners) == 0 {
		return false
	}
	firstStart := gs.Epoch == 0 && gs.Trigger == cluster.TriggerConfig
	if !firstStart && !d.snap.isColdStart() {
		return false
	}
	first := g.PreferredOwners[0]
	if n, member := d.snap.State.Nodes[first]; !member || n.Admin != cluster.AdminUp {
		return false // Waiting would not make the node eligible.
	}
	if d.snap.IsReachable(first) && !isInitializing(g, d.snap.Report(first, g.Name)) {
		return false // The node is already up.
	}
	until := d.snap.View.LeaderSince.Add(d.snap.Policy.GroupWaitDelay)
	if !until.After(d.snap.Now) {
		return false
	}
	d.wakeAt(until)
	why := d.placer.suitability(&g, first).Why
	if why.IsZero() {
		why = catalog.New(catalog.NodeIsInitializing, "node", first)
	}
	d.note(g, catalog.New(catalog.WaitPreferredOwner, "group", g.Name, "duration", until.Sub(d.snap.Now)).With(why))
	return true
}

// adoptRunningService assigns a new group to the node on which its service already runs. It returns false if
// there is no such node.
func (d *decider) adoptRunningService(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	node, rejected := d.placer.findRunningInstance(g, gs)
	if node == "" {
		return false
	}
	d.proposePlacement(g, cluster.Proposal{
		Command: cluster.Assign{Group: g.Name, Epoch: gs.Epoch, To: node},
		Trigger: cluster.TriggerStart,
		Reason: cluster.Reason{Rule: cluster.RuleStart,
			Message: catalog.New(catalog.AssignedRunningNode, "group", g.Name, "to", node), Rejected: rejected},
	})
	return true
}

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
		r := pl.rankCandidate(c, &g)
		r.initializing = false // Otherwise the node that reports first would win, and the preferred owner would be stopped.
		if node == "" || r.compare(best) < 0 {
			node = c.name
			best = r
		}
	}
	for _, c := range pl.candidates {
		if c.name == node {
			continue
		}
		why := catalog.New(catalog.RankServiceNotRunning)
		if isServiceRunningOn(g, c, gs) {
			why = catalog.New(catalog.RankServiceAlsoRunning)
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

// waitForDependencies reports whether a group must wait for the groups that it starts after, and if so adds a
// note and a wake-up. The wait ends group_wait_delay after the wall-clock time since, so that one broken
// group does not keep others down. Groups that were taken offline are ignored.
func (d *decider) waitForDependencies(g cluster.GroupPolicy, since time.Time) bool {
	until := since.Add(d.snap.Policy.GroupWaitDelay)
	if !d.snap.isWaitPending(until, d.snap.Policy.GroupWaitDelay) {
		return false
	}
	for _, name := range g.StartAfter {
		dependency, exists := d.groupPolicy(name)
		gs := d.snap.State.Groups[name]
		if exists && !gs.Offline && !d.snap.isOnline(dependency, gs) {
			d.wakeAtWallTime(until)
			d.note(g, catalog.New(catalog.WaitDependency, "group", g.Name, "other", name, "until", until))
			return true
		}
	}
	return false
}

// groupPolicy looks up a group in constant time. Policy.Group would make a decision quadratic in the number of groups.
func (d *decider) groupPolicy(name string) (cluster.GroupPolicy, bool) {
	if d.groupByName == nil {
		d.groupByName = make(map[string]cluster.GroupPolicy, len(d.snap.Policy.Groups))
		for _, g := range d.snap.Policy.Groups {
			d.groupByName[g.Name] = g
		}
	}
	g, ok := d.groupByName[name]
	return g, ok
}
