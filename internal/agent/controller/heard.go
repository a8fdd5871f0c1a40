package controller

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// Which nodes send heartbeats, and since when. A leader does not know how long a node was silent before its election.

// Silence is how long this leader has received no heartbeat of a node, at most since its election; seen reports whether
// it has received one since. ok is false while not leading.
func (c *Controller) Silence(node string) (silent time.Duration, seen, ok bool) {
	last := c.since()
	if last.IsZero() {
		return 0, false, false
	}
	if at := c.cfg.Leases.Reports.Get(node).At; at.After(last) {
		last, seen = at, true
	}
	return c.cfg.Clock().Sub(last), seen, true
}

// Alive returns the time since each node's last heartbeat, its report, and the notes on the leader's newest decision.
// False: this node does not lead.
func (c *Controller) Alive() (silent map[string]time.Duration, said map[string]cluster.Report, notes []string,
	leading bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader.Since().IsZero() {
		return nil, nil, nil, false
	}
	silent, said = map[string]time.Duration{}, map[string]cluster.Report{}
	for node, r := range c.cfg.Leases.Reports.All() { // order-free: fills other maps
		silent[node], said[node] = c.cfg.Clock().Sub(r.At), r.Content()
	}
	return silent, said, slices.Clone(c.notes), true
}

// AwaitHeartbeats waits, on a newly elected leader, until each member has sent a heartbeat or had the time to. Before
// that the leader would report healthy nodes as down and refuse to move a group to them. On any other node it returns
// at once.
func (c *Controller) AwaitHeartbeats(ctx context.Context) {
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	heard := func() bool {
		since, unheard := c.since(), 0
		for name := range c.raft.State().Nodes { // order-free: a sum
			if c.cfg.Leases.Reports.Get(name).At.IsZero() {
				unheard++
			}
		}
		return !since.IsZero() && (unheard == 0 || c.cfg.Clock().Sub(since) > c.cfg.Timing().Suspect)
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

// steady reports whether a node has sent heartbeats without a gap for that long.
func (c *Controller) steady(node string, long time.Duration) bool {
	r, now := c.cfg.Leases.Reports.Get(node), c.cfg.Clock()
	return !c.since().IsZero() && now.Sub(r.At) < c.cfg.Timing().Suspect && now.Sub(r.Since) > long
}

// LongUp reports whether a node has sent heartbeats for so long that every other one has tried its port since.
func (c *Controller) LongUp(node string) bool { return c.steady(node, 3*portsAgain) }
