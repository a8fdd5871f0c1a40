package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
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
	onlyVoter     string
	hasPlacement  bool // whether countPlacement has been called
	ignoresCopies bool // an administrator allows data loss
}

// candidate caches the facts about a node that are the same for every group. With 1,000 groups and 64 nodes,
// they would otherwise be computed 64,000 times.
type candidate struct {
	name        string
	isWitness   bool
	isPaused    bool            // or drained
	suspended   catalog.Message // see suspendedReason
	unavailable catalog.Message // see unavailableReason
	reports     map[string]cluster.GroupReport
	groupCount  int // includes the groups placed in this decision

	cannotOwn catalog.Message // built on first use by cannotOwnReason
}

func (c *candidate) isSuspended() bool { return !c.suspended.IsZero() }

func (c *candidate) isBeingFenced() bool { return c.isSuspended() && !c.isPaused }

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
			isPaused:    nodes[name].Admin == cluster.AdminPaused || nodes[name].Admin == cluster.AdminDrain,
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
	return s.fencedReason(node)
}

// fencedReason says that a node is being fenced, or returns the zero Message.
func (s *Snapshot) fencedReason(node string) catalog.Message {
	// A device may respond just before the power is gone, so the node can still appear reachable.
	fence := s.View.Fenced[node]
	justFenced := s.IsReachable(node) && s.View.Nodes[node].LastSeen.Sub(fence.Ended) <= s.Policy.SuspectAfter
	if fence.Running || justFenced {
		return catalog.New(catalog.NodeIsBeingFenced, "node", node)
	}
	return catalog.Message{}
}

// forGroup returns a candidate without a drain that only the deployment of another group has caused. That deployment can wait
// half an hour for a migration, and must not keep this group from failing over.
func (pl *placer) forGroup(c *candidate, group string) *candidate {
	st := &pl.snap.State
	if !c.isPaused || st.Nodes[c.name].Admin != cluster.AdminDrain || st.DrainApplies(c.name, group) || st.AdminAfterTurn(c.name) != cluster.AdminUp {
		return c
	}
	usable := *c
	usable.isPaused, usable.suspended = false, pl.snap.fencedReason(c.name)
	return &usable
}

// ineligibleReason returns what in a node's current condition keeps it from taking the group, or the zero Message. It
// ignores the configuration and whether the node is suspended.
func (pl *placer) ineligibleReason(c *candidate, g *cluster.GroupPolicy) catalog.Message {
	if !c.unavailable.IsZero() {
		return c.unavailable
	}
	r := c.reports[g.Name]
	if !r.Blocked.IsZero() {
		return describeBlocked(c.name, r.Blocked)
	}
	//safeguard:older-standby-takes-over
	if why := pl.snap.migrationObstacle(g.Name, c.name); !why.IsZero() {
		return why
	}
	if r.StoppedManually == "" {
		// The node may not have learned of a recent request yet.
		gs := pl.snap.State.Groups[g.Name]
		r.StoppedManually = resourceKeptOffline(g, gs, c.name)
		r.Restarting = gs.ManualRestart.IsStopping(r.StoppedManually, c.name)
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

// ownerHoldsVIPs reports whether all VIPs of the group are online on its owner. The conflict probes of other nodes are
// then answered by the owner.
func (s *Snapshot) ownerHoldsVIPs(g *cluster.GroupPolicy) bool {
	report := s.Report(s.State.Groups[g.Name].Owner, g.Name)
	return !slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return res.Address && report.Resources[res.Name].State != cluster.StateOnline
	})
}

// resourceKeptOffline returns the first required resource that an administrator has taken offline on a node, or "".
func resourceKeptOffline(g *cluster.GroupPolicy, gs cluster.GroupState, node string) string {
	if len(gs.OfflineResources) == 0 && !gs.ManualRestart.IsActive() {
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
		if !v.Report.Abilities.Lacks(cluster.AbilityFilter) { // The first heartbeats of an agent say nothing about the filter.
			return catalog.New(catalog.NodeIsInitializing, "node", node)
		}
		// This only keeps the node from receiving groups. A current owner reports a fault if it cannot keep its VIPs.
		return catalog.New(catalog.NodeLacksFilter, "node", node, "error", v.Report.Abilities.WhyNot(cluster.AbilityFilter))
	}
	return catalog.Message{}
}

// rank orders the nodes of the same Level. Fields are compared in order, and the smaller value (or false) is
// better. The order is total, so every leader makes the same choice from the same view.
type rank struct {
	initializing         bool  // the node does not know the state of the group's resources yet
	hasOlderFiles        bool  // the node lacks a change that the owner has
	unconfirmed          bool  // the node has just failed to confirm a planned move
	inMaintenance        bool  // a failed resource would not be restarted there
	quarantined          bool  // the node was lost repeatedly
	lastFailure          int64 // Unix milliseconds of the group's recent failure on the node, or 0
	antiAffinityConflict bool  // the node has another group of the same class
	isNewOwner           bool  // the group comes online again, and has left its data and its sessions on another node
	preference           int   // index in preferred_owners; other nodes come last
	lacksVote            bool  // the other member is the only voter
	groupCount           int
	node                 string
}

