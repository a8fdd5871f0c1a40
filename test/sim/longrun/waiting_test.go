package longrun

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// These tests check that the cluster kills only what cannot recover by itself.

const (
	// afterFiveMinutes and afterHungTimeout are the times until users are served again, including the start.
	afterFiveMinutes = 5*minute + 10*time.Second + startTime
	afterHungTimeout = 40*time.Second + startTime
)

// isRestartedInPlace checks that one restart on the first member has ended the fault, and that it was not early.
func (o outcome) isRestartedInPlace(earliest, latest time.Duration) outcome {
	took := o.users.lastFailure - warmUp
	o.t.Logf("users are served again after %s", took.Round(time.Second))
	return o.want(took >= earliest && o.moves == 0, "recovered after %s with %d moves", took, o.moves).startsAtMost(1).isAvailableAfter(latest)
}

func (o outcome) hadNoOutage() outcome {
	_, wasDown := o.state.Incidents.Latest(outageKey)
	return o.want(!wasDown, "an outage was recorded")
}

func TestThreadsThatWaitKeepTheirSessions(t *testing.T) {
	for name, c := range map[string]struct {
		setup setup
		fault fault
	}{
		"for a web service":                 {setup{}, fault{backendFrozen, both, 0, 4 * minute}},
		"for a listed database, in a sleep": {setup{namesDatabase: true, waitsForDatabase: true, hidesDriver: true}, fault{databaseDown, both, 0, 25 * minute}},
		"for a frozen database, in a lock":  {setup{namesDatabase: true, hidesDriver: true}, fault{databaseFrozen, both, 0, 4 * minute}},
		"in a JVM without thread dumps":     {setup{hasNoDumps: true}, fault{databaseFrozen, both, 0, 4 * minute}},
		"for the end of a heap dump":        {setup{}, fault{heapDump, both, 0, 150 * time.Second}},
	} {
		c.setup.fillsThreads = true
		t.Run(name, func(t *testing.T) {
			hotAndCold(t, c.setup, func(t *testing.T, s setup) {
				o := play(t, s, 2*minute, c.fault).alerts()
				o.runUntil(o.now + c.fault.lasts + 10*minute)
				o.staysWithSessions().isAvailableAfter(c.fault.lasts).leavesNothingToClear()
			})
		})
	}
}

func TestHeapDumpHasALimit(t *testing.T) {
	play(t, setup{standby: cold}, 10*minute, fault{heapDump, first, 0, hour}).isRestartedInPlace(3*minute+startTime, 3*minute+afterHungTimeout)
}

func TestStuckThreadsAreRestartedInPlaceAfterFiveMinutes(t *testing.T) {
	for _, s := range []setup{{standby: cold}, {standby: cold, hasNoDumps: true}} {
		o := play(t, s, 2*minute, fault{threadsStuck, first, 0, 0})
		in, _ := o.state.Incidents.Latest(outageKey)
		remedy := in.Describe(o.clock(), nil).Remedy
		o.want(strings.Contains(remedy, "its service is restarted"), "the alert does not announce the restart: %s", remedy)

		o.runUntil(o.now + 15*minute)
		o.isRestartedInPlace(5*minute+startTime, afterFiveMinutes)
	}
}

func TestWhatCannotRecoverIsRestartedAfterHungTimeout(t *testing.T) {
	for _, kind := range []faultKind{hang, thrashing, acceptorEnded, poolExhausted} {
		t.Run(kind.String(), func(t *testing.T) {
			play(t, setup{standby: cold, fillsThreads: true}, 10*minute, fault{kind, first, 0, 0}).isRestartedInPlace(0, afterHungTimeout)
		})
	}
}

func TestHotStandbyTakesOverFromSilentOwner(t *testing.T) {
	for kind, limit := range map[faultKind]time.Duration{hang: 15 * time.Second, threadsStuck: 35 * time.Second} {
		play(t, setup{standby: hot}, 10*minute, fault{kind, first, 0, 0}).endsOn("n2").isAvailableAfter(limit)
	}
}

func TestCorrectLateResponsesAreOnlySlow(t *testing.T) {
	o := play(t, setup{standby: cold}, 50*minute, fault{crowdWithFreeThread, both, 0, hour}).losesAtMost(0).staysWithSessions()
	o.alertsWithCause(catalog.GroupImpaired, catalog.CauseResourceSlow)

	play(t, setup{standby: cold, hasNoDumps: true}, 50*minute, fault{crowd, both, 0, hour}).staysWithSessions().hadNoOutage()
}

func TestMovingQueueExcusesTwoMinutes(t *testing.T) {
	hotAndCold(t, setup{}, func(t *testing.T, s setup) {
		o := play(t, s, 2*minute, fault{queueTrickles, first, 0, 0}).hadNoOutage().staysWithSessions()
		o.runUntil(o.now + 30*time.Second)
		if s.standby == hot {
			o.endsOn("n2").isAvailableAfter(2*minute + 20*time.Second)
			return
		}

		o.runUntil(o.now + 4*minute)
		in, _ := o.state.Incidents.Latest(outageKey)
		o.want(in.Notified && in.End.IsZero(), "there is no open outage: %+v", in).runUntil(o.now + 10*minute)
		o.isRestartedInPlace(7*minute, 2*minute+10*time.Second+afterFiveMinutes)
	})
}

func TestMovingQueueEndsNoOutage(t *testing.T) {
	o := play(t, setup{standby: cold}, 4*minute, fault{threadsStuck, first, 0, 0}, fault{queueTrickles, first, minute, 0})
	in, _ := o.state.Incidents.Latest(outageKey)
	o.want(in.Notified && in.End.IsZero(), "there is no open outage: %+v", in).runUntil(o.now + 10*minute)
	o.isRestartedInPlace(5*minute, afterFiveMinutes)
}

func TestAddressExplainsAFailureOnlyForHalfAnHour(t *testing.T) {
	s, off := setup{standby: cold, namesDatabase: true}, fault{oldAddressOff, both, 0, 3 * hour}
	asks := func(o outcome) (asks bool) {
		for _, in := range o.state.Incidents.Active() {
			asks = asks || in.Code == catalog.DependencyUnreachable && strings.Contains(in.Describe(o.clock(), nil).Remedy, "still right")
		}
		return asks
	}

	o := play(t, s, 25*minute, off, fault{deadConnections, first, hour, 0}).alertsWithCause(catalog.DependencyUnreachable, catalog.DependencyDown)
	o.want(!asks(o), "the alert doubts the address too early").runUntil(o.now + 10*minute)
	o.want(asks(o), "the alert does not ask whether the address is still right").runUntil(o.now + hour)
	o.isAvailableAfter(hour + afterFiveMinutes + 20*time.Second)

	// The 30 minutes count from when the address became unreachable.
	o = play(t, s, 29*minute, off, fault{deadConnections, first, 10 * minute, 0}).startsAtMost(0)
	o.runUntil(o.now + 10*minute)
	o.isAvailableAfter(31*minute + startTime)

	s.fillsThreads = true
	play(t, s, 80*minute, off, fault{poolExhausted, first, hour, 0}).isAvailableAfter(hour + afterHungTimeout)
	play(t, s, 80*minute, off, fault{threadsStuck, first, hour, 0}).endsOn("n1").isAvailableAfter(hour + afterFiveMinutes)
	play(t, s, 29*minute, off, fault{poolExhausted, first, 10 * minute, 0}).startsAtMost(0)
}
