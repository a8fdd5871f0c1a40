package longrun

import (
	"time"

	"hacluster/internal/core/cluster"
)

// These are the times that docs/project/guarantees.md states. They are not taken from the code that is being judged.
const (
	firstGuessDelay   = 5 * time.Minute
	longestGuessDelay = time.Hour
	sharedCauseWait   = 30 * time.Minute
	deadBound         = 7 * time.Minute
	newVersionTime    = 30 * time.Minute
	heapDumpTime      = 3 * time.Minute
	// attemptTime is how long it takes to detect a fault, stop the service and start it again.
	attemptTime = 2 * time.Minute
	// errorTolerance is how long a new service may respond with errors before a planned move is undone.
	errorTolerance = time.Minute
	// trialTime is how long the new owner may respond before a planned move is final. The time in which it does not respond,
	// as during its start or while it waits for a database, shows nothing about the move.
	trialTime = attemptTime + errorTolerance
	// detectionTime is how long the cluster may act on a condition that has ended.
	detectionTime = 30 * time.Second
	// steadyTime is how long a service must work until its earlier trouble no longer counts.
	steadyTime = 10 * time.Minute
)

// The cases in which L5 allows the cluster to interrupt a service that serves users.
const (
	caseRequested    = "an administrator has asked for it"
	caseBetterNode   = "a hot standby passes a deciding probe that the owner fails"
	caseDependency   = "the service is failing, and only the standby reaches the database"
	caseUndo         = "a planned move has made things worse"
	caseChange       = "the service has been failing since its start, and something has changed or a node is untried"
	caseGuess        = "the service has been failing for failing_timeout"
	caseOtherService = "another required service is dead"
	caseJustRepaired = "it served nobody until a moment ago"
)

// history holds the latest instants at which something was true of a member.
type history struct {
	askedToLeave time.Duration // by a drain, a shutdown or a switchover
	passed       time.Duration // all deciding probes, with the virtual IP
	failing      time.Duration // every deciding application failed a probe
	worked       time.Duration // some deciding application passed its probes
	worseThanHot time.Duration // the other member passed a deciding probe that this one failed
	aloneCutOff  time.Duration // only the other member reached the database
	reached      time.Duration // it reached the listed address
	useless      time.Duration // clients could not connect, or no application was deployed
	unusable     time.Duration // it was not intact, or an administrator had taken it out of service
	stopped      time.Duration // by the cluster, while it responded
	flawed       time.Duration // a probed page was wrong
	flawless     time.Duration // it passed all deciding probes
	restarted    time.Duration // by the leader, as a standby that failed its probes
}

// judge checks L1 and L5. From the cluster, it takes only who the owner is and what administrators have requested.
type judge struct {
	pair          *pair
	interruptions map[string]int // by the case of L5

	// The latest instants at which something was true of the group.
	served      time.Duration // some users
	notWithheld time.Duration // the owner had the virtual IP or could not have served anybody
	responded   time.Duration // the owner's service was not dead
	troubled    time.Duration // users or deciding probes got errors
	worked      time.Duration // the opposite
	databaseUp  time.Duration // for some member
	bothFailed  time.Duration // their probes, while they responded
	notHidden   time.Duration // no database outage was hidden from the probes of the owner
	plannedMove time.Duration
	defective   time.Duration // some member
	mayWait     time.Duration // L1 let the owner wait for an administrator, for the start of a new version or for a listed address
	workExcused time.Duration // there was no planned work, or it had to wait for an administrator

	triedFor      time.Duration // how long the owner has responded since plannedMove
	troubledSince time.Duration
	changes       int // repairs and boots that have not been used to justify an interruption
	guesses       int // since the owner last passed its probes
	lastChange    time.Duration
	lastGuess     time.Duration

	longestDead, longestFailing time.Duration // the longest waits that L1 has measured
}

func (j *judge) watch(p *pair) {
	*j = judge{pair: p, interruptions: map[string]int{}, troubled: never, plannedMove: never}
	p.after(warmUp-2*time.Second, func() {
		p.poll(time.Second, func() bool {
			j.sample()
			j.checkHiddenOutage()
			j.checkAvailability()
			j.checkPlannedWork()
			return false
		})
	})
}

func (j *judge) isRecent(at time.Duration) bool { return j.pair.now-at <= detectionTime }

func (j *judge) noteFault(n *node, kind faultKind) {
	switch kind {
	case switchover:
		n.history.askedToLeave, n.peer().history.askedToLeave = j.pair.now, j.pair.now
	case crash, hang, poolExhausted, deadConnections, thrashing, threadsStuck, queueTrickles, acceptorEnded: // These leave the member intact, but can ruin an attempt.
		n.history.unusable, j.defective = j.pair.now, j.pair.now
	case brokenWAR, badEdit:
		j.noteChange()
	}
}

func (j *judge) noteRepair(kind faultKind) {
	switch {
	case kind.changesFiles():
		j.noteChange()
	case kind == databaseDown && j.pair.setup.namesDatabase:
		j.noteChange()
		j.guesses = 0
	}
}

