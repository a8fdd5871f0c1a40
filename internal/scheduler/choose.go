package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// choice chooses the owners of groups, and knows what has been placed so far. It lives for one call.
type choice struct {
	facts
	antiAffinity map[string]map[string][]string // anti-affinity class -> node -> groups of it there

	candidates      []*candidate // every member, by name
	candidateByName map[string]*candidate
}

// candidate caches the facts about a node that are the same for every group. With 1,000 groups and 64 nodes,
// they would otherwise be computed 64,000 times.
type candidate struct {
	name        string
	barred      string // why it can take no group; checked before the policy of the group
	suspended   string // why no group is wanted there, unless nothing else serves it
	unavailable string // why it can take no group; checked after the policy
	reports     map[string]cluster.GroupReport
	groupCount  int // groups, the ones placed in this call included
}

func newChoice(p cluster.Policy, s cluster.State, v View, now time.Time) *choice {
	ch := &choice{facts: facts{Snapshot{Policy: p, State: s, View: v, Now: now}},
		antiAffinity: map[string]map[string][]string{},
		candidates:   make([]*candidate, 0, len(s.Nodes)), candidateByName: make(map[string]*candidate, len(s.Nodes))}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		c := &candidate{name: name, unavailable: ch.unavailableReason(name), reports: v.Nodes[name].Report.Groups}
		if s.Nodes[name].Role == cluster.RoleWitness {
			c.barred = "witness"
		}
		switch s.Nodes[name].Admin {
		case cluster.AdminPaused:
			c.suspended = "paused"
		case cluster.AdminDrain:
			c.suspended = "drained"
		default:
			// A device may answer a moment before the power is gone, and then the node is not silent for long enough yet.
			f := v.Fenced[name]
			if f.Running || ch.IsReachable(name) && v.Nodes[name].LastSeen.Sub(f.Ended) <= p.SuspectAfter {
				c.suspended = reasonBeingFenced
			}
		}
		ch.candidates = append(ch.candidates, c)
		ch.candidateByName[name] = c
	}
	return ch
}

// ineligibleReason returns why a node cannot take the group now, or "" if it can.
func (ch *choice) ineligibleReason(node string, g cluster.GroupPolicy) string {
	c := ch.candidateByName[node]
	if c == nil {
		return "not a member"
	}
	return ch.candidateIneligibleReason(c, &g)
}

func (ch *choice) candidateIneligibleReason(c *candidate, g *cluster.GroupPolicy) string {
	switch {
	case c.barred != "":
		return c.barred
	case !g.IsPossibleOwner(c.name):
		return "not a possible owner"
	case c.suspended != "":
		return c.suspended
	}
	return ch.currentObstacle(c, g)
}

// currentObstacle returns what in a node's current condition keeps it from taking the group, or "". It
// ignores the configuration and whether the node is suspended.
func (ch *choice) currentObstacle(c *candidate, g *cluster.GroupPolicy) string {
	if c.unavailable != "" {
		return c.unavailable
	}
	r, gs := c.reports[g.Name], ch.State.Groups[g.Name]
	for _, res := range g.Resources { // the node reports an order only when it has learned of it
		if r.StoppedManually == "" && len(gs.OfflineResources) > 0 && gs.Needs(*g, res) && gs.IsResourceOffline(res.Name, c.name) {
			r.StoppedManually = res.Name
		}
	}
	switch {
	case r.Blocked != "":
		return "blocked: " + r.Blocked
	case r.StoppedManually != "":
		return manualStopReason(r)
	//safeguard:unfit-target
	case r.Ineligible != "" && !(r.VIPInUse && ch.ownerHoldsVIPs(g)):
		return r.Ineligible
	}
	return ""
}

// unavailableReason returns why a node cannot take any group now, or "".
func (k *facts) unavailableReason(node string) string {
	v := k.View.Nodes[node]
	switch {
	case !k.IsReachable(node):
		if v.LastSeen.IsZero() {
			return "not seen since this leader was elected"
		}
		return fmt.Sprintf("silent for %s", timefmt.Duration(k.Now.Sub(v.LastSeen)))
	case v.Report.Leaving:
		return "its agent is stopping"
	//safeguard:deaf-target
	case k.isStalled(node, stallTimeout):
		return reasonStalled
	case k.IsLeaseExpired(node):
		return "the voters do not receive its heartbeats, or it does not know yet what it has lost"
	case k.Policy.NeedsFilter && !v.Report.ExpiresInTime():
		return describeMissingFilter(v.Report)
	}
	return ""
}

// describeMissingFilter explains that a node lacks the nftables filter on which the cluster relies. This only
// keeps the node from receiving groups. A current owner reports a fault if it cannot keep its VIPs.
func describeMissingFilter(r cluster.Report) string {
	if r.NoFilterReason == "" {
		return "its kernel does not carry the gate"
	}
	return "its kernel does not carry the gate: " + r.NoFilterReason
}

