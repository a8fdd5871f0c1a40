package longrun

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// The judge checks that the drain lasts, that the version is accepted, and that the work ends after the resume.
func TestDrainDuringPlannedWork(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		for _, work := range []faultKind{goodRelease, fileSync, patchNight, rollingRun} {
			for _, drained := range []memberSet{first, second} {
				for _, at := range []time.Duration{0, 12, 25, 56, 75, 130} {
					p := newPair(scenario{setup: s, faults: []fault{{work, second, 10 * time.Second, 0},
						{drain, drained, at * time.Second, 5 * minute}}}, Options{})
					p.runUntil(warmUp + 13*minute)
					if len(p.violations) > 0 || p.state.Rolling != nil {
						t.Errorf("%s, drain of n%d after %d s: %v, run %+v", work, drained, at, p.violations, p.state.Rolling)
					}
				}
			}
		}
	})
}

func TestImpairedStandbyRestartsEvery15Minutes(t *testing.T) {
	s := setup{standby: cluster.StandbyHot, reports: reportsDecide}
	play(t, s, 17*minute, fault{reportsBroken, second, 0, hour}).startsExactly(1).continues(2 * minute).startsExactly(2)
	play(t, s, 17*minute, fault{reportsBroken, second, 0, hour}, fault{probeBroken, second, 4 * minute, hour}).startsExactly(1)
}

// The judge checks that the guesses become rarer.
func TestCrashBeforeTheFirstGuessAddsNoGuess(t *testing.T) {
	play(t, setup{standby: cold}, 20*minute, fault{probeBroken, both, 0, hour}, fault{crash, first, 5 * minute, 0}).startsExactly(3)
}

func TestDeploymentDoesNotRestartAFailingOwner(t *testing.T) {
	failing := fault{probeBroken, both, 0, 2 * hour}
	for _, at := range []time.Duration{30 * minute, 52 * minute} { // just before a guess, and long before the next one
		o := play(t, setup{standby: hot}, at, failing, fault{goodRelease, first, at, 0})
		owner := o.addressedServer().process
		o.continues(2 * minute)
		o.want(!owner.ended, "the deployment at %s has restarted the owner", at)
		if at > 30*minute {
			o.continues(5 * minute)
			o.want(!owner.ended, "the deployment has ended the backoff")
		}
	}
}

func TestTomcatThatWaitsSinceItsStartIsNotKilled(t *testing.T) {
	s := setup{standby: cold, namesDatabase: true, fillsThreads: true}
	play(t, s, 10*minute, fault{databaseFrozen, both, 0, 250 * time.Second}, fault{manualRestart, first, 0, 0}).startsExactly(1)
}

func TestSilentStartIsRepeatedOnTheOtherMember(t *testing.T) {
	play(t, setup{standby: cold}, 10*minute, fault{debuggerWaits, first, 0, hour}, fault{manualRestart, first, 0, 0}).
		endsOn("n2").isAvailableAfter(5 * minute)
}
