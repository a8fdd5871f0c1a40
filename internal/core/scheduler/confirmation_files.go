package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file is the part of a confirmation that keeps guarantee L6: a planned move never takes users back to older files.
// The members compare their files and decide which ones are older. checkComparison is the one check of their result.

const (
	// comparisonWait is how long a planned move waits for a comparison that shows no progress. A member normally reports
	// its own failure first.
	comparisonWait = cluster.FileComparisonTimeout + 2*time.Second
	// urgentComparisonWait applies instead while the owner restarts a service or reboots, which cannot be refused.
	urgentComparisonWait = 3 * time.Second
)

// needsComparison reports whether the files must be compared before the group leaves the member from. That is not required
// while the service is down or starting there, because users are already waiting.
func (s *Snapshot) needsComparison(group, from string) bool {
	g, _ := s.Policy.Group(group)
	isUnavailable := func(f fault) bool { return f.health.IsDown() || f.health == cluster.HealthStarting }
	return !slices.ContainsFunc(findFaults(&g, s.State.Groups[group], s.Report(from, group)), isUnavailable)
}

// checkComparison decides whether the clients of a group may go from one member to another. compare describes the files
// of to. It is called only if one of the members has files to compare. isUrgent means that users are waiting for the move.
func (s *Snapshot) checkComparison(group, from, to string, isUrgent bool, compare func() (c cluster.FileComparison, isPending bool)) Obstacle {
	report := s.Report(to, group).Files
	if !report.IsCompared && !s.Report(from, group).Files.IsCompared {
		return Obstacle{}
	}
	c, isPending := compare()
	progress, failure := c.Progress, c.Error
	if isPending && !progress.IsReading() {
		return newObstacle(Comparing, catalog.MoveComparisonPending)
	}

	// A member reads only what has changed, and that may be the repair of a known difference.
	needsComparison := !isUrgent && s.needsComparison(group, from)
	if progress.IsReading() && (needsComparison || isPending) {
		return Obstacle{Kind: Comparing, Why: progress.Describe(), Progress: progress}
	}

	// Without a new result, the files that were known to be older still count. A deployment has made its own comparison
	// when it began, and the member's last result may name the very files that the deployment replaces.
	if progress.IsReading() || failure != "" {
		c = report.Peers[from]
		if d := s.State.RunningDeployment(); d.MayMoveGroup() && d.Group == group {
			c.Behind = nil
		}
		c.Error, c.Lacked = failure, s.findChange(group, from, to)
	}

	//safeguard:move-to-older-files
	if len(c.Behind) == 0 {
		switch {
		case progress.IsReading():
			return newObstacle(PartlyCompared, catalog.MoveFilesNotCompared, "node", to, "from", from, "error", "the comparison has not finished")
		//safeguard:move-without-result
		case failure != "" && needsComparison:
			return newObstacle(UnknownFiles, catalog.NodeFilesUnknown, "node", to, "from", from, "error", failure)
		case failure != "":
			return newObstacle(PartlyCompared, catalog.MoveFilesNotCompared, "node", to, "from", from, "error", failure)
		case len(c.Omitted) > 0:
			return newObstacle(PartlyCompared, catalog.MoveFilesOmitted, "node", to, "from", from, "files", c.Omitted)
		}
		return Obstacle{}
	}

	return Obstacle{Kind: OlderFiles, Why: s.describeOlderFiles(group, from, to, c)}
}

// checkFiles checks the comparison that a member reports for the ConfirmationRequest with a number or a later one.
func (s *Snapshot) checkFiles(group, from, to string, number uint64, isOverdue, isUrgent bool) Obstacle {
	return s.checkComparison(group, from, to, isUrgent, func() (cluster.FileComparison, bool) {
		switch c := s.Report(to, group).Files.Peers[from]; {
		case c.Request >= number:
			c.Lacked = s.findChange(group, from, to)
			c.Progress = cluster.FileProgress{} // It belongs to a later comparison.
			return c, false
		case c.Progress.IsReading():
			return cluster.FileComparison{Progress: c.Progress}, !isOverdue
		}
		return cluster.FileComparison{Error: "the comparison timed out"}, !isOverdue
	})
}

