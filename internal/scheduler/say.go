// This file has the phrases of which decisions are told. It is pure (package placement).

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

// formatRejected lists the nodes that were not chosen, and why.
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

// describeManualStop describes what an administrator did to a resource.
func describeManualStop(r cluster.GroupReport) string {
	if r.Restarting {
		return r.StoppedManually + " is being restarted by hand"
	}
	return r.StoppedManually + " was stopped by hand"
}

// manualStopReason says why a node does not run a group: an administrator keeps a resource of it offline there.
func manualStopReason(r cluster.GroupReport) string {
	// the node knows more: the unit may be masked as well
	if advice, ok := strings.CutPrefix(r.Resources[r.StoppedManually].Detail, cluster.StoppedManuallyPrefix); ok && advice != "" {
		return describeManualStop(r) + " there; " + advice
	}
	return describeManualStop(r) + " there" + manualStopHint(r, "; ")
}

// manualStopHint says how to end a manual stop. A restart ends automatically.
func manualStopHint(r cluster.GroupReport, before string) string {
	if r.Restarting {
		return ""
	}
	return before + "hactl resource online " + r.StoppedManually + " takes it back"
}

// describeState is the state together with the verdict. A resource that is starting reads so in every state.
func describeState(r cluster.ResourceReport) string {
	if r.Health != "" && (r.State == cluster.StateOnline || r.Health == cluster.HealthStarting) {
		return r.Health
	}
	return string(cmp.Or(r.State, cluster.StateUnknown))
}

// describeNotReady returns the resource that keeps a hot standby from being ready.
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

// describeLastStart returns how long the group took to come online at its newest change of owner, if the history contains it.
func describeLastStart(s cluster.State, group string) string {
	for _, e := range slices.Backward(s.Events) {
		if took := e.Took.Acquired + e.Took.Online; e.Group == group && e.ChangesOwner() && took > 0 {
			return fmt.Sprintf(" (its last start took %s)", timefmt.Duration(took))
		}
	}
	return ""
}

// ceilToMillisecond rounds up, so that a limit that was reached does not read as if it was not.
func ceilToMillisecond(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// describeNewOwner says who serves a group from now on.
func describeNewOwner(g cluster.GroupPolicy, to string) string {
	if g.RunsEverywhere() {
		return "the other nodes go on with group " + g.Name
	}
	return fmt.Sprintf("%s takes group %s", to, g.Name)
}

// nextRetryHint returns the end of a pause, and how to end it sooner.
func nextRetryHint(g cluster.GroupPolicy, next time.Time) string {
	if next.IsZero() {
		return ""
	}
	return fmt.Sprintf("; next try at %s, or at once by hactl group online %s", timefmt.Timestamp(next), g.Name)
}

// formatTimeSpan writes a time with its length.
func formatTimeSpan(from, to time.Time) string {
	return fmt.Sprintf("from %s to %s (%s)", timefmt.Timestamp(from), timefmt.Timestamp(to), timefmt.Duration(to.Sub(from)))
}
