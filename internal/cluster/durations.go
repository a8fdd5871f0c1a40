package cluster

import (
	"cmp"
	"slices"
	"time"
)

// MoveDurations holds how long each phase of a change of owner took, in order. It is telemetry: no decision depends on
// it. A duration is zero if it is unknown or the phase did not occur.
//
// Each duration is measured on a single machine, so clocks are never compared. The leader measures the time between
// two reports, each node measures its own share of that time, and the remainder is Network.
type MoveDurations struct {
	// Detected is the time to detect the failure. For a resource, its node measures from the first failed probe or
	// operating system event to the report that caused the decision. For a lost node, the leader measures from its
	// last heartbeat until its lease has expired on every layer.
	Detected time.Duration `json:"detected_ns,omitempty"`
	// Decided is the leader's time from the report to the proposal.
	Decided time.Duration `json:"decided_ns,omitempty"`
	// Committed is the leader's time from the proposal until it was applied.
	Committed time.Duration `json:"committed_ns,omitempty"`
	// Released is the previous owner's time from seeing the commit until it had verified that it holds nothing.
	Released time.Duration `json:"released_ns,omitempty"`
	// Handover is the leader's time from the previous owner's report to the commit that names the new owner.
	Handover time.Duration `json:"handover_ns,omitempty"`
	// Acquired is the new owner's time from seeing that commit until the VIP accepted traffic. For a group without a
	// VIP, it lasts until the group was online.
	Acquired time.Duration `json:"acquired_ns,omitempty"`
	// Announced is the new owner's time until it sent the first announcement of the VIP.
	Announced time.Duration `json:"announced_ns,omitempty"`
	// Online is the new owner's time until the whole group was online.
	Online time.Duration `json:"online_ns,omitempty"`
	// Network is the time that messages between the leader and the two owners spent in queues and in transit.
	Network time.Duration `json:"network_ns,omitempty"`

	// Tickled counts the lost owner's client connections to which the new owner sent a tickle ACK.
	Tickled int `json:"tickled,omitempty"`
}

// NodeDurations is the part of a change of owner that one node has measured.
type NodeDurations struct {
	// Epoch is the epoch that the node released or acquired.
	Epoch uint64 `json:"epoch,omitempty"`
	// Downtime is how long the group had been unavailable when the previous owner saw the commit.
	Downtime time.Duration `json:"downtime_ns,omitempty"`
	MoveDurations
}

// DurationUpdate completes the event Seq with durations that became known after it was committed. It travels with the
// next proposal, so it costs no extra log entry.
type DurationUpdate struct {
	Seq  uint64        `json:"seq"`
	Took MoveDurations `json:"took"`
}

// MaxDurationUpdates limits Proposal.DurationUpdates.
const MaxDurationUpdates = 16

// withDurations applies the updates to recorded changes of owner. It skips events that have left the history.
func (s State) withDurations(updates []DurationUpdate) State {
	compareSeq := func(e Event, seq uint64) int { return cmp.Compare(e.Seq, seq) }
	cloned := false
	for _, update := range updates[:min(len(updates), MaxDurationUpdates)] {
		i, found := slices.BinarySearchFunc(s.Events, update.Seq, compareSeq)
		if !found || !s.Events[i].ChangesOwner() {
			continue
		}
		if !cloned {
			s.Events = slices.Clone(s.Events)
			cloned = true
		}
		s.Events[i].Took = update.Took
	}
	return s
}
