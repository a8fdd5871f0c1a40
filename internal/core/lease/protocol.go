package lease

import (
	"slices"
	"time"
)

// Heartbeat is what a node sends to every voter. It requests a promise that no other node takes over from it for Bound.
type Heartbeat struct {
	Process string        `json:"process"`  // random ID of the sending process
	Number  uint64        `json:"number"`   // sequence number within the process
	Bound   time.Duration `json:"bound_ns"` // length of the requested lease, counted from just before sending
	Applied uint64        `json:"applied"`  // Raft index up to which the sender has applied the log
	Voters  uint64        `json:"voters"`   // Voters.Index in the sender's state
}

// Answer is the promise of a voter. A voter that refuses sends no answer, or a Refusal.
type Answer struct {
	Process string `json:"process"` // as in the heartbeat
	Number  uint64 `json:"number"`  // as in the heartbeat
	// Cleared is the highest Raft index that the voter has applied and for which all promises that predate a
	// takeover have expired.
	Cleared uint64 `json:"cleared"`
}

// Refusal is why a voter refuses a heartbeat: a group was taken from the sender, and the sender does not know it yet.
type Refusal struct {
	TakeoverIndex uint64 `json:"lost"` // Raft index of the takeover
}

// State is the part of a node's copy of the replicated state that the protocol uses. Within a process, it
// never goes back to an older index.
type State struct {
	Applied uint64 // Raft index of the latest applied entry
	Ready   bool   // whether this process has replayed the log on the node's own disk
	Voters  Voters
	// Takeovers has an entry for every node: the Raft index of the latest takeover from it.
	Takeovers       map[string]uint64
	PendingTakeover uint64 // Raft index of the latest unsettled takeover of a group that this node owns, or 0
}

// Voters is a set of voters and the Raft index of the entry that made it.
type Voters struct {
	Index uint64   `json:"index"`
	Names []string `json:"names"`
}

// drift returns how far two clocks may diverge within d. The assumed 0.5% is far more than real clocks drift.
func drift(d time.Duration) time.Duration { return d / 200 }

// quorumValue returns the greatest value that a majority of the voters has reached, or the zero value without
// voters.
func quorumValue[T any](byVoter []T, compare func(a, b T) int) (reached T) {
	if len(byVoter) == 0 {
		return reached
	}
	all := append(make([]T, 0, 8), byVoter...) // The constant capacity avoids a heap allocation.
	slices.SortFunc(all, func(a, b T) int { return compare(b, a) })
	//safeguard:lease-half
	return all[len(all)/2]
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
