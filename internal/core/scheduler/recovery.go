package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// This file is the recovery policy, which docs/concepts/recovery.md explains to users.
//
// A restart, or the move of a cold group, costs a start and every session. The cluster therefore takes such a step only
// if it has evidence that the step will help, or if there is nothing left to lose. A probe is a sample, and one that
// fails does not show that nobody is served. When in doubt, the cluster does what a single server does: it keeps running.
//
// recovery_facts.go gathers the input of the rules, and recovery_steps.go turns their result into commands.

const (
	// slowStartDelay lets an owner finish a start that began together with that of its standby.
	slowStartDelay = time.Second
	// dependencyDelay covers three attempts to connect, and exceeds the tolerated pause.
	dependencyDelay = 15 * time.Second
	// maxReconnectDelay is the longest pause between two retransmissions of TCP on Linux.
	maxReconnectDelay = 2 * time.Minute
	// unreachableDelay replaces failing_timeout if nobody can connect to the virtual IP.
	unreachableDelay = time.Minute
	// trialTimeout ends a trial that could not be undone, for example because of maintenance mode.
	trialTimeout = 15 * time.Minute
	// maxRetryRound is the time within which a dead group is tried on every node.
	maxRetryRound = 5 * time.Minute

	// A standby that fails its probes is restarted after standbyRestartDelay. If that has not helped and no client is
	// waiting for it, standbyRestartPeriod applies.
	standbyRestartDelay  = 2 * time.Minute
	standbyRestartPeriod = 15 * time.Minute
	// stoppedStandbyDelay lets the owner reboot or restart before a standby that was stopped by hand is started.
	stoppedStandbyDelay = time.Minute
)

// An overloaded service fails on each node soon after the group arrives. After freeMoves moves away from a running
// service, moveBackoff applies, until there has been no step for twice its maximum. The clients of a hung service lose
// little by a move, so it waits only for hungMoveDelay (L1).
const (
	freeMoves     = 3
	hungMoveDelay = 10 * time.Second
)

var moveBackoff = backoff.Policy{Initial: 30 * time.Second, Max: 15 * time.Minute}

// A step is what the cluster does next for a group.
type step struct {
	rule cluster.Cause // empty if there is nothing to do but wait
	// node is where the group is tried. The owner's own name stands for a restart in place.
	node  string
	fault fault         // what the step is meant to end
	wait  time.Duration // how long until the step is due
	note  catalog.Message
}

