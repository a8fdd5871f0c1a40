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
	promoteAfter = 500 * time.Millisecond
	catchUp      = 64          // entries a node may lack and still be promoted
	dialTimeout  = time.Second // for a connection to the next leader
)

// Members maintains the Raft group: new members become voters, and leadership goes to a node that owns nothing.
type Members struct {
	c *Controller

	mu       sync.Mutex
	spacing  votes.Spacing
	requests votes.Requests

	transferred time.Time            // latest transfer of the leadership for dynamic quorum; only maintain uses it
	asked       map[string]time.Time // node -> when it was asked for its addresses; only maintain uses it
}

// forget resets the state for a new leadership.
func (m *Members) forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spacing, m.requests, m.asked = votes.Spacing{}, votes.Requests{}, map[string]time.Time{}
}

// maintain runs one round; true while it waits for something without an event.
func (m *Members) maintain(ctx context.Context) (again bool) {
	st := m.c.raft.State()
	servers, err := m.c.raft.Servers()
	if err != nil {
		m.c.warn("asking for the voters", err)
		return true
	}
	mayChange := m.mayChange(st)
	if mayChange && m.removeFormer(ctx, st, servers) {
		return true
	}
	plan := m.changeVote(ctx, st, servers, mayChange)
	m.noteClosed(st, servers)
	if !plan.Dynamic {
		m.handOver(ctx, st, servers)
	}
	m.readdress(st)
	return plan.Wait || !m.heardByMost(servers, 2)
}

// Remove takes a node's vote as soon as the voters may change, and then removes it from the Raft group.
func (m *Members) Remove(ctx context.Context, node string) error {
	for !m.Removable(node) {
		if !clock.Sleep(ctx, promoteAfter/10) {
			return ctx.Err()
		}
	}
	return m.c.raft.Remove(ctx, node)
}

// Removable reports that Remove would not wait. It does for the longest lease after an election or a change of voters.
func (m *Members) Removable(node string) bool {
	servers, err := m.c.raft.Servers()
	votes := err == nil && slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Name == node && s.Voter })
	return !votes || m.mayChange(m.c.raft.State())
}

// Spared refuses the removal or the rejoin of a node while a device may switch another one off: the majority may need
// its vote then. nil: it can be spared.
func (m *Members) Spared(node string) *api.Error {
	for other, flag := range m.c.FenceFlags() { // order-free: one node is fenced at a time
		if other != node && flag == api.FlagBeingFenced {
			return api.Errorf(api.CodeRefused, "let had run on "+node+" if it can, and try again when that fencing has ended",
				"node %s is being fenced, and may go off at any moment", other)
		}
	}
	return nil
}

// removeFormer removes one former member from the Raft group.
func (m *Members) removeFormer(ctx context.Context, st cluster.State, servers []raft.Server) bool {
	for _, s := range servers {
		if _, member := st.Nodes[s.Name]; !member && s.Name != m.c.cfg.Name {
			m.c.warn("removing a former member from the Raft group", m.c.raft.Remove(ctx, s.Name))
			return true
		}
	}
	return false
}

// caughtUp reports whether a node has nearly all of the log.
func (m *Members) caughtUp(node string, st cluster.State) bool {
	return m.c.cfg.Leases.Reports.Get(node).Applied+catchUp >= st.Index
}

// readdress asks a node for its addresses after a change that gossip reports. Whoever has the key of gossip can say
// there what he likes of others.
func (m *Members) readdress(st cluster.State) {
	now := m.c.cfg.Clock()
	for _, g := range m.c.cfg.Gossip() {
		old, ok := st.Nodes[g.Name]
		if _, revoked := st.Revoked[old.ID]; !ok || revoked || !g.Alive || len(g.Addresses) == 0 ||
			slices.Equal(old.Addresses, g.Addresses) || now.Sub(m.asked[g.Name]) < greetAgain {
			continue
		}
		m.asked[g.Name] = now
		m.c.flight.Go(func() { m.c.warn("following a change of addresses", m.follow(g.Name, g.Version)) })
	}
}

// follow notes the addresses that a node says it has. One that does not answer is asked again.
func (m *Members) follow(node, version string) error {
	ctx, cancel := context.WithTimeout(m.c.cfg.Ctx, dialTimeout)
	defer cancel()
	addresses, err := m.c.cfg.Addresses(ctx, node)
	next, member := m.c.raft.State().Nodes[node]
	if err != nil || !member || slices.Equal(next.Addresses, addresses) {
		return nil
	}
	next.Addresses, next.Gossip, next.Version = addresses, gossipAt(addresses, next.Gossip), version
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

// gossipAt returns where a node gossips that has moved to other addresses. Without that, gossip would find nobody after
// all nodes have moved. The port stays the former one.
func gossipAt(addresses, former []string) (out []string) {
	if len(former) == 0 {
		return nil
	}
	_, port, _ := net.SplitHostPort(former[0])
	for _, a := range addresses {
		host, _, _ := net.SplitHostPort(a)
		out = append(out, net.JoinHostPort(host, port))
	}
	return out
}

// mayChange reports whether the voters may change again (internal/lease/DESIGN.md, "Voters"): every lease by the previous set
// has expired. While no group has an owner there is none.
func (m *Members) mayChange(st cluster.State) bool {
	leads, now, longest := !m.c.since().IsZero(), m.c.cfg.Clock(), m.c.cfg.Leases.LongestPromise()
	applied := func(node string) uint64 { return m.c.cfg.Leases.Reports.Get(node).Applied }
	m.mu.Lock()
	defer m.mu.Unlock()
	if !leads {
		m.spacing = votes.Spacing{}
	}
	return m.spacing.Allows(st, applied, longest, now)
}

// noteClosed evaluates the closed ports in the reports.
func (m *Members) noteClosed(st cluster.State, servers []raft.Server) {
	reports := map[string]cluster.Report{}
	for node, r := range m.c.cfg.Leases.Reports.All() { // order-free: fills another map
		if len(r.Content().UnreachableNodes) > 0 {
			reports[node] = r.Content()
		}
	}
	nodes := map[string]bool{}
	for node := range st.Nodes { // order-free: fills another map
		if len(reports) > 0 && m.c.LongUp(node) && !reachable(node, servers, reports) {
			nodes[node] = true
		}
	}
	m.c.closed.note(nodes)
}