// findKnownLosses returns what users would lose by a move from one member to another, according to the latest comparison.
func (s *Snapshot) findKnownLosses(group, from, to string) Obstacles {
	var files Obstacle
	if len(s.Report(to, group).Files.Peers[from].Behind) > 0 { // The other case must be fast, because it is part of every ranking.
		files = s.checkFiles(group, from, to, 0, false, false)
	}
	return s.addData(files, s.State.RunningDeployment(), group, from, to)
}

// describeOlderStandby words the older files for the status. It names no repair while the difference may go away by itself. A
// member compares its files again at the end of its turn, and the previous result is outdated until then.
func (s *Snapshot) describeOlderStandby(group, node string, older catalog.Message) catalog.Message {
	switch gs := s.State.Groups[group]; {
	case s.AwaitsUpdate(node):
		return catalog.New(catalog.OlderFilesAwaitUpdate, "node", node).With(older)
	case s.Report(node, group).Files.Peers[gs.Owner].Request < gs.ConfirmationRequest.Number:
		return catalog.New(catalog.OlderFilesAwaitComparison).With(older)
	}
	return older
}

// AwaitsUpdate reports whether a patch, a deployment or a rolling run is changing a node, or is about to.
func (s *Snapshot) AwaitsUpdate(node string) bool {
	if run := s.State.Rolling; run.Current() != nil {
		if i := slices.IndexFunc(run.Turns, func(t cluster.RollingTurn) bool { return t.Node == node }); i >= 0 {
			return !run.Turns[i].IsFinished()
		}
	}
	return s.patchReport(node).IsWaiting()
}

// needsFileCheck reports whether L6 applies to a planned move of a group. It does not if the owner has failed, or if the
// owner makes no difference to clients. It does while an administrator has stopped the service, perhaps to change files.
func (s *Snapshot) needsFileCheck(g *cluster.GroupPolicy) bool {
	gs := s.State.Groups[g.Name]
	report, isReachable := s.CurrentReport(gs.Owner, g.Name)
	if !isReachable || gs.Phase != cluster.PhaseOwned || gs.Offline || g.RunsEverywhere() {
		return false
	}

	faults := findFaults(g, gs, report)
	isDead := len(faults) > 0 && faults[0].health == cluster.HealthDead
	return !isDead || report.StoppedManually != ""
}

// allowsOlderFiles reports whether the request that takes the clients of a group away from a node overrides L6.
func (s *Snapshot) allowsOlderFiles(group, node string, trigger cluster.Trigger) bool {
	gs, run := s.State.Groups[group], s.State.Rolling
	turn := run.Current()
	hasTurn := turn != nil && turn.Node == node
	switch {
	case trigger == cluster.TriggerMove:
		return gs.Plan != nil && gs.Plan.AllowOlder
	case trigger == cluster.TriggerRestart:
		return gs.ManualRestart.AllowOlder
	case trigger != cluster.TriggerDrain:
		return false
	case hasTurn && run.Patch != nil:
		return s.patchReport(node).AllowOlder
	case hasTurn && run.AllowOlder:
		return true
	case hasTurn && run.Deployment != nil && !run.Deployment.Failure.IsZero():
		return true // The purpose of a deployment's rollback is to return to the older files.
	}
	return s.State.Nodes[node].DrainAllowsOlder
}

// A Handover describes where the clients of a group go when they have to leave a member.
type Handover struct {
	Group, From string
	To          []string // the members that would do equally well, the best first; never empty
	// Deployment is set if the request is a deployment.
	Deployment *cluster.Deployment
}

// checkTargets returns the best result that check has for any of the targets.
func (h Handover) checkTargets(check func(to string) Obstacles) (best Obstacles) {
	for _, to := range h.To {
		obstacles := check(to)
		if len(obstacles.Preventing(PlannedMove)) == 0 {
			return obstacles
		}
		if best == nil || obstacles.Has(Comparing) && !best.Find(Comparing).Progress.IsReading() {
			best = obstacles
		}
	}
	return best
}

