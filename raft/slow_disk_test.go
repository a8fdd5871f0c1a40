//go:build integration || windows

package raft

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/core/lease"
)

// A log write on a slow disk can take longer than an election timeout. Proposals must wait instead of
// failing.
func TestLeaderWithSlowDiskKeepsLeading(t *testing.T) {
	c := newClusterWithTimers(t, lease.Overrides{}) // Five election timeouts must be shorter than enqueueTimeout.
	n := c.add("n1")
	c.must(Bootstrap(n.dir, "n1"))
	c.must(n.start(true))
	n.propose("it leads")

	write, err := n.raft.store.db.Begin(true) // The open transaction blocks all other writes.
	c.must(err)
	const calls = 6
	answers := make(chan error, calls)
	call := func() {
		_, err := n.raft.Propose(t.Context(), eventProposal("late"))
		answers <- err
	}
	go func() { answers <- n.raft.Barrier(t.Context()) }()
	for range calls - 1 { // The later calls block before the library accepts them.
		go call()
		select {
		case err = <-answers:
			t.Error("while the disk makes no progress: ", err)
			answers <- err
		case <-time.After(c.timing.RaftElection):
		}
	}
	c.must(write.Rollback())
	for range calls {
		c.must(<-answers)
	}
	if !hasEvent(n.raft.State(), "late") {
		t.Error("the command is lost")
	}
}

// A leader with a hung disk cannot commit, so another node must take over.
func TestLeaderWithHungDiskIsReplaced(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	leader := c.startThreeVoters()
	write, err := leader.raft.store.db.Begin(true) // The open transaction blocks all other writes.
	c.must(err)
	answer := make(chan error, 1)
	go func() {
		_, err := leader.raft.Propose(t.Context(), eventProposal("never written"))
		answer <- err
	}()
	var next *testNode
	c.waitUntil("another node leads", func() bool {
		for _, n := range c.nodes {
			if n != leader && n.raft.IsLeader() {
				next = n
			}
		}
		return next != nil
	})
	next.propose("it goes on")
	c.must(write.Rollback())
	if err := <-answer; err == nil {
		t.Error("a command that no other node got is said to be committed")
	}
	c.waitForEvent("it goes on")
}

// The leader reports the stall but does not step down, because the follower's disk may only be slow.
func TestHungFollowerDiskStallsCommit(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	leader := c.startThreeVoters()
	var followers []*testNode
	for _, n := range c.nodes {
		if n != leader {
			followers = append(followers, n)
		}
	}
	c.waitForKnownLeader(leader) // Otherwise the first heartbeat would block while it stores the term.
	followers[0].stop()
	write, err := followers[1].raft.store.db.Begin(true) // The open transaction blocks all other writes.
	c.must(err)
	thaw := sync.OnceValue(write.Rollback)
	defer thaw()
	answer := make(chan error, 1)
	go func() {
		_, err := leader.raft.Propose(t.Context(), eventProposal("late"))
		answer <- err
	}()
	c.waitUntil("it is stuck", func() bool { return followers[1].raft.IsDiskHung() && leader.raft.IsCommitStalled() })
	c.must(thaw())
	c.must(<-answer)
	if leader.raft.IsCommitStalled() {
		t.Error("it is stuck for ever")
	}
}

// A failure shuts the library down asynchronously. Close must wait for that before it closes the store.
func TestCloseWaitsForShutdownAfterFailure(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	n := c.add("n1")
	c.must(Bootstrap(n.dir, "n1"))
	c.must(n.start(true))
	n.propose("in the log")
	n.stop()

	n.mu.Lock() // This blocks OnChange for the first entry.
	c.must(n.start(false))
	r := n.raft
	c.waitUntil("an entry is being applied", func() bool { return r.State().Index > 0 })
	r.fail(errors.New("a fault"))
	c.waitUntil("the library has been told", func() bool { return r.raft.State() == hraft.Shutdown })

	closed := make(chan error, 1)
	go func() { closed <- r.Close() }()
	select {
	case err := <-closed:
		t.Error("closed while an entry is being applied: ", err)
		closed <- err
	case <-time.After(100 * time.Millisecond): // Give Close time to return too early.
	}
	n.mu.Unlock()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

// The library never completes a transfer that was still queued at shutdown.
func TestCloseDoesNotWaitForAbandonedTransfer(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	leader := c.startThreeVoters()
	write, err := leader.raft.store.db.Begin(true) // The open transaction blocks all other writes.
	c.must(err)
	go leader.raft.Propose(t.Context(), eventProposal("never written"))
	c.waitUntil("the library waits for the disk", func() bool { return leader.raft.store.writeStarted.Load() != nil })
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := leader.raft.TransferLeadership(ctx, ""); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
	closed := make(chan error, 1)
	go func() { closed <- leader.raft.Close() }()
	c.waitUntil("the library has been told", func() bool { return leader.raft.raft.State() == hraft.Shutdown })
	c.must(write.Rollback())
	select {
	case err := <-closed:
		c.must(err)
	case <-time.After(20 * time.Second):
		t.Fatal("it hangs")
	}
}
