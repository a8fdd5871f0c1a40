package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// Level says how well a node could run a group. It follows from the node's Obstacles. A move that picks a target names the
// lowest level that it accepts.
type Level int

const (
	Impossible  Level = iota // The node can take no move.
	Reserved                 // The node can take only a RescueMove.
	Doubtful                 // The node can also take a ForcedMove, because a check can be wrong.
	NoWorse                  // The node can also take the planned work of an administrator, who may be deploying the repair.
	Untested                 // The node is a ready standby.
	SeenWorking              // All services run on the node, and pass every probe that the owner passes.
)

// Suitability is the only answer to the question whether a node may take a group.
type Suitability struct {
	Node      string
	Obstacles Obstacles
	// Level and Why summarize the obstacles to an ElectiveMove. The others lower no Level, because a failover ignores them.
	Level Level
	Why   catalog.Message

	hot             hotServices
	isUnreachable   bool // other nodes cannot use the hot services
	isOnlySuspended bool // the node could take the group if it were not paused, drained or being fenced
	rank
}

// rateIneligible returns the Suitability of a node that can never own a group.
func rateIneligible(node string, why catalog.Message) Suitability {
	return Suitability{Node: node, Obstacles: Obstacles{{Kind: Ineligible, Why: why}}, Why: why}
}

// IsReady reports whether the node is a ready standby.
func (s Suitability) IsReady() bool { return s.Level >= Untested }

// hotServices summarizes the required services of a group that run on every node. Without any, all is well.
type hotServices struct {
	health        cluster.Health // the worst
	responds      bool           // all are online, and none hangs
	works         bool           // they serve clients, or did so when their probes last had a result
	failedProbes  []string       // the deciding probes that are down, as RESOURCE/PROBE
	doubtedProbes []string       // the same, and those whose latest check has failed
}

func (s *Snapshot) assessHotServices(g *cluster.GroupPolicy, node string) hotServices {
	report, _ := s.CurrentReport(node, g.Name)
	offline := s.State.Groups[g.Name].OfflineResources
	hot := hotServices{health: cluster.HealthHealthy, responds: true, works: true}
	for _, res := range g.Resources {
		if res.RunOn != cluster.RunOnEveryNode || offline[res.Name] || g.IsOptional(res) {
			continue
		}
		r := report.Resources[res.Name]
		if r.OverallHealth().IsWorseThan(hot.health) {
			hot.health = r.OverallHealth()
		}
		hot.responds = hot.responds && r.State == cluster.StateOnline && r.Health != cluster.HealthDead
		hot.works = hot.responds && report.Ready
		hot.failedProbes = append(hot.failedProbes, qualify(res.Name, r.FailedProbes)...)
		hot.doubtedProbes = slices.Concat(hot.doubtedProbes, qualify(res.Name, r.FailedProbes), qualify(res.Name, r.SuspectProbes))
	}
	return hot
}

// suitability rates a node as the next owner of a group.
func (pl *placer) suitability(g *cluster.GroupPolicy, node string) Suitability {
	c := pl.candidateByName[node]
	if c == nil {
		return rateIneligible(node, catalog.New(catalog.NoSuchNode, "node", node))
	}
	return pl.rateCandidate(g, c)
}

// suitabilityIfResumed is like suitability, but ignores a pause or a drain, which says nothing about the result of a
// deployment or a patch.
func (pl *placer) suitabilityIfResumed(g *cluster.GroupPolicy, node string) Suitability {
	c := pl.candidateByName[node]
	if c == nil || !c.isPaused {
		return pl.suitability(g, node)
	}
	resumed := *c
	resumed.isPaused, resumed.suspended = false, catalog.Message{}
	return pl.rateCandidate(g, &resumed)
}