// nextStep applies the rules, in order, to a group that is not healthy on its owner.
func (p *planner) nextStep() step {
	worst := p.faults[0]
	record := &p.record

	// Rule 1. A node on which the fault is known to be absent ends it soonest, whatever the cause is.
	for _, f := range p.faults {
		to, found := p.findTarget(f, Reserved, func(s Suitability) bool { return p.isKnownBetter(s, f) })
		//safeguard:ready-counted
		if found {
			move := step{rule: cluster.CauseBetterNode, node: to, fault: f, wait: max(p.waitBeforeMove(f), p.waitForFileServer(f, to))}
			if why := p.awaitRestartInPlace(to); !why.IsZero() {
				return step{note: why}
			}
			return move
		}
	}
	if to, found := p.findTarget(worst, Untested, p.reachesDependency); found && worst.health == cluster.HealthFailing {
		wait := max(p.waitFor(timerCutOff, to, dependencyDelay), p.waitBeforeMove(worst), p.waitForFileServer(worst, to))
		return step{rule: cluster.CauseBetterNode, node: to, fault: worst, wait: wait}
	}

	// Rule 2. A planned move has made things worse.
	if from := record.Trial.From; from != "" && p.placer.mayReturnTo(p.group, from) {
		if worst.health == cluster.HealthDead || p.hasLostAccess() {
			return step{rule: cluster.CauseRollback, node: from, fault: worst}
		}
		if f, found := p.findLoss(); found {
			return step{rule: cluster.CauseRollback, node: from, fault: f}
		}
		if f, found := p.findNewProbeFailure(); found {
			return step{rule: cluster.CauseRollback, node: from, fault: f, wait: p.waitFor(timerWorse, p.owner, warmUpTime(f))}
		}
	}

	// Rule 3. An impaired service serves its clients, and only causes an alert. A start needs time. The node itself
	// kills a hung process, and restarts a dead one within its limits.
	isRestartedByNode := worst.health == cluster.HealthDead && !p.hasOwnerGivenUp(worst)
	if !worst.health.IsDown() || isRestartedByNode {
		return step{note: p.describeLocalRecovery(worst)}
	}

	// A probe that is locked out, or that gets a maintenance page, would fail on any node with the same files.
	if doubt := p.findDoubt(); doubt == cluster.DoubtLockedOut || doubt == cluster.DoubtBackendWorks {
		return p.tryOtherFiles(worst, doubt)
	}

	// Rule 4. Without its file server, a service can neither exit nor start, so this wait has no limit.
	if p.lacksFileServer(worst) {
		cause := p.snap.describeDependencies(p.group, p.record)
		return step{note: catalog.New(catalog.WaitFileServer, "group", p.group.Name).With(cause)}
	}

	// When a dependency returns after a failed start, another node may notice that a moment before the owner does.
	if other, found := p.findTarget(worst, Reserved, p.reachesDependency); found && worst.health == cluster.HealthDead {
		if wait := p.waitFor(timerCutOff, other, dependencyDelay); wait > 0 && worst.report.Symptom == cluster.SymptomNotDeployed {
			note := catalog.New(catalog.WaitOwnerConnects, "group", p.group.Name, "owner", p.owner, "node", other)
			lacked := p.snap.Report(other, p.group.Name).Dependencies.Unreachable
			reached := slices.IndexFunc(record.Unreachable, func(e string) bool { return !slices.Contains(lacked, e) })
			return step{wait: wait, note: note.With(catalog.NameDependency(record.Unreachable[reached]))}
		}
	}

	// A JVM whose threads wait is restarted by its own node when its time is over. A move would come no sooner, and the
	// standby may have older files.
	if f, found := p.findWaitingJVM(); found && worst.health == cluster.HealthFailing {
		return step{note: p.announceAt(step{node: p.owner, fault: f}, f.report.WaitsUntil)}
	}

	// With any other cause outside the owner, a restart would only end the sessions. A dead service has none, and the
	// name of the dependency may be wrong, so it is still tried now and then (L1).
	if cause := p.sharedCause(worst); !cause.IsZero() {
		since, limit := record.Since, cluster.SharedCauseWait
		if worst.health == cluster.HealthDead {
			since, limit = slices.MaxFunc([]time.Time{since, record.StepAt}, time.Time.Compare), p.longestRetryDelay()
		}

		// The owner reports when an address that was unreachable before the outage stops being a cause.
		until, checked := since.Add(limit), p.report.Dependencies
		if worst.health == cluster.HealthFailing && checked.MayExplainFailure() && !checked.ExpiresAt.IsZero() && checked.ExpiresAt.Before(until) {
			until = checked.ExpiresAt
		}
		if wait := p.waitSince(since, limit); wait > 0 {
			return step{wait: wait, note: catalog.New(catalog.WaitSharedCause, "group", p.group.Name, "owner", p.owner, "until", until).With(cause)}
		}
	}

	// Rule 5. Something has changed, so one more attempt may have another result.
	if to, found := p.findChangedNode(worst); found {
		next := step{rule: cluster.CauseChanged, node: to, fault: worst}
		if worst.health == cluster.HealthFailing {
			next.wait = p.waitWhileFailing(warmUpTime(worst))
		}
		return next
	}

	// If only the health page fails again after an attempt, the cause is probably something that the users do not need.
	wasAttempted := record.StepAt.After(record.Since) && !record.ReturnedAt.After(record.StepAt)
	if p.findDoubt() == cluster.DoubtOtherPageWorks && wasAttempted && worst.report.FailsSinceStart {
		return p.leaveRunning()
	}
	if worst.health == cluster.HealthFailing {
		return p.guess(worst)
	}
	return p.retry(worst)
}

// findWaitingJVM returns a fault that the owner will end with a restart. The other faults may be its consequences.
func (p *planner) findWaitingJVM() (fault, bool) {
	for _, f := range p.faults {
		if !f.report.WaitsUntil.IsZero() {
			return f, true
		}
	}
	return fault{}, false
}

// findDoubt returns why the group may be serving its users although it is failing.
func (p *planner) findDoubt() cluster.Doubt {
	return cluster.FindDoubt(*p.group, p.state, p.report)
}

// leaveRunning only alerts. The time as a failing service starts again, or else one different result would cause a step.
func (p *planner) leaveRunning() step {
	p.resetTimer(timerFailing, p.owner)
	return step{note: catalog.New(catalog.WaitMayBeServing, "group", p.group.Name)}
}

