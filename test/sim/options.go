package sim

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// Weakening names a safeguard that is disabled on purpose. The empty string disables nothing.
type Weak string

const (
	WeakKernel   Weak = "kernel lifetime rounded up"
	WeakReleased Weak = "Released promised without reading back"
	WeakDeaf     Weak = "supervisor deaf"
	WeakFresh    Weak = "supervisor told a fresh D"
	WeakSuspend  Weak = "suspend ignored"
	WeakTicket   Weak = "gate renewed late, without tickets"
	WeakShut     Weak = "gate opened for a fresh D"
	WeakSync     Weak = "a vote and the newest entries are not on disk"
	WeakSlow     Weak = "kills outlast the stop budget"
	WeakFile     Weak = "supervisor that is started anew ignores what is on file"
	WeakThaw     Weak = "supervisor that thaws acts before it hears"
	WeakHeir     Weak = "executor takes the lease of the ended agent for a successor's"

	WeakDrainOpen     Weak = "the gate stays open while connections finish, and nobody reads back"
	WeakDrainAccepts  Weak = "an address that was given away takes new connections"
	WeakDrainOutlives Weak = "connections finish whenever they like"
	WeakDrainRenewed  Weak = "an address that was given away is renewed"
	WeakDrainStrays   Weak = "the new owner keeps connections that it does not know"
	WeakDrainOwn      Weak = "a node that gets its address back does not know its own connections"
	WeakDrainForgot   Weak = "an agent that is started again forgets what it gave away"

	WeakFreezeUnconfirmed Weak = "a freeze counts without the confirmation of the kernel"
	WeakThawLate          Weak = "a thaw does not check the lease again"

	WeakRetry      Weak = "a group that has failed is not tried again"
	WeakDrainLayer Weak = "a change of the layer takes the gate from an address that was given away"
)

// Options configures one run.
type Options struct {
	Seed    uint64
	Weak    Weak
	Profile Profile // If empty, the seed selects the profile.
	Pairing Pairing // If empty, the seed selects the pairing.
	// Pair, if set, replaces the random cluster with two members, a witness and one group with this standby
	// mode. The cluster uses the nftables filter.
	Pair   cluster.Standby
	Side   bool          // adds a resource with restart_action "none" to a pair
	Timing lease.Profile // timing of a pair; empty selects the default
	Trace  int           // number of trace lines to keep; 0 disables tracing
	// VIPRemovalDelay, if positive, gives one member no filter and a kernel that removes an expired VIP up to
	// this late, as Windows may.
	Late time.Duration
}

// Stats holds the counters of a run. The type is comparable, so that tests can compare two runs with ==.
type Stats struct {
	// Fingerprint is a hash of all decisions. For several runs it is the sum, which does not depend on their order.
	Fingerprint uint64

	Simulated                         time.Duration
	Events, Applied, Takeovers, Moves int
	Elected                           int
	OnlyVoters                        int            // how often a member became the only voter
	Needless                          int            // takeovers from an owner that was running and reachable
	Fenced                            int            // takeovers that a confirmed fence operation allowed early
	Faults                            [maxFaults]int // indexed like the faults table
	// These count how often a service or VIP was active on two nodes in a case that docs/limits.md documents.
	Excused     int
	ExcusedHeld int
	// Drains counts switchovers with a drain, and OverlappingDrains those that began during an earlier drain.
	Drained, Overtaken int
	// FinishedConns counts connections that the client closed, and BrokenConns those that were reset or hung.
	Finished, Cut int
	// Frozen and Thawed count exclusive services that were frozen when a lease expired, and that were
	// resumed.
	Frozen, Thawed int
	// These count the epilogues by result: L2 held, L3 held, and the leader was hit without or with client
	// impact.
	Silent, Upgrades, Lossless, Costly int
	// ToleratedPauses counts the pauses for which L4 was checked.
	Harmless int
	// Replaced counts the resources that an agent retired because their settings had changed.
	Replaced int
}

// Add adds the counters of o to s.
func (s *Stats) Add(o Stats) {
	s.Fingerprint += o.Fingerprint
	s.Simulated += o.Simulated
	s.Events += o.Events
	s.Applied += o.Applied
	s.Takeovers += o.Takeovers
	s.Moves += o.Moves
	s.Elected += o.Elected
	s.OnlyVoters += o.OnlyVoters
	s.Fenced += o.Fenced
	s.Needless += o.Needless
	for i := range s.Faults {
		s.Faults[i] += o.Faults[i]
	}
	s.Excused += o.Excused
	s.ExcusedHeld += o.ExcusedHeld
	s.Drained += o.Drained
	s.Overtaken += o.Overtaken
	s.Finished += o.Finished
	s.Cut += o.Cut
	s.Frozen += o.Frozen
	s.Thawed += o.Thawed
	s.Harmless += o.Harmless
	s.Replaced += o.Replaced
	s.Silent += o.Silent
	s.Upgrades += o.Upgrades
	s.Lossless += o.Lossless
	s.Costly += o.Costly
}

// FaultCount is the number of times that one kind of fault was injected.
type Fault struct {
	Name string
	N    int
}

// Injected returns the count for each kind of fault, in table order. Entries with the same name are combined.
func (s Stats) Injected() []Fault {
	var out []Fault
	at := map[string]int{}
	for i, f := range faults {
		if _, ok := at[f.name]; !ok {
			at[f.name] = len(out)
			out = append(out, Fault{Name: f.name})
		}
		out[at[f.name]].N += s.Faults[i]
	}
	return out
}

func (s Stats) String() string {
	return fmt.Sprintf("%d events, %d commands, %d takeovers (%d needless), %d planned moves, %d elections, "+
		"%d freezes, %d thaws, %d replacements, faults %v",
		s.Events, s.Applied, s.Takeovers, s.Needless, s.Moves, s.Elected, s.Frozen, s.Thawed, s.Replaced, s.Injected())
}

// Validate returns an error for an unknown weakening or profile. A run with a mistyped name would pass
// without testing what was intended.
func (o Options) Check() error {
	weak := []Weak{"",
		WeakKernel, WeakReleased, WeakDeaf, WeakFresh, WeakSuspend, WeakTicket, WeakShut, WeakSync, WeakSlow,
		WeakFile, WeakThaw, WeakHeir, WeakDrainOpen, WeakDrainAccepts, WeakDrainOutlives, WeakDrainRenewed,
		WeakFreezeUnconfirmed, WeakThawLate,
		WeakDrainStrays, WeakDrainOwn, WeakDrainForgot, WeakRetry, WeakDrainLayer}
	profiles := append([]Profile{NoProfile, ProfileLife, ProfileDrain, ProfileReplace}, faultProfiles...)
	switch {
	case !slices.Contains(weak, o.Weak):
		return fmt.Errorf("no weakening is called %q; there are: %q", o.Weak, weak[1:])
	case !slices.Contains(profiles, o.Profile):
		return fmt.Errorf("no profile is called %q; there are: %q", o.Profile, profiles[1:])
	}
	return nil
}