func (pl *placer) rateCandidate(g *cluster.GroupPolicy, c *candidate) Suitability {
	c = pl.forGroup(c, g.Name)
	node := c.name
	if c.isWitness || !g.IsPossibleOwner(node) {
		return rateIneligible(node, c.cannotOwnReason())
	}
	snap := pl.snap
	unreachable := snap.unreachableStandbyReason(g, node)
	s := Suitability{Node: node, hot: snap.assessHotServices(g, node), isUnreachable: !unreachable.IsZero(), rank: pl.rankCandidate(c, g)}
	condition := pl.checkCondition(g, c, &s, unreachable)

	// A copy that prevents more kinds of move than the node's condition determines the level.
	var copies Obstacles
	if g.IsMirrored() && !pl.ignoresCopies {
		copies = snap.listCopyObstacles(g, node)
		s.isOnlySuspended = s.isOnlySuspended && len(copies.Preventing(RescueMove)) == 0
	}
	s.Obstacles = append(listObstacles(condition), copies...)
	for i, o := range s.Obstacles {
		if o.prevents(RescueMove) && !condition.prevents(RescueMove) || o.prevents(ElectiveMove) && condition.Kind == 0 {
			condition = o
			s.Obstacles[0], s.Obstacles[i] = o, s.Obstacles[0]
		}
	}

	s.Obstacles = slices.Concat(s.Obstacles, listObstacles(snap.checkSessions(g, node), snap.recentRefusal(g.Name, node), snap.checkReboot(g, node)),
		snap.findKnownLosses(g.Name, snap.State.Groups[g.Name].Owner, node))
	s.hasOlderFiles, s.unconfirmed = s.Obstacles.Has(OlderFiles), s.Obstacles.Has(SlowDisk) || s.Obstacles.Has(FailsProbe)

	s.Why = condition.Why
	switch {
	case condition.prevents(RescueMove):
		s.Level = Impossible
	case condition.prevents(ForcedMove):
		s.Level = Reserved
	case condition.prevents(PlannedMove):
		s.Level = Doubtful
	case condition.prevents(ElectiveMove):
		s.Level = NoWorse
	case g.OnlyAddressesMove():
		s.Level = SeenWorking
	default:
		s.Level = Untested
	}
	return s
}

// checkCondition returns the worst obstacle in the condition of a node and of its services, and sets s.isOnlySuspended.
func (pl *placer) checkCondition(g *cluster.GroupPolicy, c *candidate, s *Suitability, unreachable catalog.Message) Obstacle {
	snap, node := pl.snap, c.name
	gs := snap.State.Groups[g.Name]
	ineligible := pl.ineligibleReason(c, g)
	if ineligible.IsZero() && g.EnforceAntiAffinity && s.antiAffinityConflict {
		ineligible = catalog.New(catalog.NodeAntiAffinity, "node", node)
	}

	// Work on a suspended node must not be disturbed, so it takes only a virtual IP, for a service that already runs. No
	// work has begun while the group is on trial. A fence device can take minutes, and if it still acts, the group
	// fails over again.
	if c.isSuspended() {
		s.isOnlySuspended = ineligible.IsZero()
		isUntouched := gs.Recovery.Trial.From == node && gs.Owner != node && snap.State.Maintenance.Overlapping(g.Name, node) == nil
		canTakeBack := isUntouched && s.hot.responds
		needsOnlyAddress := g.OnlyAddressesMove() && s.hot.works
		isUsable := canTakeBack || needsOnlyAddress
		//safeguard:drained-idles
		isFallback := isUsable && !s.isUnreachable && !snap.State.Nodes[node].DrainForce
		//safeguard:fenced-idles
		awaitsFencing := c.isBeingFenced() && !snap.isConfirmedOff(node)
		isLastResort := isFallback || awaitsFencing
		if s.isOnlySuspended && isLastResort {
			return Obstacle{Kind: Suspended, Why: c.suspended}
		}
		ineligible = c.suspended
	}
	if !ineligible.IsZero() {
		return Obstacle{Kind: Ineligible, Why: ineligible}
	}

	report := c.reports[g.Name]
	_, failedCheck := snap.failedCheck(g, node)
	failsMore := len(s.hot.doubtedProbes) > 0 && !containsAll(snap.assessHotServices(g, gs.Owner).doubtedProbes, s.hot.doubtedProbes)
	switch {
	case snap.View.Nodes[node].Report.DiskFailing:
		return newObstacle(LikelyToFail, catalog.NodeDiskNotWritable, "node", node)
	case !failedCheck.IsZero():
		return Obstacle{Kind: LikelyToFail, Why: failedCheck}
	case g.HasHotStandby() && snap.hasOldConfig(node): // The new configuration may restart its service.
		return newObstacle(LikelyToFail, catalog.NodeHasOldConfig, "node", node, "version", snap.State.ConfigVersion)
	// A stopping owner cannot wait for the pending restart, which is then deferred (see State.DefersRestart).
	case report.StaleConfig && !snap.View.Nodes[gs.Owner].Report.Leaving:
		return newObstacle(LikelyToFail, catalog.NodeHasOldSettings, "node", node)
	case s.isUnreachable:
		return Obstacle{Kind: LikelyToFail, Why: unreachable}
	case !failsMore && s.hot.works:
		return Obstacle{}
	case !failsMore && s.hot.responds && s.hot.health == cluster.HealthFailing:
		return Obstacle{Kind: FailsLikeOwner, Why: describeNotReady(*g, node, report)}
	}
	return Obstacle{Kind: LikelyToFail, Why: describeNotReady(*g, node, report)}
}

