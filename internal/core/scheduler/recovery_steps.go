package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// recoverGroup applies the recovery policy to a group whose owner is reachable. It reports whether the group works and
// needs nothing, so that it may move for a reason that can wait.
func (d *decider) recoverGroup(g *cluster.GroupPolicy, gs cluster.GroupState) (isSettled bool) {
	// A report from before the latest decision would have the same fault handled twice.
	isCurrent := d.snap.Report(gs.Owner, g.Name).Epoch == gs.Epoch && !d.snap.hasOldConfig(gs.Owner)
	if !isCurrent || d.snap.awaitsRestartOrder(g, gs.Owner) || d.snap.IsLeaseExpired(gs.Owner) {
		return false
	}
	p := d.newPlanner(g, gs)
	p.observe()

	// The cluster does not work against an administrator who has stopped the owner's service.
	hasActed := false
	if len(p.faults) > 0 && p.report.StoppedManually == "" {
		hasActed = p.takeStep(p.awaitNewVersion(p.nextStep()))
		isStartingAfterFailure := p.health == cluster.HealthStarting && p.record.InOutage()
		servesNobody := p.health == cluster.HealthDead || isStartingAfterFailure
		if !hasActed && servesNobody {
			hasActed = p.startStoppedStandby()
		}
	}
	if !hasActed && g.HasHotStandby() {
		hasActed = p.restartStandby()
	}

	endsRollback := p.isRollbackRepaired()
	hasChanged := endsRollback || !p.record.Equal(gs.Recovery)
	if !hasActed && hasChanged {
		d.decided[g.Name] = true
		d.records = append(d.records, cluster.RecordRecovery{Group: g.Name, Epoch: gs.Epoch, Recovery: p.record, EndsRollback: endsRollback})
	}
	return !d.decided[g.Name] && p.health != cluster.HealthDead
}

// isRollbackRepaired reports whether the target of a move that was undone is a ready standby again. The delay gives the
// waiting command and the receivers of notifications time to learn of the rollback.
func (p *planner) isRollbackRepaired() bool {
	r := p.state.Rollback
	return r != nil && p.placer.suitability(p.group, r.FailedOn).IsReady() && p.waitSince(p.state.Since, outageEndsAfter) == 0
}

// takeStep proposes a step that is due, and reports whether it did. Otherwise it notes what comes next.
func (p *planner) takeStep(s step) bool {
	if s.rule == "" {
		if !s.note.IsZero() {
			p.note(*p.group, s.note)
		}
		return false
	}
	if s.wait > 0 {
		p.note(*p.group, p.announceAt(s, p.snap.View.Wall.Add(s.wait)))
		return false
	}
	isRestart := s.node == p.owner
	if isRestart && s.fault.report.MayStillRun {
		return false
	}
	if isRestart && s.fault.health != cluster.HealthDead && p.isRestartInProgress() {
		return false
	}
	if isRestart && s.rule == cluster.CauseFailing && p.awaitsDeployment(s.fault) {
		return false
	}

	if isWaiting := p.recheckDependencies(s); isWaiting {
		return false
	}
	if s.node == p.record.Trial.From {
		s.rule = cluster.CauseRollback
	}

	record := p.record
	failure, counts := p.newFailure(s.fault)
	if counts {
		record = record.WithFailure(p.owner, failure)
		record.StepAt = p.snap.View.Wall
	}
	switch {
	case !counts:
	case s.rule == cluster.CauseBetterNode && s.fault.report.State == cluster.StateOnline:
		record.Moves++
	case s.rule == cluster.CauseFailing, p.replacesFirstGuess(s):
		record.Guesses++
	case s.rule == cluster.CauseDead:
		record.Retries++
	case isRestart && p.record.Failures[p.owner].Changed:
		record = record.WithoutFailure(p.owner)
	}

	p.triggerResource = s.fault.resource.Name
	defer func() { p.triggerResource = "" }()
	reason := p.explain(s)
	if isRestart {
		alike := slices.DeleteFunc(slices.Clone(p.faults), func(f fault) bool { return f.health != s.fault.health })
		return p.orderRestart(p.owner, alike, record, reason)
	}
	release := cluster.Release{Group: p.group.Name, Epoch: p.state.Epoch, To: s.node, Recovery: &record,
		Counted: counts && s.rule == cluster.CauseDead}
	if s.rule == cluster.CauseRollback {
		release.Rollback = &cluster.Rollback{From: s.node, FailedOn: p.owner, Cause: reason.Evidence[0]}
	}
	trigger := cluster.TriggerFailover
	if p.isInitialStart(s.fault) {
		trigger = cluster.TriggerStart
	}
	return p.proposePlacement(*p.group, cluster.Proposal{Command: release, Trigger: trigger, Reason: reason})
}