// rank is the total order of candidates; smaller is better. The same view gives the same order on every leader.
type rank struct {
	readiness            int   // what a hot standby lacks
	diskFailing          int   // it stays a choice: only the check of the disk may have failed
	initializing         int   // it does not report what of the group runs there
	inMaintenance        int   // it is in maintenance: what fails there stays so
	quarantined          int   // it was lost again and again lately
	lastFailure          int64 // when the group failed there lately, 0: it did not. The oldest is best
	antiAffinityConflict int   // hosts another group of the same anti-affinity class
	preference           int   // index in preferred_owners, or behind all of them
	groupCount           int
	node                 string
}

// isForbidden reports whether enforce_anti_affinity keeps the group off the node.
func (a rank) isForbidden(g *cluster.GroupPolicy) bool {
	return g.EnforceAntiAffinity && a.antiAffinityConflict == 1
}

func (a rank) compare(b rank) int {
	return cmp.Or(cmp.Compare(a.readiness, b.readiness), cmp.Compare(a.diskFailing, b.diskFailing),
		cmp.Compare(a.initializing, b.initializing), cmp.Compare(a.inMaintenance, b.inMaintenance), cmp.Compare(a.quarantined, b.quarantined),
		cmp.Compare(a.lastFailure, b.lastFailure),
		cmp.Compare(a.antiAffinityConflict, b.antiAffinityConflict),
		cmp.Compare(a.preference, b.preference), cmp.Compare(a.groupCount, b.groupCount), cmp.Compare(a.node, b.node))
}

const (
	reasonInitializing    = "it does not say what runs there"
	reasonBeingFenced     = "being fenced"
	reasonStandbyNotReady = "its standby is not ready"
	reasonDiskFailing     = "its disk does not work"
)

// isInitializing reports whether a node does not yet know the state of one of the group's resources, because
// its agent has just started or the operating system does not respond.
func isInitializing(g cluster.GroupPolicy, r cluster.GroupReport) bool {
	return slices.ContainsFunc(g.Resources,
		func(res cluster.ResourcePolicy) bool {
			return r.Resources[res.Name].State == cluster.StateInitializing
		})
}

func (ch *choice) rankCandidate(c *candidate, g *cluster.GroupPolicy) rank {
	r := rank{preference: slices.Index(g.PreferredOwners, c.name), groupCount: c.groupCount, node: c.name}
	if r.preference < 0 {
		r.preference = len(g.PreferredOwners)
	}
	r.readiness = ch.standbyReadiness(g, c.name)
	if ch.View.Nodes[c.name].Report.DiskFailing {
		r.diskFailing = 1
	}
	if isInitializing(*g, c.reports[g.Name]) {
		r.initializing = 1
	}
	if ch.State.Maintenance.Covering(g.Name, "", c.name) != nil {
		r.inMaintenance = 1
	}
	//safeguard:flapping-preferred
	if ch.State.Nodes[c.name].IsQuarantined(ch.View.Wall) {
		r.quarantined = 1
	}
	if ch.hasFailedRecently(c.name, g) {
		r.lastFailure = ch.State.Groups[g.Name].FailedOn[c.name].UnixMilli()
	}
	for _, class := range g.AntiAffinity {
		if slices.ContainsFunc(ch.antiAffinity[class][c.name], func(other string) bool { return other != g.Name }) {
			r.antiAffinityConflict = 1
		}
	}
	return r
}

// pickOwner returns the best eligible owner for a group, or "" if there is none. The node named by except is
// not considered, for the reason exceptWhy. rejected lists every other node with the reason (E1).
func (ch *choice) pickOwner(g cluster.GroupPolicy, except, exceptWhy string) (node string,
	rejected []cluster.Rejected) {
	var best rank
	fit := make([]rank, 0, len(ch.candidates))
	rejected = make([]cluster.Rejected, 0, len(ch.candidates))
	for _, c := range ch.candidates {
		why := ch.candidateIneligibleReason(c, &g)
		if c.name == except {
			why = exceptWhy
		}
		r := ch.rankCandidate(c, &g)
		if why == "" && r.isForbidden(&g) {
			why = cluster.AntiAffine
		}
		if why != "" {
			rejected = append(rejected, cluster.Rejected{Node: c.name, Why: why, Ineligible: c.name != except})
			continue
		}
		if len(fit) == 0 || r.compare(best) < 0 {
			best = r
		}
		fit = append(fit, r)
	}
	var like rank // the newest rank that was explained, and its text: most nodes are rejected for the same reason
	text := ""
	for _, r := range fit {
		if r == best {
			continue
		}
		if like.node = r.node; text == "" || r != like {
			like, text = r, explainLowerRank(r, best)
		}
		rejected = append(rejected, cluster.Rejected{Node: r.node, Why: text})
	}
	if len(rejected) == 0 {
		rejected = nil
	}
	return best.node, rejected
}

