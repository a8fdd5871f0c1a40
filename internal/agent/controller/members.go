package controller

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/raft"
	"hacluster/raft/votes"
)

const (
	promotionDelay  = 500 * time.Millisecond // how long a node must respond before it may vote or lead
	maxPromotionLag = 64                     // how many log entries a node may lack and still be promoted
	dialTimeout     = time.Second            // limits a call to another node
)

// Members maintains the Raft group. It promotes and demotes voters, and moves the leadership to a node that
// owns no group.
type Members struct {
	controller *Controller

	mu       sync.Mutex
	spacing  votes.Spacing
	requests votes.ShutdownRequests

	lastTransfer     time.Time            // latest leadership transfer for dynamic quorum; used only by maintain
	lastAddressQuery map[string]time.Time // by node; used only by maintain
}

// reset clears the state at the start of a leadership.
func (m *Members) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spacing = votes.Spacing{}
	m.requests = votes.ShutdownRequests{}
	m.lastAddressQuery = map[string]time.Time{}
}

// maintain runs one round. It returns true if it should run again soon, even without an event.
func (m *Members) maintain(ctx context.Context) (again bool) {
	st := m.controller.raft.State()
	servers, err := m.controller.raft.Servers()
	if err != nil {
		m.controller.logError("failed to list the voters", err)
		return true
	}
	mayChange := m.canChangeVoters(st)
	if mayChange {
		if found := m.removeStaleServer(ctx, st, servers); found {
			return true
		}
	}
	plan := m.changeVote(ctx, st, servers, mayChange)
	m.updateUnreachable(st, servers)
	if !plan.Dynamic {
		m.maybeTransferLeadership(ctx, st, servers)
	}
	m.checkAddresses(st)
	return plan.Wait || !m.hasHeartbeatQuorum(servers, 2)
}

// Remove removes a node from the Raft group. If the node is a voter, Remove first waits until the voters may
// change.
func (m *Members) Remove(ctx context.Context, node string) error {
	for !m.CanRemoveNow(node) {
		if !clock.Sleep(ctx, promotionDelay/10) {
			return ctx.Err()
		}
	}
	return m.controller.raft.Remove(ctx, node)
}

// CanRemoveNow reports whether Remove would not have to wait. The removal of a voter waits for the longest
// lease after an election or a change of voters.
func (m *Members) CanRemoveNow(node string) bool {
	servers, err := m.controller.raft.Servers()
	isVoter := err == nil && slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Name == node && s.Voter })
	return !isVoter || m.canChangeVoters(m.controller.raft.State())
}

// CheckNoFencing refuses the removal or rejoin of a node while another node is being fenced, because the
// quorum may then need its vote.
func (m *Members) CheckNoFencing(node string) *api.Error {
	for other, flag := range m.controller.FenceFlags() { // At most one node is being fenced.
		if other != node && flag == api.FlagBeingFenced {
			return api.Errorf(api.CodeRefused, "keep had running on "+node+" if possible, and try again when the "+
				"fence operation has finished",
				"node %s is being fenced and may be powered off at any moment", other)
		}
	}
	return nil
}

// removeStaleServer removes one Raft server that is no longer a node of the cluster, and reports whether it
// found one. A witness store is removed only after votes.Decide has demoted it.
func (m *Members) removeStaleServer(ctx context.Context, st cluster.State, servers []raft.Server) bool {
	for _, s := range servers {
		if s.IsWitnessStore() && s.Voter {
			continue
		}
		if _, member := st.Nodes[s.Name]; !member && s.Name != m.controller.cfg.Name {
			m.controller.logError("failed to remove a former node from the Raft configuration",
				m.controller.raft.Remove(ctx, s.Name))
			return true
		}
	}
	return false
}

// isCaughtUp reports whether a node has nearly all of the log.
func (m *Members) isCaughtUp(node string, st cluster.State) bool {
	return m.controller.cfg.Leases.Reports.Get(node).Applied+maxPromotionLag >= st.Index
}

