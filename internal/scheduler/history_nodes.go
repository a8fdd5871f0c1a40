package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// nodeLossFactor is how many times longer than a suspected node a lost one has been silent.
const nodeLossFactor = 2

// nodeLossTimeout returns how long a node must be unreachable before it is recorded as lost. A tolerated pause raises no
// alert and does not count toward quarantine. A node that has announced its shutdown is not paused.
func (h *eventRecorder) nodeLossTimeout(node string) time.Duration {
	limit := nodeLossFactor * h.Policy.SuspectAfter
	if h.View.ShuttingDown[node] {
		return limit
	}
	return max(limit, h.Policy.PauseTolerance+h.Policy.SuspectAfter)
}

// recordNodeChanges records which nodes were lost and which returned.
func (h *eventRecorder) recordNodeChanges() {
	if h.Policy.SuspectAfter == 0 {
		return // no configuration yet, so no limit for the silence
	}
	for _, name := range slices.Sorted(maps.Keys(h.State.Nodes)) {
		n, limit := h.State.Nodes[name], h.nodeLossTimeout(name)
		switch {
		case n.Lost && !h.IsReachable(name):
			h.recordOverdueNode(name)
		case n.Lost:
			h.propose(cluster.Proposal{
				Command: cluster.SetNodeLost{Node: name},
				Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseReady,
					Text:     "node " + name + " is back",
					Evidence: []string{"sends heartbeats"}},
			})
		case h.isJoining(name):
			h.wakeAt(h.fromWallTime(n.Joined.Add(nodeReturnTimeout)))
		case h.mayUseOldTiming(name):
			h.wakeAt(h.fromWallTime(h.State.ConfigAt.Add(timingChangeGracePeriod)))
		case !h.IsReachable(name) && h.SinceLastHeartbeat(name) >= limit:
			stops := h.View.ShuttingDown[name] || h.View.Nodes[name].Report.Leaving
			ordered := stops || n.Admin != cluster.AdminUp
			text, cause := "node "+name+" is lost", cluster.CauseOther
			if isFlapping(h.State.Events, name, h.View.Wall) {
				cause = cluster.CauseFlapping
			}
			//safeguard:restart-is-loss
			if stops {
				text, cause = "the agent of node "+name+" was stopped", cluster.CauseStopped
			}
			if f := n.WithLoss(h.View.Wall); !ordered && n.Role != cluster.RoleWitness && f.IsQuarantined(h.View.Wall) {
				text += fmt.Sprintf(", %d times lately: until %s it is the last choice for every group; at once: "+
					"hactl node resume %s", len(f.Losses), timefmt.Timestamp(f.QuarantinedUntil), name)
			}
			if w := diskFullWarning(n.Role, h.View.Nodes[name].Report); w != "" && !stops {
				text += "; before that it warned: " + w
			}
			h.propose(cluster.Proposal{
				Command: cluster.SetNodeLost{Node: name, Lost: true, Graceful: ordered},
				Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cause, Text: text,
					Evidence: []string{fmt.Sprintf("no heartbeat for %s", timefmt.Duration(h.SinceLastHeartbeat(name)))}},
			})
		default:
			h.wakeAt(h.Now.Add(limit - h.SinceLastHeartbeat(name)))
		}
	}
}

// flappingWindow is how long after two losses of a node the further ones are told only if they last.
const flappingWindow = 10 * time.Minute

// isFlapping reports whether two losses of the node were told lately.
func isFlapping(events []cluster.Event, node string, now time.Time) bool {
	told := 0
	for i := range events {
		e := &events[i]
		if age := now.Sub(e.Time); e.Node == node && e.Kind == string(cluster.CmdNodeSeen) &&
			e.Reason.Cause == cluster.CauseOther && !e.InMaintenance && 0 <= age && age < flappingWindow {
			told++
		}
	}
	return told >= 2
}

// diskFullWarning is the last warning of a node about its disk; empty: there was none. A witness may be stolen, so its own
// words are not put into messages.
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

// timingChangeGracePeriod is how long the heartbeats of some nodes may still follow the timing of the former configuration.
const timingChangeGracePeriod = 5 * time.Second

// mayUseOldTiming reports whether the newest heartbeat of a node came before a configuration that was applied just now.
func (h *eventRecorder) mayUseOldTiming(node string) bool {
	age := h.View.Wall.Sub(h.State.ConfigAt)
	return 0 <= age && age < timingChangeGracePeriod && h.hasOldConfig(node)
}

// absenceAlertDelay is how long a node may be away whose agent has announced that it stops: a restart or a reboot takes less.
const absenceAlertDelay = time.Minute

// recordOverdueNode records that such a node has not come back, or one that was lost in a maintenance which has ended.
func (h *eventRecorder) recordOverdueNode(name string) {
	e, untold := findUnnotifiedLoss(h.State.Events, name)
	ago := max(0, h.View.Wall.Sub(e.Time))
	switch {
	case !untold, h.State.Maintenance.Covering("", "", name) != nil:
	case ago < absenceAlertDelay:
		h.wakeAt(h.Now.Add(absenceAlertDelay - ago))
	default:
		h.propose(cluster.Proposal{Command: cluster.RecordEvent{Node: name}, Reason: overdueNodeReason(e, ago)})
	}
}

// isJoining reports whether a node was admitted lately and its agent is not started yet. A voter has run, also if this
// leader has not heard it. What was heard before the admission came from a former node of that name.
func (h *eventRecorder) isJoining(name string) bool {
	joined := h.State.Nodes[name].Joined
	age := h.View.Wall.Sub(joined)
	return 0 <= age && age < nodeReturnTimeout && h.View.Nodes[name].LastSeen.Before(h.fromWallTime(joined)) &&
		!slices.Contains(h.State.Voters.Names, name) && !h.State.Nodes[name].Demoted
}

// findUnnotifiedLoss is the event of a node for whose absence nobody was woken: its agent had announced that it stops, it comes
// and goes, or it was in maintenance. False: the node is there, or its absence was told.
func findUnnotifiedLoss(events []cluster.Event, node string) (cluster.Event, bool) {
	for _, e := range slices.Backward(events) {
		if e.Node == node && (e.Kind == string(cluster.CmdNodeSeen) || e.Reason.Cause == cluster.CauseStillDown) {
			return e, e.Reason.Cause.DelaysNotification() || e.InMaintenance && e.Reason.Cause != cluster.CauseReady
		}
	}
	return cluster.Event{}, false
}

// overdueNodeReason says that a node is not back, that long after the event of its absence.
func overdueNodeReason(e cluster.Event, ago time.Duration) cluster.Reason {
	after := "it was lost in a maintenance"
	switch e.Reason.Cause {
	case cluster.CauseStopped:
		after = "its agent was stopped"
	case cluster.CauseFlapping:
		after = "it was lost once more"
	}
	return cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseStillDown,
		Text:     fmt.Sprintf("node %s is not back %s after %s", e.Node, timefmt.Duration(ago), after),
		Evidence: []string{fmt.Sprintf("event %d: %s", e.Seq, e.Reason.Text)}}
}
