// This file has the times of the phases of a change of owner, as nodes report them and the history keeps them.
// The leader and the nodes measure them. It is pure, as package placement is.

package cluster

import "time"

// Took holds the durations of the phases of one change of owner, in order. It is telemetry for people and benchmarks,
// and never a reason for a decision.
//
// Every duration is the difference of two instants of one machine; those of two machines are never compared, and no
// instant leaves its machine. The leader measures the time between two reports that it receives. Each node measures
// its own part of it, and the rest is Network. Zero: not part of this change, or unknown.
type Took struct {
	// Detected is the time from the first sign to the detection. For a failed resource: from the first failed probe or
	// the first event of the operating system to the report that was decided on, by that node's clock. For a lost node:
	// from its last heartbeat to the end of its lease on every layer, by the leader's clock.
	Detected time.Duration `json:"detected_ns,omitempty"`
	Decided  time.Duration `json:"decided_ns,omitempty"` // the leader: from the report to the proposal
	// the leader: until a quorum had the proposal and it was applied
	Committed time.Duration `json:"committed_ns,omitempty"`
	// the old owner: from the commit as it saw it to having read back that it holds nothing
	Released time.Duration `json:"released_ns,omitempty"`
	// the leader: from the old owner's report to the commit that names the new one
	Handover time.Duration `json:"handover_ns,omitempty"`
	// the new owner: from that commit as it saw it to the address being open; without an address: to being online
	Acquired  time.Duration `json:"acquired_ns,omitempty"`
	Announced time.Duration `json:"announced_ns,omitempty"` // the new owner: until the first announcement was sent
	Online    time.Duration `json:"online_ns,omitempty"`    // the new owner: until all of the group was seen online
	// messages between the leader and the two owners, with their waiting time
	Network time.Duration `json:"network_ns,omitempty"`

	// Tickled is a number, not a time: clients with open connections to a lost owner that the new owner notified.
	Tickled int `json:"tickled,omitempty"`
}

// Own is a node's own part of a change of owner, as it reports it.
type Own struct {
	Epoch uint64 `json:"epoch,omitempty"` // that it released, or took
	// the old owner: how long the group had not served when it saw the commit
	Unserved time.Duration `json:"unserved_ns,omitempty"`
	Took
}

// Timed completes a recorded change of owner with durations that became known after the commit. It is sent with a
// command that is written anyway.
type Timed struct {
	Seq  uint64 `json:"seq"` // of the event
	Took Took   `json:"took"`
}

// MaxTimed bounds the entries on one command.
const MaxTimed = 16
