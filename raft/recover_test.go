package raft

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func initialProposals() []cluster.Proposal {
	member := func(name, id string) cluster.Proposal {
		return cluster.Proposal{
			Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: id, Role: cluster.RoleMember}},
		}
	}
	return []cluster.Proposal{{Command: cluster.InitCluster{ID: clusterID, Cluster: "shop"}}, member("n1", "id1"),
		member("n2", "id2"), member("n3", "id3")}
}

// populate initializes the cluster state and records the given number of events.
func (c *testCluster) populate(events int) {
	c.t.Helper()
	l := c.leader()
	for _, cmd := range initialProposals() {
		if res, err := l.raft.Propose(c.t.Context(), cmd); err != nil || !res.Applied {
			c.t.Fatal(res, err)
		}
	}
	for i := range events {
		l.propose(fmt.Sprint("decided ", i))
	}
}

func forceQuorumProposal(node, incarnation string) cluster.Proposal {
	return cluster.Proposal{
		Command: cluster.ForceQuorum{Node: node, Incarnation: incarnation},
		Reason:  cluster.Reason{Rule: cluster.RuleQuorumForce, Message: catalog.Quote("forced " + incarnation)},
	}
}

func (n *testNode) forceQuorum(incarnation string) {
	n.c.t.Helper()
	backupDir := filepath.Join(n.dir, "before-"+incarnation)
	n.c.must(Recover(n.dir, backupDir, n.name, forceQuorumProposal(n.name, incarnation)))
	if _, err := os.Stat(filepath.Join(backupDir, StoreFile)); err != nil {
		n.c.t.Fatal("no copy of the old state: ", err)
	}
	n.incarnation = incarnation
}

func TestRecoverKeepsEveryDecidedEntry(t *testing.T) { // S4
	t.Parallel()
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("with a snapshot: ", snapshot), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := newThreeVoters(t)
				c.populate(40)
				if snapshot {
					r := c.leader().raft
					c.must(r.raft.ReloadConfig(reloadTrailing(r, 1)))
					c.must(r.raft.Snapshot().Error())
					c.leader().propose("behind the snapshot")
				}
				n := c.leader()
				before := n.raft.State()
				pos := n.raft.Position()
				c.stopAll()
				found, err := ReadDiskState(n.dir)
				if err != nil || found.Position.Compare(pos) != 0 || found.State.Seq != before.Seq || len(found.Servers) != 3 {
					t.Fatalf("look: %+v, %v; running it was %+v", found.Position, err, pos)
				}
				n.forceQuorum("inc1")
				c.must(n.start(false))
				if got := c.leader(); got != n {
					t.Fatal("another leads")
				}
				st := n.raft.State()
				if st.Incarnation != "inc1" || !hasEvent(st, "forced inc1") || !hasEvent(st, "decided 0") ||
					!hasEvent(st, "decided 39") ||
					snapshot && !hasEvent(st, "behind the snapshot") {
					t.Fatalf("lost: %d events of %d", len(st.Events), before.Seq)
				}
				n.propose("after")
				servers, err := n.raft.Servers()
				if err != nil || !slices.Equal(servers, []Server{{Name: n.name, Voter: true}}) {
					t.Fatal(servers, err)
				}
				// The recovered state must survive a restart.
				n.stop()
				c.must(n.start(false))
				c.leader()
				c.waitForEvent("after")
			})
		})
	}
}

func TestRecoverRefuses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newThreeVoters(t)
		c.populate(3)
		n := c.nodes["n2"]
		if _, err := ReadDiskState(n.dir); !errors.Is(err, ErrInUse) {
			t.Errorf("looking at a running node: %v", err)
		}
		if err := Recover(n.dir, filepath.Join(n.dir, "keep"), "n2", forceQuorumProposal("n2", "x")); !errors.Is(err, ErrInUse) {
			t.Errorf("recovering a running node: %v", err)
		}
		c.waitUntil("n2 has all", func() bool { return hasEvent(n.raft.State(), "decided 2") })
		c.stopAll()
		if err := Recover(n.dir, filepath.Join(n.dir, "keep"), "n2", forceQuorumProposal("stranger", "x")); err == nil {
			t.Error("a refused last command was taken")
		}
		if found, err := ReadDiskState(n.dir); err != nil || found.State.Incarnation != "" ||
			len(found.Servers) != 3 {
			t.Errorf("a refused recovery changed something: %+v %v", found.Servers, err)
		}
		path := filepath.Join(n.dir, StoreFile)
		c.must(os.Truncate(path, 9000))
		if err := Recover(n.dir, filepath.Join(n.dir, "keep2"), "n2", forceQuorumProposal("n2", "x")); !errors.Is(err, ErrDamaged) {
			t.Errorf("a damaged store: %v", err)
		}
		if _, err := ReadDiskState(n.dir); !errors.Is(err, ErrDamaged) {
			t.Errorf("looking at a damaged store: %v", err)
		}
		c.must(os.Remove(path))
		if _, err := ReadDiskState(n.dir); !errors.Is(err, ErrWiped) {
			t.Errorf("looking at a wiped store: %v", err)
		}
	})
}

