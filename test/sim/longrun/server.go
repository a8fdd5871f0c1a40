package longrun

import "time"

const (
	startTime       = 40 * time.Second // until Tomcat has deployed its applications
	failedStartTime = 16 * time.Second // until Tomcat has found that the main application cannot be deployed
	stopTime        = 2 * time.Second
	rebootTime      = time.Minute
	responseTime    = 10 * time.Millisecond
	pauseTime       = 9 * time.Second
	migrationTime   = 200 * time.Second
	queueTime       = 50 * time.Second // in a crowd

	membershipTimeout = 30 * time.Second // of the session replication
)

// A page is the path of a request. The main application, shop, uses the database. The second application does not.
type page string

const (
	userPages   page = "/shop/orders" // what users need; no probe requests it
	probedPage  page = "/shop/health"
	loginPage   page = "/shop/login" // works without the database
	reportsPage page = "/reports/"   // the second application
	serverPage  page = "*"           // answered by Tomcat itself
)

type response int

const (
	correct response = iota
	forbidden
	errorStatus
	noResponse
	refused
)

// server is a machine with Tomcat. The members of the pair and the control share this model.
type server struct {
	world        *world
	setup        *setup
	name         string
	up           bool
	faults       [faultKinds]int // how many faults of each kind are in effect
	filesVersion int
	process      *process // nil unless Tomcat runs
	crashed      bool     // the latest process has exited by itself
	onChange     func()   // the process has appeared, has completed its start or has ended
}

// process is one run of Tomcat.
type process struct {
	startedAt   time.Duration
	readyAt     time.Duration
	pausedUntil time.Duration
	notDeployed bool // the main application
	stopping    bool
	ended       bool

	// Only a restart ends these conditions.
	hung, poolExhausted, staleConnections, deadConnections, missedSessions, thrashes bool
	stuck, trickles, acceptsNothing                                                  bool
}

func (s *server) has(kind faultKind) bool { return s.faults[kind] > 0 }

// start launches Tomcat unless it runs already.
func (s *server) start() {
	if !s.up || s.process != nil {
		return
	}
	w := s.world
	w.log("%s: Tomcat starts", s.name)
	p := &process{startedAt: w.now, readyAt: w.now + startTime}
	s.process, s.crashed = p, false
	s.onChange()

	if s.has(badEdit) {
		w.after(time.Second, func() { s.end(p, true) })
		return
	}
	switch {
	case s.has(migration):
		p.readyAt += migrationTime
	case s.has(endlessMigration):
		p.readyAt += 24 * time.Hour
	case s.has(debuggerWaits): // Tomcat logs nothing, so the driver leaves the start to the probes.
		p.hung = true
	}
	p.staleConnections = s.has(databaseDown) && s.setup.needsRestart
	if s.has(brokenWAR) || s.has(databaseDown) && s.setup.deployNeedsDatabase {
		p.notDeployed, p.readyAt = true, w.now+failedStartTime
	}
	w.after(p.readyAt-w.now, s.onChange)
}

// end ends p, if it still runs.
func (s *server) end(p *process, crashed bool) {
	if p == nil || p.ended {
		return
	}
	s.world.log("%s: Tomcat has ended", s.name)
	p.ended = true
	s.process, s.crashed = nil, crashed
	s.onChange()
}

// responds reports whether Tomcat has completed its start and handles requests, at the latest after a tolerated pause.
func (s *server) responds() bool {
	p := s.process
	return p != nil && !p.stopping && !p.hung && !s.seemsHung() && s.world.now >= p.readyAt
}

func (s *server) hasNewApplication() bool { return s.has(migration) || s.has(endlessMigration) }

// respond returns what a request from the machine itself gets.
func (s *server) respond(to page) response {
	p := s.process
	switch {
	case p == nil || p.stopping:
		return refused
	case !s.responds(), s.hasNoFreeThread():
		return noResponse
	case to == reportsPage && (s.has(reportsBroken) || s.has(reportsNotDeployed)):
		return errorStatus
	case to == reportsPage, to == serverPage:
		return correct
	case p.notDeployed:
		return errorStatus
	case to == probedPage && s.has(probeLockedOut):
		return forbidden
	case to == loginPage:
		return correct
	case p.poolExhausted, s.awaitsDatabase(), s.awaitsBackend():
		return noResponse
	case to == probedPage && s.hidesDatabaseOutage():
		return correct
	case s.has(databaseDown), p.staleConnections, to == probedPage && s.has(probeBroken):
		return errorStatus
	}
	return correct
}

// latency returns how long a request that is sent now takes. Tomcat opens its port before it deploys the applications.
func (s *server) latency(to page) time.Duration {
	wait := time.Duration(0)
	if p := s.process; p != nil {
		wait = max(0, max(p.readyAt, p.pausedUntil)-s.world.now)
	}
	switch {
	case s.has(crowd):
		return wait + queueTime
	case s.has(crowdWithFreeThread) && to != serverPage:
		return wait + 17*time.Second
	case s.process != nil && s.process.thrashes:
		return wait + 23*time.Second
	case to == probedPage && s.has(verySlowPage):
		return wait + 8*time.Second
	case to == probedPage && s.has(slowPage):
		return wait + 1300*time.Millisecond
	}
	return wait + responseTime
}

// servedShare returns the share of the users' requests that would succeed on this server. A late response is a success.
func (s *server) servedShare() float64 {
	if s.has(portsClosed) || s.process != nil && s.process.thrashes {
		return 0
	}
	share, reportsShare := 0.0, 0.0
	if s.setup.reports != noReports {
		reportsShare = 0.25
	}
	if s.respond(userPages) == correct {
		share += 1 - reportsShare
	}
	if s.respond(reportsPage) == correct {
		share += reportsShare
	}
	return share
}

// isIntact reports whether a new Tomcat on this server would serve the users of the main application.
func (s *server) isIntact() bool {
	return s.up && !s.has(brokenWAR) && !s.has(badEdit) && !s.has(databaseDown) && !s.has(databaseFrozen) && !s.has(portsClosed) &&
		!s.has(endlessMigration) && !s.has(debuggerWaits) && !s.has(backendFrozen)
}

// beginFault applies the effects that a fault has on Tomcat.
func (s *server) beginFault(kind faultKind) {
	s.faults[kind]++
	if kind.changesFiles() {
		s.filesVersion++
	}

	p := s.process
	if p == nil {
		return
	}
	switch {
	case kind == crash:
		s.end(p, true)
	case kind == databaseDown:
		p.staleConnections = s.setup.needsRestart
	case !s.responds(): // The remaining faults need a running application.
	case kind == hang:
		p.hung = true
	case kind == threadsStuck:
		p.stuck = true
	case kind == queueTrickles:
		p.stuck, p.trickles = true, true
	case kind == acceptorEnded:
		p.hung, p.acceptsNothing = true, true
	case kind == thrashing:
		p.thrashes = true
	case kind == deadConnections:
		p.deadConnections = true
	case kind == poolExhausted:
		p.poolExhausted = true
	case kind == pause && s.world.now > p.pausedUntil+time.Minute: // Two pauses in a row would exceed the tolerance.
		p.pausedUntil = s.world.now + pauseTime
	}
}

func (s *server) endFault(kind faultKind) {
	s.faults[kind]--
	if kind.changesFiles() {
		s.filesVersion++
	}
}
