package raft

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/cluster"
)

// S1: in earlier states, a node with this name may have been the only voter and an owner.
func TestJoiningNodeHidesStateBeforeAdmission(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		leader.propose("past")
		n := c.add("n4")
		n.admitted = leader.raft.State().Index + 10
		c.must(n.start(true))
		c.waitUntil("n4 is added", func() bool { return c.leader().raft.AddVoter(t.Context(), n.name) == nil })
		c.waitUntil("n4 has the past", func() bool { return hasEvent(n.raft.fsm.current(), "past") })
		if index := max(n.raft.State().Index, n.firstNotified.Load()); index > 0 && index < n.admitted {
			t.Errorf("it shows entry %d, and is admitted at %d", index, n.admitted)
		}
		for range 10 {
			c.leader().propose("present")
		}
		c.waitForEvent("past")
	})
}

func TestThreeNodesAgree(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		leader.propose("one")
		c.waitForEvent("one")
		if s := leader.raft.State(); s.Index == 0 || s.Index != s.Events[0].Seq && s.Index < s.Events[0].Seq {
			t.Errorf("index %d of the state", s.Index)
		}
		for _, n := range c.nodes {
			c.waitUntil(n.name+" knows the leader", func() bool { return n.raft.Leader() == leader.name })
			if n == leader {
				continue
			}
			if d := time.Since(n.raft.raft.LastContact()); d > 5*time.Second {
				t.Errorf("%s: last contact %v ago", n.name, d)
			}
			_, err := n.raft.Propose(t.Context(), eventProposal("no"))
			var nl NotLeaderError
			if !errors.As(err, &nl) || nl.Leader != leader.name {
				t.Errorf("%s: proposing at a follower: %v", n.name, err)
			}
		}
		servers, err := leader.raft.Servers()
		want := []Server{{Name: "n1", Voter: true}, {Name: "n2", Voter: true}, {Name: "n3", Voter: true}}
		if err != nil || !slices.Equal(servers, want) {
			t.Errorf("servers %v, %v", servers, err)
		}
	})
}

func TestTransferLeadership(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, old := newThreeVoters(t)
		to := c.follower(old)
		old.propose("one")
		c.must(old.raft.TransferLeadership(t.Context(), to.name))
		c.waitUntil("leadership moves", func() bool { return to.raft.IsLeader() })
		to.propose("two")
		c.waitForEvent("two")
		if err := old.raft.TransferLeadership(t.Context(), to.name); !errors.As(err, new(NotLeaderError)) {
			t.Errorf("a follower handing over: %v", err)
		}
	})
}

func TestJoinWithoutVoteThenPromote(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		n4 := c.add("n4")
		c.must(n4.start(true))
		c.must(leader.raft.AddNonvoter(t.Context(), "n4"))
		leader.propose("seen by the new node")
		c.waitForEvent("seen by the new node")
		role := func() (voter, member bool) {
			s, err := leader.raft.Servers()
			c.must(err)
			for _, x := range s {
				if x.Name == "n4" {
					return x.Voter, true
				}
			}
			return false, false
		}
		if v, m := role(); v || !m {
			t.Errorf("voter %v, member %v", v, m)
		}
		c.must(leader.raft.AddVoter(t.Context(), "n4"))
		if v, m := role(); !v || !m {
			t.Errorf("voter %v, member %v", v, m)
		}
		c.remove("n4")
		if _, m := role(); m {
			t.Error("still a member")
		}
	})
}

func TestStateSurvivesRestart(t *testing.T) { // S4
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		for i := range 20 {
			leader.propose(fmt.Sprint("event ", i))
		}
		c.waitForEvent("event 19")
		want := leader.raft.State()
		for _, n := range c.nodes {
			n.stop()
		}
		for _, n := range c.nodes {
			c.must(n.start(false))
		}
		c.leader()
		c.waitForEvent("event 19")
		for _, n := range c.nodes {
			got := n.raft.State()
			if got.Seq != want.Seq || len(got.Events) != len(want.Events) {
				t.Errorf("%s came back with %d events up to %d, had %d up to %d", n.name, len(got.Events), got.Seq,
					len(want.Events), want.Seq)
			}
		}
	})
}

// A disk that was restored from a backup lacks entries that the node had acknowledged.
func TestLeaderDetectsRestoredDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		n := c.follower(leader)
		leader.propose("before the backup")
		c.waitForEvent("before the backup")
		n.stop()
		backup := t.TempDir()
		c.must(os.CopyFS(backup, os.DirFS(n.dir)))
		c.must(n.start(false))
		leader.propose("after the backup")
		c.waitForEvent("after the backup")
		c.maxApplied.Store(n.name, n.raft.State().Index)
		n.stop()
		c.must(n.start(false))
		leader.propose("an ordinary restart")
		c.waitForEvent("an ordinary restart")
		older := func() bool {
			servers, err := leader.raft.Servers()
			return err == nil && slices.Contains(servers, Server{Name: n.name, Voter: true, RolledBack: true})
		}
		if older() {
			t.Error("an ordinary restart is taken for a restored disk")
		}
		n.stop()
		n.dir = backup
		c.must(n.start(false))
		c.waitUntil("the leader notices", older)
		c.waitForEvent("an ordinary restart")
		c.must(leader.raft.Demote(t.Context(), n.name))
		c.must(leader.raft.AddVoter(t.Context(), n.name))
		if older() {
			t.Error("it has its vote back, and still counts as older")
		}
	})
}

