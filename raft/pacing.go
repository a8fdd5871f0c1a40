package raft

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/core/lease"
)

const (
	// pacedInterval is the time between two paced heartbeats to a follower.
	pacedInterval = 200 * time.Millisecond
	// minPacedTimeout is the shortest timeout that allows pacing. It leaves time for TCP to retransmit a lost
	// heartbeat, which takes a little more than 200 ms on Linux.
	minPacedTimeout = pacedInterval + 300*time.Millisecond
)

// errSteppedDown is the result of a heartbeat that was still waiting when the leadership ended. It is not logged.
var errSteppedDown = errors.New("this node is no longer the leader")

// heartbeatPacer slows down the heartbeats to followers that respond. The library sends five to ten per timeout, which
// is most of the work of an idle leader, and has no setting for that. See "Heartbeat pacing" in DESIGN.md.
type heartbeatPacer struct {
	origin  time.Time // Heartbeats are due at multiples of pacedInterval, so one wake-up serves all followers.
	enabled atomic.Bool
	next    sync.Map // hraft.ServerID -> dueHeartbeat, if the follower has accepted the latest heartbeat
}

type dueHeartbeat struct {
	term uint64
	at   time.Time
}

// setTiming enables pacing if both leader leases are long enough. This node keeps the leader lease with which it has started, but
// a follower that has restarted since then uses the configured timers. No timeout is shorter than the leader lease.
func (p *heartbeatPacer) setTiming(atStart, configured lease.Timing) {
	p.enabled.Store(min(atStart.RaftLease, configured.RaftLease) >= minPacedTimeout)
}

// takeDelay returns how long a heartbeat should wait. Neither the first heartbeat of a term nor one after a failure waits.
func (p *heartbeatPacer) takeDelay(id hraft.ServerID, term uint64) time.Duration {
	stored, _ := p.next.LoadAndDelete(id)
	due, found := stored.(dueHeartbeat)
	if !found || due.term != term || !p.enabled.Load() {
		return 0
	}
	return max(0, time.Until(due.at))
}

// recordSuccess schedules the heartbeat after one that a follower has accepted.
func (p *heartbeatPacer) recordSuccess(id hraft.ServerID, term uint64, sent time.Time) {
	elapsed := sent.Sub(p.origin).Truncate(pacedInterval)
	p.next.Store(id, dueHeartbeat{term: term, at: p.origin.Add(elapsed + pacedInterval)})
}