// Recovery with an older version would permanently lose the entries that it cannot apply.
func TestRecoverRejectsNewerEntries(t *testing.T) { // S4
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		c.populate(3)
		if err := leader.raft.raft.Apply([]byte(`{"kind":"teleport"}`), time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		select {
		case <-leader.raft.Done(): // Even the leader halts.
		case <-time.After(10 * time.Second):
			t.Error("it goes on")
		}
		if leader.raft.IsLeader() || !errors.Is(leader.raft.Err(), ErrNewerVersion) {
			t.Errorf("it leads: %v; it ended with %v", leader.raft.IsLeader(), leader.raft.Err())
		}
		c.stopAll()
		err := Recover(leader.dir, filepath.Join(leader.dir, "keep"), leader.name, forceQuorumProposal(leader.name, "x"))
		found, lerr := ReadDiskState(leader.dir)
		if !errors.Is(err, ErrNewerVersion) || lerr != nil || found.State.Incarnation != "" || len(found.Servers) != 3 {
			t.Errorf("got %v; left is %+v, %v", err, found.Servers, lerr)
		}
	})
}

// After a forced quorum, neither the votes nor the logs of the excluded nodes count.
func TestOldIncarnationIsRejected(t *testing.T) { // S4
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newThreeVoters(t)
		c.populate(5)
		n1 := c.nodes["n1"]
		c.waitUntil("n1 has all", func() bool { return hasEvent(n1.raft.State(), "decided 4") })
		c.stopAll()
		n1.forceQuorum("inc1")
		c.must(n1.start(false))
		c.leader()
		n1.propose("without them")
		c.must(c.nodes["n2"].start(false))
		c.must(c.nodes["n3"].start(false))
		old := ""
		c.waitUntil("the lost nodes elect one of their own", func() bool {
			for _, name := range []string{"n2", "n3"} {
				if c.nodes[name].raft.IsLeader() {
					old = name
				}
			}
			return old != ""
		})
		// The histories must not mix even if an old node is added explicitly.
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := c.nodes[old].raft.Propose(ctx, eventProposal("of the old incarnation")); err != nil {
			t.Fatal(err)
		}
		if err := n1.raft.AddNonvoter(ctx, "n2"); err != nil {
			t.Fatal(err)
		}
		n1.propose("to nobody")
		time.Sleep(20 * n1.c.timing.RaftHeartbeat / 10) // Allow time for unwanted replication.
		if hasEvent(n1.raft.State(), "of the old incarnation") || hasEvent(c.nodes["n2"].raft.State(), "to nobody") ||
			hasEvent(c.nodes["n2"].raft.State(), "without them") {
			t.Fatal("two incarnations were mixed")
		}
	})
}

// Two administrators force quorum on different nodes at the same time.
func TestForcedHalvesCannotMerge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newThreeVoters(t)
		c.populate(5)
		n1, n2 := c.nodes["n1"], c.nodes["n2"]
		for _, n := range []*testNode{n1, n2} {
			c.waitUntil(n.name+" has all", func() bool { return hasEvent(n.raft.State(), "decided 4") })
		}
		c.stopAll()
		n1.forceQuorum("left")
		n2.forceQuorum("right")
		c.must(n1.start(false))
		c.must(n2.start(false))
		for _, n := range []*testNode{n1, n2} {
			c.waitUntil(n.name+" leads alone", func() bool { return n.raft.IsLeader() && n.raft.Barrier(t.Context()) == nil })
			if _, err := n.raft.Propose(t.Context(), eventProposal("only on "+n.name)); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		c.must(n1.raft.AddNonvoter(ctx, "n2"))
		c.must(n2.raft.AddNonvoter(ctx, "n1"))
		time.Sleep(20 * n1.c.timing.RaftHeartbeat / 10) // Allow time for unwanted replication.
		if hasEvent(n1.raft.State(), "only on n2") || hasEvent(n2.raft.State(), "only on n1") ||
			n1.raft.State().Incarnation != "left" ||
			n2.raft.State().Incarnation != "right" {
			t.Fatal("the halves have merged")
		}
	})
}

// A node is wiped, removed and added again under the same name.
func TestRejoinedNodeVotesAgain(t *testing.T) { // S4
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		c.populate(5)
		lost := c.follower(leader)
		lost.stop()
		c.must(os.RemoveAll(lost.dir))
		c.must(os.Mkdir(lost.dir, 0o700))
		if err := lost.start(false); !errors.Is(err, ErrWiped) {
			t.Fatalf("a wiped node: %v", err)
		}
		c.remove(lost.name)
		leader.propose("while it is away")
		c.must(leader.raft.AddNonvoter(t.Context(), lost.name))
		c.must(lost.start(true))
		c.waitForEvent("while it is away")
		c.must(leader.raft.AddVoter(t.Context(), lost.name))
		var third *testNode
		for _, n := range c.nodes {
			if n != leader && n != lost {
				third = n
			}
		}
		third.stop()
		leader.propose("with the vote of the rejoined node")
		c.waitForEvent("with the vote of the rejoined node")
	})
}
