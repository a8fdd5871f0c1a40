package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// recordStandbyChanges records which standbys have failed and which are ready again.
func (rec *eventRecorder) recordStandbyChanges(groups []cluster.GroupPolicy) {
	histories := rec.snap.State.StandbyHistories(rec.snap.View.Wall)
	open := openStandbyAlerts(rec.snap.State.Events)
	// A reachable node that is marked as lost has only just returned.
	members := slices.DeleteFunc(rec.reachableMembers(), func(m member) bool { return rec.snap.State.Nodes[m.name].Lost })
	for i := range groups {
		g := &groups[i]
		gs := rec.snap.State.Groups[g.Name]
		if gs.Offline {
			continue
		}
		for _, c := range members {
			key := cluster.StandbyKey{Group: g.Name, Node: c.name}
			r := c.reports[g.Name]
			history := histories[key]
			if e := open[key]; e != nil && !history.Failed {
				rec.resolveStandbyAlert(g, e, r)
			}
			// In a group that runs on all nodes, the owner is treated like a standby.
			ownerIsPeer := g.RunsEverywhere() && (history.Failed || rec.isServedByOthers(g, c.name))
			if c.name == gs.Owner && !ownerIsPeer || !g.IsPossibleOwner(c.name) {
				continue
			}
			res, failed := rec.failedStandbyResource(g, c.name, r)
			if history.Covers(failed, !r.Blocked.IsZero()) || !failed && !isConfirmedReady(r, c.name == gs.Owner) {
				continue // Nothing has changed, or the standby is starting or was taken offline.
			}
			if failed && rec.snap.State.Maintenance.Covering(g.Name, res, c.name) != nil {
				continue // The failure is recorded if it outlasts maintenance mode.
			}
			next := history.Next
			if back := histories[cluster.StandbyKey{Node: c.name}].Next; back.After(next) {
				next = back
			}
			// Events are rate-limited, except for a blocked standby. An implausibly long wait means that the
			// clock was set back.
			if wait := next.Sub(rec.snap.View.Wall); 0 < wait && wait <= cluster.MaxStandbyEventDelay && r.Blocked.IsZero() {
				rec.wakeAt(rec.snap.fromWallTime(next))
				continue
			}
			rec.propose(cluster.Proposal{
				Command: cluster.RecordEvent{Group: g.Name, Resource: res, Epoch: gs.Epoch, Node: c.name},
				Reason:  rec.standbyReason(g, c.name, res, r, rec.snap.View.Wall.Sub(history.Since)),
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
		if rr.State == cluster.StateInitializing && rr.Detail.IsZero() {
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
func (rec *eventRecorder) resolveStandbyAlert(g *cluster.GroupPolicy, e *cluster.Event, r cluster.GroupReport) {
	_, failed := rec.failedStandbyResource(g, e.Node, r)
	if failed || !isConfirmedReady(r, e.Node == rec.snap.State.Groups[g.Name].Owner) {
		return
	}
	rec.propose(cluster.Proposal{
		Command: cluster.RecordEvent{Group: g.Name, Node: e.Node},
		Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseReady,
			Message:  catalog.Quote(fmt.Sprintf("%s is ready again for group %s", e.Node, g.Name)),
			Evidence: []catalog.Message{catalog.Quote(fmt.Sprintf("ended: event %d: %s", e.Seq, e.Reason.Message.String()))}},
	})
}

// failedStandbyResource returns the resource that keeps a node from being a standby, if any. A resource that
// is starting or was stopped recently does not count.
func (rec *eventRecorder) failedStandbyResource(g *cluster.GroupPolicy, node string, r cluster.GroupReport) (string, bool) {
	if !r.Blocked.IsZero() {
		return r.Blocked.Resource, true
	}
	for _, res := range g.Resources {
		if res.RunOn != cluster.RunOnEveryNode || g.IsOptional(res) || rec.snap.State.Groups[g.Name].IsResourceOffline(res.Name, node) {
			continue
		}
		rr := r.Resources[res.Name]
		failed := rr.State == cluster.StateFailed || rr.State == cluster.StateOnline &&
			(rr.Health == cluster.HealthHung || rr.Health == cluster.HealthUnhealthy)
		// The service may be stopped or masked for a patch, so allow some time.
		if r.StoppedManually == res.Name && rr.State == cluster.StateOffline || rr.Ineligible != "" {
			alertAt := rr.Since.Add(absenceAlertDelay)
			failed = !rec.snap.View.Wall.Before(alertAt)
			if !failed {
				rec.wakeAt(rec.snap.fromWallTime(alertAt))
			}
		}
		if failed {
			return res.Name, true
		}
	}
	if r.HasLocalObstacle() {
		return r.Ineligible.Resource, true
	}
	return "", false
}

// standbyReason describes the failure of a standby's resource. If resource is empty, it describes the
// recovery from a failure that lasted for ago.
func (rec *eventRecorder) standbyReason(g *cluster.GroupPolicy, node, resource string, r cluster.GroupReport,
	ago time.Duration) cluster.Reason {
	back := "%s is ready again to take group %s, after %s"
	lost := "%s %s on %s, so that node cannot take group %s"
	if g.RunsEverywhere() {
		back = "%s serves group %s again, after %s"
		lost = "%s %s on %s; the other nodes go on with group %s"
		if !rec.isServedByOthers(g, node) {
			lost = "%s %s on %s, and no other node serves group %s"
		}
	}
	if resource == "" {
		return cluster.Reason{Rule: cluster.RuleStandby, Cause: cluster.CauseReady,
			Message: catalog.Quote(fmt.Sprintf(back, node, g.Name, timefmt.Duration(ago)))}
	}
	rr := r.Resources[resource]
	what := map[string]string{cluster.HealthHung: "does not answer", cluster.HealthUnhealthy: "is not well"}[rr.Health]
	cause := cluster.CauseOther
	switch {
	case r.Blocked.Resource == resource:
		what = "cannot be proven stopped"
		cause = cluster.CauseStandbyBlocked
	case r.StoppedManually == resource:
		what = "was stopped by hand"
	case rr.State == cluster.StateFailed:
		what = "has failed"
	case what == "":
		what = "cannot be started"
		why := r.Ineligible.Why.String()
		rr.Detail = catalog.Quote(cmp.Or(rr.Ineligible, why))
	}
	text := fmt.Sprintf(lost, resource, what, node, g.Name)
	if rr.Restarts > 1 {
		text += fmt.Sprintf("; it was restarted %d times lately", rr.Restarts)
	}
	why := rr.Detail.String()
	return cluster.Reason{Rule: cluster.RuleStandby, Cause: cause,
		Message: catalog.Quote(text + ": " + cmp.Or(why, "no reason is known"))}
}
