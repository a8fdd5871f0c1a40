package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// recordOutages records the outages that no owner reports: a group that no node can take, a stop that blocks
// a move, and a VIP that other nodes cannot reach.
//
// It also resolves incidents that no node resolves, because the service came back on another node, under
// another agent or with other probes. It first waits until the group is steady, because the recovery may not
// last and the owner may still report it.
func (rec *eventRecorder) recordOutages(groups []cluster.GroupPolicy, omitted []omission) {
	open := rec.snap.State.OpenIncidents()
	unreachableFrom := rec.vipUnreachableFrom()
	for _, o := range omitted {
		if o.Maintenance == nil {
			rec.recordStrandedGroup(o, open[o.Group])
		}
	}
	for i := range groups {
		if incident := open[groups[i].Name]; incident.Impact() != cluster.ImpactOutage {
			rec.recordSlowStop(&groups[i])
		}
	}
	if len(open) == 0 && len(unreachableFrom) == 0 {
		return
	}
	for i := range groups {
		g := &groups[i]
		incident, hasIncident := open[g.Name]
		gs := rec.snap.State.Groups[g.Name]
		reporters := unreachableFrom[g.Name]
		unchanged := hasIncident == (reporters != nil)
		running := !gs.Offline && gs.Phase == cluster.PhaseOwned && rec.snap.IsReachable(gs.Owner)
		recovering := gs.Failed || gs.Retries > 0
		if unchanged || !running || recovering {
			continue
		}
		r := rec.snap.Report(gs.Owner, g.Name)
		unverified := hasUnknownHealth(g, r) && !incident.Moved
		if !r.Steady || !g.IsUp(gs, r) || unverified {
			continue
		}
		if reporters != nil {
			rec.propose(cluster.Proposal{
				Command: cluster.RecordEvent{Group: g.Name, Epoch: gs.Epoch, Node: gs.Owner},
				Reason: cluster.Reason{Rule: cluster.RuleVIPUnreachable, Cause: cluster.CauseDown,
					Message: catalog.Quote(fmt.Sprintf(cluster.VIPUnreachablePrefix+"%s on %s: %s does not accept connections any more from %s",
						g.Name, gs.Owner, rec.snap.View.Nodes[reporters[0]].Report.UnreachableVIPs[g.Name], strings.Join(reporters, " and ")))},
			})
			continue
		}
		text := fmt.Sprintf("group %s is served again, by %s", g.Name, gs.Owner)
		switch {
		case incident.Reason.Cause == cluster.CauseProbe:
			text = fmt.Sprintf("the probes of group %s pass on %s", g.Name, gs.Owner)
		case incident.Reason.Rule == cluster.RuleVIPUnreachable:
			// The reporting node may merely be down, restarted or the new owner.
			text = fmt.Sprintf("no node reports any more that group %s on %s keeps it out; try it as a client",
				g.Name, gs.Owner)
		}
		rec.propose(cluster.Proposal{
			Command: cluster.RecordEvent{Group: g.Name, Epoch: gs.Epoch, Node: gs.Owner},
			Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseServed,
				Message: catalog.Quote(text), Evidence: []catalog.Message{catalog.Quote(fmt.Sprintf("ended: event %d: %s", incident.Seq, incident.Reason.Message.String()))}},
		})
	}
}

// hasUnknownHealth reports whether a required resource has no probe result. That does not resolve an
// incident, unless the incident was on a previous owner: leaving that one open would hide the next.
func hasUnknownHealth(g *cluster.GroupPolicy, r cluster.GroupReport) bool {
	return slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return r.Resources[res.Name].Health == cluster.HealthUnknown && !g.IsOptional(res)
	})
}

// slowStopAlertDelay is how long a move may wait for a service to stop before that raises an alert. An
// ordinary stop must take less.
const slowStopAlertDelay = 30 * time.Second

