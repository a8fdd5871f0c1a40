package controller

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/raft"
	"hacluster/raft/votes"
)

const (
	promotionDelay  = 500 * time.Millisecond
	maxPromotionLag = 64          // entries a node may lack and still be promoted
	dialTimeout     = time.Second // for a connection to the next leader
)

// Members maintains the Raft group: new members become voters, and leadership goes to a node that owns nothing.
type Members struct {
	c *Controller

	mu       sync.Mutex
	spacing  votes.Spacing
	requests votes.ShutdownRequests

	lastTransfer     time.Time            // latest transfer of the leadership for dynamic quorum; only maintain uses it
	lastAddressQuery map[string]time.Time // node -> when it was asked for its addresses; only maintain uses it
}

// reset resets the state for a new leadership.
func (m *Members) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spacing, m.requests, m.lastAddressQuery = votes.Spacing{}, votes.ShutdownRequests{}, map[string]time.Time{}
}

// maintain runs one round; true while it waits for something without an event.
func (m *Members) maintain(ctx context.Context) (again bool) {
	st := m.c.raft.State()
	servers, err := m.c.raft.Servers()
	if err != nil {
		m.c.logError("asking for the voters", err)
		return true
	}
	mayChange := m.canChangeVoters(st)
	if mayChange && m.removeStaleServer(ctx, st, servers) {
		return true
	}
	plan := m.changeVote(ctx, st, servers, mayChange)
	m.updateUnreachable(st, servers)
	if !plan.Dynamic {
		m.maybeTransferLeadership(ctx, st, servers)
	}
	m.checkAddresses(st)
	return plan.Wait || !m.hasHeartbeatQuorum(servers, 2)
}

// Remove takes a node's vote as soon as the voters may change, and then removes it from the Raft group.
func (m *Members) Remove(ctx context.Context, node string) error {
	for !m.CanRemoveNow(node) {
		if !clock.Sleep(ctx, promotionDelay/10) {
			return ctx.Err()
		}
	}
	return m.c.raft.Remove(ctx, node)
}

// CanRemoveNow reports that Remove would not wait. It does for the longest lease after an election or a change of voters.
func (m *Members) CanRemoveNow(node string) bool {
	servers, err := m.c.raft.Servers()
	isVoter := err == nil && slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Name == node && s.Voter })
	return !isVoter || m.canChangeVoters(m.c.raft.State())
}

// CheckNoFencing refuses the removal or the rejoin of a node while a device may switch another one off: the majority may need
// its vote then. nil: it can be spared.
func (m *Members) CheckNoFencing(node string) *api.Error {
	for other, flag := range m.c.FenceFlags() { // order-free: one node is fenced at a time
		if other != node && flag == api.FlagBeingFenced {
			return api.Errorf(api.CodeRefused, "let had run on "+node+" if it can, and try again when that fencing has ended",
				"node %s is being fenced, and may go off at any moment", other)
		}
	}
	return nil
}

// removeStaleServer removes one former member from the Raft group.
func (m *Members) removeStaleServer(ctx context.Context, st cluster.State, servers []raft.Server) bool {
	for _, s := range servers {
		if _, member := st.Nodes[s.Name]; !member && s.Name != m.c.cfg.Name {
			m.c.logError("removing a former member from the Raft group", m.c.raft.Remove(ctx, s.Name))
			return true
		}
	}
	return false
}

// isCaughtUp reports whether a node has nearly all of the log.
func (m *Members) isCaughtUp(node string, st cluster.State) bool {
	return m.c.cfg.Leases.Reports.Get(node).Applied+maxPromotionLag >= st.Index
}

// checkAddresses asks a node for its addresses after a change that gossip reports. Whoever has the key of gossip can say
// there what he likes of others.
func (m *Members) checkAddresses(st cluster.State) {
	now := m.c.cfg.Clock()
	for _, g := range m.c.cfg.Directory.GossipMembers() {
		old, ok := st.Nodes[g.Name]
		if _, revoked := st.Revoked[old.ID]; !ok || revoked || !g.Alive || len(g.Addresses) == 0 ||
			slices.Equal(old.Addresses, g.Addresses) || now.Sub(m.lastAddressQuery[g.Name]) < contactInterval {
			continue
		}
		m.lastAddressQuery[g.Name] = now
		m.c.background.Go(func() { m.c.logError("following a change of addresses", m.updateAddresses(g.Name, g.Version)) })
	}
}

// updateAddresses notes the addresses that a node says it has. One that does not answer is asked again.
func (m *Members) updateAddresses(node, version string) error {
	ctx, cancel := context.WithTimeout(m.c.cfg.Ctx, dialTimeout)
	defer cancel()
	addresses, err := m.c.cfg.Network.QueryAddresses(ctx, node)
	next, member := m.c.raft.State().Nodes[node]
	if err != nil || !member || slices.Equal(next.Addresses, addresses) {
		return nil
	}
	next.Addresses, next.Gossip, next.Version = addresses, gossipAddresses(addresses, next.Gossip), version
	_, err = m.c.Propose(ctx,
		cluster.Proposal{
			Command: cluster.UpsertNode{Node: node, Info: &next},
			At:      time.Now(),
			By:      m.c.cfg.Name,
			Reason: cluster.Reason{Rule: cluster.RuleNode,
				Text: fmt.Sprintf("node %s has the addresses %v now", node, addresses)},
		})
	return err
}

// gossipAddresses returns where a node gossips that has moved to other addresses. Without that, gossip would find nobody after
// all nodes have moved. The port stays the former one.
func gossipAddresses(addresses, previous []string) (out []string) {
	if len(previous) == 0 {
		return nil
	}
	_, port, _ := net.SplitHostPort(previous[0])
	for _, a := range addresses {
		host, _, _ := net.SplitHostPort(a)
		out = append(out, net.JoinHostPort(host, port))
	}
	return out
}

// canChangeVoters reports whether the voters may change again (internal/lease/DESIGN.md, "Voters"): every lease by the previous set
// has expired. While no group has an owner there is none.
func (m *Members) canChangeVoters(st cluster.State) bool {
	leads, now, longest := !m.c.leaderSince().IsZero(), m.c.cfg.Clock(), m.c.cfg.Leases.LongestPromise()
	applied := func(node string) uint64 { return m.c.cfg.Leases.Reports.Get(node).Applied }
	m.mu.Lock()
	defer m.mu.Unlock()
	if !leads {
		m.spacing = votes.Spacing{}
	}
	return m.spacing.Allows(st, applied, longest, now)
}

// updateUnreachable evaluates the closed ports in the reports.
func (m *Members) updateUnreachable(st cluster.State, servers []raft.Server) {
	reports := map[string]cluster.Report{}
	for node, r := range m.c.cfg.Leases.Reports.All() { // order-free: fills another map
		if len(r.Content().UnreachableNodes) > 0 {
			reports[node] = r.Content()
		}
	}
	nodes := map[string]bool{}
	for node := range st.Nodes { // order-free: fills another map
		if len(reports) > 0 && m.c.HasBeenPortChecked(node) && !isReachableByQuorum(node, servers, reports) {
			nodes[node] = true
		}
	}
	m.c.unreachable.set(nodes)
}
