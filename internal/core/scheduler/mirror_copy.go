package scheduler

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// This file answers whether a member's copy of the mirrored directories lets it run a group (guarantee M1). mirror.go acts
// on the answer. See "Mirrored data" in the DESIGN.md of package cluster.

// A memberCopy is what the leader knows about one mirrored directory on one member.
type memberCopy struct {
	cluster.DirectoryReport
	group      *cluster.GroupPolicy
	node, path string
	isRead     bool                 // the member has reported on the directory
	record     cluster.MirrorRecord // what the stored record means in the current state
}

func (s *Snapshot) readCopy(g *cluster.GroupPolicy, node, path string) memberCopy {
	report, isRead := s.Report(node, g.Name).Mirror.Directories[path]
	return memberCopy{DirectoryReport: report, group: g, node: node, path: path, isRead: isRead,
		record: s.State.ReadMirrorRecord(g.Name, path, node, report.Record)}
}

// refuse returns an obstacle about the copy.
func (c memberCopy) refuse(kind ObstacleKind, code catalog.Code, args ...any) Obstacle {
	return newObstacle(kind, code, append(args, "group", c.group.Name, "node", c.node, "path", c.path)...)
}

// blameProblem explains an obstacle that normally passes by itself with a problem of one of the members, if an administrator has to
// repair that. It would not help to wait.
func blameProblem(o Obstacle, members ...memberCopy) Obstacle {
	for _, c := range members {
		if c.Problem.Remedy(nil, nil) != "" {
			o.Why = c.refuse(o.Kind, catalog.CopyBlocked).Why.With(c.Problem)
			break
		}
	}
	return o
}

// CheckCopies returns the worst obstacle in a member's copies of the mirrored directories of a group, or the zero Obstacle. For
// the owner, it is what keeps the group from starting.
func (s *Snapshot) CheckCopies(g *cluster.GroupPolicy, node string) Obstacle {
	if all := s.listCopyObstacles(g, node); len(all) > 0 {
		return all[0]
	}
	return Obstacle{}
}

// listCopyObstacles returns all obstacles in a member's copies, the worst first.
func (s *Snapshot) listCopyObstacles(g *cluster.GroupPolicy, node string) (all Obstacles) {
	for _, path := range g.MirroredData {
		c := s.readCopy(g, node, path)
		o := s.checkCopy(c)
		all = append(all, listObstacles(o)...)
		if !o.prevents(RescueMove) {
			all = append(all, listObstacles(s.checkLag(c))...)
		}
	}
	slices.SortStableFunc(all, func(a, b Obstacle) int { return cmp.Compare(a.Kind, b.Kind) })
	return all
}

