package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// nodeLossFactor is the multiple of Policy.SuspectAfter after which an unreachable node can be recorded as
// lost.
const nodeLossFactor = 2

// nodeLossTimeout returns how long a node must be unreachable before it is recorded as lost. A tolerated
// pause raises no alert and does not count toward quarantine. A node that has announced its shutdown is not
// paused.
func (d *decider) nodeLossTimeout(node string) time.Duration {
	limit := nodeLossFactor * d.snap.Policy.SuspectAfter
	if d.snap.View.ShuttingDown[node] {
		return limit
	}
	return max(limit, d.snap.Policy.PauseTolerance+d.snap.Policy.SuspectAfter)
}

// recordNodeChanges records which nodes are lost and which have returned.
func (d *decider) recordNodeChanges() {
	if d.snap.Policy.SuspectAfter == 0 {
		return // There is no timeout before the first configuration.
	}
	for _, name := range slices.Sorted(maps.Keys(d.snap.State.Nodes)) {
		n := d.snap.State.Nodes[name]
		limit := d.nodeLossTimeout(name)
		switch {
		case n.Lost && !d.snap.IsReachable(name):
		case n.Lost:
			d.propose(cluster.Proposal{
				Command: cluster.SetNodeLost{Node: name},
				Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseReady,
					Message: catalog.New(catalog.NodeHasReturned, "node", name)},
			})
		case d.isJoining(name):
			d.wakeAt(d.snap.fromWallTime(n.Joined.Add(nodeReturnTimeout)))
		case d.mayUseOldTiming(name):
			d.wakeAt(d.snap.fromWallTime(d.snap.State.ConfigAt.Add(timingChangeGracePeriod)))
		case !d.snap.IsReachable(name) && d.snap.SinceLastHeartbeat(name) >= limit:
			d.recordNodeLoss(name)
		default:
			d.wakeAt(d.snap.Now.Add(limit - d.snap.SinceLastHeartbeat(name)))
		}
	}
}

// recordNodeLoss marks an unreachable node as lost. An expected loss does not count toward quarantine.
func (d *decider) recordNodeLoss(name string) {
	reason := cluster.Reason{Rule: cluster.RuleObserved,
		Message: catalog.New(catalog.NodeWasLost, "node", name, "silence", d.snap.SinceLastHeartbeat(name))}
	stopping := d.snap.hasAnnouncedShutdown(name)
	if stopping {
		reason.Cause = cluster.CauseStopped
		reason.Message = catalog.New(catalog.NodeHasShutDown, "node", name)
	}
	expected := stopping || d.snap.State.Nodes[name].Admin != cluster.AdminUp
	d.propose(cluster.Proposal{Command: cluster.SetNodeLost{Node: name, Lost: true, Graceful: expected}, Reason: reason})
}

// timingChangeGracePeriod is how long after a configuration change a node may still use the previous
// heartbeat interval.
const timingChangeGracePeriod = 5 * time.Second

// mayUseOldTiming reports whether a configuration was just applied and the node has not confirmed it yet.
func (d *decider) mayUseOldTiming(node string) bool {
	return d.snap.isRecent(d.snap.State.ConfigAt, timingChangeGracePeriod) && d.snap.hasOldConfig(node)
}

// isJoining reports whether a node was admitted recently and its agent has not started yet.
func (d *decider) isJoining(name string) bool {
	n := d.snap.State.Nodes[name]
	if !d.snap.isRecent(n.Joined, nodeReturnTimeout) {
		return false
	}
	// A current or previous voter has run, even if this leader has not seen it.
	if n.Demoted || slices.Contains(d.snap.State.Voters.Names, name) {
		return false
	}
	// A heartbeat from before the admission came from an earlier node with the same name.
	return d.snap.View.Nodes[name].LastSeen.Before(d.snap.fromWallTime(n.Joined))
}
