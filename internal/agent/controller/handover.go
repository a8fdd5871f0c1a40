package controller

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
	"hacluster/raft"
)

// leaderCandidate is a voter as a candidate for leadership.
type leaderCandidate struct {
	name      string
	owns      bool
	reachable bool // a majority can open connections to it
	// It stores no decisions. While the library waits for such a node to catch up, the leader can decide nothing.
	stalled bool
}

// nextLeader is the node that should lead instead of this one; empty: this one goes on. A leader must be reachable, and
// should own nothing, so that the crash of an owner does not also cost an election. A witness never leads.
func nextLeader(self leaderCandidate, others []leaderCandidate) string {
	best := self
	for _, v := range others {
		switch {
		case !v.reachable, v.stalled:
		case !best.reachable, best.owns && !v.owns:
			best = v
		}
	}
	if best.name == self.name {
		return ""
	}
	return best.name
}

// maybeTransferLeadership transfers leadership to a better candidate.
func (m *Members) maybeTransferLeadership(ctx context.Context, st cluster.State, servers []raft.Server) {
	c := m.c
	c.mu.Lock()
	may := c.leader.MayYield(c.cfg.Clock())
	c.mu.Unlock()
	if !may {
		return
	}
	if !m.hasHeartbeatQuorum(servers, 5) {
		c.cfg.Log.Warn("handing leadership over: a majority of the voters is not heard here")
		m.transferLeadership(ctx, "")
		return
	}
	owners := map[string]bool{}
	for _, gs := range st.Groups {
		owners[gs.Owner] = true
		if gs.Phase == cluster.PhaseReleasing {
			return // not in the middle of a move
		}
	}
	// A leader cannot remove itself, and one of two voters must be removed while it is up. So it must not lead then.
	if names := st.Voters.Names; len(names) == 2 {
		drained := func(name string) bool { return st.Nodes[name].Admin == cluster.AdminDrain }
		if i := slices.IndexFunc(names, drained); i >= 0 {
			owners = map[string]bool{names[i]: true}
		}
	}
	unreached := c.cfg.Leases.Reports.Get(c.cfg.Name).Content().UnreachableNodes // from here
	weigh := func(name string) leaderCandidate {
		return leaderCandidate{name, owners[name], !c.Closed(name) && !slices.Contains(unreached, name),
			c.cfg.Leases.Reports.Get(name).Received().Deaf(c.cfg.Clock())}
	}
	self := weigh(c.cfg.Name)
	closed := !self.reachable
	self.reachable = self.reachable && !c.unreachable.wasSelfReported()
	var others []leaderCandidate
	for _, s := range servers {
		if s.Voter && s.Name != c.cfg.Name && !c.cfg.Directory.IsWitness(s.Name) && c.isUpFor(s.Name, promotionDelay) &&
			m.isCaughtUp(s.Name, st) {
			others = append(others, weigh(s.Name))
		}
	}
	best := nextLeader(self, others)
	if best == "" {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := c.cfg.Network.CheckPort(bounded, best); err != nil { // reports are seconds old
		c.step(scheduler.Yielded{})
		c.cfg.Log.Warn("leadership stays here: a connection to the next leader cannot be opened", "node", best, "err", err)
		return
	}
	if closed { // not if that was only told lately: leadership would go to and fro for ever
		c.ReportedClosed()
	}
	c.cfg.Log.Info("handing leadership over", "node", best, "owns", self.owns, "reachable", self.reachable)
	m.transferLeadership(ctx, best)
}

// transferLeadership transfers leadership to a node; empty: to the voter with the most of the log.
func (m *Members) transferLeadership(ctx context.Context, to string) {
	m.c.step(scheduler.Yielded{})
	m.c.logError("handing leadership over", m.c.raft.TransferLeadership(ctx, to))
}

// hasHeartbeatQuorum reports whether a majority of the voters, this node included, has sent a heartbeat within so many
// intervals. If only Raft's connections work and those of the leases do not, this node would go on leading while no
// node could hold a lease.
func (m *Members) hasHeartbeatQuorum(servers []raft.Server, intervals int) bool {
	maxAge := time.Duration(intervals) * max(m.c.cfg.Timing.Current().Heartbeat, 100*time.Millisecond)
	voters, recent := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		age, _, leads := m.c.HeartbeatAge(s.Name)
		if s.Name == m.c.cfg.Name || !leads || age < maxAge {
			recent++
		}
	}
	return recent > voters/2
}
