package sim

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// Weakening names a safeguard that is disabled on purpose. The empty string disables nothing.
type Weakening string

const (
	WeakLifetimeRoundedUp        Weakening = "lifetime-rounded-up"
	WeakUnverifiedRelease        Weakening = "unverified-release" // a release is reported before the resources stop
	WeakSupervisorIgnoresExpiry  Weakening = "supervisor-ignores-expiry"
	WeakLateSupervisorDeadline   Weakening = "late-supervisor-deadline" // the deadline counts from now
	WeakSuspendIgnored           Weakening = "suspend-ignored"
	WeakNoFilterTicket           Weakening = "no-filter-ticket"      // the kernel accepts delayed updates
	WeakFilterOutlivesLease      Weakening = "filter-outlives-lease" // the timeout is a full lease duration
	WeakNoDiskSync               Weakening = "no-disk-sync"
	WeakSlowKill                 Weakening = "slow-kill"                  // kills exceed the kill timeout
	WeakSavedDeadlineIgnored     Weakening = "saved-deadline-ignored"     // by a restarted supervisor
	WeakSupervisorSkipsInbox     Weakening = "supervisor-skips-inbox"     // after a pause, it acts on stale data
	WeakExecutorAssumesSuccessor Weakening = "executor-assumes-successor" // it mistakes the old lease for a new one

	WeakDrainOpen          Weakening = "drain-open"    // the filter stays open, undetected
	WeakDrainAccepts       Weakening = "drain-accepts" // a draining VIP accepts new connections
	WeakDrainNoTimeout     Weakening = "drain-no-timeout"
	WeakDrainRenewed       Weakening = "drain-renewed"        // a draining VIP is renewed as if it were online
	WeakDrainNoForwarding  Weakening = "drain-no-forwarding"  // the new owner keeps unknown connections
	WeakDrainForwardsLocal Weakening = "drain-forwards-local" // a returning owner forwards its own connections
	WeakDrainNotAdopted    Weakening = "drain-not-adopted"    // a restarted agent ignores drains in progress

	WeakFreezeUnconfirmed Weakening = "freeze-unconfirmed" // a failed freeze counts as a success
	WeakThawLate          Weakening = "thaw-late"          // a thaw does not check the lease again

	WeakNoRetry        Weakening = "no-retry"        // a failed group stays down
	WeakDrainUnguarded Weakening = "drain-unguarded" // disabling the filter also exposes a draining VIP

	WeakNoGuess             Weakening = "no-guess"
	WeakEagerGuess          Weakening = "eager-guess" // it ignores sessions, and repeats after ten minutes
	WeakOutsideAlwaysPasses Weakening = "outside-always-passes"
	WeakNoStartChecks       Weakening = "no-start-checks" // a cold standby is assumed to be ready

	WeakElectionBeforeBootGuard Weakening = "election-before-boot-guard"
	WeakNoBackfill              Weakening = "no-backfill" // only a leader sends entries to a reverted member

	WeakStoreIgnoresCondition Weakening = "store-ignores-condition" // the witness store accepts every write
	WeakReleaseWithoutWaiting Weakening = "release-without-waiting" // for the barrier and for the end of the lease
)

// Options configures one run.
type Options struct {
	Seed    uint64
	Weak    Weakening
	Profile Profile // If empty, the seed selects the profile.
	Pairing Pairing // If empty, the seed selects the pairing.
	// Pair, if set, replaces the random cluster with two members, a witness and one group with this standby
	// mode. The cluster uses the nftables filter.
	Pair             cluster.Standby
	OptionalResource bool          // adds a resource with restart_action "none" to a pair
	OutsideChecks    bool          // the nodes of a pair check the group over the network
	Timing           lease.Profile // timing of a pair; empty selects the default
	TraceLines       int           // number of trace lines to keep; 0 disables tracing
	// VIPRemovalDelay, if positive, gives one member no filter and a kernel that removes an expired VIP up to
	// this late, as Windows may.
	VIPRemovalDelay time.Duration
	// Fencing gives every node a fence device that works within ten seconds.
	Fencing bool
	// UndeclaredData makes every member find data on its disk if it is the current or the previous owner.
	UndeclaredData bool
	// Mirror gives the cluster one cold group with a mirrored directory. It needs a Pairing.
	Mirror bool
	// CompareBlanked verifies that no decision depends on events, incidents or messages. It makes a run much slower.
	CompareBlanked bool
}

// Stats holds the counters of a run. The type is comparable, so that tests can compare two runs with ==.
type Stats struct {
	// Fingerprint is a hash of all decisions. For several runs it is the sum, which does not depend on their order.
	Fingerprint uint64

	Simulated                                time.Duration
	Events, Commands, Takeovers, Switchovers int
	Elections                                int
	OnlyVoters                               int            // how often a member became the only voter
	WitnessReleases                          int            // how often a member released the witness vote
	NeedlessTakeovers                        int            // takeovers from an owner that was running and reachable
	FencedTakeovers                          int            // takeovers that a confirmed fence operation allowed
	Faults                                   [maxFaults]int // indexed like the faults table
	// These count how often a service or VIP was active on two nodes in a case that docs/reference/limitations.md documents.
	ExcusedServiceOverlaps int
	ExcusedVIPOverlaps     int
	// Drains counts switchovers with a drain, and OverlappingDrains those that began during an earlier drain.
	Drains, OverlappingDrains int
	// FinishedConns counts connections that the client closed, and BrokenConns those that were reset or hung.
	FinishedConns, BrokenConns int
	// Frozen and Thawed count exclusive services that were frozen when a lease expired, and that were
	// resumed.
	Frozen, Thawed int
	// These count the epilogues by result: L2 held, L3 held, and the leader was hit without or with client
	// impact.
	IdleNodeLosses, AgentRestarts, HarmlessLeaderLosses, DisruptiveLeaderLosses int
	// ToleratedPauses counts the pauses for which L4 was checked.
	ToleratedPauses int
	// Replaced counts the resources that an agent retired because their settings had changed.
	Replaced int
	// These count the starts on an inexact copy of a mirrored directory, its failed final passes, and --allow-data-loss.
	RecentStarts, FailedPasses, AllowedLosses int
}

