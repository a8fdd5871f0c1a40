package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// recordOutages records which groups no node can take, unless the history tells that they are down. It also records the end
// of what the history tells of a group, where no node does: the service came back on another one, or under another
// agent or other probes. It waits until the group is steady: an end that does not last helps nobody, and the node may
// tell it itself. And it records that a group is well on its owner, and accepts no connections from other nodes.
func (h *eventRecorder) recordOutages(groups []cluster.GroupPolicy, omitted []omission) {
	open, keptOut := h.State.OpenIncidents(), h.vipUnreachableFrom()
	for _, o := range omitted {
		if o.Maintenance == nil {
			h.recordStrandedGroup(o, open[o.Group])
		}
	}
	for i := range groups {
		if u := open[groups[i].Name]; u.Impact() != cluster.ImpactOutage {
			recordSlowStop(h, &groups[i])
		}
	}
	if len(open) == 0 && len(keptOut) == 0 {
		return
	}
	for i := range groups {
		g := &groups[i]
		u, told := open[g.Name]
		gs := h.State.Groups[g.Name]
		by := keptOut[g.Name]
		if told == (by != nil) || gs.Offline || gs.Failed || gs.Retries > 0 || gs.Phase != cluster.PhaseOwned ||
			!h.IsReachable(gs.Owner) {
			continue
		}
		r := h.Report(gs.Owner, g.Name)
		//safeguard:end-untold
		if !r.Steady || !g.IsUp(gs, r) || hasUnknownHealth(g, r) && !u.Moved {
			continue
		}
		if by != nil {
			h.propose(cluster.Proposal{
				Command: cluster.RecordEvent{Group: g.Name, Epoch: gs.Epoch, Node: gs.Owner},
				Reason: cluster.Reason{Rule: cluster.RuleVIPUnreachable, Cause: cluster.CauseDown,
					Text: fmt.Sprintf(cluster.VIPUnreachablePrefix+"%s on %s: %s does not accept connections any more from %s",
						g.Name, gs.Owner, h.View.Nodes[by[0]].Report.UnreachableVIPs[g.Name], strings.Join(by, " and "))},
			})
			continue
		}
		text := fmt.Sprintf("group %s is served again, by %s", g.Name, gs.Owner)
		switch {
		case u.Reason.Cause == cluster.CauseProbe:
			text = fmt.Sprintf("the probes of group %s pass on %s", g.Name, gs.Owner)
		case u.Reason.Rule == cluster.RuleVIPUnreachable: // that node may be away, or a new agent, or the owner now
			text = fmt.Sprintf("no node reports any more that group %s on %s keeps it out; try it as a client",
				g.Name, gs.Owner)
		}
		h.propose(cluster.Proposal{
			Command: cluster.RecordEvent{Group: g.Name, Epoch: gs.Epoch, Node: gs.Owner},
			Reason: cluster.Reason{Rule: cluster.RuleObserved, Cause: cluster.CauseServed,
				Text: text, Evidence: []string{fmt.Sprintf("ended: event %d: %s", u.Seq, u.Reason.Text)}},
		})
	}
}

// hasUnknownHealth reports that the probes of a service that clients need say nothing about it. That is no end of
// its trouble. But a trouble on a former owner has to end, or nobody would be told of the next one.
func hasUnknownHealth(g *cluster.GroupPolicy, r cluster.GroupReport) bool {
	return slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return r.Resources[res.Name].Health == cluster.HealthUnknown && !g.IsOptional(res)
	})
}

// slowStopAlertDelay is how long a move may wait for the stop of a service until that is told. An ordinary stop must wake nobody.
const slowStopAlertDelay = 30 * time.Second

