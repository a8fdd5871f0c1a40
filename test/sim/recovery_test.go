package sim

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// A recoveryCase is a long fault in a pair with default settings, whose service takes about 40 seconds to start.
type recoveryCase struct {
	name    string
	standby cluster.Standby
	inject  func(p *pair)
	lasts   time.Duration // until all faults are repaired
	// availableAfter is the time from the injection after which clients must be able to use the service.
	availableAfter time.Duration
	maxMoves       int  // changes of the epoch
	keepsSessions  bool // the service on the owner must keep running
}

const (
	hot  = cluster.StandbyHot
	cold = cluster.StandbyCold
)

func closeOwnerPorts(p *pair)   { p.owner().setPortsClosed(true) }
func loseOwnerRoute(p *pair)    { p.owner().setRouteLost(true) }
func loseOwnerDatabase(p *pair) { p.owner().setDatabaseDown(true) }

func closeAllPorts(p *pair) {
	p.owner().setPortsClosed(true)
	p.standby().setPortsClosed(true)
}

func (w *World) members() (out []*machine) {
	for _, m := range w.nodes {
		if !m.witness {
			out = append(out, m)
		}
	}
	return out
}

func loseDatabase(p *pair) {
	for _, m := range p.world.members() {
		p.world.after(p.world.upTo(time.Second), nil, func() { m.setDatabaseDown(true) })
	}
}

func loseDatabaseAndConnections(p *pair) {
	p.world.needsRestartAfterOutage = true
	loseDatabase(p)
}

// breakStandbyAnd returns a fault that damages the standby's installation, and does something else a minute later.
func breakStandbyAnd(damage installation, then func(p *pair)) func(p *pair) {
	return func(p *pair) {
		p.standby().install(damage)
		p.world.after(time.Minute, nil, func() { then(p) })
	}
}

func rebootOwnerSlowly(p *pair) {
	m := p.owner()
	m.powerOff()
	p.world.after(2*time.Minute, nil, m.powerOn)
}

func drainOwner(p *pair) {
	if p.world.leader() == nil {
		p.world.after(time.Second, nil, func() { drainOwner(p) })
		return
	}
	p.submit(cluster.SetNodeAdmin{Node: p.owner().name, Admin: cluster.AdminDrain})
}

const minute = time.Minute