func (j *judge) noteChange() { j.changes, j.lastChange = j.changes+1, j.pair.now }

func (n *node) isAskedToLeave() bool {
	return n.agent.leaving || n.pair.state.Nodes[n.name].Admin != cluster.AdminUp
}

// isDead reports whether Tomcat does not respond, or has deployed no deciding application while no other one works.
func (s *server) isDead() bool {
	hasNoOther := s.setup.reports == noReports || s.setup.reports == reportsOnlyAlert && s.has(reportsBroken)
	return !s.responds() || s.process.notDeployed && hasNoOther
}

// isMigrating reports whether Tomcat is starting a new version, and has not used up its time.
func (s *server) isMigrating() bool {
	p := s.process
	return p != nil && s.hasNewApplication() && s.world.now < min(p.readyAt, p.startedAt+newVersionTime)
}

// mayServeDespiteAttempt reports whether only the health page of a member fails, and has done so since a start that the
// current trouble has caused.
func (j *judge) mayServeDespiteAttempt(n *node) bool {
	failsOnlyThere := j.pair.setup.probesLogin && n.respond(loginPage) == correct && n.respond(probedPage) != correct
	return failsOnlyThere && n.history.worked < n.process.readyAt && n.process.startedAt > j.troubledSince
}

// sample brings the histories up to date.
func (j *judge) sample() {
	p := j.pair
	mark := func(at *time.Duration, isTrue bool) {
		if isTrue {
			*at = p.now
		}
	}

	isWithheld, works := false, false
	owner := p.group().Owner
	for _, n := range p.members {
		h, peer := &n.history, n.peer()
		reportsDecide := p.setup.reports == reportsDecide
		shopPasses, reportsPass := n.respond(probedPage) == correct, n.respond(reportsPage) == correct
		isFailing := n.responds() && !shopPasses && !(reportsDecide && reportsPass)
		isWorseAt := func(to page) bool { return n.responds() && n.respond(to) != correct && peer.respond(to) == correct }

		mark(&h.worked, n.responds() && !isFailing)
		mark(&h.failing, isFailing)
		mark(&h.flawed, !shopPasses || !reportsPass)
		mark(&h.flawless, shopPasses && (reportsPass || !reportsDecide))
		mark(&h.passed, n.hasVIP && shopPasses && (reportsPass || !reportsDecide))
		isStillStarting := n.hasVIP && n.process != nil && p.now < n.process.readyAt+n.latency(probedPage) && peer.servedShare() > 0
		isOnlyCrowded := n.has(crowd) && !peer.has(crowd) && peer.respond(probedPage) == correct
		mark(&h.worseThanHot, isStillStarting || isOnlyCrowded || isWorseAt(probedPage) || reportsDecide && isWorseAt(reportsPage) ||
			p.setup.probesLogin && isWorseAt(loginPage))
		mark(&h.aloneCutOff, n.has(databaseDown) && !peer.has(databaseDown))
		mark(&h.reached, !n.up || !n.has(databaseDown) && !n.has(oldAddressOff))
		mark(&h.useless, n.has(portsClosed) || n.responds() && n.isDead())
		mark(&h.unusable, !n.isIntact() || n.isAskedToLeave())
		mark(&j.bothFailed, isFailing && peer.responds() && peer.respond(probedPage) != correct)
		mark(&j.databaseUp, n.up && !n.has(databaseDown))

		if n.name == owner {
			mark(&j.responded, !n.isDead())
			if !n.isDead() && !n.hasNoFreeThread() {
				j.triedFor += time.Second
			}
			blamesOldAddress := n.has(oldAddressOff) && p.now-h.reached < sharedCauseWait
			mark(&j.mayWait, n.isMigrating() || j.mayServeDespiteAttempt(n) || blamesOldAddress)
			isWithheld = !n.hasVIP && !n.isDead() && n.servedShare() > 0
			works = n.hasVIP && !isFailing && n.servedShare() > 0
		}
	}

	mark(&j.served, p.users.share > 0)
	mark(&j.notWithheld, !isWithheld)
	mark(&j.troubledSince, !works && p.now-j.troubled > steadyTime)
	mark(&j.troubled, !works)
	if works {
		j.worked, j.guesses, j.changes = p.now, 0, 0
	}
}

