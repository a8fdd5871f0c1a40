package raft

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTimingChangeKeepsTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newThreeVoters(t)
		leader := c.leader().raft
		term, timing := leader.Term(), leader.cfg.Timing
		initial := timing.RaftLease

		for _, step := range []struct {
			name                         string
			heartbeat, leaderLease, want time.Duration
		}{
			{"same leader lease", 3 * initial, initial, 3 * initial},
			{"much slower", 20 * initial, 20 * initial, 2 * initial},
			{"faster", initial / 3, initial / 3, initial},
		} {
			timing.RaftHeartbeat, timing.RaftElection, timing.RaftLease = step.heartbeat, step.heartbeat, step.leaderLease
			for name, n := range c.nodes {
				c.must(n.raft.SetTiming(timing))
				if got := n.raft.raft.ReloadableConfig().HeartbeatTimeout; got != step.want {
					t.Errorf("%s, %s: heartbeat timeout %v, want %v", step.name, name, got, step.want)
				}
			}

			time.Sleep(40 * initial)
			if !leader.IsLeader() || leader.Term() != term {
				t.Fatalf("%s: the leader stepped down", step.name)
			}
		}
	})
}
