package controller

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/raft"
)

// leaderCandidate is a voter that could be the leader.
type leaderCandidate struct {
	name      string
	owns      bool // whether it owns a group, or should avoid leading for another reason
	reachable bool // whether a quorum can connect to it
	// stalled means that the node stores no entries. While hashicorp/raft waits for such a node to catch up
	// for a transfer, the leader cannot commit anything.
	stalled bool
}

// nextLeader returns the node that should lead instead of self, or "". A leader must be reachable. It should
// also own no group, so that the crash of an owner does not require an election as well.
func nextLeader(self leaderCandidate, others []leaderCandidate) string {
	best := self
	for _, other := range others {
		if !other.reachable || other.stalled {
			continue
		}
		if !best.reachable || best.owns && !other.owns {
			best = other
		}
	}
	if best.name == self.name {
		return ""
	}
	return best.name
}

// maybeTransferLeadership transfers the leadership if another voter is a better leader.
func (m *Members) maybeTransferLeadership(ctx context.Context, st cluster.State, servers []raft.Server) {
	c := m.controller
	c.mu.Lock()
	mayYield := c.leader.MayYield(c.cfg.Clock())
	c.mu.Unlock()
	if !mayYield {
		return
	}
	if !m.hasHeartbeatQuorum(servers, 5) {
		c.cfg.Log.Warn("transferring leadership because this node receives no heartbeats from a quorum of voters")
		m.transferLeadership(ctx, "")
		return
	}
	for _, gs := range st.Groups {
		if gs.Phase == cluster.PhaseReleasing {
			return // A transfer would delay the move.
		}
	}

	self, others := m.leaderCandidates(st, servers)
	foundUnreachable := !self.reachable
	if c.unreachable.wasSelfReported() {
		self.reachable = false
	}
	best := nextLeader(self, others)
	if best == "" {
		return
	}
	dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := c.cfg.Network.CheckPort(dialCtx, best); err != nil { // The reports may be seconds old.
		c.step(scheduler.Yielded{})
		c.cfg.Log.Warn("failed to connect to the preferred leader; keeping leadership", "node", best, "err", err)
		return
	}
	// Only a fresh finding renews the mark. Otherwise the leadership could move back and forth indefinitely.
	if foundUnreachable {
		c.MarkSelfUnreachable()
	}
	c.cfg.Log.Info("transferring leadership", "node", best, "owns", self.owns, "reachable", self.reachable)
	m.transferLeadership(ctx, best)
}

// leaderCandidates describes this node and the other voters that could lead now. A witness never leads.
func (m *Members) leaderCandidates(st cluster.State, servers []raft.Server) (self leaderCandidate, others []leaderCandidate) {
	c := m.controller
	unreachableFromHere := c.cfg.Leases.Reports.Get(c.cfg.Name).Content().UnreachableNodes
	describe := func(name string) leaderCandidate {
		return leaderCandidate{
			name:      name,
			owns:      shouldAvoidLeading(st, name),
			reachable: !c.IsUnreachableByQuorum(name) && !slices.Contains(unreachableFromHere, name),
			stalled:   c.cfg.Leases.Reports.Get(name).Received().IsStalled(c.cfg.Clock()),
		}
	}
	for _, s := range servers {
		if !s.Voter || s.Name == c.cfg.Name || c.cfg.Directory.IsWitness(s.Name) {
			continue
		}
		if c.isUpFor(s.Name, promotionDelay) && m.isCaughtUp(s.Name, st) {
			others = append(others, describe(s.Name))
		}
	}
	return describe(c.cfg.Name), others
}

// shouldAvoidLeading is normally true for owners. If one of only two voters is drained, it is true for that node
// instead: the node may be about to be removed, which must happen while it is up, and a leader cannot remove itself.
func shouldAvoidLeading(st cluster.State, node string) bool {
	if len(st.Voters.Names) == 2 {
		for _, voter := range st.Voters.Names {
			if st.Nodes[voter].Admin == cluster.AdminDrain {
				return node == voter
			}
		}
	}
	return st.OwnsAnyGroup(node)
}

// transferLeadership hands the leadership to a node, or to the most up-to-date voter if to is empty.
func (m *Members) transferLeadership(ctx context.Context, to string) {
	m.controller.step(scheduler.Yielded{})
	m.controller.logError("failed to transfer leadership", m.controller.raft.TransferLeadership(ctx, to))
}

// hasHeartbeatQuorum reports whether a majority of the voters, including this node, has sent a heartbeat
// within the given number of heartbeat intervals. Raft uses separate connections, so this node can remain the
// leader although no node can hold a lease.
func (m *Members) hasHeartbeatQuorum(servers []raft.Server, intervals int) bool {
	maxAge := time.Duration(intervals) * max(m.controller.cfg.Timing.Current().Heartbeat, 100*time.Millisecond)
	voters, recent := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		age, _, leads := m.controller.HeartbeatAge(s.Name)
		isRecent := s.Name == m.controller.cfg.Name || !leads || age < maxAge
		if isRecent || s.IsWitnessStore() && m.castsWitnessVote() {
			recent++
		}
	}
	return recent > voters/2
}
