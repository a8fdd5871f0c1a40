package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

// placer picks owners for groups. It remembers the placements made so far, so that later groups are balanced against
// earlier ones. It is used for a single decision.
type placer struct {
	snap            *Snapshot
	candidates      []*candidate // all nodes, sorted by name
	candidateByName map[string]*candidate
	antiAffinity    map[string]map[string][]string // class -> node -> groups of that class on the node

	// onlyVoter is the member that is or will be the only voter, or "" if the cluster has a third vote. A group on the
	// other member is interrupted by a crash of either member.
	onlyVoter    string
	hasPlacement bool // whether countPlacement has been called
}

// candidate caches the facts about a node that are the same for every group. With 1,000 groups and 64 nodes,
// they would otherwise be computed 64,000 times.
type candidate struct {
	name        string
	isWitness   bool
	suspended   catalog.Message // see suspendedReason
	unavailable catalog.Message // see unavailableReason
	reports     map[string]cluster.GroupReport
	groupCount  int // includes the groups placed in this decision

	cannotOwn catalog.Message // built on first use by cannotOwnReason
}

func (c *candidate) isSuspended() bool { return !c.suspended.IsZero() }

func (c *candidate) isBeingFenced() bool { return c.suspended.Code == catalog.NodeIsBeingFenced }

// cannotOwnReason returns the reason to give if the node is a witness or not a possible owner of a group.
func (c *candidate) cannotOwnReason() catalog.Message {
	if c.cannotOwn.IsZero() {
		code := catalog.NodeNotPossibleOwner
		if c.isWitness {
			code = catalog.NodeIsWitness
		}
		c.cannotOwn = catalog.New(code, "node", c.name)
	}
	return c.cannotOwn
}

func newPlacer(snap *Snapshot) *placer {
	nodes := snap.State.Nodes
	pl := &placer{
		snap:            snap,
		candidates:      make([]*candidate, 0, len(nodes)),
		candidateByName: make(map[string]*candidate, len(nodes)),
		antiAffinity:    map[string]map[string][]string{},
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		c := &candidate{
			name:        name,
			isWitness:   nodes[name].Role == cluster.RoleWitness,
			suspended:   snap.suspendedReason(name),
			unavailable: snap.unavailableReason(name),
			reports:     snap.View.Nodes[name].Report.Groups,
		}
		pl.candidates = append(pl.candidates, c)
		pl.candidateByName[name] = c
	}
	if voters := snap.State.Voters.Names; len(voters) < 3 && snap.State.UsesDynamicQuorum() {
		pl.onlyVoter = cmp.Or(snap.State.OnlyVoter(), snap.View.Self)
	}
	return pl
}

// suspendedReason returns why a node is suspended, or the zero Message. A suspended node is paused, drained or being
// fenced. It may be able to run groups, but receives them only as a last resort.
func (s *Snapshot) suspendedReason(node string) catalog.Message {
	switch s.State.Nodes[node].Admin {
	case cluster.AdminPaused:
		return catalog.New(catalog.NodeIsPaused, "node", node)
	case cluster.AdminDrain:
		return catalog.New(catalog.NodeIsDrained, "node", node)
	}
	// A device may respond just before the power is gone, so the node can still appear reachable.
	fence := s.View.Fenced[node]
	justFenced := s.IsReachable(node) && s.View.Nodes[node].LastSeen.Sub(fence.Ended) <= s.Policy.SuspectAfter
	if fence.Running || justFenced {
		return catalog.New(catalog.NodeIsBeingFenced, "node", node)
	}
	return catalog.Message{}
}

// ineligibleReason returns why a node cannot take the group now, or the zero Message if it can.
func (pl *placer) ineligibleReason(node string, g cluster.GroupPolicy) catalog.Message {
	c := pl.candidateByName[node]
	if c == nil {
		return catalog.New(catalog.NoSuchNode, "node", node)
	}
	return pl.candidateIneligibleReason(c, &g)
}

func (pl *placer) candidateIneligibleReason(c *candidate, g *cluster.GroupPolicy) catalog.Message {
	switch {
	case c.isWitness, !g.IsPossibleOwner(c.name):
		return c.cannotOwnReason()
	case c.isSuspended():
		return c.suspended
	}
	return pl.currentObstacle(c, g)
}

