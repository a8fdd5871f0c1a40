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

// recordStandbyChanges records which standbys have failed and which are ready again.
func (h *eventRecorder) recordStandbyChanges(groups []cluster.GroupPolicy) {
	told, open := h.State.StandbyHistories(h.View.Wall), openStandbyAlerts(h.State.Events)
	// A reachable node that is marked as lost has only just returned.
	members := slices.DeleteFunc(h.reachableMembers(), func(m member) bool { return h.State.Nodes[m.name].Lost })
	for i := range groups {
		g := &groups[i]
		gs := h.State.Groups[g.Name]
		if gs.Offline {
			continue
		}
		for _, c := range members {
			of := cluster.StandbyKey{Group: g.Name, Node: c.name}
			r, t := c.reports[g.Name], told[of]
			if e := open[of]; e != nil && !t.Failed {
				h.resolveStandbyAlert(g, e, r)
			}
			// In a group that runs on all nodes, the owner is treated like a standby.
			like := g.RunsEverywhere() && (t.Failed || h.isServedByOthers(g, c.name))
			if c.name == gs.Owner && !like || !g.IsPossibleOwner(c.name) {
				continue
			}
			res, failed := h.failedStandbyResource(g, c.name, r)
			if t.Covers(failed, r.Blocked != "") || !failed && !isConfirmedReady(r, c.name == gs.Owner) {
				continue // Nothing has changed, or the standby is starting or was taken offline.
			}
			if failed && h.State.Maintenance.Covering(g.Name, res, c.name) != nil {
				continue // The failure is recorded if it outlasts maintenance mode.
			}
			next := t.Next
			if back := told[cluster.StandbyKey{Node: c.name}].Next; back.After(next) {
				next = back
			}
			// Events are rate-limited, except for a blocked standby. An implausibly long wait means that the
			// clock was set back.
			if wait := next.Sub(h.View.Wall); 0 < wait && wait <= cluster.MaxStandbyEventDelay && r.Blocked == "" {
				h.wakeAt(h.fromWallTime(next))
				continue
			}
			h.propose(cluster.Proposal{
				Command: cluster.RecordEvent{Group: g.Name, Resource: res, Epoch: gs.Epoch, Node: c.name},
				Reason:  h.standbyReason(g, c.name, res, r, h.View.Wall.Sub(t.Since)),
			})
		}
	}
}

// isConfirmedReady reports whether a node is known to be ready. A restarted agent must first have checked
// every resource. It also does not know that a stop is blocked until it tries one, so a standby that still
// holds owner-only resources is not ready.
func isConfirmedReady(r cluster.GroupReport, owner bool) bool {
	// order-free: any match gives the same result.
	for _, rr := range r.Resources {
		if rr.State == cluster.StateInitializing && rr.Detail == "" {
			return false
		}
	}
	return r.Ready && (owner || !r.Holding)
}

// openStandbyAlerts returns the events about failed standbys that no later event has resolved.
func openStandbyAlerts(events []cluster.Event) map[cluster.StandbyKey]*cluster.Event {
	open := map[cluster.StandbyKey]*cluster.Event{}
	for i := range events {
		switch e := &events[i]; {
		case e.Reason.Cause == cluster.CauseReady:
			delete(open, cluster.StandbyKey{Group: e.Group, Node: e.Node})
		case e.Reason.Rule == cluster.RuleStandby:
			open[cluster.StandbyKey{Group: e.Group, Node: e.Node}] = e
		}
	}
	return open
}