// Add adds the counters of o to s.
func (s *Stats) Add(o Stats) {
	s.Fingerprint += o.Fingerprint
	s.Simulated += o.Simulated
	s.Events += o.Events
	s.Commands += o.Commands
	s.Takeovers += o.Takeovers
	s.Switchovers += o.Switchovers
	s.Elections += o.Elections
	s.OnlyVoters += o.OnlyVoters
	s.WitnessReleases += o.WitnessReleases
	s.FencedTakeovers += o.FencedTakeovers
	s.NeedlessTakeovers += o.NeedlessTakeovers
	for i := range s.Faults {
		s.Faults[i] += o.Faults[i]
	}
	s.ExcusedServiceOverlaps += o.ExcusedServiceOverlaps
	s.ExcusedVIPOverlaps += o.ExcusedVIPOverlaps
	s.Drains += o.Drains
	s.OverlappingDrains += o.OverlappingDrains
	s.FinishedConns += o.FinishedConns
	s.BrokenConns += o.BrokenConns
	s.Frozen += o.Frozen
	s.Thawed += o.Thawed
	s.ToleratedPauses += o.ToleratedPauses
	s.RecentStarts += o.RecentStarts
	s.FailedPasses += o.FailedPasses
	s.AllowedLosses += o.AllowedLosses
	s.Replaced += o.Replaced
	s.IdleNodeLosses += o.IdleNodeLosses
	s.AgentRestarts += o.AgentRestarts
	s.HarmlessLeaderLosses += o.HarmlessLeaderLosses
	s.DisruptiveLeaderLosses += o.DisruptiveLeaderLosses
}

// FaultCount is the number of times that one kind of fault was injected.
type FaultCount struct {
	Name string
	N    int
}

// Injected returns the count for each kind of fault, in table order. Entries with the same name are combined.
func (s Stats) Injected() []FaultCount {
	var out []FaultCount
	at := map[string]int{}
	for i, f := range faults {
		if _, ok := at[f.name]; !ok {
			at[f.name] = len(out)
			out = append(out, FaultCount{Name: f.name})
		}
		out[at[f.name]].N += s.Faults[i]
	}
	return out
}

func (s Stats) String() string {
	return fmt.Sprintf("%d events, %d commands, %d takeovers (%d needless), %d switchovers, %d elections, "+
		"%d freezes, %d thaws, %d replacements, faults %v",
		s.Events, s.Commands, s.Takeovers, s.NeedlessTakeovers, s.Switchovers, s.Elections, s.Frozen, s.Thawed,
		s.Replaced, s.Injected())
}

// Validate returns an error for an unknown weakening, profile or pairing. A run with a mistyped name would pass
// without testing what was intended.
func (o Options) Validate() error {
	weak := []Weakening{"",
		WeakLifetimeRoundedUp, WeakUnverifiedRelease, WeakSupervisorIgnoresExpiry, WeakLateSupervisorDeadline,
		WeakSuspendIgnored, WeakNoFilterTicket, WeakFilterOutlivesLease, WeakNoDiskSync, WeakSlowKill,
		WeakSavedDeadlineIgnored, WeakSupervisorSkipsInbox, WeakExecutorAssumesSuccessor, WeakDrainOpen, WeakDrainAccepts,
		WeakDrainNoTimeout, WeakDrainRenewed,
		WeakFreezeUnconfirmed, WeakThawLate,
		WeakDrainNoForwarding, WeakDrainForwardsLocal, WeakDrainNotAdopted, WeakNoRetry, WeakDrainUnguarded,
		WeakNoGuess, WeakEagerGuess, WeakOutsideAlwaysPasses, WeakNoStartChecks,
		WeakElectionBeforeBootGuard, WeakNoBackfill,
		WeakStoreIgnoresCondition, WeakReleaseWithoutWaiting}
	profiles := append([]Profile{NoProfile, ProfileLife, ProfileDrain, ProfileReplace}, faultProfiles...)
	pairings := []Pairing{"", WithWitness, WithoutWitness, WithWitnessStore}
	switch {
	case !slices.Contains(pairings, o.Pairing):
		return fmt.Errorf("unknown pairing %q; valid values: %q", o.Pairing, pairings[1:])
	case !slices.Contains(weak, o.Weak):
		return fmt.Errorf("unknown weakening %q; valid values: %q", o.Weak, weak[1:])
	case !slices.Contains(profiles, o.Profile):
		return fmt.Errorf("unknown profile %q; valid values: %q", o.Profile, profiles[1:])
	}
	return nil
}
