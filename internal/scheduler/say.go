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

// Rejected lists the nodes that were not chosen, and why.
func Rejected(rejected []cluster.Rejected) string {
	text := ""
	for i, r := range rejected {
		if i > 0 {
			text += ", "
		}
		text += r.Node + " (" + r.Why + ")"
	}
	return text
}

// ByHand describes what an administrator did to a resource.
func ByHand(r cluster.GroupReport) string {
	if r.Restarting {
		return r.StoppedManually + " is being restarted by hand"
	}
	return r.StoppedManually + " was stopped by hand"
}

// KeptOff says why a node does not run a group: an administrator keeps a resource of it offline there.
func KeptOff(r cluster.GroupReport) string {
	// the node knows more: the unit may be masked as well
	if advice, ok := strings.CutPrefix(r.Resources[r.StoppedManually].Detail, cluster.StoppedManuallyPrefix); ok && advice != "" {
		return ByHand(r) + " there; " + advice
	}
	return ByHand(r) + " there" + TakeBack(r, "; ")
}

// TakeBack says how to end a manual stop. A restart ends automatically.
func TakeBack(r cluster.GroupReport, before string) string {
	if r.Restarting {
		return ""
	}
	return before + "hactl resource online " + r.StoppedManually + " takes it back"
}

// Condition is the state together with the verdict. A resource that is starting reads so in every state.
func Condition(r cluster.ResourceReport) string {
	if r.Health != "" && (r.State == cluster.StateOnline || r.Health == cluster.HealthStarting) {
		return r.Health
	}
	return string(cmp.Or(r.State, cluster.StateUnknown))
}

// NotReady returns the resource that keeps a hot standby from being ready.
func NotReady(g cluster.GroupPolicy, r cluster.GroupReport) string {
	var why []string
	for _, res := range g.Resources {
		if rr := r.Resources[res.Name]; res.RunOn == cluster.RunOnEveryNode && !rr.IsHealthy() {
			text := res.Name + " is " + Condition(rr)
			if rr.Detail != "" {
				text += ": " + rr.Detail
			}
			why = append(why, text)
		}
	}
	return cmp.Or(strings.Join(why, "; "), "not ready")
}

// LastStart returns how long the group took to come online at its newest change of owner, if the history contains it.
func LastStart(s cluster.State, group string) string {
	for _, e := range slices.Backward(s.Events) {
		if took := e.Took.Acquired + e.Took.Online; e.Group == group && e.ChangesOwner() && took > 0 {
			return fmt.Sprintf(" (its last start took %s)", timefmt.Duration(took))
		}
	}
	return ""
}

// AtLeast rounds up, so that a limit that was reached does not read as if it was not.
func AtLeast(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// Takes says who serves a group from now on.
func Takes(g cluster.GroupPolicy, to string) string {
	if g.RunsEverywhere() {
		return "the other nodes go on with group " + g.Name
	}
	return fmt.Sprintf("%s takes group %s", to, g.Name)
}

// Next returns the end of a pause, and how to end it sooner.
func Next(g cluster.GroupPolicy, next time.Time) string {
	if next.IsZero() {
		return ""
	}
	return fmt.Sprintf("; next try at %s, or at once by hactl group online %s", timefmt.Timestamp(next), g.Name)
}

// Span writes a time with its length.
func Span(from, to time.Time) string {
	return fmt.Sprintf("from %s to %s (%s)", timefmt.Timestamp(from), timefmt.Timestamp(to), timefmt.Duration(to.Sub(from)))
}
