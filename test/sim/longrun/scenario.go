package longrun

import (
	"math/rand/v2"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// warmUp is the time before a scenario begins. By then, the group runs on the first member.
const warmUp = 5 * time.Minute

// A scenario is everything that happens to the servers. It does not depend on what the cluster does, so different
// policies and the control can be compared.
type scenario struct {
	setup  setup
	faults []fault
	lasts  time.Duration
}

// setup describes the application and what the configuration says about it.
type setup struct {
	standby       cluster.Standby
	namesDatabase bool // in external_dependencies
	probesLogin   bool // the login page has a probe too
	replicates    bool // the hot Tomcats replicate their sessions
	reports       reportsMode

	deployNeedsDatabase bool // the main application fails to deploy without its database
	waitsForDatabase    bool // without the database, requests hang instead of failing
	fillsThreads        bool // requests that hang occupy all threads of Tomcat
	needsRestart        bool // it does not reconnect after a database outage
	hidesErrors         bool // the probed page responds with status 200 without the database

	hidesDriver bool // a thread dump does not show that the requests wait for the database
	hasNoDumps  bool // an option of the JVM turns thread dumps off
}

// reportsMode says whether there is a second application, and what its probe is for.
type reportsMode int

const (
	noReports reportsMode = iota
	reportsDecide
	reportsOnlyAlert
	reportsUnprobed
)

// A fault is a defect or an administrator's action. Its time counts from the end of the warm-up.
type fault struct {
	kind      faultKind
	on        memberSet
	at, lasts time.Duration
}

type memberSet int

const (
	first memberSet = 1 << iota
	second
	both = first | second
)

func (s memberSet) includes(index int) bool { return s&(1<<index) != 0 }

type faultKind int

const (
	slowPage faultKind = iota
	verySlowPage
	probeBroken
	reportsBroken
	databaseDown
	brokenWAR
	badEdit
	portsClosed
	nodesShutOut
	crash
	hang
	pause
	poolExhausted
	databaseFrozen
	deadConnections
	powerCut
	reboot
	standbyStopped
	drain
	switchover
	rollingRun
	goodRelease
	badRelease
	fileSync
	patchNight
	patchWithoutReboot
	manualRestart
	separation
	crowd
	thrashing
	probeLockedOut
	migration
	endlessMigration
	debuggerWaits
	reportsNotDeployed
	backendFrozen
	threadsStuck
	queueTrickles
	crowdWithFreeThread
	heapDump
	acceptorEnded
	oldAddressOff
	faultKinds
)

// faultTable says how faults are drawn. A fault without a duration happens once and has no repair.
var faultTable = [faultKinds]struct {
	name    string
	weight  int
	onBoth  float64 // the probability that it affects both members
	longest time.Duration
}{
	slowPage:       {"the probed page takes 1.3 s", 1, 0.7, time.Hour},
	verySlowPage:   {"the probed page takes 8 s", 1, 0.7, time.Hour},
	probeBroken:    {"the probed page fails while the other pages work", 2, 0.7, 2 * time.Hour},
	reportsBroken:  {"the second application fails", 2, 0.7, time.Hour},
	databaseDown:   {"the database is unreachable", 5, 0.7, time.Hour},
	brokenWAR:      {"the WAR file is broken", 2, 0.3, time.Hour},
	badEdit:        {"an edit makes the next start fail", 2, 0.2, time.Hour},
	portsClosed:    {"a firewall shuts out everybody", 1, 0.2, 30 * time.Minute},
	nodesShutOut:   {"a firewall shuts out the other nodes", 1, 0.5, time.Hour},
	crash:          {"Tomcat crashes", 3, 0.1, 0},
	hang:           {"Tomcat hangs", 1, 0.1, 0},
	pause:          {"Tomcat pauses", 2, 0.5, 0},
	poolExhausted:  {"the connection pool is exhausted", 2, 0.1, 0},
	powerCut:       {"the power is off", 2, 0.1, 30 * time.Minute},
	reboot:         {"reboot", 2, 0, rebootTime},
	standbyStopped: {"a hot standby is stopped by hand", 1, 0, time.Hour},
	drain:          {"drain", 1, 0, 30 * time.Minute},
	switchover:     {"switchover to the other member", 3, 0, 0},
	rollingRun:     {"rolling run with reboots", 1, 0, 0},
	separation:     {"the Tomcats have no contact", 0, 0, 0}, // drawn only for a replicated pair

	// addSilentDatabase draws these.
	databaseFrozen:  {"the database accepts connections, but does not respond", 0, 0, 0},
	deadConnections: {"a database failover leaves dead connections", 0, 0, 0},

	// addWaitingThreads draws these.
	backendFrozen: {name: "a web service that the requests need does not respond"},
	threadsStuck:  {name: "all threads are stuck in the application"},
	queueTrickles: {name: "one request leaves the queue every 15 s"},
	acceptorEnded: {name: "the thread that accepts connections has ended"},

	// Only the tests of single outcomes have these.
	crowd:               {name: "requests queue for 50 s"},
	thrashing:           {name: "the JVM mostly collects garbage"},
	probeLockedOut:      {name: "the probes get status 403"},
	migration:           {name: "a new version migrates its database for 200 s"},
	endlessMigration:    {name: "a new version never finishes its start"},
	debuggerWaits:       {name: "the same version never finishes its start"},
	reportsNotDeployed:  {name: "the second application fails to deploy"},
	crowdWithFreeThread: {name: "pages take 17 s, and a thread is free"},
	heapDump:            {name: "the JVM writes a heap dump"},
	oldAddressOff:       {name: "the listed address is off, and the application uses another one"},

	// drawPlannedWork draws these.
	goodRelease:        {name: "deployment of a good version"},
	badRelease:         {name: "deployment of a bad version"},
	fileSync:           {name: "sync from the other member"},
	patchNight:         {name: "patch with a reboot"},
	patchWithoutReboot: {name: "patch without a reboot"},
	manualRestart:      {name: "restart by an administrator"},
}

func (k faultKind) String() string     { return faultTable[k].name }
func (k faultKind) changesFiles() bool { return k == brokenWAR || k == badEdit }

// drawScenario returns 30 to 180 minutes with about five faults per hour. All are repaired 10 minutes before the end.
func drawScenario(seed uint64) scenario {
	rng := rand.New(rand.NewPCG(seed, 1))
	chance := func(p float64) bool { return rng.Float64() < p }
	upTo := func(d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d) + 1)) }

	sc := scenario{lasts: 30*time.Minute + upTo(150*time.Minute), setup: setup{
		standby:             []cluster.Standby{cluster.StandbyCold, cluster.StandbyHot}[seed%2],
		namesDatabase:       chance(0.5),
		probesLogin:         chance(0.3),
		reports:             []reportsMode{noReports, noReports, reportsDecide, reportsOnlyAlert}[rng.IntN(4)],
		deployNeedsDatabase: chance(0.5),
		waitsForDatabase:    chance(0.3),
		needsRestart:        chance(0.3),
	}}

	sc.setup.hidesErrors = drawHiddenErrors(seed, sc.setup)

	var kinds []faultKind
	for kind := range faultKinds {
		for range faultTable[kind].weight {
			kinds = append(kinds, kind)
		}
	}

	lastRepair := sc.lasts - 10*time.Minute
	for at := upTo(5 * time.Minute); at < lastRepair-time.Minute; {
		f := fault{kind: kinds[rng.IntN(len(kinds))], on: first << rng.IntN(2), at: at}
		if chance(faultTable[f.kind].onBoth) {
			f.on = both
		}
		if longest := faultTable[f.kind].longest; longest > 0 {
			f.lasts = min(time.Minute+upTo(upTo(longest-time.Minute)), lastRepair-at)
		}
		sc.faults = append(sc.faults, f)

		// Half of the faults arrive while the cluster is still dealing with the previous one.
		if chance(0.5) {
			at += upTo(4 * time.Minute)
		} else {
			at += upTo(44 * time.Minute)
		}
	}

	sc.addSilentDatabase(seed, lastRepair)
	sc.addWaitingThreads(seed, lastRepair)

	sc.setup.replicates = sc.setup.standby == cluster.StandbyHot && chance(0.5)
	if sc.setup.replicates {
		for range 3 {
			sc.faults = append(sc.faults, fault{kind: separation, on: second, at: upTo(lastRepair - 2*time.Minute), lasts: upTo(2 * time.Minute)})
		}
	}
	sc.faults = append(sc.faults, drawPlannedWork(rng, sc)...)
	return sc
}

// drawPlannedWork returns about two requests per hour. Planned work is short, so most of it is placed next to a fault or
// to other work.
func drawPlannedWork(rng *rand.Rand, sc scenario) (work []fault) {
	upTo := func(d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d))) }
	kinds := []faultKind{goodRelease, goodRelease, badRelease, fileSync, patchNight, patchWithoutReboot, manualRestart}
	latest := sc.lasts - 15*time.Minute

	for range sc.lasts / (30 * time.Minute) {
		f := fault{kind: kinds[rng.IntN(len(kinds))], on: first << rng.IntN(2), at: upTo(latest)}
		if f.kind == patchNight {
			f.on = both
		}

		switch rng.IntN(5) {
		case 0, 1, 2:
			others := slices.Concat(sc.faults, work)
			f.at = min(max(0, others[rng.IntN(len(others))].at-2*time.Minute)+upTo(3*time.Minute), latest)
		case 3:
			work = append(work, fault{kind: drain, on: first << rng.IntN(2), at: f.at + upTo(2*time.Minute), lasts: upTo(3 * time.Minute)})
		}
		work = append(work, f)
	}
	return work
}