// checkCopy applies the rules to one directory.
func (s *Snapshot) checkCopy(c memberCopy) Obstacle {
	gs := s.State.Groups[c.group.Name]
	switch {
	case !c.isRead:
		return c.refuse(UnusableCopy, catalog.CopyNotRead)
	case c.Fault == cluster.DiskUnmounted:
		return c.refuse(UnusableCopy, catalog.CopyDiskUnmounted)
	case c.Fault != "":
		return c.refuse(UnusableCopy, catalog.CopyDiskFailed)
	}

	// A new declaration has no records yet. The files of one member are the data.
	if !gs.Mirror.Directories[c.path].IsSeeded {
		//safeguard:mirror-any-source
		if source := gs.MirrorSource(c.path); source != "" && source != c.node {
			return c.refuse(UnusableCopy, catalog.CopyNotChosen, "source", source)
		}
		return Obstacle{}
	}

	// Somebody may have replaced the directory on purpose, so not even an exact copy of the previous files starts unasked.
	writer := s.readCopy(c.group, gs.Mirror.Permit.Node, c.path)
	isSameMachine := s.State.Nodes[writer.node].ID == gs.Mirror.Permit.NodeID
	//safeguard:mirror-ignores-replaced
	if isSameMachine && s.IsReachable(writer.node) && writer.isRead && writer.Fault == "" && writer.record.Kind == "" {
		return writer.refuse(UnusableCopy, catalog.CopyReplaced, "other", s.State.MirrorPeer(*c.group, writer.node))
	}
	//safeguard:mirror-incomplete-starts
	if !c.record.IsComplete() {
		return c.refuse(UnusableCopy, catalog.CopyIncomplete)
	}

	// An owner that has its permit keeps it, and makes its standby exact with a final pass.
	lostAt, isLost := s.findLastWrite(writer)
	if s.isSending(writer) {
		if c.node == writer.node {
			return Obstacle{}
		}
		if !isLost {
			return s.checkBacklog(c, writer)
		}
	}

	// An exact copy has everything that the group has ever written. A member that is ahead shows that this one was reverted.
	ahead := s.findMemberAhead(c)
	//safeguard:mirror-ignores-ahead
	if gs.Mirror.IsLatestHead(c.record) && ahead == "" {
		return Obstacle{}
	}
	if c.node == writer.node {
		return c.refuse(UnusableCopy, catalog.CopyWentBack, "other", ahead)
	}

	isWriterOlder := c.record.IsAheadOf(writer.record) || !gs.Mirror.IsLatestHead(writer.record)
	if !isLost && isSameMachine && s.IsReachable(writer.node) && writer.isRead && isWriterOlder {
		return writer.refuse(UnusableCopy, catalog.CopyWentBack, "other", s.findMemberAhead(writer))
	}

	// Anything else loses files, which is better than an outage only if the last owner cannot supply them, and they are few.
	cutAt, isAgeKnown := s.findLastCut(c)
	isAwaited := s.isAwaitingReboot(c.group) && gs.RebootWait.CopyOn != ""
	//safeguard:mirror-recent-beside-owner
	if !isLost || isAwaited {
		age, _ := s.CopyAge(c.group, c.node, c.path)
		return c.refuse(UnusableCopy, catalog.CopyNotExact, "owner", writer.node, "age", formatAge(age, isAgeKnown))
	}

	// A member that was reverted with its memory has a clock that went back too. Its cut then seems to follow the loss, or to be
	// more recent than its stamp allows. Rounding and a final pass account for two stamps.
	lag, limit := lostAt.Sub(cutAt), c.group.MirrorMaxAge
	maxStamp := c.record.Position.Stamp + uint64(max(0, lag)/cluster.MirrorStampInterval) + 2
	//safeguard:mirror-trusts-reverted-clock
	isClockReverted := lag < -cluster.MirrorStampInterval || writer.record.Position.Stamp > maxStamp
	if !isAgeKnown || isClockReverted {
		return c.refuse(UnusableCopy, catalog.CopyAgeUnknown, "owner", writer.node)
	}
	//safeguard:mirror-any-age
	if lag > limit || limit == 0 {
		return c.refuse(UnusableCopy, catalog.CopyTooOld, "owner", writer.node, "age", formatAge(lag, true), "limit", limit)
	}
	return Obstacle{}
}

// isSending reports whether the last owner, according to its latest report, still uses its permit for a directory.
func (s *Snapshot) isSending(writer memberCopy) bool {
	gs, report := s.State.Groups[writer.group.Name], s.Report(writer.node, writer.group.Name)
	return gs.HasMirrorPermit(writer.node, report.Mirror.BootID) && report.Released < gs.Epoch &&
		writer.Fault == "" && gs.Mirror.IsLatestHead(writer.record)
}

// checkBacklog returns what keeps a sender from making a complete copy exact in time.
func (s *Snapshot) checkBacklog(c, sender memberCopy) Obstacle {
	// An owner that is shutting down cannot wait, and one that is releasing has stopped sending for the final pass.
	if s.View.Nodes[sender.node].Report.Leaving || s.State.Groups[c.group.Name].Phase == cluster.PhaseReleasing {
		return Obstacle{}
	}

	switch {
	case !sender.IsFollowed:
		return blameProblem(c.refuse(DistantCopy, catalog.CopyCatchingUp, "duration", formatAge(sender.Remaining, sender.Remaining > 0)), c, sender)
	//safeguard:mirror-any-backlog
	case sender.Backlog > cluster.MaxRecoveryBacklog:
		return c.refuse(DistantCopy, catalog.CopyCatchingUp, "duration", formatAge(sender.Backlog, true))
	case sender.Backlog > cluster.MaxPlannedBacklog:
		return c.refuse(BusyCopy, catalog.CopyCatchingUp, "duration", formatAge(sender.Backlog, true))
	case sender.ForeignWriter != "":
		return c.refuse(BusyCopy, catalog.CopyForeignWriter, "owner", sender.node, "process", sender.ForeignWriter)
	}
	return Obstacle{}
}

// checkLag says that a copy would be too old if its sender were lost now.
func (s *Snapshot) checkLag(c memberCopy) Obstacle {
	sender, limit := s.readCopy(c.group, s.State.Groups[c.group.Name].Owner, c.path), c.group.MirrorMaxAge
	if _, isLost := s.findLastWrite(sender); isLost || limit == 0 || c.node == sender.node || !s.isSending(sender) {
		return Obstacle{}
	}
	if age, isKnown := s.CopyAge(c.group, c.node, c.path); isKnown && age <= limit {
		return Obstacle{}
	}
	return c.refuse(LaggingCopy, catalog.CopyLagging, "limit", limit)
}