// failedCheck returns a resource that would probably not work on a node although no probe shows that, and the reason.
func (s *Snapshot) failedCheck(g *cluster.GroupPolicy, node string) (resource string, why catalog.Message) {
	report, gs := s.Report(node, g.Name), s.State.Groups[g.Name]
	if check := report.FailedCheck; !check.IsZero() {
		return check.Resource, catalog.New(catalog.NodeFailsCheck, "resource", check.Resource, "node", node).With(check.Why)
	}

	// Until the owner has a result for this outage, the dependency may be down for all nodes.
	owner := s.Report(gs.Owner, g.Name).Dependencies
	for _, endpoint := range report.Dependencies.Unreachable {
		if !slices.Contains(owner.Unreachable, endpoint) && !owner.Check.Before(gs.Recovery.Since) && g.NeedsColdStart() {
			return mainService(g), catalog.New(catalog.DependencyCutOff, "nodes", node).With(catalog.NameDependency(endpoint))
		}
	}
	if f := gs.Recovery.Failures[node]; f.Persists() {
		code := catalog.NodeFailedLastStart
		if f.Kind == cluster.FailedUnreachable {
			code = catalog.NodeWasUnreachable
		}
		return f.Resource, catalog.New(code, "group", g.Name, "resource", f.Resource, "node", node, "at", f.At).With(f.Why)
	}
	return "", catalog.Message{}
}

// mayReturnTo reports whether a planned move away from a node can be undone.
func (pl *placer) mayReturnTo(g *cluster.GroupPolicy, node string) bool {
	s := pl.suitability(g, node)
	return s.Level >= Reserved && s.hot.responds && pl.snap.State.Maintenance.Overlapping(g.Name, node) == nil
}

// switchoverWaitReason returns why a planned move to a node should wait, or the zero Message. If the group does not run
// on its owner, the move costs clients nothing.
func (s *Snapshot) switchoverWaitReason(g cluster.GroupPolicy, gs cluster.GroupState, to Suitability) catalog.Message {
	if to.Obstacles.Has(DistantCopy) || to.Obstacles.Has(BusyCopy) {
		return to.Obstacles.Why()
	}
	if to.Obstacles.Has(MissedSessions) || to.Level < NoWorse && s.RunsOnOwner(g, gs) {
		return to.Obstacles.Why()
	}
	return catalog.Message{}
}

// Standbys returns for each group the suitability of its possible owners other than the current one, the best first.
func Standbys(p cluster.Policy, s cluster.State, v View, now time.Time) map[string][]Suitability {
	pl := newPlacer(newSnapshot(p, s, v, now))
	pl.countCurrentPlacements(p.Groups)
	out := make(map[string][]Suitability, len(p.Groups))
	for _, g := range p.Groups {
		out[g.Name] = slices.DeleteFunc(pl.rankNodes(&g, s.Groups[g.Name].Owner), func(other Suitability) bool {
			return pl.candidateByName[other.Node].isWitness || !g.IsPossibleOwner(other.Node)
		})
		for _, standby := range out[g.Name] {
			if i := slices.IndexFunc(standby.Obstacles, func(o Obstacle) bool { return o.Kind == OlderFiles }); i >= 0 {
				standby.Obstacles[i].Why = pl.snap.describeOlderStandby(g.Name, standby.Node, standby.Obstacles[i].Why)
			}
		}
	}
	return out
}