func (a rank) compare(b rank) int {
	return cmp.Or(
		compareBool(a.initializing, b.initializing),
		compareBool(a.hasOlderFiles, b.hasOlderFiles),
		compareBool(a.unconfirmed, b.unconfirmed),
		compareBool(a.inMaintenance, b.inMaintenance),
		compareBool(a.quarantined, b.quarantined),
		cmp.Compare(a.lastFailure, b.lastFailure),
		compareBool(a.antiAffinityConflict, b.antiAffinityConflict),
		compareBool(a.isNewOwner, b.isNewOwner),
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
	gs := pl.snap.State.Groups[g.Name]
	wasOffline := gs.Phase == cluster.PhaseUnowned && (gs.Trigger == cluster.TriggerOnline || gs.Trigger == cluster.TriggerOffline)
	r := rank{
		initializing:  isInitializing(*g, c.reports[g.Name]),
		inMaintenance: pl.snap.State.Maintenance.Covering(g.Name, "", c.name) != nil,
		quarantined:   pl.snap.State.Nodes[c.name].IsQuarantined(pl.snap.View.Wall),
		isNewOwner:    wasOffline && c.name != gs.LastOwner,
		preference:    preferenceIndex(g, c.name),
		lacksVote:     pl.onlyVoter != "" && c.name != pl.onlyVoter,
		groupCount:    c.groupCount,
		node:          c.name,
	}
	if pl.snap.hasFailedRecently(c.name, g) {
		r.lastFailure = gs.Recovery.Failures[c.name].At.UnixMilli()
	}
	for _, class := range g.AntiAffinity {
		if slices.ContainsFunc(pl.antiAffinity[class][c.name], func(other string) bool { return other != g.Name }) {
			r.antiAffinityConflict = true
		}
	}
	return r
}

// rankNodes returns the suitability of all nodes but one for a group, the best first. A reserved node whose service
// works comes before any other node whose service does not.
func (pl *placer) rankNodes(g *cluster.GroupPolicy, except string) []Suitability {
	nodes := make([]Suitability, 0, len(pl.candidates))
	for _, c := range pl.candidates {
		if c.name != except {
			nodes = append(nodes, pl.suitability(g, c.name))
		}
	}
	slices.SortFunc(nodes, func(a, b Suitability) int {
		if a.Level == Impossible || b.Level == Impossible {
			return cmp.Or(cmp.Compare(b.Level, a.Level), cmp.Compare(a.Node, b.Node))
		}
		return cmp.Or(
			compareBool(a.isUnreachable || !a.hot.works, b.isUnreachable || !b.hot.works),
			cmp.Compare(b.Level, a.Level),
			compareBool(!a.hot.responds, !b.hot.responds),
			a.compare(b.rank),
		)
	})
	return nodes
}

// pickOwner returns the best owner of at least a level for a group, or the zero Suitability. The node named by except is
// not considered, for the reason exceptWhy. rejected lists every other node with the reason (E1).
func (pl *placer) pickOwner(g cluster.GroupPolicy, lowest Level, except string, exceptWhy catalog.Message) (best Suitability,
	rejected []cluster.Rejected) {
	nodes := pl.rankNodes(&g, except)
	if i := slices.IndexFunc(nodes, func(s Suitability) bool { return s.Level >= lowest }); i >= 0 {
		best = nodes[i]
	}
	if except != "" {
		rejected = []cluster.Rejected{{Node: except, Why: exceptWhy}}
	}
	return best, appendRejected(rejected, nodes, best.Node)
}

// appendRejected appends the ranked nodes other than the chosen one, each with the reason.
func appendRejected(rejected []cluster.Rejected, nodes []Suitability, chosen string) []cluster.Rejected {
	best := slices.IndexFunc(nodes, func(s Suitability) bool { return s.Node == chosen })
	var previous rank
	var outranked catalog.Message
	for i, s := range nodes {
		why := s.Why
		switch {
		case i == best:
			continue
		case !why.IsZero():
		case best < 0 || i < best:
			why = catalog.New(catalog.RankNoRemedy)
		default:
			// In a large cluster, most ranks differ only in the node's name. Reusing the message saves allocations.
			previous.node = s.node
			if outranked.IsZero() || s.rank != previous {
				outranked, previous = explainLowerRank(s.rank, nodes[best].rank), s.rank
			}
			why = outranked
		}
		rejected = append(rejected, cluster.Rejected{Node: s.Node, Why: why, Ineligible: s.Level <= Reserved})
	}
	return rejected
}

// withoutNode removes a node from a list of rejected nodes, in place.
func withoutNode(rejected []cluster.Rejected, node string) []cluster.Rejected {
	return slices.DeleteFunc(rejected, func(r cluster.Rejected) bool { return r.Node == node })
}

// explainLowerRank returns the reason why b is preferred to a.
func explainLowerRank(a, b rank) catalog.Message {
	switch {
	case a.initializing != b.initializing:
		return catalog.New(catalog.RankInitializing)
	case a.hasOlderFiles != b.hasOlderFiles:
		return catalog.New(catalog.RankHasOlderFiles)
	case a.unconfirmed != b.unconfirmed:
		return catalog.New(catalog.RankUnconfirmed)
	case a.inMaintenance != b.inMaintenance:
		return catalog.New(catalog.RankInMaintenance)
	case a.quarantined != b.quarantined:
		return catalog.New(catalog.RankQuarantined)
	case a.lastFailure != b.lastFailure:
		return catalog.New(catalog.RankRecentFailure)
	case a.antiAffinityConflict != b.antiAffinityConflict:
		return catalog.New(catalog.RankAntiAffinity)
	case a.isNewOwner != b.isNewOwner:
		return catalog.New(catalog.RankNotLastOwner, "best", b.node)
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
