package longrun

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// These tests check that the cluster takes a service away only if that can help.

var outageKey = incident.Key{Code: catalog.GroupDown, Subject: incident.Subject{Group: groupName}}

func (o outcome) alertsWithCause(code, cause catalog.Code) outcome {
	active := o.state.Incidents.Active()
	isWanted := func(in incident.Incident) bool { return in.Notified && in.Code == code && in.Cause.Contains(cause) }
	return o.want(slices.ContainsFunc(active, isWanted), "no alert %s has the cause %s: %+v", code, cause, active)
}

func TestNewVersionMayMigrateItsDatabase(t *testing.T) {
	for name, start := range map[string]fault{"restart": {crash, first, time.Second, 0}, "move": {switchover, first, time.Second, 0}} {
		t.Run(name, func(t *testing.T) {
			o := play(t, setup{standby: cold}, 3*minute+30*time.Second, fault{migration, both, 0, hour}, start)
			o.alertsWithCause(catalog.StartTakesLong, catalog.CauseMayBeMigrating).runUntil(o.now + 5*minute)
			o.startsAtMost(1).isAvailableAfter(migrationTime + startTime + 10*time.Second)
		})
	}
}

func TestStartThatNeverFinishesIsEnded(t *testing.T) {
	for kind, limit := range map[faultKind]time.Duration{endlessMigration: 30 * minute, debuggerWaits: 3*minute + startTime} {
		play(t, setup{standby: cold}, limit+5*minute, fault{kind, first, 0, hour}, fault{crash, first, time.Second, 0}).
			endsOn("n2").isAvailableAfter(limit + startTime + 10*time.Second)
	}
}

func TestUnlistedDatabaseIsAwaited(t *testing.T) {
	s := setup{standby: cold, fillsThreads: true}
	o := play(t, s, 3*minute, fault{databaseFrozen, both, 0, 4 * minute}).alertsWithCause(catalog.GroupDown, catalog.DependencyAwaited)
	o.runUntil(o.now + 10*minute)
	o.staysWithSessions().isAvailableAfter(4 * minute)

	play(t, s, 15*minute, fault{deadConnections, both, 0, 0}).startsAtMost(1).isAvailableAfter(5*minute + 30*time.Second + startTime)
}

func TestCrowdOnlyAlerts(t *testing.T) {
	hotAndCold(t, setup{}, func(t *testing.T, s setup) {
		o := play(t, s, 50*minute, fault{crowd, both, 0, hour}).losesAtMost(0).staysWithSessions()
		o.alertsWithCause(catalog.GroupImpaired, catalog.CauseResourceSlow)
		_, wasDown := o.state.Incidents.Latest(outageKey)
		o.want(!wasDown, "an outage was recorded")
	})
}

func TestMovingQueueWithWrongResponsesIsFailing(t *testing.T) {
	o := play(t, setup{standby: cold}, 4*minute, fault{crowd, first, 0, hour}, fault{databaseDown, first, 0, hour})
	o.endsOn("n1").startsAtMost(0).runUntil(o.now + 5*minute)
	o.endsOn("n2")
}

func TestLateResponsesDoNotExcuseThrashing(t *testing.T) {
	play(t, setup{standby: cold}, 5*minute, fault{thrashing, first, 0, 0}).isAvailableAfter(40*time.Second + startTime)
}

func TestHealthPageThatFailsEverywhereCostsOneAttempt(t *testing.T) {
	o := play(t, setup{standby: cold, probesLogin: true}, 3*hour, fault{probeBroken, both, 0, 4 * hour})
	o.startsAtMost(1).alertsWithCause(catalog.GroupDown, catalog.CauseOtherPageWorks)

	// A reboot of the standby is worth another attempt.
	o.members[0].inject(fault{kind: reboot, lasts: rebootTime})
	o.runUntil(o.now + hour)
	o.endsOn("n1").startsAtMost(2)
}

func TestBriefOtherErrorDoesNotEndTheDoubt(t *testing.T) {
	play(t, setup{standby: cold}, hour, fault{probeLockedOut, both, 0, 2 * hour}, fault{databaseFrozen, both, 30 * minute, 30 * time.Second}).
		staysWithSessions()
}

func TestErrorsOnEveryPageAreTriedAgain(t *testing.T) {
	o := play(t, setup{standby: cold}, hour, fault{databaseDown, both, 0, 2 * hour})
	o.want(o.moves == 4, "%d moves, want those after 5, 10, 20 and 40 minutes", o.moves)
}

func TestLockedOutProbeOnlyAlerts(t *testing.T) {
	hotAndCold(t, setup{}, func(t *testing.T, s setup) {
		o := play(t, s, 2*hour, fault{probeLockedOut, both, 0, 2*hour + minute}).losesAtMost(0).staysWithSessions()
		o.alertsWithCause(catalog.GroupDown, catalog.CauseLockedOut).runUntil(o.now + 5*minute)

		in, _ := o.state.Incidents.Latest(outageKey)
		ended := in.Describe(in.End, nil)
		o.want(in.Resolved && !strings.Contains(ended.Summary+ended.Resolution, "down"), "the history says %+v", ended)
	})
}

func TestMoveThatLosesAnUnprobedApplicationIsUndone(t *testing.T) {
	move := fault{switchover, first, minute, 0}
	for mode, owner := range map[reportsMode]string{reportsUnprobed: "n1", reportsOnlyAlert: "n2"} {
		play(t, setup{standby: cold, reports: mode}, 10*minute, fault{reportsNotDeployed, second, 0, hour}, move).endsOn(owner)
	}

	// The application was broken before the move.
	play(t, setup{standby: cold, reports: reportsUnprobed}, 10*minute, fault{reportsNotDeployed, both, 0, hour}, fault{crash, first, 0, 0},
		fault{switchover, first, 3 * minute, 0}).endsOn("n2")

	// Without a move, the log alone stops nothing.
	play(t, setup{standby: cold, reports: reportsUnprobed}, hour, fault{reportsNotDeployed, first, 0, 2 * hour}, fault{crash, first, 0, 0}).
		endsOn("n1").startsAtMost(1)
}

// The restart of the standby did not help while the database was down. The owner passes its probes again, but serves nobody.
func TestStandbyIsRestartedSoonIfOwnerIsUnreachable(t *testing.T) {
	s := setup{standby: hot, reports: reportsDecide, deployNeedsDatabase: true, waitsForDatabase: true}
	play(t, s, 25*minute, fault{databaseDown, both, 0, 5 * minute}, fault{portsClosed, first, 3 * minute, hour}).
		endsOn("n2").isAvailableAfter(12 * minute)
}
