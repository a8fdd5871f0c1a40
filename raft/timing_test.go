package raft

import (
	"testing"
	"testing/synctest"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/lease"
)

// This test fails if an upgrade of hashicorp/raft breaks liveConfig.
func TestTimersChangeWithoutARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newThreeVoters(t)
		for _, profile := range []lease.Profile{lease.Standard, lease.Fast} {
			timing, err := lease.Derive(profile, lease.Filter, lease.Overrides{})
			c.must(err)
			for name, n := range c.nodes {
				c.must(n.raft.SetTiming(timing))
				if got := n.raft.raft.ReloadableConfig().HeartbeatTimeout; got != timing.RaftHeartbeat {
					t.Errorf("%s, %s: heartbeat timeout %v, want %v", profile, name, got, timing.RaftHeartbeat)
				}
				if got := liveConfig(n.raft.raft).Load().(hraft.Config).LeaderLeaseTimeout; got != timing.RaftLease {
					t.Errorf("%s, %s: leader lease %v, want %v", profile, name, got, timing.RaftLease)
				}
			}
			c.leader().propose(string(profile))
			c.waitForEvent(string(profile))
		}
	})
}
