package controller

import (
	"context"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/raft"
	"hacluster/raft/votes"
)

// transferInterval is the time between two attempts to transfer the leadership to the future only voter.
const transferInterval = 2 * time.Second

// MayStop handles the request of an agent process that is shutting down. The agent repeats it until the result is true.
// Only the leader's loop grants a request, so that no change of voters relies on a node that was allowed to stop.
func (m *Members) MayStop(node, process string) (bool, error) {
	if m.controller.leaderSince().IsZero() {
		return false, ErrNotLeader
	}
	defer m.controller.TriggerRound()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests.Request(node, process, m.controller.cfg.Clock()), nil
}

// Pending returns the next change of voters that this leader is waiting to make.
func (m *Members) Pending() votes.Plan {
	servers, err := m.controller.raft.Servers()
	if err != nil {
		return votes.Plan{}
	}
	return votes.Pending(m.votesView(m.controller.raft.State(), servers))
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
	switch now := m.controller.cfg.Clock(); {
	case plan.Promote != "":
		if err = m.controller.raft.AddVoter(ctx, plan.Promote); err == nil {
			m.controller.cfg.Log.Info("node is now a voter", "node", plan.Promote)
			m.controller.TriggerRound()
		}
	case plan.Demote != "":
		if err = m.controller.raft.Demote(ctx, plan.Demote); err == nil {
			m.controller.cfg.Log.Info("node is no longer a voter", "node", plan.Demote)
			m.controller.TriggerRound()
		}
	case plan.Transfer != "" && now.Sub(m.lastTransfer) >= transferInterval:
		m.lastTransfer = now
		m.controller.cfg.Log.Info("transferring leadership to the node that will be the only voter",
			"node", plan.Transfer)
		m.transferLeadership(ctx, plan.Transfer)
	}
	m.controller.logError("failed to change the voters", err)
	return plan
}

// votesView collects the input for votes.Decide.
func (m *Members) votesView(st cluster.State, servers []raft.Server) votes.View {
	now := m.controller.cfg.Clock()
	view := votes.View{Self: m.controller.cfg.Name, State: st, Lease: m.controller.cfg.Timing.Current().ExtendedLease}
	for _, server := range servers {
		if server.IsWitnessStore() && server.Voter {
			view.WitnessStore = server.Name
		}
		if _, isNode := st.Nodes[server.Name]; !isNode && server.Name != view.Self {
			continue // The server is a witness store, or is about to be removed.
		}
		view.Nodes = append(view.Nodes, m.describeServer(st, server, now))
	}
	return view
}

// describeServer combines what Raft, the state and the heartbeats say about one server.
func (m *Members) describeServer(st cluster.State, server raft.Server, now time.Time) votes.Node {
	c := m.controller
	node := st.Nodes[server.Name]
	latest := c.cfg.Leases.Reports.Get(server.Name)
	ageInThisTerm, _, _ := c.HeartbeatAge(server.Name)
	n := votes.Node{
		Slot: votes.Slot{
			Name:       server.Name,
			Voter:      server.Voter,
			Witness:    node.Role == cluster.RoleWitness,
			Steady:     c.isUpFor(server.Name, promotionDelay),
			CaughtUp:   m.isCaughtUp(server.Name, st),
			RolledBack: server.RolledBack,
		},
		HeartbeatAge: ageInThisTerm,
		Exiting:      latest.ShuttingDown,
		Store:        latest.Content().Witness,
	}
	if !n.Steady {
		n.UnreachableFor = ageInThisTerm
	}
	if !latest.At.IsZero() {
		n.HeartbeatAge = now.Sub(latest.At)
	}
	if sinceJoin := time.Since(node.Joined); sinceJoin >= 0 { // Older heartbeats came from a previous identity.
		n.HeartbeatAge = min(n.HeartbeatAge, sinceJoin)
	}
	if now.Sub(latest.At) < c.cfg.Timing.Current().Suspect {
		n.Responding = max(time.Nanosecond, now.Sub(latest.Since))
	}
	if st.UsesDynamicQuorum() { // A second voter that cannot store or apply entries would stop the cluster.
		storesEntries := !latest.Content().DiskFailing && !latest.Received().IsStalled(now)
		n.CaughtUp = n.CaughtUp && storesEntries && latest.Applied >= st.Voters.Index
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	n.Shutdown, n.Waited = m.requests.Progress(server.Name, latest.Process, latest.Content().Leaving, now)
	return n
}
