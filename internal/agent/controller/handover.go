package controller

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
	"hacluster/raft"
)

// successor is a voter as a candidate for leadership.
type successor struct {
	name    string
	owns    bool
	reached bool // a majority can open connections to it
	// It stores no decisions. While the library waits for such a node to catch up, the leader can decide nothing.
	deaf bool
}

// nextLeader is the node that should lead instead of this one; empty: this one goes on. A leader must be reachable, and
// should own nothing, so that the crash of an owner does not also cost an election. A witness never leads.
func nextLeader(self successor, others []successor) string {
	best := self
	for _, v := range others {
		switch {
		case !v.reached, v.deaf:
		case !best.reached, best.owns && !v.owns:
			best = v
		}
	}
	if best.name == self.name {
		return ""
	}
	return best.name
}

// handOver transfers leadership to a better candidate.
func (m *Members) handOver(ctx context.Context, st cluster.State, servers []raft.Server) {
	c := m.c
	c.mu.Lock()
	may := c.leader.MayYield(c.cfg.Clock())
	c.mu.Unlock()
	if !may {
		return
	}
	if !m.heardByMost(servers, 5) {
		c.cfg.Log.Warn("handing leadership over: a majority of the voters is not heard here")
		m.transfer(ctx, "")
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
	weigh := func(name string) successor {
		return successor{name, owners[name], !c.Closed(name) && !slices.Contains(unreached, name),
			c.cfg.Leases.Reports.Get(name).Received().Deaf(c.cfg.Clock())}
	}
	self := weigh(c.cfg.Name)
	closed := !self.reached
	self.reached = self.reached && !c.closed.told()
	var others []successor
	for _, s := range servers {
		if s.Voter && s.Name != c.cfg.Name && !c.cfg.Witness(s.Name) && c.steady(s.Name, promoteAfter) &&
			m.caughtUp(s.Name, st) {
			others = append(others, weigh(s.Name))
		}
	}
	best := nextLeader(self, others)
	if best == "" {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := c.cfg.Dial(bounded, best); err != nil { // reports are seconds old
		c.step(scheduler.Yielded{})
		c.cfg.Log.Warn("leadership stays here: a connection to the next leader cannot be opened", "node", best, "err", err)
		return
	}
	if closed { // not if that was only told lately: leadership would go to and fro for ever
		c.ReportedClosed()
	}
	c.cfg.Log.Info("handing leadership over", "node", best, "owns", self.owns, "reachable", self.reached)
	m.transfer(ctx, best)
}

// transfer transfers leadership to a node; empty: to the voter with the most of the log.
func (m *Members) transfer(ctx context.Context, to string) {
	m.c.step(scheduler.Yielded{})
	m.c.warn("handing leadership over", m.c.raft.TransferLeadership(ctx, to))
}

// heardByMost reports whether a majority of the voters, this node included, has sent a heartbeat within so many
// intervals. If only Raft's connections work and those of the leases do not, this node would go on leading while no
// node could hold a lease.
func (m *Members) heardByMost(servers []raft.Server, intervals int) bool {
	patience := time.Duration(intervals) * max(m.c.cfg.Timing().Heartbeat, 100*time.Millisecond)
	voters, heard := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		silent, _, leads := m.c.Silence(s.Name)
		if s.Name == m.c.cfg.Name || !leads || silent < patience {
			heard++
		}
	}
	return heard > voters/2
}