var recoveryCases = []recoveryCase{
	{"firewall on the owner", hot, closeOwnerPorts, 5 * minute, 2 * minute, 1, false},
	{"firewall on the owner", cold, closeOwnerPorts, 5 * minute, 3 * minute, 1, false},
	{"route lost on the owner", hot, loseOwnerRoute, 5 * minute, 2 * minute, 1, false},
	{"route lost on the owner", cold, loseOwnerRoute, 5 * minute, 3 * minute, 1, false},
	{"firewall on both members", hot, closeAllPorts, 8 * minute, 8*minute + time.Second, 0, true},
	{"firewall on both members", cold, closeAllPorts, 8 * minute, 8*minute + time.Second, 2, false},
	{"firewall on the standby", hot, func(p *pair) { p.standby().setPortsClosed(true) }, 3 * minute, 0, 0, true},
	{"route lost on the standby", hot, func(p *pair) { p.standby().setRouteLost(true) }, 3 * minute, 0, 0, true},
	{"witness cut off from the services", hot, func(p *pair) { p.world.nodes[2].setRouteLost(true) }, 3 * minute, 0, 0, true},
	{"witness cut off from the services", cold, func(p *pair) { p.world.nodes[2].setRouteLost(true) }, 7 * minute, 0, 0, true},

	{"no database on the owner", hot, loseOwnerDatabase, 5 * minute, minute, 1, false},
	{"no database on the owner", cold, loseOwnerDatabase, 10 * minute, 7 * minute, 1, false},
	{"no database on the owner for 2 minutes", cold, loseOwnerDatabase, 2 * minute, 2*minute + time.Second, 0, true},
	{"no database on the standby", hot, func(p *pair) { p.standby().setDatabaseDown(true) }, 6 * minute, 0, 0, true},
	{"no database for 2 minutes", hot, loseDatabase, 2 * minute, 2*minute + time.Second, 0, true},
	{"no database for 2 minutes", cold, loseDatabase, 2 * minute, 2*minute + time.Second, 0, true},
	{"no database for 25 minutes", hot, loseDatabase, 25 * minute, 25*minute + time.Second, 0, true},
	// After 30 minutes, the sessions have expired and a hot owner is restarted. A cold group moves after 5, 10, 20 and 40.
	{"no database for 50 minutes", hot, loseDatabase, 50 * minute, 50*minute + time.Second, 0, false},
	{"no database for 50 minutes", cold, loseDatabase, 50 * minute, 51*minute + 30*time.Second, 4, false},

	{"restart needed after 2 minutes", hot, loseDatabaseAndConnections, 2 * minute, 5 * minute, 1, false},
	{"restart needed after 2 minutes", cold, loseDatabaseAndConnections, 2 * minute, 7 * minute, 1, false},
	{"restart needed after 50 minutes", hot, loseDatabaseAndConnections, 50 * minute, 55 * minute, 1, false},
	// Nothing shows that the database is back, because it is not named as a dependency. The fifth guess helps.
	{"restart needed after 50 minutes", cold, loseDatabaseAndConnections, 50 * minute, 82 * minute, 5, false},

	{"no Java on the standby", cold, func(p *pair) { p.standby().install(missingJava) }, 2 * minute, 0, 0, true},
	{"no Java on the standby, and a reboot", cold, breakStandbyAnd(missingJava, rebootOwnerSlowly), 8 * minute, 5 * minute, 6, false},
	{"broken application on the standby, and a reboot", cold, breakStandbyAnd(brokenApplication, rebootOwnerSlowly),
		8 * minute, 6 * minute, 2, false},
	{"broken application on the standby, and a firewall", cold, breakStandbyAnd(brokenApplication, closeOwnerPorts),
		10 * minute, 10*minute + time.Second, 2, false},
	{"broken application on the standby, and a drain", cold, breakStandbyAnd(brokenApplication, drainOwner),
		8 * minute, 5 * minute, 2, false},
	{"broken configuration on the standby, and a drain", cold, breakStandbyAnd(brokenConfiguration, drainOwner),
		6 * minute, 3 * minute, 2, false},
}

// run simulates the case, and returns the first violation together with the trace.
func (c recoveryCase) run(seed uint64, weak Weakening) error {
	w := newWorld(Options{Seed: seed, Weak: weak, Pair: c.standby, OutsideChecks: true, TraceLines: *traceLen})
	w.faultsOff, w.hasOwnLivenessCheck = true, true
	w.startupRange = [2]time.Duration{35 * time.Second, 45 * time.Second}
	p := &pair{world: w}
	p.run(3*time.Minute + w.upTo(10*time.Second))
	w.checkClaimsRepeatedly(nil)
	w.checkRandomPause()
	p.run(30 * time.Second)
	c.injectAndCheck(p)
	if w.violation != nil {
		return fmt.Errorf("%w\n%s", w.violation, w.Trace())
	}
	return nil
}

