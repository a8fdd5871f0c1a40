package longrun

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const (
	minute = time.Minute
	hour   = time.Hour
	hot    = cluster.StandbyHot
	cold   = cluster.StandbyCold
)

// outcome is a finished scenario. Its methods fail the test if the cluster has done worse than they say.
type outcome struct {
	*pair
	t *testing.T
}

// play runs a scenario in which the first member is the owner at first. L1 and L5 must hold.
func play(t *testing.T, s setup, lasts time.Duration, faults ...fault) outcome {
	var trace strings.Builder
	p := newPair(scenario{setup: s, faults: faults}, Options{Trace: &trace})
	t.Cleanup(func() {
		for _, err := range p.violations {
			t.Error(err)
		}
		t.Logf("lost %.0f s and %.0f sessions with %d starts", p.users.lost.Seconds, p.users.lost.Sessions, p.starts)
		if t.Failed() {
			t.Log("\n" + trace.String())
		}
	})
	p.runUntil(warmUp + lasts)
	return outcome{p, t}
}

func hotAndCold(t *testing.T, s setup, test func(*testing.T, setup)) {
	for _, s.standby = range []cluster.Standby{hot, cold} {
		t.Run(string(s.standby), func(t *testing.T) { test(t, s) })
	}
}

func (o outcome) want(isMet bool, format string, args ...any) outcome {
	if !isMet {
		o.t.Errorf(format, args...)
	}
	return o
}

func (o outcome) losesAtMost(d time.Duration) outcome {
	return o.want(o.users.lost.Seconds <= d.Seconds(), "users lost %.1f s, want at most %s", o.users.lost.Seconds, d)
}

func (o outcome) isAvailableAfter(d time.Duration) outcome {
	got := o.users.lastFailure - warmUp
	return o.want(got <= d && o.users.share == 1, "requests failed until %s, want at most %s", got, d)
}

func (o outcome) startsAtMost(n int) outcome {
	return o.want(o.starts <= n, "Tomcat was started %d times, want at most %d", o.starts, n)
}

func (o outcome) endsOn(node string) outcome {
	return o.want(o.group().Owner == node, "the owner is %q, want %s", o.group().Owner, node)
}

func (o outcome) staysWithSessions() outcome {
	return o.want(o.moves == 0 && o.users.lost.Sessions == 0, "%d moves, %.0f sessions lost", o.moves, o.users.lost.Sessions)
}

func (o outcome) activeAlerts() (codes []catalog.Code) {
	for _, in := range o.state.Incidents.Active() {
		if in.Notified {
			codes = append(codes, in.Code)
		}
	}
	return codes
}

func (o outcome) alerts() outcome { return o.want(len(o.activeAlerts()) > 0, "there is no alert") }

// leavesNothingToClear checks that no alert remains, and that a switchover works without --force.
func (o outcome) leavesNothingToClear() {
	o.want(len(o.activeAlerts()) == 0, "alerts remain: %v", o.activeAlerts())
	before := o.group().Owner
	o.members[0].inject(fault{kind: switchover})
	o.runUntil(o.now + 2*minute)
	o.want(o.group().Owner != before && o.users.share == 1, "the switchover has failed")
}

func TestSlowPageCostsNothing(t *testing.T) {
	for _, kind := range []faultKind{slowPage, verySlowPage} {
		hotAndCold(t, setup{}, func(t *testing.T, s setup) {
			play(t, s, 20*minute, fault{kind, both, 0, hour}).losesAtMost(0).startsAtMost(0)
		})
	}
}

func TestBrokenApplicationLeavesTheOtherOneUp(t *testing.T) {
	for _, mode := range []reportsMode{reportsDecide, reportsOnlyAlert} {
		hotAndCold(t, setup{reports: mode}, func(t *testing.T, s setup) {
			play(t, s, 20*minute, fault{reportsBroken, both, 0, hour}).
				losesAtMost(20*minute/4 + time.Second).staysWithSessions().alerts()
		})
	}
}

func TestOnlyProbeFailsForThreeHours(t *testing.T) {
	hotAndCold(t, setup{}, func(t *testing.T, s setup) {
		// Restarts of an idle hot standby cost nothing, so the sessions show how often users were affected.
		o := play(t, s, 3*hour, fault{probeBroken, both, 0, 4 * hour}).losesAtMost(6 * minute).alerts()
		o.want(o.users.lost.Sessions <= 6*userCount, "users were logged out more than six times")
		if s.standby == cold {
			o.startsAtMost(6)
		}
	})
}