// recordSlowStop records that a move waits for such a stop. The owner reports no outage for what it was ordered to do.
func recordSlowStop(h *eventRecorder, g *cluster.GroupPolicy) {
	gs := h.State.Groups[g.Name]
	if gs.Phase != cluster.PhaseReleasing || gs.Offline || !h.IsReachable(gs.Owner) {
		return
	}
	if due := gs.Since.Add(slowStopAlertDelay); h.View.Wall.Before(due) {
		h.wakeAt(h.fromWallTime(due))
		return
	}
	for _, res := range g.Resources {
		rr := h.Report(gs.Owner, g.Name).Resources[res.Name]
		if rr.State != cluster.StateOfflinePending || res.RunOn != cluster.RunOnOwner || res.Address {
			continue
		}
		// An owner whose disk hung has only just learned of the move. A wrong clock there costs slowStopAlertDelay at most.
		if age := h.View.Wall.Sub(rr.Since); -time.Second < age && age < slowStopAlertDelay {
			h.wakeAt(h.Now.Add(slowStopAlertDelay - age))
		} else {
			h.add(cluster.Proposal{
				Command: cluster.RecordEvent{Group: g.Name, Resource: res.Name, Node: gs.Owner, Epoch: gs.Epoch},
				Reason: cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown,
					Text: fmt.Sprintf("group %s has been leaving %s for %s, and %s has not stopped; "+
						"`hactl group move %[1]s --force` kills it", g.Name, gs.Owner, slowStopAlertDelay, res.Name),
					Evidence: []string{"since " + timefmt.Timestamp(gs.Since)}},
			})
			return
		}
	}
}

// unownedAlertDelay is how long a group may have no owner beside a standby that is up: as long as any outage until it is told.
const unownedAlertDelay = 8 * time.Second

// recordStrandedGroup records that no node can take a group, as soon as its owner counts as lost. A group without an owner has the
// time of a reboot before, unless the last one was removed or a standby is up. told is what the history says of it.
func (h *eventRecorder) recordStrandedGroup(o omission, told cluster.OpenIncident) {
	gs := h.State.Groups[o.Group]
	since, wait := h.View.Wall.Add(-h.SinceLastHeartbeat(gs.Owner)), h.nodeLossTimeout(gs.Owner)
	if gs.Owner == "" {
		since = gs.Since
		g, _ := h.Policy.Group(o.Group)
		idles := slices.ContainsFunc(h.State.PossibleOwners(g), func(n string) bool { return n != gs.LastOwner && h.IsReachable(n) })
		if _, member := h.State.Nodes[gs.LastOwner]; member && idles {
			wait = unownedAlertDelay
		} else if member || gs.LastOwner == "" {
			wait = absenceAlertDelay
		}
	}
	if left := wait - h.View.Wall.Sub(since); 0 < left && left <= wait { // else the clock was set meanwhile
		h.wakeAt(h.Now.Add(left))
		return
	}
	node, evidence := h.maintenanceNode(cmp.Or(gs.Owner, gs.LastOwner)), append(o.Evidence, "since "+timefmt.Timestamp(since))
	switch {
	case told.InMaintenance && h.State.Maintenance.Covering(o.Group, "", node) == nil:
		evidence = append(evidence, "it has outlasted a maintenance")
	case told.Impact() == cluster.ImpactOutage && !told.Moved:
		return
	}
	h.add(cluster.Proposal{
		Command: cluster.RecordEvent{Group: o.Group, Node: node, Epoch: gs.Epoch},
		Reason: cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown,
			Text: "group " + o.Group + " is down: " + o.Why, Evidence: evidence},
	})
}

// vipUnreachableFrom are, by group, the nodes that do not reach its address any more, although they reach its owner. A node that
// could not hold the address itself, as without a carrier in the network of the clients, proves nothing.
func (h *eventRecorder) vipUnreachableFrom() map[string][]string {
	var out map[string][]string
	for _, node := range slices.Sorted(maps.Keys(h.View.Nodes)) {
		r := h.View.Nodes[node].Report
		// order-free: a list for each group
		for group := range r.UnreachableVIPs {
			if r.Groups[group].HasLocalObstacle() {
				continue
			}
			if owner := h.State.Groups[group].Owner; owner != node && h.IsReachable(node) && !slices.Contains(r.UnreachableNodes, owner) {
				if out == nil {
					out = map[string][]string{}
				}
				out[group] = append(out[group], node)
			}
		}
	}
	return out
}