func TestSnapshotIsTakenAndSent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		late := c.add("n4")
		leader.propose("in the snapshot")
		for _, n := range c.nodes {
			if n.raft == nil {
				continue
			}
			c.must(n.raft.raft.ReloadConfig(reloadTrailing(n.raft, 1)))
			c.waitUntil("a snapshot", func() bool { return n.raft.raft.Snapshot().Error() == nil })
		}
		for i := range 10 {
			leader.propose(fmt.Sprint("after ", i))
		}
		c.waitUntil("a second snapshot", func() bool { return leader.raft.raft.Snapshot().Error() == nil })
		if first, _ := leader.raft.store.FirstIndex(); first < 3 {
			t.Fatalf("the log still begins at %d", first)
		}
		c.must(late.start(true))
		c.must(leader.raft.AddNonvoter(t.Context(), "n4"))
		leader.propose("behind the snapshot")
		c.waitForEvent("in the snapshot")
		c.waitForEvent("behind the snapshot")
		leader.stop()
		late.stop()
		c.must(leader.start(false))
		c.must(late.start(false))
		c.waitForEvent("in the snapshot")
	})
}

// The library stores a received snapshot and then deletes the old log. The node may crash between these
// steps.
func TestCrashDuringSnapshotInstall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		n := c.follower(leader)
		leader.propose("before")
		c.waitForEvent("before")
		n.stop()
		c.must(leader.raft.raft.ReloadConfig(reloadTrailing(leader.raft, 1)))
		for i := range 3 {
			leader.propose(fmt.Sprint("while it is away ", i))
		}
		c.waitUntil("a snapshot", func() bool { return leader.raft.raft.Snapshot().Error() == nil })
		c.must(os.RemoveAll(filepath.Join(n.dir, "snapshots")))
		c.must(os.CopyFS(filepath.Join(n.dir, "snapshots"), os.DirFS(filepath.Join(leader.dir, "snapshots"))))
		c.must(os.Mkdir(filepath.Join(n.dir, "snapshots", "1-2-3"), 0o700)) // half deleted
		c.must(os.MkdirAll(filepath.Join(n.dir, "snapshots", "1-2-4.tmp", "meta.json"), 0o700))
		end := leader.raft.Position()
		c.stopAll() // This forces a new leader, which checks the end of each log.
		c.must(n.start(false))
		if got := n.raft.Position(); got != end {
			t.Errorf("its log ends at %+v, the snapshot at %+v", got, end)
		}
		if left, _ := filepath.Glob(filepath.Join(n.dir, "snapshots", "1-2-*")); len(left) > 0 {
			t.Errorf("half a snapshot stays for ever: %s", left)
		}
		for _, other := range c.nodes {
			if other != n {
				c.must(other.start(false))
			}
		}
		c.leader().propose("after")
		c.waitForEvent("after")
	})
}

func TestProposalFromAnotherTermIsStale(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, leader := newThreeVoters(t)
		cmd := eventProposal("old decision")
		cmd.Term = leader.raft.Term() + 7
		res, err := leader.raft.Propose(t.Context(), cmd)
		if err != nil || !res.Stale || hasEvent(leader.raft.State(), "old decision") {
			t.Errorf("%+v, %v", res, err)
		}
		cmd.Term = leader.raft.Term()
		if res, err := leader.raft.Propose(t.Context(), cmd); err != nil || !res.Applied {
			t.Errorf("%+v, %v", res, err)
		}
	})
}

func TestIsolatedLeaderStepsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		for _, n := range c.nodes {
			if n != leader {
				n.stop()
			}
		}
		c.waitUntil("it steps down", func() bool { return !leader.raft.IsLeader() })
		if err := leader.raft.Barrier(t.Context()); !errors.As(err, new(NotLeaderError)) {
			t.Errorf("barrier without a quorum: %v", err)
		}
	})
}

func TestCallsReturnAfterClose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.add("n1")
		c.must(Bootstrap(n.dir, "n1"))
		if err := Bootstrap(n.dir, "n1"); !errors.Is(err, ErrExists) {
			t.Errorf("second bootstrap: %v", err)
		}
		c.must(n.start(true))
		r := c.leader().raft
		n.stop()
		if _, err := r.Propose(t.Context(), eventProposal("x")); !errors.Is(err, ErrClosed) {
			t.Errorf("got %v", err)
		}
		<-r.Done()
		if !errors.Is(r.Err(), ErrClosed) {
			t.Errorf("got %v", r.Err())
		}
		var asked sync.WaitGroup
		answered := false
		asked.Go(func() {
			r.Position()
			answered = true
		})
		asked.Wait()
		if !answered {
			t.Error("the goroutine that asks for the end of the log ends")
		}
	})
}

// This package must be the first to call the library's Shutdown, because only the first call can be waited
// for.
func TestLeaderRemovesItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		leader.propose("before")
		r := leader.raft
		c.must(r.Remove(t.Context(), leader.name))
		<-r.Done()
		if err := r.Err(); !errors.Is(err, ErrRemoved) {
			t.Errorf("it ended with %v, want %v", err, ErrRemoved)
		}
		if reflect.ValueOf(r.shutdown()).Elem().FieldByName("raft").IsNil() {
			t.Error("the library ended its part on its own: Close does not wait for it")
		}
		if _, err := r.Propose(t.Context(), cluster.Proposal{Command: cluster.RecordEvent{}}); !errors.Is(err, ErrRemoved) {
			t.Errorf("a proposal: %v, want %v", err, ErrRemoved)
		}
		leader.stop()
		delete(c.nodes, leader.name)
		c.leader().propose("after")
		c.waitForEvent("after")
	})
}
