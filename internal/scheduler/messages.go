package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// formatRejected lists the rejected nodes with their reasons.
func formatRejected(rejected []cluster.Rejected) string {
	text := ""
	for i, r := range rejected {
		if i > 0 {
			text += ", "
		}
		text += r.Node + " (" + r.Why + ")"
	}
	return text
}

// describeManualStop states which resource was stopped or restarted outside the cluster.
func describeManualStop(r cluster.GroupReport) string {
	if r.Restarting {
		return r.StoppedManually + " is being restarted by hand"
	}
	return r.StoppedManually + " was stopped by hand"
}

// manualStopReason explains that a node is ineligible because a resource was stopped manually there.
func manualStopReason(r cluster.GroupReport) string {
	// Prefer the node's own advice, because the unit may also be masked.
	if advice, ok := strings.CutPrefix(r.Resources[r.StoppedManually].Detail, cluster.StoppedManuallyPrefix); ok && advice != "" {
		return describeManualStop(r) + " there; " + advice
	}
	return describeManualStop(r) + " there" + manualStopHint(r, "; ")
}

// manualStopHint explains how to undo a manual stop. It returns "" for a restart, which needs no action.
func manualStopHint(r cluster.GroupReport, before string) string {
	if r.Restarting {
		return ""
	}
	return before + "hactl resource online " + r.StoppedManually + " takes it back"
}

// describeState returns the health status of a resource that is online or starting, and otherwise its state.
func describeState(r cluster.ResourceReport) string {
	if r.Health != "" && (r.State == cluster.StateOnline || r.Health == cluster.HealthStarting) {
		return r.Health
	}
	return string(cmp.Or(r.State, cluster.StateUnknown))
}

// describeNotReady lists the resources that keep a hot standby from being ready.
func describeNotReady(g cluster.GroupPolicy, r cluster.GroupReport) string {
	var why []string
	for _, res := range g.Resources {
		if rr := r.Resources[res.Name]; res.RunOn == cluster.RunOnEveryNode && !rr.IsHealthy() {
			text := res.Name + " is " + describeState(rr)
			if rr.Detail != "" {
				text += ": " + rr.Detail
			}
			why = append(why, text)
		}
	}
	return cmp.Or(strings.Join(why, "; "), "not ready")
}

// describeLastStart states how long the group's last measured start took, or returns "" if the event log has
// none.
func describeLastStart(s cluster.State, group string) string {
	for _, e := range slices.Backward(s.Events) {
		if took := e.Took.Acquired + e.Took.Online; e.Group == group && e.ChangesOwner() && took > 0 {
			return fmt.Sprintf(" (its last start took %s)", timefmt.Duration(took))
		}
	}
	return ""
}

// ceilToMillisecond rounds up, so that a duration that has reached a limit is not displayed as less than the
// limit.
func ceilToMillisecond(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// describeNewOwner states where a group runs after a takeover.
func describeNewOwner(g cluster.GroupPolicy, to string) string {
	if g.RunsEverywhere() {
		return "the other nodes go on with group " + g.Name
	}
	return fmt.Sprintf("%s takes group %s", to, g.Name)
}

// nextRetryHint states when a backoff ends and how to skip it. It returns "" if next is zero.
func nextRetryHint(g cluster.GroupPolicy, next time.Time) string {
	if next.IsZero() {
		return ""
	}
	return fmt.Sprintf("; next try at %s, or at once by hactl group online %s", timefmt.Timestamp(next), g.Name)
}

func formatTimeSpan(from, to time.Time) string {
	return fmt.Sprintf("from %s to %s (%s)", timefmt.Timestamp(from), timefmt.Timestamp(to), timefmt.Duration(to.Sub(from)))
}