// awaitsDeployment reports whether a guess must not restart the owner yet, because a deployment has just taken its standby
// away and may bring the repair. A deployment that is stuck does not hold the guess back (L1).
func (p *planner) awaitsDeployment(f fault) bool {
	d := p.snap.State.RunningDeployment()
	return d != nil && d.Group == p.group.Name && p.waitSince(d.Since, f.resource.PendingTimeout) > 0
}

// replacesFirstGuess reports whether rule 5 makes the move that would have been the first guess of rule 6. It then counts as
// that guess, so that the later ones become rarer as usual.
func (p *planner) replacesFirstGuess(s step) bool {
	return s.rule == cluster.CauseChanged && s.node != p.owner && s.fault.health == cluster.HealthFailing && p.record.Guesses == 0
}

// recheckDependencies requests fresh results before a step stops a failing service, and reports whether they are still
// missing. A dependency that accepts connections is checked rarely. It may have failed since, and rule 4 would then apply.
func (p *planner) recheckDependencies(s step) (isWaiting bool) {
	const maxAge = 10 * time.Second
	movesToRunningService := s.rule == cluster.CauseBetterNode && !p.group.NeedsColdStart()
	isSeenToHelp := s.rule == cluster.CauseRollback || movesToRunningService
	if isSeenToHelp || s.fault.health != cluster.HealthFailing || p.record.DependencyCheck.IsZero() {
		return false
	}
	if !p.snap.isRecent(p.record.DependencyCheck, maxAge) {
		p.record.DependencyCheck = p.snap.View.Wall
	}
	return slices.ContainsFunc([]string{p.owner, s.node}, func(node string) bool {
		return !p.snap.Report(node, p.group.Name).Dependencies.Check.Equal(p.record.DependencyCheck)
	})
}

// restartStandby restarts one hot standby that has failed its probes for long enough, and reports whether it did.
func (p *planner) restartStandby() bool {
	for _, c := range p.placer.candidates {
		report := c.reports[p.group.Name]
		failsProbes := slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool {
			return len(report.Resources[res.Name].FailedProbes) > 0
		})
		if c.name == p.owner || !failsProbes || !c.unavailable.IsZero() || p.snap.hasOldConfig(c.name) {
			continue
		}
		faults := slices.DeleteFunc(findFaults(p.group, p.state, report), func(f fault) bool {
			return len(f.probes) == 0 || f.health == cluster.HealthDead || !p.mayRestartOnStandby(f, c.name)
		})
		if len(faults) == 0 {
			continue
		}

		// While the owner does not respond, the standby may be all that is left.
		wait, isUseful := p.standbyRestartWait(c.name, faults[0])
		ownerResponds := p.health.Works() || p.health == cluster.HealthFailing
		if !isUseful || wait > 0 || !ownerResponds || p.isRestartInProgress() || p.isOwnersWaitEnding() {
			continue
		}
		name := faults[0].resource.Name
		return p.orderRestart(c.name, faults, p.record, cluster.Reason{Rule: cluster.RuleRestart, Cause: cluster.CauseStandby,
			Message:  catalog.New(catalog.RestartStandby, "resource", name, "node", c.name),
			Evidence: []catalog.Message{DescribeResource(name, c.name, faults[0].report)}})
	}
	return false
}