// pickOwnerAllowingDrained is pickOwner for a group that is down or about to be. To keep the group available
// (L1), it falls back to suspended nodes.
func (ch *choice) pickOwnerAllowingDrained(g cluster.GroupPolicy, except, exceptWhy string) (string, []cluster.Rejected) {
	to, rejected := ch.pickOwner(g, except, exceptWhy)
	instead := func(c *candidate) (string, []cluster.Rejected) {
		rejected = slices.DeleteFunc(rejected, func(r cluster.Rejected) bool { return r.Node == c.name })
		if to != "" {
			rejected = append(rejected, cluster.Rejected{Node: to, Why: reasonStandbyNotReady})
		}
		return c.name, rejected
	}
	//safeguard:drained-idles
	if g.OnlyAddressesMove() && (to == "" || ch.standbyReadiness(&g, to) != standbyReady) {
		for _, c := range ch.candidates {
			if c.name != except && ch.isLastResort(c, &g) {
				return instead(c)
			}
		}
	}
	//safeguard:fenced-idles
	for _, c := range ch.candidates {
		if to == "" && c.name != except && c.suspended == reasonBeingFenced && ch.isEligibleButSuspended(c, &g) && !ch.isConfirmedOff(c.name) &&
			!ch.rankCandidate(c, &g).isForbidden(&g) {
			return instead(c)
		}
	}
	return to, rejected
}

// isLastResort reports whether a suspended node takes the group when no other node is ready. Only VIPs may
// move there, to a service that is already running, so that work on the node is not disturbed.
func (ch *choice) isLastResort(c *candidate, g *cluster.GroupPolicy) bool {
	return g.OnlyAddressesMove() && ch.isEligibleButSuspended(c, g) && !ch.State.Nodes[c.name].DrainForce && ch.isReadyStandby(c.name, *g)
}

// isEligibleButSuspended reports whether a node could take the group if it were not suspended.
func (ch *choice) isEligibleButSuspended(c *candidate, g *cluster.GroupPolicy) bool {
	return c.barred == "" && c.suspended != "" && g.IsPossibleOwner(c.name) && ch.currentObstacle(c, g) == ""
}

// resumeHint suggests resuming a paused or drained node, other than except, that could take the group. It
// returns "" if there is none.
func (ch *choice) resumeHint(g cluster.GroupPolicy, leaves string) string {
	for _, c := range ch.candidates {
		if ch.isEligibleButSuspended(c, &g) && c.suspended != reasonBeingFenced && c.name != leaves {
			return fmt.Sprintf("; `hactl node resume %s` lets it take the group", c.name)
		}
	}
	return ""
}

// explainLowerRank returns the reason why b is preferred to a.
func explainLowerRank(a, b rank) string {
	switch {
	case a.readiness != b.readiness:
		return reasonStandbyNotReady
	case a.diskFailing != b.diskFailing:
		return reasonDiskFailing
	case a.initializing != b.initializing:
		return reasonInitializing
	case a.inMaintenance != b.inMaintenance:
		return "it is in maintenance"
	case a.quarantined != b.quarantined:
		return "it was lost again and again lately"
	case a.lastFailure != b.lastFailure:
		return "the group failed there lately"
	case a.antiAffinityConflict != b.antiAffinityConflict:
		return cluster.AntiAffine
	case a.preference != b.preference:
		return b.node + " is preferred"
	case a.groupCount != b.groupCount:
		return fmt.Sprintf("owns %d groups, %s %d", a.groupCount, b.node, b.groupCount)
	}
	return b.node + " comes first by name"
}

// countCurrentPlacements counts each group toward its owner, or toward its target if it is moving.
func (ch *choice) countCurrentPlacements(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		if gs := ch.State.Groups[g.Name]; gs.Phase == cluster.PhaseOwned {
			ch.countPlacement(gs.Owner, g)
		} else if gs.Phase == cluster.PhaseReleasing && gs.MoveTo != "" {
			ch.countPlacement(gs.MoveTo, g)
		}
	}
}

// countPlacement counts a group toward a node's load and anti-affinity classes, which affects the groups that
// are placed afterward.
func (ch *choice) countPlacement(node string, g cluster.GroupPolicy) {
	if c := ch.candidateByName[node]; c != nil {
		c.groupCount++
	}
	for _, class := range g.AntiAffinity {
		if ch.antiAffinity[class] == nil {
			ch.antiAffinity[class] = map[string][]string{}
		}
		ch.antiAffinity[class][node] = append(ch.antiAffinity[class][node], g.Name)
	}
}
