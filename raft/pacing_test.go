package raft

import (
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/lease"
)

func (c *testCluster) deriveTiming(p lease.Profile) lease.Timing {
	c.t.Helper()
	timing, err := lease.Derive(p, lease.Address, lease.Overrides{})
	c.must(err)
	return timing
}

// newIdleCluster starts three voters, and returns a second after the last entry was written.
func newIdleCluster(t *testing.T, p lease.Profile) (*testCluster, *testNode) {
	t.Helper()
	c := newCluster(t)
	c.timing = c.deriveTiming(p)
	leader := c.startThreeVoters()
	time.Sleep(time.Second)
	return c, leader
}

// watchHeartbeats returns the number of heartbeats that the node receives during span, and the longest time without one.
func (n *testNode) watchHeartbeats(span time.Duration) (count int, longestGap time.Duration) {
	claim, received := n.raft.trans.lastClaim.Load(), time.Now()
	for range span / time.Millisecond {
		time.Sleep(time.Millisecond)
		synctest.Wait()
		longestGap = max(longestGap, time.Since(received))
		if latest := n.raft.trans.lastClaim.Load(); latest != claim {
			claim, received = latest, time.Now()
			count++
		}
	}
	return count, longestGap
}

func TestIdleLeaderSendsFiveHeartbeatsPerSecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newIdleCluster(t, lease.Standard)
		count, gap := c.follower(leader).watchHeartbeats(4 * time.Second)
		if count > 21 || gap > 200*time.Millisecond {
			t.Errorf("%d heartbeats in 4 s, up to %v apart", count, gap)
		}
	})
}

func TestShortTimeoutsAreNotPaced(t *testing.T) {
	t.Parallel()
	for _, profiles := range [][2]lease.Profile{{lease.LAN, lease.LAN}, {lease.LAN, lease.Standard}, {lease.Standard, lease.LAN}} {
		synctest.Test(t, func(t *testing.T) {
			c, leader := newIdleCluster(t, profiles[0])
			c.must(leader.raft.SetTiming(c.deriveTiming(profiles[1])))
			time.Sleep(pacedInterval)

			limit := leader.raft.raft.ReloadableConfig().HeartbeatTimeout / 5
			if _, gap := c.follower(leader).watchHeartbeats(time.Second); gap > limit {
				t.Errorf("started with %s, changed to %s: heartbeats are up to %v apart", profiles[0], profiles[1], gap)
			}
		})
	}
}

// A heartbeat of a former leader would make the followers postpone the election.
func TestWaitingHeartbeatIsDroppedWithTheLeadership(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newIdleCluster(t, lease.Standard)
		follower := c.follower(leader)
		claim := follower.raft.trans.lastClaim.Load()
		c.waitUntil("a heartbeat arrives", func() bool { return follower.raft.trans.lastClaim.Load() != claim })
		time.Sleep(c.timing.RaftHeartbeat / 5) // The library has now issued the next heartbeat.

		c.must(leader.raft.Demote(t.Context(), leader.name))
		if count, _ := follower.watchHeartbeats(pacedInterval); count > 0 {
			t.Errorf("%d heartbeats arrived after the leader had stepped down", count)
		}
	})
}

func TestOnlyHeartbeatsAfterASuccessWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := heartbeatPacer{origin: time.Now()}
		p.enabled.Store(true)
		p.recordSuccess("n2", 1, time.Now())
		p.recordSuccess("n3", 1, time.Now())

		afterSuccess, afterFailure, inNewTerm := p.takeDelay("n2", 1), p.takeDelay("n2", 1), p.takeDelay("n3", 2)
		if afterSuccess != pacedInterval || afterFailure != 0 || inNewTerm != 0 {
			t.Errorf("the delay is %v after a success, %v after a failure and %v in a new term", afterSuccess, afterFailure, inNewTerm)
		}
	})
}