// isOwnersWaitEnding reports whether the owner is about to give up on a JVM that waits, although no dependency is known
// to be down. Its node then restarts the service without asking the leader.
func (p *planner) isOwnersWaitEnding() bool {
	isWaiting := slices.ContainsFunc(p.faults, func(f fault) bool { return f.report.AwaitedDependency != "" })
	_, isRestartAnnounced := p.findWaitingJVM()
	return (isRestartAnnounced || isWaiting && len(p.record.Unreachable) == 0) && p.waitWhileFailing(p.group.FailingTimeout) < time.Minute
}

// recoverStrandedGroup applies the recovery policy to a group that has lost its owner and that no node can take.
func (d *decider) recoverStrandedGroup(g *cluster.GroupPolicy, gs cluster.GroupState) {
	p := planner{decider: d, group: g, state: gs, record: gs.Recovery, owner: gs.Owner}
	p.startStoppedStandby()
}

// startStoppedStandby starts a hot standby that was stopped with the system's tools, for a group that serves nobody. It
// reports whether it did. A drain, a pause or maintenance mode shows that somebody is still working on the node.
func (p *planner) startStoppedStandby() bool {
	for _, c := range p.placer.candidates {
		report := c.reports[p.group.Name]
		if c.name == p.owner || report.StoppedManually == "" || report.Restarting || c.isSuspended() || !c.unavailable.IsZero() {
			continue
		}
		stopped := slices.DeleteFunc(findFaults(p.group, p.state, report), func(f fault) bool {
			return !f.report.StoppedManually || !p.mayRestartOnStandby(f, c.name)
		})
		if len(stopped) == 0 || !p.group.IsPossibleOwner(c.name) || p.waitFor(timerNeeded, c.name, stoppedStandbyDelay) > 0 {
			continue
		}
		return p.orderRestart(c.name, stopped, p.record, cluster.Reason{Rule: cluster.RuleRestart, Cause: cluster.CauseDead,
			Message: catalog.New(catalog.StartStoppedStandby, "group", p.group.Name, "resource", stopped[0].resource.Name, "node", c.name)})
	}
	return false
}

func (p *planner) mayRestartOnStandby(f fault, node string) bool {
	res := f.resource
	return res.RunOn == cluster.RunOnEveryNode && !res.MonitorOnly && f.report.Ineligible == "" &&
		!p.state.IsResourceOffline(res.Name, node) && !p.isInMaintenance(res.Name, node)
}

// orderRestart proposes that a node starts the resources of the faults again, and reports whether it did.
func (p *planner) orderRestart(node string, faults []fault, record cluster.Recovery, reason cluster.Reason) bool {
	order := cluster.OrderRestart{Group: p.group.Name, Epoch: p.state.Epoch, Node: node, Recovery: record}
	for _, f := range faults {
		order.Resources = append(order.Resources, f.resource.Name)
	}

	// If the node does not carry the order out, the next one waits for the whole delay again.
	p.resetTimer(timerFailing, node)
	p.resetTimer(timerNeeded, node)
	return p.propose(cluster.Proposal{Command: order, Reason: reason})
}

// awaitsRestartOrder reports whether a node's report is older than the restart that the leader has ordered there.
func (s *Snapshot) awaitsRestartOrder(g *cluster.GroupPolicy, node string) bool {
	order := s.State.Groups[g.Name].RestartOrder
	return order.Node == node && s.Report(node, g.Name).RestartOrder != order.Number
}

// isRestartInProgress reports whether the latest ordered restart has no result yet. A responding service is never
// restarted on two nodes at the same time.
func (p *planner) isRestartInProgress() bool {
	order := p.state.RestartOrder
	report, reachable := p.snap.CurrentReport(order.Node, p.group.Name)
	return reachable && slices.ContainsFunc(order.Resources, func(name string) bool {
		res, _ := p.group.Resource(name)
		r := report.Resources[name]
		isStarting := r.OverallHealth() == cluster.HealthStarting && !r.StoppedManually
		isPending := p.snap.awaitsRestartOrder(p.group, order.Node) || isStarting

		// The report that first shows the order still describes the service before its stop.
		if !isPending && r.State == cluster.StateOnline {
			isPending = p.waitSince(order.At, time.Second) > 0
		}
		return isPending && res.RunOn == cluster.RunOnEveryNode && p.waitSince(order.At, 2*res.PendingTimeout) > 0
	})
}

