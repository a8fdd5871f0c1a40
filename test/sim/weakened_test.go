//go:build release

package sim

import (
	"testing"
	"time"
)

// TestWeakenedCodeIsCaught disables one safeguard at a time and expects the simulator to find a violation.
func TestWeakenedCodeIsCaught(t *testing.T) {
	for _, c := range []struct {
		weak    Weakening
		profile Profile
	}{
		{WeakLifetimeRoundedUp, ProfileFreeze},
		{WeakUnverifiedRelease, NoProfile},
		{WeakSupervisorIgnoresExpiry, ProfileSuspend},
		{WeakLateSupervisorDeadline, ProfileLate},
		{WeakSuspendIgnored, ProfileSuspend},
		{WeakNoFilterTicket, ProfileUnlucky},
		{WeakFilterOutlivesLease, ProfileLate},
		{WeakNoDiskSync, ProfilePower},
		{WeakSlowKill, ProfileSuspend},
		{WeakFreezeUnconfirmed, ProfileKill},
		{WeakThawLate, ProfileUnlucky},
		{WeakSavedDeadlineIgnored, ProfileKill},
		{WeakSupervisorSkipsInbox, ProfileFreeze},
		{WeakExecutorAssumesSuccessor, ProfileFreeze},
		{WeakDrainOpen, ProfileDrain},
		{WeakDrainAccepts, ProfileDrain},
		{WeakDrainNoTimeout, ProfileDrain},
		{WeakDrainRenewed, ProfileDrain},
		{WeakDrainNoForwarding, ProfileDrain},
		{WeakDrainForwardsLocal, ProfileDrain},
		{WeakDrainNotAdopted, ProfileDrain},
		{WeakNoRetry, ProfileLife},
	} {
		t.Run(string(c.weak), func(t *testing.T) {
			start := time.Now()
			prefix := "S" // Most safeguards protect a safety guarantee.
			switch c.weak {
			case WeakSupervisorSkipsInbox:
				prefix = "L3"
			case WeakDrainRenewed, WeakDrainNoForwarding, WeakDrainForwardsLocal, WeakDrainNotAdopted:
				prefix = "switchover"
			case WeakNoRetry:
				prefix = "L"
			}
			_, bad, err := findViolation(Options{Weak: c.weak, Profile: c.profile}, 0, 4000, prefix)
			if err == nil {
				t.Fatalf("no violation in 4000 seeds: either the safeguard is unnecessary or a check is missing")
			}
			t.Logf("seed %d, after %s: %v", bad, time.Since(start).Round(time.Millisecond), err)
		})
	}
}

func TestWeakenedWitnessVoteIsCaught(t *testing.T) {
	for _, weak := range []Weakening{WeakStoreIgnoresCondition, WeakReleaseWithoutWaiting} {
		t.Run(string(weak), func(t *testing.T) {
			_, bad, err := findViolation(Options{Weak: weak, Pairing: WithWitnessStore}, 0, 300, "S")
			if err == nil {
				t.Fatal("no violation in 300 seeds: either the safeguard is unnecessary or a check is missing")
			}
			t.Logf("seed %d: %v", bad, err)
		})
	}
}