// tryOtherFiles makes one guess for a probe that is locked out, if another node has different files. The users may be locked
// out too, by an edit that only the owner has.
func (p *planner) tryOtherFiles(f fault, doubt cluster.Doubt) step {
	to, found := p.findTarget(f, Untested, func(s Suitability) bool {
		return p.snap.haveDifferentFiles(p.group.Name, p.owner, s.Node) && !p.record.WasTried(s.Node) && p.isWorthTrying(s, f)
	})
	if !found || doubt != cluster.DoubtLockedOut || p.record.Guesses > 0 {
		return p.leaveRunning()
	}
	next := p.guess(f)
	if next.rule != "" {
		next.node = to
	}
	return next
}

// awaitNewVersion postpones a step while Tomcat redeploys an application on the owner, or a service starts a new one. A
// failover would take the clients back to the version that is being replaced. The probes of a proxy fail too, so this applies
// to the whole group.
func (p *planner) awaitNewVersion(next step) step {
	// A new version does not explain a process that has exited, or a lost network link.
	if slices.ContainsFunc(p.faults, func(f fault) bool { return f.report.Restart != "" }) {
		return next
	}

	// The move to a hot standby leaves the new version running.
	interruptsStart := next.rule != "" && (next.node == p.owner || !p.group.OnlyAddressesMove())

	for _, res := range p.group.Resources {
		r := p.report.Resources[res.Name]
		limit := res.PendingTimeout
		note := catalog.New(catalog.WaitRedeployment, "resource", res.Name, "owner", p.owner, "application", r.Redeploying, "timeout", limit)
		switch {
		case r.HasNewApplication && interruptsStart:
			limit = reconcile.ComputeStartLimit(res.PendingTimeout, true).Idle
			note = catalog.New(catalog.WaitNewApplication, "resource", res.Name, "owner", p.owner, "timeout", limit)
		case r.Redeploying == "":
			continue
		}

		// Any application can write to Tomcat's log, so further lines must not extend the time (L1).
		wait := p.waitFor(timerRedeploying, p.owner, limit)
		//safeguard:endless-redeployment
		if wait > 0 {
			return step{wait: wait, note: note}
		}
	}
	return next
}

// warmUpTime returns how long a service may respond with errors after its start before that counts as the result.
func warmUpTime(f fault) time.Duration { return 2 * f.resource.RecoveryWait }

// guess is rule 6. A failing service may still serve somebody, so the guesses become rarer, and a guess that does not
// help is not undone.
func (p *planner) guess(f fault) step {
	delay, guesses := p.group.FailingTimeout, p.record.Guesses
	if delay == 0 {
		return p.turnedOff("failing_timeout")
	}
	if guesses > 0 && p.group.RetryPeriod == 0 {
		return p.turnedOff("retry_period_on_failure")
	}

	// A restart does not repair a network. If another node reaches the group, clients may do so too, and one guess is
	// enough.
	to := p.pickNextAttempt(f, guesses == 0 && !f.isUnreachable)
	isRestart := to == p.owner
	cannotRestart := isRestart && f.resource.MonitorOnly
	isUselessRestart := isRestart && f.isUnreachable
	hasGuessedEnough := f.isUnreachable && guesses > 0 && p.verification.Disputed
	if cannotRestart || isUselessRestart || hasGuessedEnough {
		return step{note: p.describeLocalRecovery(f)}
	}

	var wait time.Duration
	switch {
	case guesses > 0:
		sincePrevious := backoff.Policy{Initial: delay, Max: max(delay, p.group.RetryPeriod)}.Delay(guesses - 1)
		wait = max(p.waitSince(p.record.StepAt, sincePrevious), p.waitWhileFailing(min(delay, unreachableDelay)))
	case f.isUnreachable && !p.verification.WrongResponse:
		wait = p.waitWhileFailing(min(delay, unreachableDelay))
	default:
		wait = p.waitWhileFailing(delay)
	}
	wait = max(wait, p.waitSince(p.record.SharedUntil, f.resource.RecoveryWait))
	return step{rule: cluster.CauseFailing, node: to, fault: f, wait: wait}
}

