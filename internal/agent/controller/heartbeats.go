package controller

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// contactInterval is the minimum time between two calls to the same node, and the timeout of a connection attempt.
const contactInterval = time.Second

// contactUnreachableNodes connects to the nodes that send no heartbeats. A node that cannot open a connection to the
// leader can then send them over this one.
func (c *Controller) contactUnreachableNodes() {
	now := c.cfg.Clock()
	for node := range c.raft.State().Nodes {
		if node == c.cfg.Name || now.Sub(c.lastContact[node]) < contactInterval {
			continue
		}
		age, _, leading := c.HeartbeatAge(node)
		if !leading || age <= c.cfg.Timing.Current().Suspect {
			continue
		}
		c.lastContact[node] = now
		c.background.Go(func() {
			ctx, cancel := context.WithTimeout(c.cfg.Ctx, contactInterval)
			defer cancel()
			c.cfg.Network.EnsureConnected(ctx, node)
		})
	}
}

// HeartbeatAge returns the time since a node's latest heartbeat. If none has arrived during this leadership, seen is
// false and the age is counted from the election. All results are zero unless this node is the leader.
func (c *Controller) HeartbeatAge(node string) (age time.Duration, seen, leading bool) {
	elected := c.leaderSince()
	if elected.IsZero() {
		return 0, false, false
	}
	if at := c.cfg.Leases.Reports.Get(node).At; at.After(elected) {
		return c.cfg.Clock().Sub(at), true, true
	}
	return c.cfg.Clock().Sub(elected), false, true
}

// NodeReports returns the age of each node's latest heartbeat, its report, and the notes from the scheduler's
// latest round. It returns nothing unless this node is the leader.
func (c *Controller) NodeReports() (ages map[string]time.Duration, reports map[string]cluster.Report, notes []scheduler.Note,
	leading bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader.Since().IsZero() {
		return nil, nil, nil, false
	}
	ages, reports = map[string]time.Duration{}, map[string]cluster.Report{}
	for node, r := range c.cfg.Leases.Reports.All() {
		ages[node], reports[node] = c.cfg.Clock().Sub(r.At), r.Content()
	}
	return ages, reports, slices.Clone(c.notes), true
}

// AwaitHeartbeats waits, on a newly elected leader, until each member has sent a heartbeat or had the time to. Before
// that the leader would report healthy nodes as down and refuse to move a group to them. On any other node it returns
// immediately.
func (c *Controller) AwaitHeartbeats(ctx context.Context) {
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for c.raft.IsLeader() && !c.hasInitialHeartbeats() {
		select {
		case <-ctx.Done():
			return
		case <-c.cfg.Ctx.Done():
			return
		case <-poll.C:
		}
	}
}

// hasInitialHeartbeats reports whether this node leads, and every node has sent a heartbeat or has had time to.
func (c *Controller) hasInitialHeartbeats() bool {
	elected := c.leaderSince()
	if elected.IsZero() {
		return false
	}

	// A node receives no heartbeats while it has no vote, so an old report says as little as a missing one.
	now, suspect := c.cfg.Clock(), c.cfg.Timing.Current().Suspect
	for name := range c.raft.State().Nodes {
		if at := c.cfg.Leases.Reports.Get(name).At; at.IsZero() || now.Sub(at) > suspect {
			return now.Sub(elected) > suspect
		}
	}
	return true
}

// isUpFor reports whether a node has sent heartbeats without a gap for longer than d. It is false on a
// follower.
func (c *Controller) isUpFor(node string, d time.Duration) bool {
	r, now := c.cfg.Leases.Reports.Get(node), c.cfg.Clock()
	return !c.leaderSince().IsZero() && now.Sub(r.At) < c.cfg.Timing.Current().Suspect && now.Sub(r.Since) > d
}

// portCheckSettleTime is how long a node must be up before all other nodes have checked its cluster port. Until then,
// their reports may still list the node as unreachable from the time when it was down. They repeat a failed check every
// portRecheckInterval, so three intervals leave a margin.
const portCheckSettleTime = 3 * portRecheckInterval

// HasBeenPortChecked reports whether a node has been up for portCheckSettleTime.
func (c *Controller) HasBeenPortChecked(node string) bool {
	return c.isUpFor(node, portCheckSettleTime)
}
