package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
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
			rec.recordOverdueNode(name)
		case n.Lost:
			rec.propose(cluster.Proposal{
				Command: cluster.SetNodeLost{Node: name},
				Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseReady,
					Message:  catalog.Quote("node " + name + " is back"),
					Evidence: []catalog.Message{catalog.Quote("sends heartbeats")}},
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
	n := rec.snap.State.Nodes[name]
	stopping := rec.snap.View.ShuttingDown[name] || rec.snap.View.Nodes[name].Report.Leaving
	expected := stopping || n.Admin != cluster.AdminUp
	text := "node " + name + " is lost"
	cause := cluster.CauseOther
	if isFlapping(rec.snap.State.Events, name, rec.snap.View.Wall) {
		cause = cluster.CauseFlapping
	}
	if stopping {
		text = "the agent of node " + name + " was stopped"
		cause = cluster.CauseStopped
	}
	if f := n.WithLoss(rec.snap.View.Wall); !expected && n.Role != cluster.RoleWitness && f.IsQuarantined(rec.snap.View.Wall) {
		text += fmt.Sprintf(", %d times lately: until %s it is the last choice for every group; at once: "+
			"hactl node resume %s", len(f.Losses), timefmt.Timestamp(f.QuarantinedUntil), name)
	}
	if w := diskFullWarning(n.Role, rec.snap.View.Nodes[name].Report); w != "" && !stopping {
		text += "; before that it warned: " + w
	}
	rec.propose(cluster.Proposal{
		Command: cluster.SetNodeLost{Node: name, Lost: true, Graceful: expected},
		Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cause, Message: catalog.Quote(text),
			Evidence: []catalog.Message{catalog.Quote(fmt.Sprintf("no heartbeat for %s", timefmt.Duration(rec.snap.SinceLastHeartbeat(name))))}},
	})
}

// flappingWindow is the period within which two losses make a node count as flapping. Further losses then
// trigger a notification only if they last.
const flappingWindow = 10 * time.Minute

// isFlapping reports whether two losses of the node have triggered notifications within flappingWindow.
func isFlapping(events []cluster.Event, node string, now time.Time) bool {
	losses := 0
	for i := range events {
		e := &events[i]
		if age := now.Sub(e.Time); e.Node == node && e.Kind == string(cluster.CmdNodeSeen) &&
			e.Reason.Cause == cluster.CauseOther && !e.InMaintenance && 0 <= age && age < flappingWindow {
			losses++
		}
	}
	return losses >= 2
}

// diskFullWarning returns the node's warning about a full disk, or "". A witness may be compromised, so its
// own text is never copied into messages.
func diskFullWarning(role cluster.Role, r cluster.Report) string {
	for _, w := range r.Warnings {
		switch {
		case !strings.HasPrefix(w, cluster.DiskFull):
		case role == cluster.RoleWitness:
			return cluster.DiskFull
		default:
			return w
		}
	}
	return ""
}

// timingChangeGracePeriod is how long after a configuration change a node may still use the previous
// heartbeat interval.
const timingChangeGracePeriod = 5 * time.Second

// mayUseOldTiming reports whether a configuration was just applied and the node has not confirmed it yet.
func (rec *eventRecorder) mayUseOldTiming(node string) bool {
	return rec.snap.isRecent(rec.snap.State.ConfigAt, timingChangeGracePeriod) && rec.snap.hasOldConfig(node)
}

// absenceAlertDelay is how long an expected absence may last before it raises an alert. A restart or reboot
// takes less.
const absenceAlertDelay = time.Minute

// recordOverdueNode raises an alert for a node whose loss triggered no notification and that has not returned
// within absenceAlertDelay.
func (rec *eventRecorder) recordOverdueNode(name string) {
	e, unnotified := findUnnotifiedLoss(rec.snap.State.Events, name)
	ago := max(0, rec.snap.View.Wall.Sub(e.Time))
	switch {
	case !unnotified, rec.snap.State.Maintenance.Covering("", "", name) != nil:
	case ago < absenceAlertDelay:
		rec.wakeAt(rec.snap.Now.Add(absenceAlertDelay - ago))
	default:
		rec.propose(cluster.Proposal{Command: cluster.RecordEvent{Node: name}, Reason: overdueNodeReason(e, ago)})
	}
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

// findUnnotifiedLoss returns the event of a node's current absence if that event triggered no notification,
// because the agent stopped gracefully, was flapping, or was in maintenance mode.
func findUnnotifiedLoss(events []cluster.Event, node string) (cluster.Event, bool) {
	for _, e := range slices.Backward(events) {
		if e.Node == node && (e.Kind == string(cluster.CmdNodeSeen) || e.Reason.Cause == cluster.CauseStillDown) {
			return e, e.Reason.Cause.DelaysNotification() || e.InMaintenance && e.Reason.Cause != cluster.CauseReady
		}
	}
	return cluster.Event{}, false
}

// overdueNodeReason explains that a node is still absent, ago after the event e.
func overdueNodeReason(e cluster.Event, ago time.Duration) cluster.Reason {
	after := "it was lost in a maintenance"
	switch e.Reason.Cause {
	case cluster.CauseStopped:
		after = "its agent was stopped"
	case cluster.CauseFlapping:
		after = "it was lost once more"
	}
	return cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseStillDown,
		Message:  catalog.Quote(fmt.Sprintf("node %s is not back %s after %s", e.Node, timefmt.Duration(ago), after)),
		Evidence: []catalog.Message{catalog.Quote(fmt.Sprintf("event %d: %s", e.Seq, e.Reason.Message.String()))}}
}