// CheckNow checks a handover with comparisons that the caller makes.
func (h Handover) CheckNow(s cluster.State, v View, compare func(to string) cluster.FileComparison) Obstacles {
	snap := &Snapshot{Policy: s.Policy, State: s, View: v}
	return h.checkTargets(func(to string) Obstacles {
		files := snap.checkComparison(h.Group, h.From, to, false, func() (cluster.FileComparison, bool) { return compare(to), false })
		return snap.addData(files, h.Deployment, h.Group, h.From, to)
	})
}

// PlanHandovers returns the handovers that L6 applies to if a node is drained. preferred is the requested target, or "".
func PlanHandovers(s cluster.State, v View, now time.Time, node, preferred string) []Handover {
	pl := newPlacer(newSnapshot(s.Policy, s, v, now))
	pl.countCurrentPlacements(s.Policy.Groups)
	return pl.findHandovers(node, preferred)
}

func (pl *placer) findHandovers(node, preferred string) (handovers []Handover) {
	snap := pl.snap
	for _, g := range snap.Policy.Groups {
		h := Handover{Group: g.Name, From: node}
		switch {
		// Every member serves clients, so it is enough that one member with the same files remains.
		case g.RunsEverywhere() && snap.isInRotation(&g, node):
			for _, other := range snap.State.PossibleOwners(g) {
				if other != node && snap.isInRotation(&g, other) {
					h.To = append(h.To, other)
				}
			}

		case snap.State.Groups[g.Name].Owner != node, !snap.needsFileCheck(&g):
		case pl.suitability(&g, preferred).Level >= Doubtful:
			h.To = []string{preferred}
		default:
			level := Doubtful
			for _, s := range pl.rankNodes(&g, node) {
				if s.Level >= level {
					h.To, level = append(h.To, s.Node), s.Level
				}
			}
		}
		if len(h.To) > 0 {
			handovers = append(handovers, h)
		}
	}
	return handovers
}

// isInRotation reports whether a node serves the clients of a group that runs everywhere.
func (s *Snapshot) isInRotation(g *cluster.GroupPolicy, node string) bool {
	isDrained := s.State.Nodes[node].Admin == cluster.AdminDrain || s.State.Balancing.Requests[node] != ""
	return !isDrained && g.IsPossibleOwner(node) && s.assessHotServices(g, node).responds
}

// A BlockedMove is a planned move that waits, because it would take the clients of a node to older files.
type BlockedMove struct {
	Group, From string
	Trigger     cluster.Trigger // empty before the drain of a rolling run or a patch
	Obstacles   Obstacles       // losses, or a reading that takes minutes
}

// awaitFiles obtains a comparison that is newer than the first of an uninterrupted series of calls, one in each decision.
// It waits for at most limit, unless a member is reading and the move requires a result.
func (d *decider) awaitFiles(group, from, to string, trigger cluster.Trigger, limit time.Duration) Obstacles {
	known := d.snap.findKnownLosses(group, from, to)
	if trigger == cluster.TriggerManualStop { // Only older files keep a group on a restarting owner.
		known = listObstacles(known.Find(OlderFiles))
	}
	switch isPreview := d.snap.View.IsPreview; {
	case isPreview && trigger == cluster.TriggerDrain: // The request has just passed Handover.CheckNow.
		return nil
	case isPreview, known.Has(UndeclaredData):
		return known
	}

	// The members repeat their comparison by themselves, so older files need no further requests. After the repair, one
	// more request shows that nothing else has changed.
	gs := d.snap.State.Groups[group]
	move := moveID{group: group, trigger: trigger, epoch: gs.Epoch, config: d.snap.State.ConfigVersion, filesOf: from, filesOn: to}
	awaited, isKnown := d.snap.View.PendingMoves[move]
	latest := d.snap.Report(to, group).Files.Peers[from]
	isRepaired := awaited.foundOlderFiles && len(latest.Behind) == 0 && latest.Error == "" && latest.Request >= awaited.number
	if !isKnown || isRepaired {
		awaited = awaitedConfirmation{node: to, number: gs.ConfirmationRequest.Number + 1, deadline: d.snap.Now.Add(limit)}
	}

	check := d.snap.checkAwaitedFiles(move, awaited)
	if check.isPending() {
		d.requestConfirmation(group, awaited.number)
		if d.snap.Now.Before(awaited.deadline) {
			d.wakeAt(awaited.deadline)
		}
	}
	if check.Progress.IsSlow {
		d.blocked = append(d.blocked, BlockedMove{Group: group, From: from, Trigger: trigger,
			Obstacles: Obstacles{newObstacle(Comparing, catalog.MoveFilesReadSlowly, "node", check.Progress.Node)}})
	}
	awaited.foundOlderFiles = check.isLoss()
	d.keepPending(move, awaited)
	return listObstacles(check)
}