func TestOutageOfNamedDatabase(t *testing.T) {
	for _, waits := range []bool{false, true} {
		hotAndCold(t, setup{namesDatabase: true, deployNeedsDatabase: true, waitsForDatabase: waits}, func(t *testing.T, s setup) {
			play(t, s, 20*minute, fault{databaseDown, both, 0, 7 * minute}).
				isAvailableAfter(7 * minute).staysWithSessions().leavesNothingToClear()
		})
	}
}

func TestOutageOfUnnamedDatabase(t *testing.T) {
	hotAndCold(t, setup{deployNeedsDatabase: true}, func(t *testing.T, s setup) {
		play(t, s, 20*minute, fault{databaseDown, both, 0, 7 * minute}).isAvailableAfter(13 * minute).leavesNothingToClear()
	})
}

func TestOnlyColdOwnerLosesNamedDatabase(t *testing.T) {
	play(t, setup{standby: cold, namesDatabase: true}, 10*minute, fault{databaseDown, first, 0, hour}).
		isAvailableAfter(40*time.Second + startTime).startsAtMost(1)
}

func TestTomcatStartsBeforeItsDatabase(t *testing.T) {
	// Unless the database is named, nothing shows that the first restart comes too early.
	for isNamed, starts := range map[bool]int{true: 2, false: 3} {
		play(t, setup{standby: cold, namesDatabase: isNamed, deployNeedsDatabase: true}, 10*minute,
			fault{powerCut, both, 0, minute}, fault{databaseDown, both, 0, minute + 20*time.Second}).
			isAvailableAfter(minute + 20*time.Second + minute).startsAtMost(starts)
	}
}

func TestColdSwitchoverToBrokenWARReturns(t *testing.T) {
	play(t, setup{standby: cold}, 10*minute, fault{brokenWAR, second, 0, hour}, fault{switchover, first, minute, 0}).
		losesAtMost(failedStartTime + startTime + 10*time.Second).startsAtMost(2).endsOn("n1").alerts()
}

func TestExhaustedPoolFailsOverAlthoughLoginPageWorks(t *testing.T) {
	o := play(t, setup{standby: cold, probesLogin: true}, 5*minute, fault{poolExhausted, first, 0, 0}).staysWithSessions()
	o.runUntil(o.now + 5*minute)
	o.isAvailableAfter(6*minute + 15*time.Second).startsAtMost(1).endsOn("n2")
}

func TestFirewallThatAdmitsClientsOnlyAlerts(t *testing.T) {
	hotAndCold(t, setup{}, func(t *testing.T, s setup) {
		play(t, s, 20*minute, fault{nodesShutOut, first, 0, hour}).losesAtMost(0).staysWithSessions().alerts()
	})
}

func TestPlannedMoveToClosedPortIsUndone(t *testing.T) {
	hotAndCold(t, setup{}, func(t *testing.T, s setup) {
		for _, work := range []fault{{switchover, first, 0, 0}, {drain, first, 0, hour}} {
			o := play(t, s, 5*minute, fault{portsClosed, second, 0, hour}, work).endsOn("n1")
			o.want(o.fired[string(cluster.CauseRollback)], "%s: the move was not undone", faultTable[work.kind].name)
		}
	})
}

func TestFailbackToClosedPortIsNotRepeated(t *testing.T) {
	hotAndCold(t, setup{}, func(t *testing.T, s setup) {
		// The judge knows no failback, so only the moves count.
		p := newPair(scenario{setup: s, faults: []fault{{portsClosed, second, time.Second - warmUp, 10 * hour}}}, Options{})
		p.runUntil(warmUp)
		p.applyConfig(strings.Replace(s.configText(), "['n1', 'n2']", "['n2', 'n1']\nauto_failback = 'allow'", 1))
		p.runUntil(p.now + 2*hour)
		if p.moves != 2 || p.group().Owner != "n1" {
			t.Errorf("after %d moves, %s owns the group", p.moves, p.group().Owner)
		}
	})
}

func TestPlannedMoveStaysIfOnlyNodesAreShutOut(t *testing.T) {
	hotAndCold(t, setup{}, func(t *testing.T, s setup) {
		o := play(t, s, 20*minute, fault{nodesShutOut, second, 0, hour}, fault{switchover, first, 0, 0}).endsOn("n2")
		o.want(o.moves == 1, "%d moves", o.moves)
	})
}