// retry is rule 7. A dead service has nothing left to lose, so failover_threshold only says when the backoff begins.
func (p *planner) retry(f fault) step {
	to := p.pickNextAttempt(f, p.record.Retries == 0 && p.record.Guesses == 0 && p.report.Blocked.IsZero())
	next := step{rule: cluster.CauseDead, node: to, fault: f}

	budget := FailoverBudgetAt(p.snap.State, *p.group, p.snap.View.Wall)
	if to != p.owner && budget.Used < budget.Limit {
		return next
	}
	if p.group.RetryPeriod == 0 {
		return p.turnedOff("retry_period_on_failure")
	}

	next.wait = p.waitSince(p.record.StepAt, backoff.Policy{Initial: time.Second, Max: p.longestRetryDelay()}.Delay(p.record.Retries))
	return next
}

// longestRetryDelay returns the time between two attempts with which a dead group reaches every node in maxRetryRound.
func (p *planner) longestRetryDelay() time.Duration {
	nodes := max(1, len(p.snap.State.PossibleOwners(*p.group)))
	return min(maxRetryRound/time.Duration(nodes), p.group.RetryPeriod)
}

// findTarget returns the best other node of at least a level that passes a test, unless the configuration forbids a
// failover for the fault.
func (p *planner) findTarget(f fault, lowest Level, test func(Suitability) bool) (node string, found bool) {
	if f.resource.RestartAction == cluster.RestartOnly || p.group.FailoverThreshold == 0 {
		return "", false
	}
	for _, s := range p.standbys() {
		if s.Level >= lowest && !p.snap.hasOldConfig(s.Node) && test(s) {
			return s.Node, true
		}
	}
	return "", false
}

// isKnownBetter reports whether a fault of the owner is seen to be absent on another node.
func (p *planner) isKnownBetter(s Suitability, f fault) bool {
	//safeguard:unready-target
	if !s.hot.responds || f.isUnreachable {
		return false
	}

	// Every node that is a candidate at all is free of such obstacles.
	movesFirst := f.resource.RestartAction == cluster.RestartFailoverFirst
	hasRestarted := f.report.Restarts >= f.resource.RestartThreshold || !p.report.Blocked.IsZero()
	lacksFilter := f.resource.Address && p.snap.Policy.NeedsFilter && !p.snap.View.Nodes[p.owner].Report.ExpiresInTime()
	leavesIneligibleNode := f.report.Ineligible != "" && movesFirst
	if f.report.Restart == cluster.RestartIneligible || leavesIneligibleNode {
		return true
	}
	if f.resource.RunOn != cluster.RunOnEveryNode && !lacksFilter {
		return false
	}

	// Anything that responds is better than a service that has exited. A check from outside may be wrong, and a cold
	// service of the same group would lose its sessions, so in these cases a restart comes first.
	if f.report.State == cluster.StateFailed {
		skipsRestart := movesFirst && !s.isUnreachable && !p.record.HasRun
		return hasRestarted || skipsRestart
	}

	if p.mayAwaitColdBackend(f) {
		return false
	}

	// An idle standby passes its probes without the file server, and has no queue, but only until it gets the clients.
	if p.snap.silentDirectory(p.group, s.Node) != "" || f.report.Symptom == cluster.SymptomSlow {
		return false
	}

	// The owner may still have sessions or will soon be up, so the standby must be seen to work.
	if s.isUnreachable || !s.hot.works {
		return false
	}
	if f.health == cluster.HealthStarting {
		return !p.record.HasRun
	}
	passesMore := !containsAll(s.hot.doubtedProbes, f.probes)
	if f.health == cluster.HealthDead {
		return passesMore || len(s.hot.doubtedProbes) == 0
	}

	// An impaired service is no reason to disturb the work on a drained node.
	failsNoOther := containsAll(p.failedProbes, s.hot.doubtedProbes)
	mayDisturbNode := f.health == cluster.HealthFailing || s.Level >= Untested
	return passesMore && failsNoOther && s.hot.health.Works() && mayDisturbNode
}

// mayAwaitColdBackend reports whether a fault may be that of a proxy whose cold backend waits for a database. An idle proxy
// on a standby passes its probes only until it gets the clients.
func (p *planner) mayAwaitColdBackend(f fault) bool {
	if f.report.State != cluster.StateOnline || f.resource.Address {
		return false
	}
	return slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool {
		r := p.report.Resources[res.Name]
		isBackend := p.group.IsColdService(res) && res.RestartAction != cluster.RestartNone
		isTroubled := r.Health.IsDown() || len(r.SuspectProbes) > 0
		return isBackend && r.State == cluster.StateOnline && isTroubled
	})
}

