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

// recordStandbyChanges records which standbys cannot take their groups, and which are ready again.
func (h *eventRecorder) recordStandbyChanges(groups []cluster.GroupPolicy) {
	told, open := h.State.StandbyHistories(h.View.Wall), openStandbyAlerts(h.State.Events)
	// one that is lost has just come back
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
			// where all nodes serve, the owner is one of them
			like := g.RunsEverywhere() && (t.Failed || h.isServedByOthers(g, c.name))
			if c.name == gs.Owner && !like || !g.IsPossibleOwner(c.name) {
				continue
			}
			res, failed := h.failedStandbyResource(g, c.name, r)
			if t.Covers(failed, r.Blocked != "") || !failed && !isConfirmedReady(r, c.name == gs.Owner) {
				continue // nothing is new, or it starts, or an administrator keeps it offline
			}
			if failed && h.State.Maintenance.Covering(g.Name, res, c.name) != nil {
				continue // nobody would be woken: it is told if it outlasts the maintenance
			}
			next := t.Next
			if back := told[cluster.StandbyKey{Node: c.name}].Next; back.After(next) {
				next = back
			}
			// a blocked one has raised an alarm, which its return ends; a longer wait: the clock was set meanwhile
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

// isConfirmedReady reports that a standby is ready. A new agent does not know that before the system has answered it once. Nor
// does it know that a stop is blocked before it has tried one: only the owner may still run what is for the owner.
func isConfirmedReady(r cluster.GroupReport, owner bool) bool {
	// order-free: any
	for _, rr := range r.Resources {
		if rr.State == cluster.StateInitializing && rr.Detail == "" {
			return false
		}
	}
	return r.Ready && (owner || !r.Holding)
}

// openStandbyAlerts are the events about failed standbys after which the history does not say that they are ready.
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

// resolveStandbyAlert ends the alarm e when its node is ready. The state forgets a failed standby that takes part in a move,
// and would drop an event of RuleStandby about its return as a repetition.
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

// failedStandbyResource returns the resource because of which a node is no standby. A start or a stop is no failure at first.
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
		// stopped or masked for a patch, or not asked successfully yet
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

// standbyReason describes a failure, or the return after a failure that began that long ago.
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
