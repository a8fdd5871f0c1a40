package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A sync takes the steps of a deployment, but only on the members that receive files. It accepts a member that is paused,
// drained or not ready, because the files may be what that member lacks.

// PlanSync returns the proposal that starts a sync, or the reason why it cannot start now.
func PlanSync(s cluster.State, v View, now time.Time, d cluster.Deployment, receivers []string) (cluster.Proposal, catalog.Message) {
	snap := newSnapshot(s.Policy, s, v, now)
	g, _ := s.Policy.Group(d.Group)
	gs := s.Groups[d.Group]
	d.Sync = new(*d.Sync)
	d.Sync.MovesGroup, d.Sync.Suspended = slices.Contains(receivers, gs.Owner), map[string]cluster.Admin{}
	if why := s.RefuseSync(d, receivers); !why.IsZero() {
		return cluster.Proposal{}, why
	}
	for _, node := range receivers {
		if !snap.IsReachable(node) {
			return cluster.Proposal{}, catalog.New(catalog.DeployNodeUnreachable, "node", node)
		}
	}

	receivers = slices.Clone(receivers)
	slices.SortStableFunc(receivers, func(a, b string) int { return compareBool(a == gs.Owner, b == gs.Owner) })
	run := cluster.RollingRun{Deployment: &d, DrainTimeout: deploymentDrainTimeout, StartedBy: d.By}
	for _, node := range receivers {
		run.Turns = append(run.Turns, cluster.RollingTurn{Node: node})
		if admin := s.Nodes[node].Admin; admin != cluster.AdminUp {
			d.Sync.Suspended[node] = admin
		}
	}

	// What does not work on a receiver now is not held against the files. What fails only on the source is, because a sync
	// must not break the last member that works.
	d.WasOffline = gs.Offline
	for _, node := range receivers {
		report := snap.Report(node, g.Name)
		d.FailedProbes = append(d.FailedProbes, failedProbes(findFaults(&g, gs, report))...)
		for _, name := range d.Sync.Resources {
			d.FailedProbes = append(d.FailedProbes, qualify(name, report.Resources[name].UnconfirmedProbes)...)
			d.FailedParts = append(d.FailedParts, slices.Sorted(maps.Keys(report.Resources[name].FailedParts))...)
		}
	}

	event := catalog.New(catalog.SyncStarted, "files", d.FileNames(), "from", d.Sync.From, "nodes", receivers)
	return cluster.Proposal{Command: cluster.StartRollingRun{Run: &run}, Reason: cluster.Reason{Rule: cluster.RuleRolling, Message: event}},
		catalog.Message{}
}

// hasReceiverTakenOver reports whether the group has failed over to a member whose files a sync was about to replace. The
// administrator has not agreed to a move, and the files of the source may have caused the failure.
func (dp deployer) hasReceiverTakenOver() bool {
	sync := dp.deployment.Sync
	isUntouched := dp.turn.Order == 0
	return sync != nil && !sync.MovesGroup && isUntouched && dp.turn.Node == dp.owner
}

// checkSyncedServices judges the files of a sync by the services that have restarted with them.
func (dp deployer) checkSyncedServices(node string, report cluster.GroupReport) verdict {
	for _, name := range dp.deployment.Sync.Resources {
		if res, _ := dp.group.Resource(name); node != dp.owner && res.RunOn != cluster.RunOnEveryNode {
			continue
		}
		if report.StoppedManually == name { // The report is from before the start.
			return verdict{why: catalog.New(catalog.DeployAwaitsStart, "resource", name, "node", node)}
		}

		dp.deployment = new(*dp.deployment)
		dp.deployment.Resource = name
		if result := dp.checkServices(node, report); !result.why.IsZero() {
			return result
		}
	}
	return verdict{}
}