// resolveStandbyAlert resolves the alert e if its node is ready. It is needed after a move: the state then
// forgets that the standby had failed, and would drop a RuleStandby event about its recovery as a duplicate.
func (h *eventRecorder) resolveStandbyAlert(g *cluster.GroupPolicy, e *cluster.Event, r cluster.GroupReport) {
	if _, failed := h.failedStandbyResource(g, e.Node, r); failed || !isConfirmedReady(r, e.Node == h.State.Groups[g.Name].Owner) {
		return
	}
	h.propose(cluster.Proposal{
		Command: cluster.RecordEvent{Group: g.Name, Node: e.Node},
		Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseReady,
			Text:     fmt.Sprintf("%s is ready again for group %s", e.Node, g.Name),
			Evidence: []string{fmt.Sprintf("ended: event %d: %s", e.Seq, e.Reason.Text)}},
	})
}

// failedStandbyResource returns the resource that keeps a node from being a standby, if any. A resource that
// is starting or was stopped recently does not count.
func (h *eventRecorder) failedStandbyResource(g *cluster.GroupPolicy, node string, r cluster.GroupReport) (string, bool) {
	if res, _, blocked := strings.Cut(r.Blocked, ": "); blocked {
		return res, true
	}
	for _, res := range g.Resources {
		if res.RunOn != cluster.RunOnEveryNode || g.IsOptional(res) || h.State.Groups[g.Name].IsResourceOffline(res.Name, node) {
			continue
		}
		rr := r.Resources[res.Name]
		failed := rr.State == cluster.StateFailed || rr.State == cluster.StateOnline &&
			(rr.Health == cluster.HealthHung || rr.Health == cluster.HealthUnhealthy)
		// The service may be stopped or masked for a patch, so allow some time.
		if r.StoppedManually == res.Name && rr.State == cluster.StateOffline || rr.Ineligible != "" {
			forgotten := rr.Since.Add(absenceAlertDelay)
			if failed = !h.View.Wall.Before(forgotten); !failed {
				h.wakeAt(h.fromWallTime(forgotten))
			}
		}
		if failed {
			return res.Name, true
		}
	}
	if res, _ := r.SplitIneligible(); r.HasLocalObstacle() {
		return res, true
	}
	return "", false
}

// standbyReason describes the failure of a standby's resource. If resource is empty, it describes the
// recovery from a failure that lasted for ago.
func (h *eventRecorder) standbyReason(g *cluster.GroupPolicy, node, resource string, r cluster.GroupReport,
	ago time.Duration) cluster.Reason {
	back, lost := "%s is ready again to take group %s, after %s", "%s %s on %s, so that node cannot take group %s"
	if g.RunsEverywhere() {
		back, lost = "%s serves group %s again, after %s", "%s %s on %s; the other nodes go on with group %s"
		if !h.isServedByOthers(g, node) {
			lost = "%s %s on %s, and no other node serves group %s"
		}
	}
	if resource == "" {
		return cluster.Reason{Rule: cluster.RuleStandby, Cause: cluster.CauseReady,
			Text: fmt.Sprintf(back, node, g.Name, timefmt.Duration(ago))}
	}
	rr := r.Resources[resource]
	what := map[string]string{cluster.HealthHung: "does not answer", cluster.HealthUnhealthy: "is not well"}[rr.Health]
	cause := cluster.CauseOther
	switch {
	case strings.HasPrefix(r.Blocked, resource+": "):
		what, cause = "cannot be proven stopped", cluster.CauseStandbyBlocked
	case r.StoppedManually == resource:
		what = strings.TrimPrefix(describeManualStop(r), resource+" ")
	case rr.State == cluster.StateFailed:
		what = "has failed"
	case what == "":
		what = "cannot be started"
		_, why := r.SplitIneligible()
		rr.Detail = cmp.Or(rr.Ineligible, why)
	}
	text := fmt.Sprintf(lost, resource, what, node, g.Name)
	if rr.Restarts > 1 {
		text += fmt.Sprintf("; it was restarted %d times lately", rr.Restarts)
	}
	why := strings.TrimPrefix(rr.Detail, cluster.StoppedManuallyPrefix)
	return cluster.Reason{Rule: cluster.RuleStandby, Cause: cause,
		Text: text + ": " + cmp.Or(why, "no reason is known")}
}