func (s *Snapshot) checkAwaitedFiles(move moveID, awaited awaitedConfirmation) Obstacle {
	isUrgent := move.trigger == cluster.TriggerManualStop || move.trigger == cluster.TriggerNodeLeaving
	return s.checkFiles(move.group, move.filesOf, move.filesOn, awaited.number, !s.Now.Before(awaited.deadline), isUrgent)
}

// awaitHandovers returns why a patch or a rolling run must not drain a node yet.
func (d *decider) awaitHandovers(node string) (pending Obstacles) {
	for _, h := range d.placer.findHandovers(node, "") {
		obstacles := h.checkTargets(func(to string) Obstacles { return d.awaitFiles(h.Group, node, to, "", comparisonWait) })
		if obstacles.HasLoss() {
			d.blocked = append(d.blocked, BlockedMove{Group: h.Group, From: node, Obstacles: obstacles})
			return obstacles
		}
		if obstacles.Has(Comparing) {
			pending = obstacles
		}
	}
	return pending
}

// findBlockingLosses returns the losses that have blocked a move away from a node in this decision. An empty group stands for
// any group.
func (d *decider) findBlockingLosses(group, node string, triggers ...cluster.Trigger) Obstacles {
	for _, b := range d.blocked {
		isSameGroup := group == "" || b.Group == group
		if isSameGroup && b.From == node && slices.Contains(triggers, b.Trigger) && b.Obstacles.HasLoss() {
			return b.Obstacles
		}
	}
	return nil
}

// awaitRestartTarget returns why a group stays on an owner whose service an administrator is restarting, or the zero
// Message. The usual reason for such a restart is a changed file, which a move to the hot standby would undo.
func (d *decider) awaitRestartTarget(g *cluster.GroupPolicy, to string) catalog.Message {
	if g.RunsEverywhere() {
		return catalog.Message{}
	}

	owner := d.snap.State.Groups[g.Name].Owner
	switch obstacles := d.awaitFiles(g.Name, owner, to, cluster.TriggerManualStop, urgentComparisonWait); {
	case obstacles.Has(Comparing):
		return catalog.New(catalog.MoveComparisonPending)
	case obstacles.HasLoss():
		return catalog.New(catalog.RestartStaysOnOwner, "group", g.Name, "owner", owner).With(obstacles.Why())
	}
	return catalog.Message{}
}

// awaitRestartInPlace is awaitRestartTarget for the start that follows the stop. It returns the zero Message if the faults
// of the owner have another cause, or if that start has failed.
func (p *planner) awaitRestartInPlace(to string) catalog.Message {
	request := p.state.ManualRestart
	isRequested := request.Step == cluster.RestartStopped && request.Node == p.owner && request.Epoch == p.state.Epoch
	isStarting := slices.ContainsFunc(p.faults, func(f fault) bool {
		// A start that the agent has not initiated can be reported as failing until its probes pass.
		isFirstAttempt := isRequested && f.report.Restarts == 0 && f.health == cluster.HealthStarting && !f.resource.Address
		return isFirstAttempt || f.report.RestartedExternally
	})
	restart := Timer{condition: timerRestarting, group: p.group.Name, node: p.owner, epoch: p.state.Epoch}
	_, wasRestarting := p.snap.View.Timers[restart]

	switch {
	case p.health == cluster.HealthDead:
		return catalog.Message{}
	case isStarting:
	case !wasRestarting:
		return catalog.Message{}
	case p.waitFor(timerRestarted, p.owner, warmUpTime(p.faults[0])) == 0: // A proxy fails its probes a little longer.
		return catalog.Message{}
	}
	p.keepTimer(restart)
	return p.awaitRestartTarget(p.group, to)
}
