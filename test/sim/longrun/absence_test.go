package longrun

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

var (
	replicated  = setup{standby: hot, replicates: true}
	longAbsence = fault{separation, second, 0, minute}
)

func (o outcome) startsExactly(n int) outcome {
	return o.want(o.starts == n, "Tomcat was started %d times, want %d", o.starts, n)
}

func (o outcome) continues(d time.Duration) outcome {
	o.runUntil(o.now + d)
	return o
}

func TestAbsentStandbyRestartsOnce(t *testing.T) {
	o := play(t, replicated, hour, longAbsence).startsExactly(1).losesAtMost(0).staysWithSessions()
	o.leavesNothingToClear()
	o.continues(10 * minute).startsExactly(1) // The former owner has missed nothing.
}

func TestAbsenceWithoutRestart(t *testing.T) {
	play(t, replicated, 10*minute, fault{separation, second, 0, membershipTimeout}).startsExactly(0).leavesNothingToClear()
	play(t, setup{standby: hot}, 10*minute, longAbsence).startsExactly(0).leavesNothingToClear()

	// Any other start copies the sessions too.
	play(t, replicated, 10*minute, longAbsence, fault{crash, second, minute + 5*time.Second, 0}).startsExactly(1)
}

func TestAbsentTomcatWithClientsOnlyAlerts(t *testing.T) {
	o := play(t, replicated, 0, longAbsence)
	o.state.Policy.Groups[0].StandbysServe = true
	o.continues(10 * minute).startsExactly(0).alerts()
}

func TestAbsenceDelaysOnlyPlannedMoves(t *testing.T) {
	const soon = minute + 5*time.Second
	play(t, replicated, 5*minute, longAbsence, fault{switchover, first, soon, 0}).endsOn("n1")
	play(t, replicated, 90*time.Second, longAbsence, fault{drain, first, soon, hour}).endsOn("n1").
		continues(2 * minute).endsOn("n2").startsExactly(1)

	for _, kind := range []faultKind{crash, powerCut, reboot} {
		failure := fault{kind, first, soon, hour}
		usual := play(t, replicated, 5*minute, failure)
		play(t, replicated, 5*minute, longAbsence, failure).endsOn("n2").startsExactly(usual.starts).
			isAvailableAfter(usual.users.lastFailure - warmUp + time.Second)
	}
}

func TestAbsentStandbyWaitsForOwnerAndMaintenance(t *testing.T) {
	named := replicated
	named.namesDatabase = true
	play(t, named, 3*minute, longAbsence, fault{databaseDown, both, 0, 3 * minute}).startsExactly(0).
		continues(5 * minute).startsExactly(1)

	for _, scope := range []cluster.Scope{{}, {Node: "n1"}, {Node: "n2"}} {
		o := play(t, replicated, 0, longAbsence)
		o.submit(cluster.StartMaintenance{Maintenance: &cluster.Maintenance{Scope: scope}})
		o.continues(10 * minute).startsExactly(0)
		o.submit(cluster.EndMaintenance{Scope: scope})
		o.continues(5 * minute).startsExactly(1)
	}
}

func TestRestartWithoutAbsenceViolatesL5(t *testing.T) {
	p := newPair(scenario{setup: replicated}, Options{})
	p.runUntil(warmUp)
	p.members[1].agent.separations = map[string]time.Duration{"n1": hour}
	p.runUntil(warmUp + minute)
	if len(p.violations) != 1 || !strings.HasPrefix(p.violations[0].Error(), "L5: the working standby") {
		t.Errorf("got %v", p.violations)
	}
}