// waitBeforeMove returns how long rule 1 waits.
func (p *planner) waitBeforeMove(f fault) time.Duration {
	hangsAfterManyMoves := f.report.State == cluster.StateOnline && p.record.Moves >= freeMoves
	switch {
	case f.health == cluster.HealthDead && !hangsAfterManyMoves:
		return 0
	//safeguard:hung-rests
	case f.health == cluster.HealthDead:
		return p.waitSince(p.record.StepAt, hungMoveDelay)
	case f.health == cluster.HealthStarting:
		return p.waitFor(timerStarting, p.owner, slowStartDelay)
	}

	// Connection pools reconnect at different moments, and that is no reason to end sessions.
	wait := max(p.waitSince(p.record.SharedUntil, f.resource.RecoveryWait), p.waitSince(p.record.ReturnedAt, f.resource.RecoveryWait))
	if p.record.Moves < freeMoves {
		return wait
	}
	delay := moveBackoff.Delay(p.record.Moves - freeMoves)
	if f.health == cluster.HealthFailing {
		delay = min(delay, maxRetryRound)
	}
	return max(wait, p.waitSince(p.record.StepAt, delay))
}

// lacksFileServer reports whether a service is failing while a file server does not respond to the owner.
func (p *planner) lacksFileServer(f fault) bool {
	return f.health == cluster.HealthFailing && slices.ContainsFunc(p.record.Unreachable, p.group.IsSharedDirectory)
}

// waitForFileServer returns how long rule 1 lets the owner reconnect to a file server that another node reaches again.
// The kernel doubles its pause after each attempt, so it can be late by as much time as the server was away.
func (p *planner) waitForFileServer(f fault, other string) time.Duration {
	if !p.lacksFileServer(f) {
		return 0
	}
	reachedFor := p.snap.Now.Sub(p.continueTimer(timerCutOff, other))
	awayFor := p.snap.View.Wall.Sub(p.record.Since) - reachedFor
	return p.waitFor(timerCutOff, other, min(awayFor, maxReconnectDelay))
}

// reachesDependency reports whether a node has, during this outage, connected to a dependency that the owner cannot
// reach, and lacks no other one.
func (p *planner) reachesDependency(s Suitability) bool {
	checked := p.snap.Report(s.Node, p.group.Name).Dependencies
	return !checked.Check.Before(p.record.Since) && s.hot.works &&
		len(checked.Unreachable) < len(p.record.Unreachable) && containsAll(p.record.Unreachable, checked.Unreachable)
}

// hasOwnerGivenUp reports whether the owner will not start a dead resource again by itself. A process that cannot be
// killed prevents the restart, and a failover leads to the fencing that resolves this.
func (p *planner) hasOwnerGivenUp(f fault) bool {
	needsFencing := f.resource.RunOn == cluster.RunOnOwner && !p.report.Blocked.IsZero() && p.snap.canAutoFence(p.owner)
	return f.report.Restart == cluster.RestartExhausted || needsFencing
}

// sharedCause returns the evidence that neither a restart nor a move would help, or the zero Message. It never applies
// to a process that has exited or hangs as a whole.
func (p *planner) sharedCause(f fault) catalog.Message {
	if f.health == cluster.HealthDead && f.report.Symptom != cluster.SymptomNotDeployed {
		return catalog.Message{}
	}

	// When a dependency returns, another node may notice that a moment before the owner does.
	other, isReached := p.findTarget(f, Reserved, p.reachesDependency)
	if isReached && f.health == cluster.HealthFailing {
		isReached = p.waitFor(timerCutOff, other, dependencyDelay) == 0
	}
	haveExpired := f.health == cluster.HealthFailing && containsAll(p.report.Dependencies.Expired, p.record.Unreachable)
	if len(p.record.Unreachable) > 0 && !isReached && !haveExpired {
		return p.snap.describeDependencies(p.group, p.record)
	}

	// A database failover leaves dead connections on the standby too, so that wait ends after failing_timeout.
	if f.report.AwaitedDependency != "" {
		return catalog.Message{}
	}
	if len(f.probes) > 0 && containsAll(p.record.SharedProbes, f.probes) {
		return catalog.New(catalog.StandbyFailsToo, "resource", f.resource.Name)
	}
	return catalog.Message{}
}

