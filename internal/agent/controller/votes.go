package controller

import (
	"context"
	"time"

	"hacluster/internal/cluster"
	"hacluster/raft"
	"hacluster/raft/votes"
)

// transferInterval is the time between two attempts to transfer the leadership to the future only voter.
const transferInterval = 2 * time.Second

// MayStop handles the request of an agent process that is shutting down. The agent repeats it until the result is true.
// Only the leader's loop grants a request, so that no change of voters relies on a node that was allowed to stop.
func (m *Members) MayStop(node, process string) (bool, error) {
	if m.c.leaderSince().IsZero() {
		return false, ErrNotLeader
	}
	defer m.c.Kick()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests.Request(node, process, m.c.cfg.Clock()), nil
}

// Pending returns the next change of voters that this leader is waiting to make.
func (m *Members) Pending() votes.Plan {
	servers, err := m.c.raft.Servers()
	if err != nil {
		return votes.Plan{}
	}
	return votes.Pending(m.votesView(m.c.raft.State(), servers))
}

// changeVote executes one step of votes.Decide.
func (m *Members) changeVote(ctx context.Context, st cluster.State, servers []raft.Server, mayChange bool) votes.Plan {
	view := m.votesView(st, servers)
	view.MayChange = mayChange
	plan := votes.Decide(view)
	m.mu.Lock()
	m.requests.Grant(plan.Dismiss)
	m.mu.Unlock()
	var err error
	switch now := m.c.cfg.Clock(); {
	case plan.Promote != "":
		if err = m.c.raft.AddVoter(ctx, plan.Promote); err == nil {
			m.c.cfg.Log.Info("node votes now", "node", plan.Promote)
			m.c.Kick()
		}
	case plan.Demote != "":
		if err = m.c.raft.Demote(ctx, plan.Demote); err == nil {
			m.c.cfg.Log.Info("node votes no more", "node", plan.Demote)
			m.c.Kick()
		}
	case plan.Transfer != "" && now.Sub(m.lastTransfer) >= transferInterval:
		m.lastTransfer = now
		m.c.cfg.Log.Info("transferring the leadership to the future only voter", "node", plan.Transfer)
		m.transferLeadership(ctx, plan.Transfer)
	}
	m.c.logError("failed to change the voters", err)
	return plan
}

// votesView describes the nodes of the Raft group as this leader knows them.
func (m *Members) votesView(st cluster.State, servers []raft.Server) votes.View {
	c, now := m.c, m.c.cfg.Clock()
	v := votes.View{Self: c.cfg.Name, State: st, Lease: c.cfg.Timing.Current().Patient}
	for _, s := range servers {
		node, member := st.Nodes[s.Name]
		if !member && s.Name != c.cfg.Name {
			continue // about to be removed
		}
		r := c.cfg.Leases.Reports.Get(s.Name)
		silent, _, _ := c.HeartbeatAge(s.Name)
		n := votes.Node{HeartbeatAge: silent, Exiting: r.Ending,
			Slot: votes.Slot{Name: s.Name, Voter: s.Voter, Witness: node.Role == cluster.RoleWitness,
				Steady: c.isUpFor(s.Name, promotionDelay), CaughtUp: m.isCaughtUp(s.Name, st), RolledBack: s.Older}}
		if !n.Steady {
			n.UnreachableFor = silent
		}
		if !r.At.IsZero() {
			n.HeartbeatAge = now.Sub(r.At)
		}
		if age := time.Since(node.Joined); age >= 0 { // earlier silence was that of a previous identity
			n.HeartbeatAge = min(n.HeartbeatAge, age)
		}
		if now.Sub(r.At) < c.cfg.Timing.Current().Suspect {
			n.Responding = max(1, now.Sub(r.Since))
		}
		if st.UsesDynamicQuorum() { // a second voter that cannot store or apply entries would stop the cluster
			n.CaughtUp = n.CaughtUp && r.Applied >= st.Voters.Index && !r.Content().DiskFailing && !r.Received().Deaf(now)
		}
		m.mu.Lock()
		n.Shutdown, n.Waited = m.requests.Progress(s.Name, r.Process, r.Content().Leaving, now)
		m.mu.Unlock()
		v.Nodes = append(v.Nodes, n)
	}
	return v
}