// checkAvailability checks L1, and the part of L5 that concerns the virtual IP.
func (j *judge) checkAvailability() {
	p := j.pair
	if !j.isRecent(j.notWithheld) {
		p.violate("L5: the owner's service could serve users, but does not get the virtual IP")
		j.notWithheld = p.now
	}

	// The wait begins when nobody is served although some member is intact.
	began := max(j.served, j.mayWait, min(p.members[0].history.unusable, p.members[1].history.unusable))
	waited, deadFor := p.now-began, p.now-max(began, j.responded)
	j.longestDead, j.longestFailing = max(j.longestDead, deadFor), max(j.longestFailing, waited)

	// Guesses become rarer the longer the trouble lasts. The next one may kill the service for good.
	nextGuess := min(max(firstGuessDelay, began-j.troubledSince), longestGuessDelay)
	if j.bothFailed >= j.troubledSince {
		nextGuess = max(nextGuess, sharedCauseWait)
	}
	switch {
	case deadFor > deadBound:
		p.violate("L1: the service has been dead for %s although a member is intact", deadBound)
		j.served = p.now
	case waited > nextGuess+attemptTime+deadBound:
		p.violate("L1: the service has been failing for %s although a member is intact", waited.Round(time.Second))
		j.served = p.now
	}
}

// checkStop checks L5 before the cluster stops or kills the Tomcat of n.
func (j *judge) checkStop(n *node) {
	j.checkInterruption(n)
	if n.isAskedToLeave() || n.isRestartRequested {
		j.checkPlannedStop(n)
		return
	}
	if n.isMigrating() && !j.isRecent(n.history.askedToLeave) {
		j.pair.violate("L5: the start of a new version on %s is ended", n.name)
	}
	if n.isDead() {
		return
	}

	p, peer := j.pair, n.peer()
	n.history.stopped = p.now
	if p.setup.replicates && !n.isOwner() && !j.isRecent(n.history.flawed) {
		j.checkStopOfWorkingStandby(n)
	}

	// A Tomcat without a free thread responds to nothing, and its own node restarts it when its time is over.
	isSecondRestart := p.now-peer.history.stopped < failedStartTime && peer.process != nil
	if p.setup.standby == cluster.StandbyHot && isSecondRestart && !n.hasNoFreeThread() {
		p.violate("L5: responding services are restarted on both members at the same time")
	}

	outage := p.now - j.databaseUp
	isWaitDue := p.setup.namesDatabase && outage > 2*detectionTime && p.now-min(j.troubledSince, n.history.reached) < sharedCauseWait
	if isWaitDue && n.isOwner() && p.users.holder == n.process && !j.isRecent(n.history.askedToLeave) {
		p.violate("L5: the sessions on %s are ended although no member reaches the database", n.name)
	}
}

// checkStopOfWorkingStandby checks the only case in which L5 allows that: the standby has missed sessions, and the owner works.
func (j *judge) checkStopOfWorkingStandby(n *node) {
	if !n.process.missedSessions {
		j.pair.violate("L5: the working standby %s is restarted although it has missed no sessions", n.name)
	}
	if !j.isRecent(n.peer().history.passed) {
		j.pair.violate("L5: the working standby %s is restarted although the owner does not work", n.name)
	}
}

// checkInterruption checks L5 before the cluster takes the virtual IP or the Tomcat of n away.
func (j *judge) checkInterruption(n *node) {
	p, h := j.pair, &n.history
	isRequested := n.isAskedToLeave() || n.isRestartRequested || j.isRecent(h.askedToLeave)
	if isRequested {
		j.plannedMove, j.triedFor, j.guesses = p.now, 0, 0
	}
	if !n.hasVIP || n.servedShare() == 0 {
		return
	}

	isFailing := j.isRecent(h.failing) && !n.has(probeLockedOut)
	hasNeverWorked := isFailing && h.worked < n.process.readyAt+detectionTime
	isOnTrial := j.plannedMove != never && j.triedFor < trialTime
	isPeerUntried := p.setup.standby == cluster.StandbyCold && n.peer().history.failing <= j.worked
	guessDelay := min(firstGuessDelay<<min(max(0, j.guesses-1), 4), longestGuessDelay)
	isGuessDue := p.now-j.troubledSince >= firstGuessDelay && (j.guesses == 0 || p.now-j.lastGuess >= guessDelay)

	var allowed string
	switch {
	case isRequested:
		allowed = caseRequested
	case j.isRecent(h.worseThanHot):
		allowed = caseBetterNode
	case isFailing && p.setup.namesDatabase && j.isRecent(h.aloneCutOff):
		allowed = caseDependency
	case isOnTrial && (h.passed < j.plannedMove || isFailing || n.has(reportsNotDeployed)):
		allowed, j.plannedMove = caseUndo, never
	case hasNeverWorked && j.changes > 0 && (!isGuessDue || p.now-j.lastChange < attemptTime):
		allowed = caseChange
		j.changes--
	case isFailing && isGuessDue && (j.guesses == 0 || !j.mayServeDespiteAttempt(n)):
		allowed, j.lastGuess = caseGuess, p.now
		j.guesses++
	case hasNeverWorked && isPeerUntried:
		allowed = caseChange
	case j.isRecent(h.useless):
		allowed = caseJustRepaired
	case len(p.config.Groups[0].Resources) > 2: // A third resource never starts.
		allowed = caseOtherService
	default:
		p.violate("L5: the cluster interrupts the service on %s, which serves users", n.name)
		return
	}
	p.log("L5 allows the interruption: %s", allowed)
	j.interruptions[allowed]++
}
