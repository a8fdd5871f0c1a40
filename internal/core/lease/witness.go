package lease

import (
	"strings"
	"time"
)

// witnessStorePrefix contains a colon, which no node name may contain.
const witnessStorePrefix = "witness-store:"

// WitnessStoreVoter returns the name of the voter that stands for the witness store with an ID. No process has that
// name: the member that holds the witness vote answers for it (raft/DESIGN.md, "Witness vote"). Each store has its own
// voter, so the vote of a replaced store never counts for its successor.
func WitnessStoreVoter(id string) string { return witnessStorePrefix + id }

// IsWitnessStore reports whether a voter stands for a witness store.
func IsWitnessStore(voter string) bool { return strings.HasPrefix(voter, witnessStorePrefix) }

// WitnessStore returns the voter that stands for a witness store, or "" if there is none.
func (v Voters) WitnessStore() string {
	for _, name := range v.Names {
		if IsWitnessStore(name) {
			return name
		}
	}
	return ""
}

// WitnessPoll is the interval at which each member reads the witness store.
func (t Timing) WitnessPoll() time.Duration { return max(time.Second, t.Lease/4) }

// WitnessTimeout limits one request to the witness store. With the default timing, an owner can lose one request and
// still acquire the witness vote before its lease expires.
func (t Timing) WitnessTimeout() time.Duration { return max(2*time.Second, t.ExtendedLease*2/5) }

// LastAnswer returns when a voter last answered a heartbeat of this process, or the zero time.
func (m *Machine) LastAnswer(voter string) time.Time { return m.delays.voters[voter].lastAnswer }

// IsYielding reports whether this node sends no heartbeats because it has stalled and wants its groups taken over.
func (m *Machine) IsYielding(now time.Time) bool { return m.stall.yieldUntil.After(now) }

// DescribeVoter returns the name of a voter for display.
func DescribeVoter(name string) string {
	if IsWitnessStore(name) {
		return "the witness store"
	}
	return name
}