// recordSlowStop records an outage if a move has waited too long for a service to stop. The owner does not
// report a requested stop as an outage.
func (rec *eventRecorder) recordSlowStop(g *cluster.GroupPolicy) {
	gs := rec.snap.State.Groups[g.Name]
	if gs.Phase != cluster.PhaseReleasing || gs.Offline || !rec.snap.IsReachable(gs.Owner) {
		return
	}
	if due := gs.Since.Add(slowStopAlertDelay); rec.snap.View.Wall.Before(due) {
		rec.wakeAt(rec.snap.fromWallTime(due))
		return
	}
	for _, res := range g.Resources {
		rr := rec.snap.Report(gs.Owner, g.Name).Resources[res.Name]
		if rr.State != cluster.StateOfflinePending || res.RunOn != cluster.RunOnOwner || res.Address {
			continue
		}
		// An owner whose disk hung may have only just begun the stop. A wrong clock there delays the alert by
		// slowStopAlertDelay at most.
		if age := rec.snap.View.Wall.Sub(rr.Since); -time.Second < age && age < slowStopAlertDelay {
			rec.wakeAt(rec.snap.Now.Add(slowStopAlertDelay - age))
		} else {
			rec.add(cluster.Proposal{
				Command: cluster.RecordEvent{Group: g.Name, Resource: res.Name, Node: gs.Owner, Epoch: gs.Epoch},
				Reason: cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown,
					Message: catalog.Quote(fmt.Sprintf("group %s has been leaving %s for %s, and %s has not stopped; "+
						"`hactl group move %[1]s --force` kills it", g.Name, gs.Owner, slowStopAlertDelay, res.Name)),
					Evidence: []catalog.Message{catalog.Quote("since " + timefmt.Timestamp(gs.Since))}},
			})
			return
		}
	}
}

// unownedAlertDelay is how long a group may be without an owner while a standby is reachable. It matches the
// delay for other outages.
const unownedAlertDelay = 8 * time.Second

// recordStrandedGroup records an outage for a group that no node can take, as soon as its owner counts as
// lost. An unowned group first gets enough time for a reboot, unless its last owner was removed or a standby
// is reachable.
func (rec *eventRecorder) recordStrandedGroup(o omission, incident cluster.OpenIncident) {
	gs := rec.snap.State.Groups[o.Group]
	since := rec.snap.View.Wall.Add(-rec.snap.SinceLastHeartbeat(gs.Owner))
	wait := rec.nodeLossTimeout(gs.Owner)
	if gs.Owner == "" {
		since = gs.Since
		g, _ := rec.snap.Policy.Group(o.Group)
		standbyReachable := slices.ContainsFunc(rec.snap.State.PossibleOwners(g), func(n string) bool {
			return n != gs.LastOwner && rec.snap.IsReachable(n)
		})
		if _, member := rec.snap.State.Nodes[gs.LastOwner]; member && standbyReachable {
			wait = unownedAlertDelay
		} else if member || gs.LastOwner == "" {
			wait = absenceAlertDelay
		}
	}
	// A longer wait means that the clock was set back.
	if left := wait - rec.snap.View.Wall.Sub(since); 0 < left && left <= wait {
		rec.wakeAt(rec.snap.Now.Add(left))
		return
	}
	node := rec.snap.maintenanceNode(cmp.Or(gs.Owner, gs.LastOwner))
	evidence := append(o.Evidence, catalog.Quote("since "+timefmt.Timestamp(since)))
	switch {
	case incident.InMaintenance && rec.snap.State.Maintenance.Covering(o.Group, "", node) == nil:
		evidence = append(evidence, catalog.Quote("it has outlasted a maintenance"))
	case incident.Impact() == cluster.ImpactOutage && !incident.Moved:
		return
	}
	rec.add(cluster.Proposal{
		Command: cluster.RecordEvent{Group: o.Group, Node: node, Epoch: gs.Epoch},
		Reason: cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown,
			Message: catalog.Quote("group " + o.Group + " is down: " + o.Why.String()), Evidence: evidence},
	})
}

// vipUnreachableFrom returns, by group, the nodes that reach the owner but no longer reach the VIP. It
// ignores nodes with a local problem, such as no carrier on the client network.
func (rec *eventRecorder) vipUnreachableFrom() map[string][]string {
	var out map[string][]string
	for _, node := range slices.Sorted(maps.Keys(rec.snap.View.Nodes)) {
		r := rec.snap.View.Nodes[node].Report
		// order-free: each group has its own list.
		for group := range r.UnreachableVIPs {
			if r.Groups[group].HasLocalObstacle() {
				continue
			}
			owner := rec.snap.State.Groups[group].Owner
			if owner != node && rec.snap.IsReachable(node) && !slices.Contains(r.UnreachableNodes, owner) {
				if out == nil {
					out = map[string][]string{}
				}
				out[group] = append(out[group], node)
			}
		}
	}
	return out
}