// currentObstacle returns what in a node's current condition keeps it from taking the group, or the zero Message. It
// ignores the configuration and whether the node is suspended.
func (pl *placer) currentObstacle(c *candidate, g *cluster.GroupPolicy) catalog.Message {
	if !c.unavailable.IsZero() {
		return c.unavailable
	}
	r := c.reports[g.Name]
	if !r.Blocked.IsZero() {
		return describeBlocked(c.name, r.Blocked)
	}
	if r.StoppedManually == "" {
		// The node may not have learned of a recent request yet.
		r.StoppedManually = resourceKeptOffline(g, pl.snap.State.Groups[g.Name], c.name)
	}
	if r.StoppedManually != "" {
		return describeManualStop(c.name, r)
	}
	if r.VIPInUse && pl.snap.ownerHoldsVIPs(g) {
		return catalog.Message{} // The machine that answers for the VIP is the current owner, which is no conflict.
	}
	//safeguard:unfit-target
	if !r.Ineligible.IsZero() {
		return catalog.New(catalog.NodeCannotStartResource, "node", c.name,
			"resource", r.Ineligible.Resource).With(r.Ineligible.Why)
	}
	return catalog.Message{}
}

// resourceKeptOffline returns the first required resource that an administrator has taken offline on a node, or "".
func resourceKeptOffline(g *cluster.GroupPolicy, gs cluster.GroupState, node string) string {
	if len(gs.OfflineResources) == 0 {
		return ""
	}
	for _, res := range g.Resources {
		if gs.Needs(*g, res) && gs.IsResourceOffline(res.Name, node) {
			return res.Name
		}
	}
	return ""
}

// unavailableReason returns why a node cannot take any group now, or the zero Message.
func (s *Snapshot) unavailableReason(node string) catalog.Message {
	v := s.View.Nodes[node]
	switch {
	case !s.IsReachable(node):
		if v.LastSeen.IsZero() {
			return catalog.New(catalog.NodeNeverSeen, "node", node)
		}
		return describeSilence(node, s.Now.Sub(v.LastSeen))
	case v.Report.Leaving:
		return catalog.New(catalog.NodeIsStopping, "node", node)
	//safeguard:deaf-target
	case s.isStalled(node, stallTimeout):
		return catalog.New(catalog.NodeIsStalled, "node", node)
	case s.IsLeaseExpired(node):
		return catalog.New(catalog.NodeHasNoLease, "node", node)
	case s.State.Voters.WitnessStore() != "" && !slices.Contains(s.State.Voters.Names, node):
		// A witness store answers only the member that holds its vote.
		return catalog.New(catalog.NodeAwaitsVote, "node", node)
	case s.Policy.NeedsFilter && !v.Report.ExpiresInTime():
		// This only keeps the node from receiving groups. A current owner reports a fault if it cannot keep its VIPs.
		return catalog.New(catalog.NodeLacksFilter, "node", node, "error", v.Report.NoFilterReason)
	}
	return catalog.Message{}
}

// rank orders the eligible owners of a group. Fields are compared in order, and the smaller value (or false) is
// better. The order is total, so every leader makes the same choice from the same view.
type rank struct {
	readiness            readiness
	failsCheck           bool  // see failedCheck
	initializing         bool  // the node does not know the state of the group's resources yet
	inMaintenance        bool  // a failed resource would not be restarted there
	quarantined          bool  // the node was lost repeatedly
	lastFailure          int64 // Unix milliseconds of the group's recent failure on the node, or 0
	antiAffinityConflict bool  // the node has another group of the same class
	preference           int   // index in preferred_owners; other nodes come last
	lacksVote            bool  // the other member is the only voter
	groupCount           int
	node                 string
}

// isForbidden reports whether enforce_anti_affinity keeps the group off the node.
func (a rank) isForbidden(g *cluster.GroupPolicy) bool {
	return g.EnforceAntiAffinity && a.antiAffinityConflict
}

func (a rank) compare(b rank) int {
	return cmp.Or(
		cmp.Compare(a.readiness, b.readiness),
		compareBool(a.failsCheck, b.failsCheck),
		compareBool(a.initializing, b.initializing),
		compareBool(a.inMaintenance, b.inMaintenance),
		compareBool(a.quarantined, b.quarantined),
		cmp.Compare(a.lastFailure, b.lastFailure),
		compareBool(a.antiAffinityConflict, b.antiAffinityConflict),
		cmp.Compare(a.preference, b.preference),
		compareBool(a.lacksVote, b.lacksVote),
		cmp.Compare(a.groupCount, b.groupCount),
		cmp.Compare(a.node, b.node),
	)
}

// compareBool orders false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// preferenceIndex returns the position of a node in preferred_owners, or the length of that list if it is not listed.
func preferenceIndex(g *cluster.GroupPolicy, node string) int {
	if i := slices.Index(g.PreferredOwners, node); i >= 0 {
		return i
	}
	return len(g.PreferredOwners)
}