// findMemberAhead returns a reachable member that has a later state of a directory than c, or "".
func (s *Snapshot) findMemberAhead(c memberCopy) string {
	for _, other := range s.State.PossibleOwners(*c.group) {
		theirs := s.readCopy(c.group, other, c.path)
		// A record of a later declaration shows that the Raft log was reverted too.
		if other != c.node && s.IsReachable(other) && cmp.Or(theirs.record, theirs.Record).IsAheadOf(c.record) {
			return other
		}
	}
	return ""
}

// findLastWrite reports whether the last owner is lost or has lost its disk, and if so the last moment, on the leader's clock, at
// which it could write. That moment does not depend on how long the takeover has waited.
func (s *Snapshot) findLastWrite(writer memberCopy) (at time.Time, isLost bool) {
	node := s.View.Nodes[writer.node]
	switch {
	case writer.Fault != "" && s.IsReachable(writer.node):
		return node.toLeaderTime(writer.FaultSince), true
	case !s.IsLeaseExpired(writer.node):
		return s.Now, s.isFenced(writer.node) || s.isStalled(writer.node, stalledOwnerTimeout)
	}

	// Every lease of the node had a promise from one of these voters. The others may have been cut off from it for hours.
	for _, voter := range s.expiredVoters(writer.node) {
		//safeguard:mirror-earliest-promise
		if end := s.findPromiseEnd(voter, writer.node); end.After(at) {
			at = end
		}
	}
	return at, true
}

// findPromiseEnd returns when the last promise of a voter to a node has ended at the latest, on the leader's clock.
func (s *Snapshot) findPromiseEnd(voter, node string) time.Time {
	// The node may have cast the vote of a witness store until the other member has acquired it.
	if lease.IsWitnessStore(voter) {
		//safeguard:mirror-ignores-witness-store
		return cmp.Or(s.View.Nodes[s.State.OtherMember(node)].WitnessVoteSince, s.Now)
	}
	reporter := s.View.Nodes[voter]
	if end, isKnown := reporter.PromiseEnds[node]; isKnown {
		return reporter.toLeaderTime(end)
	}
	return s.Now
}

// toLeaderTime converts a time of the node's boot-time clock. The result is late by the delay of one heartbeat.
func (n Node) toLeaderTime(t time.Time) time.Time { return n.LastSeen.Add(t.Sub(n.SentAt)) }

// findLastCut returns when a copy was last known to be current, on the leader's clock.
func (s *Snapshot) findLastCut(c memberCopy) (at time.Time, isKnown bool) {
	return s.View.Nodes[c.node].toLeaderTime(c.CurrentAt), !c.CurrentAt.IsZero()
}

// CopyAge returns how long ago a member's copy of a mirrored directory was last known to be current. It may be up to one second
// too high. The age is unknown from a boot until the next cut.
func (s *Snapshot) CopyAge(g *cluster.GroupPolicy, node, path string) (age time.Duration, isKnown bool) {
	at, isKnown := s.findLastCut(s.readCopy(g, node, path))
	if !isKnown {
		return 0, false
	}
	return max(0, s.Now.Sub(at)), true
}

// findInexactCopies returns the mirrored directories in which a member may lack files, or has files that went back in time.
func (s *Snapshot) findInexactCopies(g *cluster.GroupPolicy, node string) []string {
	gs := s.State.Groups[g.Name]
	return slices.DeleteFunc(slices.Clone(g.MirroredData), func(path string) bool {
		c := s.readCopy(g, node, path)
		hasEverything := !gs.Mirror.Directories[path].IsSeeded || gs.Mirror.IsLatestHead(c.record)
		return hasEverything && s.checkCopy(c).Kind == 0
	})
}

// formatAge returns a duration as the argument of a message, which is left out if the duration is unknown.
func formatAge(d time.Duration, isKnown bool) any {
	if !isKnown {
		return nil
	}
	return max(time.Second, d.Round(time.Second))
}

// checkLeftOut names the files of a mirrored directory that forbid a planned move from a member, because its copy lacks them. Like
// undeclared data, they prevent neither the rollback of a deployment nor a sync.
func (s *Snapshot) checkLeftOut(d *cluster.Deployment, group, from string) Obstacle {
	paths := s.findPartlyCopied(group, from)
	isUndoing := d != nil && d.Group == group && (d.Reverts || d.Sync != nil)
	if len(paths) == 0 || isUndoing || from != s.State.Groups[group].Owner || !s.needsComparison(group, from) {
		return Obstacle{}
	}
	return Obstacle{Kind: UndeclaredData, Why: s.Report(from, group).Mirror.Directories[paths[0]].LeftOut}
}

// findPartlyCopied returns the sorted mirrored directories of which a sender leaves files out.
func (s *Snapshot) findPartlyCopied(group, sender string) (paths []string) {
	// order-free: the result is sorted.
	for path, dir := range s.Report(sender, group).Mirror.Directories {
		if !dir.LeftOut.IsZero() {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}
