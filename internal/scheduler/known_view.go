package scheduler

import (
	"time"

	"hacluster/internal/cluster"
)

// View is the leader's knowledge of the nodes. It is not replicated, and is rebuilt after each election. All
// times except Wall are on the leader's boot-time clock.
type View struct {
	Self        string          // the leader's name
	LeaderSince time.Time       // when the leader had caught up with the log
	Nodes       map[string]Node // every node from which this node has received a heartbeat

	// Wall is the leader's wall clock. It is used for every time in the replicated state, because boot-time clocks cannot
	// be compared between leaders: events, retry backoff, failover limits, quarantine, pins, scheduled switchovers and
	// maintenance mode. It also decides the failback window. A wrong wall clock can make those early or late, but
	// neither lease expiry nor proof of fencing depends on it.
	Wall time.Time

	Expired map[string][]string // node -> sorted voters whose promise to it has expired
	// Cleared maps each group that was taken over to the time since which its previous owners are known to
	// hold no lease.
	Cleared map[string]time.Time
	Term    uint64 // the leader's Raft term, or 0 if unknown
	// GraceUntil is one lease period after quorum last returned. An unreachable owner keeps its groups until then.
	GraceUntil time.Time

	// The following fields are mainly used for fencing.
	ListeningSince time.Time              // start of uninterrupted heartbeat reception; zero means LeaderSince
	Fenced         map[string]FenceStatus // this leader's fence attempts, by node
	ShuttingDown   map[string]bool        // nodes whose last heartbeat announced a graceful shutdown
}

// Node is the leader's knowledge of one node.
type Node struct {
	LastSeen     time.Time // arrival of the latest heartbeat, or zero
	Report       cluster.Report
	StalledSince time.Time // since when the node has not applied pending log entries, or zero
}