// findChangedNode returns the node for rule 5, which applies only to a service that is dead or has not worked since its
// start.
func (p *planner) findChangedNode(f fault) (node string, found bool) {
	isDead := f.health == cluster.HealthDead
	mayRetryDead := isDead && p.group.RetryPeriod != 0
	mayRetryFailing := !isDead && !f.report.HasWorked && !f.isUnreachable && p.group.FailingTimeout != 0
	if !mayRetryDead && !mayRetryFailing {
		return "", false
	}

	hasDependencyReturned := p.record.ReturnedAt.After(p.record.StepAt) && !f.resource.MonitorOnly
	if hasDependencyReturned || p.record.Failures[p.owner].Changed {
		return p.owner, true
	}

	// The first failover of a dead service belongs to rule 7. Later, a node that has no failure in this outage was away or
	// has new files.
	if isDead && p.record.StepAt.Before(p.record.Since) {
		return "", false
	}
	return p.findTarget(f, Doubtful, func(s Suitability) bool {
		isUntried := s.Level >= Untested && !p.record.WasTried(s.Node)
		isPromising := isUntried || p.record.Failures[s.Node].Changed
		return isPromising && p.isWorthTrying(s, f)
	})
}

// pickNextAttempt returns the node that was tried longest ago, or the owner if there is no other. For the first attempt,
// a restart in place is more promising than a doubtful node. After that, no earlier failure rules a node out.
func (p *planner) pickNextAttempt(f fault, isFirst bool) string {
	next := p.owner
	for {
		older, found := p.findTarget(f, Reserved, func(s Suitability) bool {
			failedEarlier := p.record.WasTried(next) && p.record.Failures[s.Node].At.Before(p.record.Failures[next].At)
			isOlder := next == p.owner || failedEarlier
			return isOlder && !(isFirst && s.Level == Doubtful) && p.isWorthTrying(s, f)
		})
		if !found {
			return next
		}
		next = older
	}
}

// isWorthTrying reports whether a move might end a fault, although nothing proves that.
func (p *planner) isWorthTrying(s Suitability, f fault) bool {
	// Each move interrupts the service that still works, so a node gets one attempt per retry_period_on_failure.
	failure := p.record.Failures[s.Node]
	if p.isServedWithout(f) && !failure.Changed && p.snap.isRecent(failure.At, p.group.RetryPeriod) {
		return false
	}
	if f.health == cluster.HealthDead {
		return s.hot.responds
	}
	if f.isUnreachable && !p.verification.JustifiesMoveTo(s.Node) {
		return false
	}
	return s.hot.works && containsAll(p.failedProbes, s.hot.doubtedProbes) && !s.inMaintenance
}

// isServedWithout reports whether clients still get something: a virtual IP is online, and the services on which it
// depends work without the faulty resource.
func (p *planner) isServedWithout(f fault) bool {
	works := func(name string) bool {
		return name != f.resource.Name && p.report.Resources[name].OverallHealth().Works()
	}
	return !f.isUnreachable && slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool {
		return res.Address && works(res.Name) && res.DependsOn != nil && res.DependsOn.IsSatisfied(works)
	})
}

// standbyRestartWait returns how long until a hot standby that fails its probes is restarted, and false if it is not.
// The restart of an idle standby costs nothing, and shows whether a restart helps.
func (p *planner) standbyRestartWait(node string, f fault) (time.Duration, bool) {
	isDraining := p.state.Drain != nil && p.state.Drain.Node == node
	mayHaveClients := p.group.StandbysServe || isDraining
	mayBeCuredByRestart := f.report.Doubt == "" || f.report.Doubt == cluster.DoubtOtherPageWorks && !f.report.FailsSinceStart
	stillServes := mayHaveClients && (f.health != cluster.HealthFailing || !mayBeCuredByRestart)
	if p.group.FailingTimeout == 0 || stillServes || f.report.HasNewApplication {
		return 0, false
	}

	if p.snap.silentDirectory(p.group, node) != "" {
		return 0, false
	}

	hasStartedInVain := !f.report.HasWorked || f.report.FailsSinceStart
	isIdleDuringOutage := !mayHaveClients && (p.record.InOutage() || p.verification.State == cluster.Unreachable)
	delay := min(standbyRestartDelay, p.group.FailingTimeout)
	switch checked := p.snap.Report(node, p.group.Name).Dependencies; {
	case checked.MayExplainFailure(), len(checked.Unreachable) > 0 && hasStartedInVain:
		delay = cluster.SharedCauseWait
	case mayHaveClients && !p.health.Works() && f.report.HasWorked:
		delay = p.group.FailingTimeout
	case hasStartedInVain && !isIdleDuringOutage:
		delay = standbyRestartPeriod
	}
	return max(p.waitFor(timerFailing, node, delay), p.waitSince(p.record.ReturnedAt, f.resource.RecoveryWait)), true
}