// isInitializing reports whether a node does not yet know the state of one of the group's resources, because
// its agent has just started or the operating system does not respond.
func isInitializing(g cluster.GroupPolicy, r cluster.GroupReport) bool {
	return slices.ContainsFunc(g.Resources,
		func(res cluster.ResourcePolicy) bool {
			return r.Resources[res.Name].State == cluster.StateInitializing
		})
}

func (pl *placer) rankCandidate(c *candidate, g *cluster.GroupPolicy) rank {
	r := rank{
		readiness:     pl.snap.standbyReadiness(g, c.name),
		failsCheck:    !pl.snap.failedCheck(g, c.name).IsZero(),
		initializing:  isInitializing(*g, c.reports[g.Name]),
		inMaintenance: pl.snap.State.Maintenance.Covering(g.Name, "", c.name) != nil,
		quarantined:   pl.snap.State.Nodes[c.name].IsQuarantined(pl.snap.View.Wall),
		preference:    preferenceIndex(g, c.name),
		lacksVote:     pl.onlyVoter != "" && c.name != pl.onlyVoter,
		groupCount:    c.groupCount,
		node:          c.name,
	}
	if pl.snap.hasFailedRecently(c.name, g) {
		r.lastFailure = pl.snap.State.Groups[g.Name].FailedOn[c.name].UnixMilli()
	}
	for _, class := range g.AntiAffinity {
		if slices.ContainsFunc(pl.antiAffinity[class][c.name], func(other string) bool { return other != g.Name }) {
			r.antiAffinityConflict = true
		}
	}
	return r
}

// pickOwner returns the best eligible owner for a group, or "" if there is none. The node named by except is
// not considered, for the reason exceptWhy. rejected lists every other node with the reason (E1).
func (pl *placer) pickOwner(g cluster.GroupPolicy, except string, exceptWhy catalog.Message) (node string,
	rejected []cluster.Rejected) {
	var best rank
	eligible := make([]rank, 0, len(pl.candidates))
	rejected = make([]cluster.Rejected, 0, len(pl.candidates))
	for _, c := range pl.candidates {
		why := pl.candidateIneligibleReason(c, &g)
		if c.name == except {
			why = exceptWhy
		}
		r := pl.rankCandidate(c, &g)
		if why.IsZero() && r.isForbidden(&g) {
			why = catalog.New(catalog.NodeAntiAffinity, "node", c.name)
		}
		if !why.IsZero() {
			rejected = append(rejected, cluster.Rejected{Node: c.name, Why: why, Ineligible: c.name != except})
			continue
		}
		if len(eligible) == 0 || r.compare(best) < 0 {
			best = r
		}
		eligible = append(eligible, r)
	}
	rejected = appendOutranked(rejected, eligible, best)
	if len(rejected) == 0 {
		rejected = nil
	}
	return best.node, rejected
}

// appendOutranked appends to rejected every eligible node except the best one, with the reason why it ranks lower.
func appendOutranked(rejected []cluster.Rejected, eligible []rank, best rank) []cluster.Rejected {
	var previous rank
	var why catalog.Message
	for _, r := range eligible {
		if r == best {
			continue
		}
		// In a large cluster, most ranks differ only in the node's name. Reusing the message saves allocations.
		previous.node = r.node
		if why.IsZero() || r != previous {
			why = explainLowerRank(r, best)
			previous = r
		}
		rejected = append(rejected, cluster.Rejected{Node: r.node, Why: why})
	}
	return rejected
}

// withoutNode removes a node from a list of rejected nodes, in place.
func withoutNode(rejected []cluster.Rejected, node string) []cluster.Rejected {
	return slices.DeleteFunc(rejected, func(r cluster.Rejected) bool { return r.Node == node })
}

// pickOwnerAllowingDrained is pickOwner for a group that is down or about to be. To keep the group available
// (L1), it falls back to suspended nodes.
func (pl *placer) pickOwnerAllowingDrained(g cluster.GroupPolicy, except string, exceptWhy catalog.Message) (string,
	[]cluster.Rejected) {
	to, rejected := pl.pickOwner(g, except, exceptWhy)
	if to != "" && pl.snap.standbyReadiness(&g, to) == standbyReady {
		return to, rejected
	}

	// A suspended node with a ready service is better than a regular node without one.
	for _, c := range pl.candidates {
		//safeguard:drained-idles
		if c.name != except && pl.isFallbackOwner(c, &g) {
			if to != "" {
				rejected = append(rejected, cluster.Rejected{Node: to, Why: catalog.New(catalog.RankNotReady)})
			}
			return c.name, withoutNode(rejected, c.name)
		}
	}
	if to != "" {
		return to, rejected
	}

	// Finally, use a node that has returned while it is being fenced, because a delayed or hanging device can take
	// minutes. If the device still acts, the group fails over again.
	//
	//safeguard:fenced-idles
	for _, c := range pl.candidates {
		awaitsFencing := c.isBeingFenced() && !pl.snap.isConfirmedOff(c.name)
		if c.name == except || !awaitsFencing {
			continue
		}
		if pl.isEligibleButSuspended(c, &g) && !pl.rankCandidate(c, &g).isForbidden(&g) {
			return c.name, withoutNode(rejected, c.name)
		}
	}
	return "", rejected
}