// explain returns the reason for the event of a step (E1).
func (p *planner) explain(s step) cluster.Reason {
	f := s.fault
	reason := cluster.Reason{Rule: cluster.RuleFailover, Cause: s.rule, Evidence: p.describeEvidence(f)}

	var code catalog.Code
	switch {
	case s.node == p.owner:
		code, reason.Rule = catalog.RestartOwner, cluster.RuleRestart
	case s.rule == cluster.CauseRollback:
		code = catalog.MoveUndone
	case f.report.Symptom == cluster.SymptomInjected:
		code, reason.Cause = catalog.FailoverAfterTest, cluster.CauseTest
	case f.report.Ineligible != "":
		code, reason.Cause = catalog.FailoverIneligible, cluster.CauseIneligible
	case p.isInitialStart(f): // Nothing has failed. Another node has only finished starting sooner.
		code, reason.Rule = catalog.AssignedReadyNode, cluster.RuleStart
	case s.rule == cluster.CauseChanged, s.rule == cluster.CauseFailing:
		code = catalog.FailoverAttempt
	case f.report.State == cluster.StateFailed:
		code = catalog.FailoverAfterFailure
	default:
		code = catalog.FailoverUnhealthy
	}
	reason.Message = catalog.New(code, "group", p.group.Name, "owner", p.owner, "resource", f.resource.Name, "to", s.node)
	if code == catalog.RestartOwner || code == catalog.FailoverAttempt {
		reason.Message = reason.Message.With(p.describeAttempt(s))
	}

	if s.node != p.owner {
		reason.Rejected = []cluster.Rejected{{Node: p.owner, Why: catalog.New(catalog.NodeIsFailingOwner, "node", p.owner)}}
	}
	reason.Rejected = appendRejected(reason.Rejected, p.standbys(), s.node)
	return reason
}

// describeAttempt says why rule 5, 6 or 7 makes an attempt.
func (p *planner) describeAttempt(s step) catalog.Message {
	switch {
	case s.rule == cluster.CauseFailing:
		return catalog.New(catalog.AttemptFailing, "since", p.record.Since)
	case s.rule == cluster.CauseDead:
		return catalog.New(catalog.AttemptDead)
	case p.record.Failures[s.node].Changed:
		return catalog.New(catalog.AttemptNodeChanged, "node", s.node)
	case s.node == p.owner:
		return catalog.New(catalog.AttemptDependencyBack)
	}
	return catalog.New(catalog.AttemptUntriedNode, "owner", p.owner, "node", s.node)
}

func (p *planner) describeEvidence(f fault) []catalog.Message {
	if f.isUnreachable {
		return []catalog.Message{p.verification.Summary(p.group.Name)}
	}
	detail := FirstMessage(catalog.Quote(f.report.Ineligible), f.report.Detail, catalog.Quote(string(f.health)))
	evidence := []catalog.Message{catalog.New(catalog.ResourceFault, "resource", f.resource.Name, "node", p.owner).With(detail)}
	if dependency := p.snap.describeDependencies(p.group, p.record); !dependency.IsZero() {
		evidence = append(evidence, dependency)
		// A dead service states its own cause, such as an exception. Failed probes are only a consequence.
		if f.health != cluster.HealthDead {
			slices.Reverse(evidence)
		}
	}
	if f.report.Finding != "" {
		evidence = append(evidence, catalog.New(catalog.HangFinding, "finding", f.report.Finding))
	}
	return evidence
}

// isInitialStart reports whether a resource is starting for the first time since the group was assigned, or since all
// nodes booted.
func (p *planner) isInitialStart(f fault) bool {
	if f.report.Restarts > 0 || f.health != cluster.HealthStarting {
		return false
	}
	// A service that a restarted agent found running may already have had clients.
	startedByAgent := f.report.State == cluster.StateOnlinePending
	justAssigned := p.state.Trigger == cluster.TriggerStart && p.snap.isRecent(p.state.Since, p.snap.Policy.GroupWaitDelay)
	isFirstStart := startedByAgent && justAssigned
	return p.snap.isColdStart() || isFirstStart
}

