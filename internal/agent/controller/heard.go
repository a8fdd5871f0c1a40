package controller

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// Which nodes send heartbeats, and since when. A leader does not know how long a node was silent before its election.

// HeartbeatAge is how long this leader has received no heartbeat of a node, at most since its election; seen reports whether
// it has received one since. ok is false while not leading.
func (c *Controller) HeartbeatAge(node string) (silent time.Duration, seen, ok bool) {
	last := c.leaderSince()
	if last.IsZero() {
		return 0, false, false
	}
	if at := c.cfg.Leases.Reports.Get(node).At; at.After(last) {
		last, seen = at, true
	}
	return c.cfg.Clock().Sub(last), seen, true
}

// NodeReports returns the time since each node's last heartbeat, its report, and the notes on the leader's newest decision.
// False: this node does not lead.
func (c *Controller) NodeReports() (ages map[string]time.Duration, reports map[string]cluster.Report, notes []string,
	leading bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader.Since().IsZero() {
		return nil, nil, nil, false
	}
	ages, reports = map[string]time.Duration{}, map[string]cluster.Report{}
	for node, r := range c.cfg.Leases.Reports.All() { // order-free: fills other maps
		ages[node], reports[node] = c.cfg.Clock().Sub(r.At), r.Content()
	}
	return ages, reports, slices.Clone(c.notes), true
}

// AwaitHeartbeats waits, on a newly elected leader, until each member has sent a heartbeat or had the time to. Before
// that the leader would report healthy nodes as down and refuse to move a group to them. On any other node it returns
// at once.
func (c *Controller) AwaitHeartbeats(ctx context.Context) {
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	heard := func() bool {
		since, unheard := c.leaderSince(), 0
		for name := range c.raft.State().Nodes { // order-free: a sum
			if c.cfg.Leases.Reports.Get(name).At.IsZero() {
				unheard++
			}
		}
		return !since.IsZero() && (unheard == 0 || c.cfg.Clock().Sub(since) > c.cfg.Timing.Current().Suspect)
	}
	for c.raft.IsLeader() && !heard() {
		select {
		case <-ctx.Done():
			return
		case <-c.cfg.Ctx.Done():
			return
		case <-look.C:
		}
	}
}

// isUpFor reports whether a node has sent heartbeats without a gap for that long.
func (c *Controller) isUpFor(node string, d time.Duration) bool {
	r, now := c.cfg.Leases.Reports.Get(node), c.cfg.Clock()
	return !c.leaderSince().IsZero() && now.Sub(r.At) < c.cfg.Timing.Current().Suspect && now.Sub(r.Since) > d
}

// HasBeenPortChecked reports whether a node has sent heartbeats for so long that every other one has tried its port since.
func (c *Controller) HasBeenPortChecked(node string) bool {
	return c.isUpFor(node, 3*portRecheckInterval)
}