func TestDatabaseOutageWithBadEditOnOwner(t *testing.T) {
	for _, s := range []setup{{}, {deployNeedsDatabase: true}, {deployNeedsDatabase: true, namesDatabase: true}} {
		hotAndCold(t, s, func(t *testing.T, s setup) {
			play(t, s, 30*minute, fault{badEdit, first, 0, hour}, fault{databaseDown, both, 0, 10 * minute}).
				isAvailableAfter(16 * minute)
		})
	}
}

func TestOneOfTwoBrokenMembersIsRepaired(t *testing.T) {
	for _, repaired := range []memberSet{first, second} {
		hotAndCold(t, setup{}, func(t *testing.T, s setup) {
			play(t, s, 30*minute, fault{brokenWAR, repaired, 0, 20 * minute}, fault{brokenWAR, both &^ repaired, 0, hour},
				fault{crash, both, 0, 0}).isAvailableAfter(27 * minute)
		})
	}
}

func TestHotPairRestartsApplicationAfterDatabaseOutage(t *testing.T) {
	for _, minutes := range []time.Duration{1, 2, 3, 5, 7, 10, 15, 20, 30, 40, 50} {
		outage := minutes * minute
		t.Run(outage.String(), func(t *testing.T) {
			for _, isNamed := range []bool{false, true} {
				play(t, setup{standby: hot, needsRestart: true, namesDatabase: isNamed}, outage+10*minute,
					fault{databaseDown, both, 0, outage}).isAvailableAfter(outage + 5*minute)
			}
		})
	}
}

func TestHotStandbyRebootsDuringDatabaseOutage(t *testing.T) {
	for _, deployNeedsDatabase := range []bool{false, true} {
		play(t, setup{standby: hot, deployNeedsDatabase: deployNeedsDatabase}, 25*minute,
			fault{databaseDown, both, 0, 15 * minute}, fault{reboot, second, 6 * minute, rebootTime},
			fault{powerCut, second, 9 * minute, 4 * minute}).
			isAvailableAfter(15 * minute).staysWithSessions()
	}
}

func TestStandbyStoppedByHandStartsWhenOwnerIsLost(t *testing.T) {
	play(t, setup{standby: hot}, 10*minute, fault{standbyStopped, second, 0, hour}, fault{powerCut, first, 2 * minute, hour}).
		losesAtMost(minute + startTime + 20*time.Second).endsOn("n2")
}

func TestRollbackOfFailedResourceMovesNothing(t *testing.T) {
	// The first line belongs to the virtual IP, which would otherwise wait for the broken resource on each new owner.
	const brokenResource = "depends_on = 'tomcat'\n[[group.resource]]\nname = 'extra'\ntype = 'systemd'\nunit = 'extra.service'\n"
	for _, delay := range []time.Duration{1200 * time.Millisecond, 3 * minute} {
		hotAndCold(t, setup{}, func(t *testing.T, s setup) {
			o := play(t, s, 0)
			o.applyConfig(s.configText() + brokenResource)
			o.runUntil(o.now + delay)

			o.moves, o.users.lost = 0, Loss{}
			o.applyConfig(s.configText())
			o.runUntil(o.now + 10*minute)
			o.staysWithSessions().isAvailableAfter(delay + minute)
		})
	}
}

// The remaining tests cover errors that long runs have found.

func TestStandbyWithoutDatabaseShowsNoSharedCause(t *testing.T) {
	play(t, setup{standby: hot, namesDatabase: true}, 10*minute,
		fault{databaseDown, second, 0, hour}, fault{poolExhausted, first, minute, 0}).isAvailableAfter(8 * minute)
}

func TestGuessChecksTheDatabaseFirst(t *testing.T) {
	// The third guess is due after 20 minutes, and the latest periodic check was after 16.
	play(t, setup{standby: cold, namesDatabase: true}, 25*minute,
		fault{probeBroken, both, 0, hour}, fault{databaseDown, both, 18 * minute, hour}).startsAtMost(2)
}

func TestDatabaseReturnsFirstForDoubtfulStandby(t *testing.T) {
	play(t, setup{standby: cold, namesDatabase: true}, 20*minute,
		fault{badEdit, second, 0, hour}, fault{switchover, first, 0, 0},
		fault{databaseDown, second, 5 * minute, 10 * minute}, fault{databaseDown, first, 5 * minute, 10*minute + 6*time.Second}).
		isAvailableAfter(15*minute + 6*time.Second)
}
