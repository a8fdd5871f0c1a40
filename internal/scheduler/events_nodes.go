package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

// nodeLossFactor is the multiple of Policy.SuspectAfter after which an unreachable node can be recorded as
// lost.
const nodeLossFactor = 2

// nodeLossTimeout returns how long a node must be unreachable before it is recorded as lost. A tolerated
// pause raises no alert and does not count toward quarantine. A node that has announced its shutdown is not
// paused.
func (rec *eventRecorder) nodeLossTimeout(node string) time.Duration {
	limit := nodeLossFactor * rec.snap.Policy.SuspectAfter
	if rec.snap.View.ShuttingDown[node] {
		return limit
	}
	return max(limit, rec.snap.Policy.PauseTolerance+rec.snap.Policy.SuspectAfter)
}

// recordNodeChanges records which nodes are lost and which have returned.
func (rec *eventRecorder) recordNodeChanges() {
	if rec.snap.Policy.SuspectAfter == 0 {
		return // There is no timeout before the first configuration.
	}
	for _, name := range slices.Sorted(maps.Keys(rec.snap.State.Nodes)) {
		n := rec.snap.State.Nodes[name]
		limit := rec.nodeLossTimeout(name)
		switch {
		case n.Lost && !rec.snap.IsReachable(name):
		case n.Lost:
			rec.propose(cluster.Proposal{
				Command: cluster.SetNodeLost{Node: name},
				Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseReady,
					Message: catalog.New(catalog.NodeHasReturned, "node", name)},
			})
		case rec.isJoining(name):
			rec.wakeAt(rec.snap.fromWallTime(n.Joined.Add(nodeReturnTimeout)))
		case rec.mayUseOldTiming(name):
			rec.wakeAt(rec.snap.fromWallTime(rec.snap.State.ConfigAt.Add(timingChangeGracePeriod)))
		case !rec.snap.IsReachable(name) && rec.snap.SinceLastHeartbeat(name) >= limit:
			rec.recordNodeLoss(name)
		default:
			rec.wakeAt(rec.snap.Now.Add(limit - rec.snap.SinceLastHeartbeat(name)))
		}
	}
}

// recordNodeLoss marks an unreachable node as lost. An expected loss does not count toward quarantine.
func (rec *eventRecorder) recordNodeLoss(name string) {
	reason := cluster.Reason{Rule: cluster.RuleObserved,
		Message: catalog.New(catalog.NodeWasLost, "node", name, "silence", rec.snap.SinceLastHeartbeat(name))}
	stopping := rec.snap.hasAnnouncedShutdown(name)
	if stopping {
		reason.Cause = cluster.CauseStopped
		reason.Message = catalog.New(catalog.NodeHasShutDown, "node", name)
	}
	expected := stopping || rec.snap.State.Nodes[name].Admin != cluster.AdminUp
	rec.propose(cluster.Proposal{Command: cluster.SetNodeLost{Node: name, Lost: true, Graceful: expected}, Reason: reason})
}

// timingChangeGracePeriod is how long after a configuration change a node may still use the previous
// heartbeat interval.
const timingChangeGracePeriod = 5 * time.Second

// mayUseOldTiming reports whether a configuration was just applied and the node has not confirmed it yet.
func (rec *eventRecorder) mayUseOldTiming(node string) bool {
	return rec.snap.isRecent(rec.snap.State.ConfigAt, timingChangeGracePeriod) && rec.snap.hasOldConfig(node)
}

// isJoining reports whether a node was admitted recently and its agent has not started yet.
func (rec *eventRecorder) isJoining(name string) bool {
	n := rec.snap.State.Nodes[name]
	if !rec.snap.isRecent(n.Joined, nodeReturnTimeout) {
		return false
	}
	// A current or previous voter has run, even if this leader has not seen it.
	if n.Demoted || slices.Contains(rec.snap.State.Voters.Names, name) {
		return false
	}
	// A heartbeat from before the admission came from an earlier node with the same name.
	return rec.snap.View.Nodes[name].LastSeen.Before(rec.snap.fromWallTime(n.Joined))
}