// isFallbackOwner reports whether a suspended node takes the group when no other node is ready. Only VIPs may
// move there, to a service that is already running, so that work on the node is not disturbed. The exception is a node
// whose drain is not complete, because work on it has not begun.
func (pl *placer) isFallbackOwner(c *candidate, g *cluster.GroupPolicy) bool {
	if hasLeft := pl.snap.State.Groups[g.Name].Owner != c.name; hasLeft && c.isSuspended() && pl.canReturnTo(c.name, g) {
		return true
	}
	if !g.OnlyAddressesMove() || pl.snap.State.Nodes[c.name].DrainForce {
		return false
	}
	return pl.isEligibleButSuspended(c, g) && pl.snap.isReadyStandby(c.name, *g)
}

// isEligibleButSuspended reports whether a node could take the group if it were not suspended.
func (pl *placer) isEligibleButSuspended(c *candidate, g *cluster.GroupPolicy) bool {
	mayOwn := !c.isWitness && g.IsPossibleOwner(c.name)
	return mayOwn && c.isSuspended() && pl.currentObstacle(c, g).IsZero()
}

// explainLowerRank returns the reason why b is preferred to a.
func explainLowerRank(a, b rank) catalog.Message {
	switch {
	case a.readiness != b.readiness:
		return catalog.New(catalog.RankNotReady)
	case a.failsCheck != b.failsCheck:
		return catalog.New(catalog.RankFailsCheck)
	case a.initializing != b.initializing:
		return catalog.New(catalog.RankInitializing)
	case a.inMaintenance != b.inMaintenance:
		return catalog.New(catalog.RankInMaintenance)
	case a.quarantined != b.quarantined:
		return catalog.New(catalog.RankQuarantined)
	case a.lastFailure != b.lastFailure:
		return catalog.New(catalog.RankRecentFailure)
	case a.antiAffinityConflict != b.antiAffinityConflict:
		return catalog.New(catalog.RankAntiAffinity)
	case a.preference != b.preference:
		return catalog.New(catalog.RankLessPreferred, "best", b.node)
	case a.lacksVote != b.lacksVote:
		return catalog.New(catalog.RankLacksVote, "best", b.node)
	case a.groupCount != b.groupCount:
		return catalog.New(catalog.RankMoreGroups, "best", b.node, "count", a.groupCount, "best_count", b.groupCount)
	}
	return catalog.New(catalog.RankByName, "best", b.node)
}

// countCurrentPlacements counts each group toward its owner, or toward its target if it is moving.
func (pl *placer) countCurrentPlacements(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		if gs := pl.snap.State.Groups[g.Name]; gs.Phase == cluster.PhaseOwned {
			pl.countPlacement(gs.Owner, g)
		} else if gs.Phase == cluster.PhaseReleasing && gs.MoveTo != "" {
			pl.countPlacement(gs.MoveTo, g)
		}
	}
}

// countPlacement counts a group toward a node's load and anti-affinity classes, which affects the groups that
// are placed afterward.
func (pl *placer) countPlacement(node string, g cluster.GroupPolicy) {
	// The vote follows the group with the highest priority, which Decide counts first.
	if pl.onlyVoter != "" && !pl.hasPlacement {
		pl.onlyVoter = node
	}
	pl.hasPlacement = true

	if c := pl.candidateByName[node]; c != nil {
		c.groupCount++
	}
	for _, class := range g.AntiAffinity {
		if pl.antiAffinity[class] == nil {
			pl.antiAffinity[class] = map[string][]string{}
		}
		pl.antiAffinity[class][node] = append(pl.antiAffinity[class][node], g.Name)
	}
}

// vacate removes a group that is leaving a node from the node's anti-affinity classes, so that other groups of those
// classes no longer avoid the node.
func (pl *placer) vacate(node string, g cluster.GroupPolicy) {
	isGroup := func(name string) bool { return name == g.Name }
	for _, class := range g.AntiAffinity {
		pl.antiAffinity[class][node] = slices.DeleteFunc(pl.antiAffinity[class][node], isGroup)
	}
}
