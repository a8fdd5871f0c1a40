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

// nodeReturnTimeout is how long an unreachable node is still expected to return, for example from a reboot.
const nodeReturnTimeout = 5 * time.Minute

// fromWallTime converts a wall-clock time to the leader's boot-time clock.
func (k *Snapshot) fromWallTime(wall time.Time) time.Time { return k.Now.Add(wall.Sub(k.View.Wall)) }

// SinceLastHeartbeat returns the time since the node's last heartbeat or since this leader's election,
// whichever is shorter.
func (k *Snapshot) SinceLastHeartbeat(node string) time.Duration {
	last := k.View.LeaderSince
	if n, ok := k.View.Nodes[node]; ok && n.LastSeen.After(last) {
		last = n.LastSeen
	}
	return k.Now.Sub(last)
}

// IsReachable reports whether the leader has received a heartbeat from the node within Policy.SuspectAfter.
func (k *Snapshot) IsReachable(node string) bool {
	n, ok := k.View.Nodes[node]
	return ok && !n.LastSeen.IsZero() && k.Now.Sub(n.LastSeen) <= k.Policy.SuspectAfter
}

// Report returns the node's latest report on the group, or the zero value.
func (k *Snapshot) Report(node, group string) cluster.GroupReport {
	return k.View.Nodes[node].Report.Groups[group]
}

// IsLeaseExpired reports whether a majority of the voters have no unexpired promise to the node. Any lease
// that the node may still hold then ends before the next owner acts.
func (k *Snapshot) IsLeaseExpired(node string) bool {
	by := 0
	for _, v := range k.State.Voters.Names {
		if slices.Contains(k.View.Expired[node], v) {
			by++
		}
	}
	//safeguard:take-one-word
	return by > len(k.State.Voters.Names)/2
}

// hasOldConfig reports whether a node has not applied the current configuration yet. A booting node sends
// heartbeats before it has caught up with the log.
func (k *Snapshot) hasOldConfig(node string) bool {
	follows := k.View.Nodes[node].Report.ConfigVersion // 0 if the agent cannot parse the latest configuration
	return 0 < follows && follows < k.State.ConfigVersion
}

// isColdStart reports whether all reachable nodes have booted within group_wait_delay, as after a power
// failure.
func (k *Snapshot) isColdStart() bool {
	// order-free: any match gives the same result.
	for name := range k.State.Nodes {
		if k.IsReachable(name) && !k.View.Nodes[name].Report.RecentlyBooted {
			return false
		}
	}
	return true
}
