package sim

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// Weak names a way to break the code on purpose; empty: none.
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

// Options of one run.
type Options struct {
	Seed    uint64
	Weak    Weak
	Profile Profile // forced; else drawn
	Pairing Pairing // forced; else drawn
	// one group on two nodes and a witness, on the kernel lease gate, without random faults; empty: a random cluster
	Pair   cluster.Standby
	Side   bool          // a pair has a resource with restart_action none, too
	Timing lease.Profile // of a pair; empty: the default
	Trace  int           // newest events kept for the report; 0: none
	// one member has no gate, and its kernel removes an address up to that late, as Windows may; 0: none
	Late time.Duration
}

// Stats are the counters of a run. They are comparable, so that two runs of one seed can be compared.
type Stats struct {
	// Fingerprint is a hash of all decisions. For several runs it is the sum, which does not depend on their order.
	Fingerprint uint64

	Simulated                         time.Duration
	Events, Applied, Takeovers, Moves int
	Elected                           int
	OnlyVoters                        int            // how often a member became the only voter
	Needless                          int            // takeovers whose owner ran and reached another node
	Fenced                            int            // takeovers that a confirmed fencing allowed before their time
	Faults                            [maxFaults]int // by index into the table of faults
	// two instances of a service that no layer could have prevented (docs/limits.md)
	Excused     int
	ExcusedHeld int // the same of addresses
	// moves that let connections finish, and those that began while another did
	Drained, Overtaken int
	// connections across them: ended by their clients, ended by others
	Finished, Cut int
	// exclusive services that were frozen at the end of a lease, and that continued afterwards
	Frozen, Thawed int
	// epilogues: L2, L3, death of a leader without and with the loss of an owner's lease
	Silent, Upgrades, Lossless, Costly int
	// tolerated pauses for which L4 was checked
	Harmless int
	// Replaced counts the resources that an agent retired because their settings had changed.
	Replaced int
}

// Add sums up.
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

// Fault is how often one kind was injected.
type Fault struct {
	Name string
	N    int
}

// Injected lists the faults of each kind, in the order of the table; kinds of one name are summed up.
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

// Check refuses a name that means nothing: such a run would pass, and show nothing.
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