func (c recoveryCase) injectAndCheck(p *pair) {
	w := p.world
	service := &p.owner().resources[w.resourceIndex("g1", "service")]
	began, epoch := w.now, w.latestState().Groups["g1"].Epoch
	c.inject(p)
	w.after(c.lasts, nil, func() {
		for _, m := range w.nodes {
			m.repairClientFaults()
		}
	})
	// In half of the runs, the timers that only the leader has in memory are lost once.
	delay := time.Duration(0)
	if w.opt.Seed%2 == 1 {
		delay = w.upTo(cmp.Or(min(c.availableAfter, c.lasts, 6*time.Minute), time.Minute))
		w.after(delay, nil, func() {
			if leader := w.leader(); leader != nil {
				leader.transferLeadership("the scenario requires it")
			}
		})
	}

	lastAvailable := w.now
	for end := began + max(c.lasts, c.availableAfter+delay) + time.Minute; w.now < end && w.violation == nil; p.run(time.Second) {
		w.resetLivelockLimits()
		if w.isGroupAvailable(0) {
			lastAvailable = w.now
		} else if w.now-began >= c.availableAfter+delay {
			w.violate("L1: clients cannot use the service %s after the fault", w.now-began)
		}
		if w.now-lastAvailable > 2*time.Minute && !w.hasCriticalAlert("g1") {
			w.violate("E1: there is no critical alert, although the outage has lasted for %s", w.now-lastAvailable)
		}
		if moves := p.movesSince(epoch); moves > c.maxMoves {
			w.violate("L4: the group has moved %d times", moves)
		}
		if c.keepsSessions && (!service.present || service.startedAt > began) {
			w.violate("L4: the service on the owner was restarted")
		}
	}
	w.undoAdminCommandsRepeatedly()
	w.awaitIncidents()
}

// movesSince returns how often the group has been assigned to a node since it had the given epoch.
func (p *pair) movesSince(epoch uint64) int {
	return int(p.world.latestState().Groups["g1"].Epoch - epoch)
}

func TestRecoveryFromLongFaults(t *testing.T) {
	for i, c := range recoveryCases {
		t.Run(fmt.Sprintf("%s, %s", c.name, c.standby), func(t *testing.T) {
			t.Parallel()
			if c.lasts > 10*minute && *seeds < 100 {
				t.Skip("simulates an hour; use -sim.n=100 or more")
			}
			for n := range uint64(max(1, *seeds/250)) {
				seed := *firstSeed + uint64(i) + n
				if err := c.run(seed, Weakening(*weakFlag)); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
		})
	}
}

// The previous owner has never reached the virtual IP, so its first check after the move proves nothing.
func TestUselessMoveDoesNotResolveTheAlert(t *testing.T) {
	c := recoveryCase{standby: cold, inject: closeAllPorts, lasts: 4 * minute, availableAfter: 6 * minute, maxMoves: 2}
	for seed := range uint64(4) {
		if err := c.run(106+2*seed, ""); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRecoveryChecksDetectDisabledRules(t *testing.T) {
	for _, mutant := range []struct {
		weak    Weakening
		name    string
		standby cluster.Standby
		want    string
	}{
		{WeakNoGuess, "firewall on the owner", hot, "L1"},
		{WeakNoGuess, "restart needed after 2 minutes", hot, "L1"},
		{WeakEagerGuess, "no database for 2 minutes", cold, "L4"},
		{WeakEagerGuess, "no database for 50 minutes", cold, "L4: the group has moved 5 times"},
		{WeakOutsideAlwaysPasses, "firewall on the owner", cold, "E2"},
		{WeakOutsideAlwaysPasses, "firewall on the standby", hot, "E2"},
		{WeakNoStartChecks, "no Java on the standby", cold, "E2"},
	} {
		err := fmt.Errorf("there is no case %q", mutant.name)
		for _, c := range recoveryCases {
			if c.name == mutant.name && c.standby == mutant.standby {
				err = c.run(0, mutant.weak)
			}
		}
		if err == nil || !strings.HasPrefix(err.Error(), mutant.want) {
			t.Errorf("%s, %s: got %v, want %q", mutant.weak, mutant.name, err, mutant.want)
		}
	}
}

// The database returns while the service stops for a restart. The virtual IP is removed until the service runs again.
func TestRepairDuringRestartIsNoViolation(t *testing.T) {
	if *seeds < 100 {
		t.Skip("simulates an hour; use -sim.n=100 or more")
	}
	t.Parallel()
	c := recoveryCase{standby: cold, inject: loseDatabase, lasts: 50 * minute, availableAfter: 52 * minute, maxMoves: 4}
	if err := c.run(35093068, ""); err != nil {
		t.Fatal(err)
	}
}
