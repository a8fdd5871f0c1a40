package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// Snapshot is the complete input of a decision. Its methods answer questions about nodes and groups, and have
// no side effects.
type Snapshot struct {
	Policy cluster.Policy
	State  cluster.State
	View   View
	Now    time.Time // the leader's boot-time clock
}

func newSnapshot(p cluster.Policy, s cluster.State, v View, now time.Time) *Snapshot {
	return &Snapshot{Policy: p, State: s, View: v, Now: now}
}

// nodeReturnTimeout is how long an unreachable node is still expected to return, for example from a reboot.
const nodeReturnTimeout = 5 * time.Minute

// fromWallTime converts a wall-clock time to the leader's boot-time clock.
func (s *Snapshot) fromWallTime(wall time.Time) time.Time { return s.Now.Add(wall.Sub(s.View.Wall)) }

// isRecent reports whether a wall-clock time is less than period ago. A time in the future comes from a wrong clock,
// and is not recent.
func (s *Snapshot) isRecent(wall time.Time, period time.Duration) bool {
	age := s.View.Wall.Sub(wall)
	return 0 <= age && age < period
}

// isWaitPending reports whether a wait that ends at a wall-clock time is still in progress. If more than maxWait is
// left, the clock has been set back, and the wait counts as over so that a wrong clock cannot keep a group down.
func (s *Snapshot) isWaitPending(until time.Time, maxWait time.Duration) bool {
	left := until.Sub(s.View.Wall)
	return 0 < left && left <= maxWait
}

// SinceLastHeartbeat returns the time since the node's last heartbeat or since this leader's election,
// whichever is shorter.
func (s *Snapshot) SinceLastHeartbeat(node string) time.Duration {
	last := s.View.LeaderSince
	if n, ok := s.View.Nodes[node]; ok && n.LastSeen.After(last) {
		last = n.LastSeen
	}
	return s.Now.Sub(last)
}

// IsReachable reports whether the leader has received a heartbeat from the node within Policy.SuspectAfter.
func (s *Snapshot) IsReachable(node string) bool {
	n, ok := s.View.Nodes[node]
	return ok && !n.LastSeen.IsZero() && s.Now.Sub(n.LastSeen) <= s.Policy.SuspectAfter
}

// Report returns the node's latest report on the group, or the zero value.
func (s *Snapshot) Report(node, group string) cluster.GroupReport {
	return s.View.Nodes[node].Report.Groups[group]
}

// IsLeaseExpired reports whether a majority of the voters have no unexpired promise to the node. Any lease
// that the node may still hold then ends before the next owner acts.
func (s *Snapshot) IsLeaseExpired(node string) bool {
	votes := 0
	for _, v := range s.State.Voters.Names {
		if slices.Contains(s.View.Expired[node], v) {
			votes++
		}
	}
	//safeguard:take-one-word
	return votes > len(s.State.Voters.Names)/2
}

// hasOldConfig reports whether a node has not applied the current configuration yet. A booting node sends
// heartbeats before it has caught up with the log.
func (s *Snapshot) hasOldConfig(node string) bool {
	version := s.View.Nodes[node].Report.ConfigVersion // 0 if the agent cannot parse the latest configuration
	return 0 < version && version < s.State.ConfigVersion
}

// isColdStart reports whether all reachable nodes have booted within group_wait_delay, as after a power
// failure.
func (s *Snapshot) isColdStart() bool {
	// order-free: any match gives the same result.
	for name := range s.State.Nodes {
		if s.IsReachable(name) && !s.View.Nodes[name].Report.RecentlyBooted {
			return false
		}
	}
	return true
}
