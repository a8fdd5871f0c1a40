package raft

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// With only the library's backoff, a returning node would wait for up to ten seconds.
func TestReturningNodeCatchesUpQuickly(t *testing.T) {
	c, leader := newThreeVoters(t)
	away := c.follower(leader)
	c.waitForKnownLeader(leader)
	away.stop()
	// The library's backoff starts at 10 ms and doubles, so it would exceed a second in this time.
	until := time.Now().Add(3 * time.Second)
	for i := 0; time.Now().Before(until); i++ {
		leader.propose(fmt.Sprint("while away ", i))
		time.Sleep(50 * time.Millisecond)
	}
	leader = c.leader()
	leader.propose("last")
	c.must(away.start(false))
	start := time.Now()
	c.waitUntil("it has caught up", func() bool { return hasEvent(away.raft.State(), "last") })
	took := time.Since(start)
	t.Logf("caught up after %v", took)
	if took > 1500*time.Millisecond {
		t.Errorf("caught up only after %v", took)
	}
}

func (c *testCluster) waitForKnownLeader(leader *testNode) {
	c.t.Helper()
	for _, n := range c.nodes {
		c.waitUntil(n.name+" knows the leader", func() bool { return n.raft.Leader() == leader.name })
	}
}

// Repeated transfers to a dead node must not block proposals.
func TestTransferLeadershipToDeadNode(t *testing.T) {
	c, leader := newThreeVoters(t)
	dead := c.follower(leader)
	leader.propose("one")
	dead.stop()
	c.waitUntil("its silence is noticed", func() bool {
		err := leader.raft.TransferLeadership(t.Context(), dead.name)
		return err != nil && strings.Contains(err.Error(), "does not answer")
	})
	leader = c.leader()
	start := time.Now()
	if _, err := leader.raft.Propose(t.Context(), eventProposal("two")); err != nil && !errors.As(err, new(NotLeaderError)) {
		t.Error(err)
	}
	leader.propose("three")
	if took := time.Since(start); took > 3*time.Second {
		t.Errorf("proposing took %v", took)
	}
	if err := leader.raft.TransferLeadership(t.Context(), "n9"); err == nil ||
		!strings.Contains(err.Error(), "not another voter") {
		t.Errorf("to a stranger: %v", err)
	}
	c.must(leader.raft.TransferLeadership(t.Context(), ""))
	c.waitUntil("the only other node leads", func() bool { l := c.leader(); return l != leader && l != dead })
}
