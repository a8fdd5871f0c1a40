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

// outages records which groups no node can take, unless the history tells that they are down. It also records the end
// of what the history tells of a group, where no node does: the service came back on another one, or under another
// agent or other probes. It waits until the group is steady: an end that does not last helps nobody, and the node may
// tell it itself. And it records that a group is well on its owner, and accepts no connections from other nodes.
func (h *history) outages(groups []cluster.GroupPolicy, omitted []Omission) {
	open, keptOut := h.State.OpenIncidents(), h.keptOut()
	for _, o := range omitted {
		if o.Maintenance == nil {
			h.stranded(o, open[o.Group])
		}
	}
	for i := range groups {
		if u := open[groups[i].Name]; u.Impact() != cluster.ImpactOutage {
			stuck(h, &groups[i])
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
			!h.Speaking(gs.Owner) {
			continue
		}
		r := h.Report(gs.Owner, g.Name)
		//safeguard:end-untold
		if !r.Steady || !g.IsUp(gs, r) || unasked(g, r) && !u.Moved {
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

// unasked reports that the probes of a service that clients need say nothing about it. That is no end of
// its trouble. But a trouble on a former owner has to end, or nobody would be told of the next one.
func unasked(g *cluster.GroupPolicy, r cluster.GroupReport) bool {
	return slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return r.Resources[res.Name].Health == cluster.HealthUnknown && !g.IsOptional(res)
	})
}

// slowStop is how long a move may wait for the stop of a service until that is told. An ordinary stop must wake nobody.
const slowStop = 30 * time.Second

// stuck records that a move waits for such a stop. The owner reports no outage for what it was ordered to do.
func stuck(h *history, g *cluster.GroupPolicy) {
	gs := h.State.Groups[g.Name]
	if gs.Phase != cluster.PhaseReleasing || gs.Offline || !h.Speaking(gs.Owner) {
		return
	}
	if due := gs.Since.Add(slowStop); h.View.Wall.Before(due) {
		h.wakeAt(h.At(due))
		return
	}
	for _, res := range g.Resources {
		rr := h.Report(gs.Owner, g.Name).Resources[res.Name]
		if rr.State != cluster.StateOfflinePending || res.RunOn != cluster.RunOnOwner || res.Address {
			continue
		}
		// An owner whose disk hung has only just learned of the move. A wrong clock there costs slowStop at most.
		if age := h.View.Wall.Sub(rr.Since); -time.Second < age && age < slowStop {
			h.wakeAt(h.Now.Add(slowStop - age))
		} else {
			h.add(cluster.Proposal{
				Command: cluster.RecordEvent{Group: g.Name, Resource: res.Name, Node: gs.Owner, Epoch: gs.Epoch},
				Reason: cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown,
					Text: fmt.Sprintf("group %s has been leaving %s for %s, and %s has not stopped; "+
						"`hactl group move %[1]s --force` kills it", g.Name, gs.Owner, slowStop, res.Name),
					Evidence: []string{"since " + timefmt.Timestamp(gs.Since)}},
			})
			return
		}
	}
}

// idleFor is how long a group may have no owner beside a standby that is up: as long as any outage until it is told.
const idleFor = 8 * time.Second

// stranded records that no node can take a group, as soon as its owner counts as lost. A group without an owner has the
// time of a reboot before, unless the last one was removed or a standby is up. told is what the history says of it.
func (h *history) stranded(o Omission, told cluster.OpenIncident) {
	gs := h.State.Groups[o.Group]
	since, wait := h.View.Wall.Add(-h.Silent(gs.Owner)), h.silenceLimit(gs.Owner)
	if gs.Owner == "" {
		since = gs.Since
		g, _ := h.Policy.Group(o.Group)
		idles := slices.ContainsFunc(h.State.PossibleOwners(g), func(n string) bool { return n != gs.LastOwner && h.Speaking(n) })
		if _, member := h.State.Nodes[gs.LastOwner]; member && idles {
			wait = idleFor
		} else if member || gs.LastOwner == "" {
			wait = awayAfter
		}
	}
	if left := wait - h.View.Wall.Sub(since); 0 < left && left <= wait { // else the clock was set meanwhile
		h.wakeAt(h.Now.Add(left))
		return
	}
	node, evidence := h.WorkedOn(cmp.Or(gs.Owner, gs.LastOwner)), append(o.Evidence, "since "+timefmt.Timestamp(since))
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

// keptOut are, by group, the nodes that do not reach its address any more, although they reach its owner. A node that
// could not hold the address itself, as without a carrier in the network of the clients, proves nothing.
func (h *history) keptOut() map[string][]string {
	var out map[string][]string
	for _, node := range slices.Sorted(maps.Keys(h.View.Nodes)) {
		r := h.View.Nodes[node].Report
		// order-free: a list for each group
		for group := range r.UnreachableVIPs {
			if r.Groups[group].HasLocalObstacle() {
				continue
			}
			if owner := h.State.Groups[group].Owner; owner != node && h.Speaking(node) && !slices.Contains(r.UnreachableNodes, owner) {
				if out == nil {
					out = map[string][]string{}
				}
				out[group] = append(out[group], node)
			}
		}
	}
	return out
}
