package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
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
	// Conditions lists the problems that the leader's agent has found outside the core, for example through gossip.
	Conditions []incident.Condition
	// Timers is Decision.Timers of this leader's previous decision.
	Timers map[Timer]time.Time
	// PendingMoves is Decision.PendingMoves of that decision.
	PendingMoves PendingMoves
	// IsPreview means that the decision is only displayed. It then assumes that the targets of planned moves will confirm.
	IsPreview bool

	// The following fields are mainly used for fencing.
	FenceWaits   map[string]time.Time   // Decision.FenceWaits of this leader's previous decision
	Fenced       map[string]FenceStatus // this leader's fence attempts, by node
	ShuttingDown map[string]bool        // nodes whose last heartbeat announced a graceful shutdown
}

// Node is the leader's knowledge of one node.
type Node struct {
	LastSeen     time.Time // arrival of the latest heartbeat, or zero
	Report       cluster.Report
	StalledSince time.Time // since when the node has not applied pending log entries, or zero

	// These fields are described in Heartbeat.
	SentAt           time.Time
	PromiseEnds      map[string]time.Time
	WitnessVoteSince time.Time
}

// Snapshot is the complete input of a decision. Its methods answer questions about nodes and groups, and have
// no side effects.
type Snapshot struct {
	Policy cluster.Policy
	State  cluster.State
	View   View
	Now    time.Time // the leader's boot-time clock

	observers []cluster.Observer // the reachable nodes that check groups from outside
}

func newSnapshot(p cluster.Policy, s cluster.State, v View, now time.Time) *Snapshot {
	snap := &Snapshot{Policy: p, State: s, View: v, Now: now}
	snap.observers = s.Observers(func(node string) (cluster.Report, bool) { return v.Nodes[node].Report, snap.IsReachable(node) })
	return snap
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

// CurrentReport implements cluster.Reports.
func (s *Snapshot) CurrentReport(node, group string) (cluster.GroupReport, bool) {
	if !s.IsReachable(node) {
		return cluster.GroupReport{}, false
	}
	return s.Report(node, group), true
}

// hasAnnouncedShutdown reports whether the latest heartbeat of a node said that its agent is stopping.
func (s *Snapshot) hasAnnouncedShutdown(node string) bool {
	return s.View.ShuttingDown[node] || s.View.Nodes[node].Report.Leaving
}

// IsLeaseExpired reports whether a majority of the voters have no unexpired promise to the node. Any lease
// that the node may still hold then ends before the next owner acts.
func (s *Snapshot) IsLeaseExpired(node string) bool {
	votes := len(s.expiredVoters(node))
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

// RunsOnOwner reports whether a move would interrupt something: the group has an owner, and no resource that clients need
// is known to have stopped there. A service that runs but fails its probes counts, because it may hold sessions and
// the cause may be a database that all nodes share.
func (s *Snapshot) RunsOnOwner(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	if gs.Phase != cluster.PhaseOwned {
		return false
	}
	report := s.Report(gs.Owner, g.Name)
	return !slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		r := report.Resources[res.Name]
		hasStopped := r.Assess().IsUnavailable() && r.State != cluster.StateOnline
		return hasStopped && g.IsWantedOnline(gs, res.Name) && !g.IsOptional(res)
	})
}

// isOnline is like RunsOnOwner, but also requires a recent observation.
func (s *Snapshot) isOnline(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	report, reachable := s.CurrentReport(gs.Owner, g.Name)
	return reachable && s.RunsOnOwner(g, gs) && cluster.AssessNode(g, gs, gs.Owner, report).Availability != cluster.Unknown
}

// isPinned reports whether an administrator has pinned the group to its owner.
func (s *Snapshot) isPinned(gs cluster.GroupState) bool {
	return gs.Phase == cluster.PhaseOwned && gs.PinnedUntil.After(s.View.Wall)
}

// hasFailedRecently reports whether the group failed on the node within the longest restart_period of its
// resources. It ignores a time in the future, which comes from a wrong clock.
func (s *Snapshot) hasFailedRecently(node string, g *cluster.GroupPolicy) bool {
	failure, failed := s.State.Groups[g.Name].Recovery.Failures[node]
	if !failed {
		return false
	}
	var period time.Duration
	for _, r := range g.Resources {
		period = max(period, r.RestartPeriod)
	}
	return s.isRecent(failure.At, period)
}

// mayGetAnotherOwner reports whether a node other than except may soon be able to take the group.
func (s *Snapshot) mayGetAnotherOwner(g cluster.GroupPolicy, except string) bool {
	// order-free: any match gives the same result.
	for name, n := range s.State.Nodes {
		mayOwn := n.Role == cluster.RoleMember && n.Admin == cluster.AdminUp && g.IsPossibleOwner(name)
		if name == except || !mayOwn {
			continue
		}

		// A node that has shut down or is recorded as down is not worth the wait. An agent that restarts is.
		isRestarting := s.View.ShuttingDown[name]
		isDown := n.Lost && !s.IsReachable(name) && !isRestarting
		if !s.View.Nodes[name].Report.Leaving && !isDown && s.SinceLastHeartbeat(name) < nodeReturnTimeout {
			return true
		}
	}
	return false
}

// maintenanceNode returns the node whose maintenance mode applies to a group with the given owner. It returns
// "" for a drained owner, which has groups only as a last resort, and which its administrator believes to be
// empty.
func (s *Snapshot) maintenanceNode(owner string) string {
	if s.State.Nodes[owner].Admin == cluster.AdminDrain {
		return ""
	}
	return owner
}