// checkAddresses queries each node for which gossip reports new addresses. Gossip itself is not trusted, because any
// holder of its key can announce addresses for other nodes.
func (m *Members) checkAddresses(st cluster.State) {
	now := m.controller.cfg.Clock()
	for _, g := range m.controller.cfg.Directory.GossipMembers() {
		old, ok := st.Nodes[g.Name]
		_, revoked := st.Revoked[old.ID]
		if !ok || revoked || !g.Alive {
			continue
		}
		if m.controller.cfg.Leases.Reports.IsDuplicated(g.Name) {
			continue // The new addresses may be those of a clone.
		}
		changed := len(g.Addresses) > 0 && !slices.Equal(old.Addresses, g.Addresses)
		if !changed || now.Sub(m.lastAddressQuery[g.Name]) < contactInterval {
			continue
		}
		m.lastAddressQuery[g.Name] = now
		m.controller.background.Go(func() {
			m.controller.logError("failed to update the addresses of a node",
				m.updateAddresses(g.Name, g.Version))
		})
	}
}

// updateAddresses queries a node for its addresses and commits them. A failed query is not an error, because
// checkAddresses repeats it.
func (m *Members) updateAddresses(node, version string) error {
	ctx, cancel := context.WithTimeout(m.controller.cfg.Ctx, dialTimeout)
	defer cancel()
	addresses, err := m.controller.cfg.Network.QueryAddresses(ctx, node)
	next, member := m.controller.raft.State().Nodes[node]
	if err != nil || !member || slices.Equal(next.Addresses, addresses) {
		return nil
	}
	next.Addresses = addresses
	next.Gossip = gossipAddresses(addresses, next.Gossip)
	next.Version = version
	_, err = m.controller.Propose(ctx,
		cluster.Proposal{
			Command: cluster.UpsertNode{Node: node, Info: &next},
			At:      time.Now(),
			By:      m.controller.cfg.Name,
			Reason: cluster.Reason{Rule: cluster.RuleNode,
				Message: catalog.New(catalog.NodeAddressesChanged, "node", node, "addresses", addresses)},
		})
	return err
}

// gossipAddresses combines a node's new hosts with its previous gossip port. Without this update, gossip
// would find no peer after all nodes have changed their addresses.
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

// canChangeVoters reports whether every lease that the previous set of voters granted has expired
// (internal/core/lease/DESIGN.md, rule 8).
func (m *Members) canChangeVoters(st cluster.State) bool {
	leads := !m.controller.leaderSince().IsZero()
	now := m.controller.cfg.Clock()
	longest := m.controller.cfg.Leases.LongestPromise()
	castsWitnessVote := m.castsWitnessVote()
	applied := func(voter string) uint64 {
		if lease.IsWitnessStore(voter) && castsWitnessVote {
			voter = m.controller.cfg.Name
		}
		return m.controller.cfg.Leases.Reports.Get(voter).Applied
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !leads {
		m.spacing = votes.Spacing{}
	}
	return m.spacing.AllowsVoterChange(st, applied, longest, now) && !m.hasOwnerWithFailedDisk(st, now)
}

// hasOwnerWithFailedDisk reports whether a running owner could not store a change of the voters. The voters would then
// stop renewing its lease (lease rule 2).
func (m *Members) hasOwnerWithFailedDisk(st cluster.State, now time.Time) bool {
	for _, gs := range st.Groups { // order-free: searches for any match
		latest := m.controller.cfg.Leases.Reports.Get(gs.Owner)
		isRunning := now.Sub(latest.At) < m.controller.cfg.Timing.Current().Longest && !latest.Content().Leaving
		if isRunning && latest.Content().DiskFailing {
			return true
		}
	}
	return false
}

// castsWitnessVote reports whether this node answers for a witness store.
func (m *Members) castsWitnessVote() bool { return m.controller.cfg.Leases.Report().Witness.InUse }

// updateUnreachable uses the nodes' reports to find the running nodes to which a quorum cannot connect.
func (m *Members) updateUnreachable(st cluster.State, servers []raft.Server) {
	reports := map[string]cluster.Report{}
	for node, r := range m.controller.cfg.Leases.Reports.All() {
		if len(r.Content().UnreachableNodes) > 0 {
			reports[node] = r.Content()
		}
	}
	nodes := map[string]bool{}
	for node := range st.Nodes {
		if len(reports) > 0 && m.controller.HasBeenPortChecked(node) && !isReachableByQuorum(node, servers, reports) {
			nodes[node] = true
		}
	}
	m.controller.unreachable.set(nodes)
}
