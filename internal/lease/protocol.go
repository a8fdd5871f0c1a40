package lease

import (
	"slices"
	"time"
)

// Heartbeat is what a node sends to every voter. It requests a promise that no other node takes over from it for Bound.
type Heartbeat struct {
	Process string        `json:"process"`  // random, one per process
	Number  uint64        `json:"number"`   // counts up within the process
	Bound   time.Duration `json:"bound_ns"` // of the requested lease, from just before this was sent
	Applied uint64        `json:"applied"`  // Raft index up to which the sender has applied the log
	Voters  uint64        `json:"voters"`   // Raft index of the set of voters that it uses
}

// Answer is the promise of a voter. A voter that refuses sends no answer, or a Refusal.
type Answer struct {
	Process string `json:"process"` // as in the heartbeat
	Number  uint64 `json:"number"`  // as in the heartbeat
	// Cleared is the newest Raft index up to which the voter has applied everything, and has no promise in force to a
	// node that lost a group by it.
	Cleared uint64 `json:"cleared"`
}

// Refusal is why a voter refuses a heartbeat: a group was taken from the sender, and the sender does not know it yet.
type Refusal struct {
	TakeoverIndex uint64 `json:"lost"` // Raft index of the takeover
}

// State is the part that the protocol reads of a node's own copy of the replicated state. The copy never goes back
// within a process.
type State struct {
	Applied uint64 // Raft index of the newest entry applied
	Ready   bool   // it has reached the end of the log on the node's own disk since the process began
	Voters  Voters
	// every member, and the Raft index of the newest takeover from it
	Takeovers       map[string]uint64
	PendingTakeover uint64 // newest takeover that gave this node a group and is not settled; 0: none
}

// Voters is a set of voters and the Raft index of the entry that made it.
type Voters struct {
	Index uint64   `json:"index"`
	Names []string `json:"names"`
}

// drift is how far two clocks may drift apart within a duration: far more than real ones do.
func drift(d time.Duration) time.Duration { return d / 200 }

// quorumValue is the greatest value that a majority of the voters reaches; the zero value if there is none.
func quorumValue[T any](byVoter []T, compare func(a, b T) int) (reached T) {
	if len(byVoter) == 0 {
		return reached
	}
	all := append(make([]T, 0, 8), byVoter...) // so that few of them need no heap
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
