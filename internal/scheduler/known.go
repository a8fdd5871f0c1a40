// This file has what a leader knows when it decides, and what follows from that for a node or a group. It is pure
// (package placement).

package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// Snapshot is all that a decision reads.
type Snapshot struct {
	Policy cluster.Policy
	State  cluster.State
	View   View
	Now    time.Time // the leader's boot-time clock
}

// nodeReturnTimeout is how long a silent node is expected to return, for example after a reboot.
const nodeReturnTimeout = 5 * time.Minute

// fromWallTime is the instant of the leader's clock at which the wall clock shows that time.
func (k *Snapshot) fromWallTime(wall time.Time) time.Time { return k.Now.Add(wall.Sub(k.View.Wall)) }

// SinceLastHeartbeat is how long the leader has received no heartbeat of the node, at most since its election.
func (k *Snapshot) SinceLastHeartbeat(node string) time.Duration {
	last := k.View.LeaderSince
	if n, ok := k.View.Nodes[node]; ok && n.LastSeen.After(last) {
		last = n.LastSeen
	}
	return k.Now.Sub(last)
}

// IsReachable reports whether this leader received a heartbeat of the node lately.
func (k *Snapshot) IsReachable(node string) bool {
	n, ok := k.View.Nodes[node]
	return ok && !n.LastSeen.IsZero() && k.Now.Sub(n.LastSeen) <= k.Policy.SuspectAfter
}

// Report is what the node has last said of the group.
func (k *Snapshot) Report(node, group string) cluster.GroupReport {
	return k.View.Nodes[node].Report.Groups[group]
}

// IsLeaseExpired reports whether a majority of the voters has no promise to the node in force: any lease that it may still
// hold ends before the next owner acts.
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

// hasOldConfig reports whether a node has not heard of the configuration in force yet: it boots, and speaks before its log is
// complete.
func (k *Snapshot) hasOldConfig(node string) bool {
	follows := k.View.Nodes[node].Report.ConfigVersion // 0: its agent cannot read the newest one
	return 0 < follows && follows < k.State.ConfigVersion
}

// isColdStart reports whether every machine that responds was started within group_wait_delay: none has seen the
// cluster run.
func (k *Snapshot) isColdStart() bool {
	// order-free: all are, or not
	for name := range k.State.Nodes {
		if k.IsReachable(name) && !k.View.Nodes[name].Report.RecentlyBooted {
			return false
		}
	}
	return true
}