// announceAt returns the note for a step that is due at a later time.
func (p *planner) announceAt(s step, due time.Time) catalog.Message {
	if m := p.maintenanceOfFaults(); m != nil {
		return catalog.New(catalog.WaitRecoverySuppressed, "group", p.group.Name, "scope", m.Scope)
	}
	code := catalog.WaitFailover
	switch {
	case s.fault.health == cluster.HealthStarting:
		return catalog.New(catalog.WaitResourceStarting, "owner", p.owner, "resource", s.fault.resource.Name)
	case s.rule == cluster.CauseDead:
		code = catalog.WaitRetry
	case s.node == p.owner:
		code = catalog.WaitOwnerRestart
	}
	return catalog.New(code, "group", p.group.Name, "owner", p.owner, "to", s.node, "at", due.Round(time.Second))
}

// turnedOff returns the step for a rule that a key turns off.
func (p *planner) turnedOff(key string) step {
	return step{note: catalog.New(catalog.WaitTurnedOff, "group", p.group.Name, "key", key)}
}

// describeLocalRecovery returns the note for a fault about which the leader does nothing, or the zero Message.
func (p *planner) describeLocalRecovery(f fault) catalog.Message {
	var code catalog.Code
	switch {
	case f.report.Restart == cluster.RestartIneligible:
		code = catalog.WaitIneligibleOwner
	case f.health == cluster.HealthImpaired && len(f.probes) > 0:
		code = catalog.WaitImpaired
	case !f.health.IsDown():
		return catalog.Message{}
	case f.report.State != cluster.StateFailed:
		code = catalog.WaitNoBetterNode
	case f.resource.MonitorOnly:
		code = catalog.WaitMonitoredService
	case f.report.Restart == cluster.RestartSuppressed:
		code = catalog.WaitRestartSuppressed
	case f.resource.RunOn != cluster.RunOnEveryNode:
		return catalog.Message{}
	case f.report.Next.IsZero():
		code = catalog.WaitRestart
	default:
		return catalog.New(catalog.WaitRestartBackoff, "group", p.group.Name, "owner", p.owner, "resource", f.resource.Name,
			"at", f.report.Next)
	}
	return catalog.New(code, "owner", p.owner, "resource", f.resource.Name)
}

// planTrial returns what rule 2 needs to undo a planned move. It is zero if the owner has nothing to return to.
func (s *Snapshot) planTrial(g *cluster.GroupPolicy, gs cluster.GroupState) cluster.Trial {
	if d := s.State.RunningDeployment(); d != nil && d.Group == g.Name && d.NoRollback {
		return cluster.Trial{}
	}
	faults := findFaults(g, gs, s.Report(gs.Owner, g.Name))
	isDead := len(faults) > 0 && faults[0].health == cluster.HealthDead
	if g.RunsEverywhere() || isDead || s.Report(gs.Owner, g.Name).StoppedManually != "" {
		return cluster.Trial{}
	}
	return cluster.Trial{From: gs.Owner, FailedProbes: failedProbes(faults)}
}

// FailoverBudget counts a group's failovers within failover_period against failover_threshold. Only failovers
// to nodes on which the service is not known to work are counted.
type FailoverBudget struct {
	Used, Limit int
	Until       time.Time // wall-clock time at which the oldest failover expires; zero if Used is 0
}

// FailoverBudgetAt returns a group's budget at a wall-clock time. It ignores failovers in the future, which
// were recorded by a wrong clock.
func FailoverBudgetAt(s cluster.State, g cluster.GroupPolicy, at time.Time) FailoverBudget {
	b := FailoverBudget{Limit: g.FailoverThreshold}
	if b.Limit < 0 {
		b.Limit = max(1, len(s.PossibleOwners(g))-1)
	}
	for _, t := range s.Groups[g.Name].Failovers {
		if age := at.Sub(t); 0 <= age && age < g.FailoverPeriod {
			b.Used++
			if end := t.Add(g.FailoverPeriod); b.Until.IsZero() || end.Before(b.Until) {
				b.Until = end
			}
		}
	}
	return b
}
