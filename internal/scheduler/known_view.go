package scheduler

import (
	"time"

	"hacluster/internal/cluster"
)

// View is what the leader knows now. It is not replicated, and rebuilt after an election. Instants are the leader's
// own boot-time clock.
type View struct {
	Self        string              // the leader's name
	LeaderSince time.Time           // after the barrier
	Nodes       map[string]Node     // every node that ever sent this leader a heartbeat
	Wall        time.Time           // wall clock, for windows of hours only
	Expired     map[string][]string // node -> voters that have no promise to it in force, sorted
	// group that was taken over -> since when it is known that its former owners hold no lease
	Cleared map[string]time.Time
	Term    uint64 // in which it leads; 0: unknown
	// GraceUntil is one lease period after quorum last returned. An unreachable owner keeps its groups until then.
	GraceUntil time.Time

	// Of fencing.
	ListeningSince time.Time              // since when this leader receives heartbeats without a gap; zero: since LeaderSince
	Fenced         map[string]FenceStatus // this leader's fencings, by node
	ShuttingDown   map[string]bool        // nodes whose process shut down in order, by its last heartbeat
}

// Node is what one node reported to the leader.
type Node struct {
	LastSeen     time.Time // when this leader last received a heartbeat; zero: never
	Report       cluster.Report
	StalledSince time.Time // since when it lacks a decision and applies none, as with a disk that hangs; zero: it does not
}
