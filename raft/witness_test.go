package raft

import (
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"
)

// newWitnessCluster starts an in-memory cluster with leader n1, member n2 and witness n3.
func newWitnessCluster(t *testing.T) (c *testCluster, n1, n2, n3 *testNode) {
	return startWithWitness(newCluster(t))
}

func startWithWitness(c *testCluster) (_ *testCluster, n1, n2, n3 *testNode) {
	c.witness = "n3"
	n1 = c.startThreeVoters()
	return c, n1, c.nodes["n2"], c.nodes["n3"]
}

// A witness becomes a candidate like any voter, but its pre-votes fail, so it never raises the term.
func TestWitnessVotesButNeverLeads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n1, n2, n3 := newWitnessCluster(t)
		n1.propose("one")
		c.waitForEvent("one")
		if err := n1.raft.TransferLeadership(t.Context(), "n3"); err == nil {
			t.Error("leadership was handed to the witness")
		}
		n1.stop()
		c.waitUntil("the other member leads", n2.raft.IsLeader)
		n2.propose("two")

		n2.stop()
		term := n3.raft.Term()
		time.Sleep(5 * c.timing.RaftElection)
		if got := n3.raft.Term(); n3.raft.IsLeader() || got != term {
			t.Errorf("the witness alone: leads %v, term %d after %d", n3.raft.IsLeader(), got, term)
		}
	})
}

// n1 and the witness commit entries while n2 is down. Then n1 fails and n2 returns. n2 must receive the
// entries (S4) and become the leader (L1), even though it missed a key rotation.
func TestWitnessBackfillsMissingEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n1, n2, n3 := newWitnessCluster(t)
		n1.propose("one")
		c.waitForEvent("one")
		n2.stop()
		c.rotated.Store(true)
		for _, text := range []string{"two", "three"} {
			n1.propose(text)
		}
		n1.stop()
		started := time.Now()
		c.must(n2.start(false))
		c.waitUntil("n2 leads", func() bool { return n2.raft.IsLeader() })
		t.Logf("n2 led after %v", time.Since(started))
		n2.propose("four")
		for _, text := range []string{"two", "three", "four"} {
			c.waitForEvent(text)
		}
		if n3.raft.IsLeader() {
			t.Error("the witness leads")
		}
		c.must(n1.start(false))
		c.waitForEvent("four")
	})
}

// n1 has uncommitted entries. n2 and the witness then commit more entries than fit into one backfill request.
func TestBackfillReplacesUncommittedEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n1, n2, n3 := newWitnessCluster(t)
		n1.propose("one")
		c.waitForEvent("one")
		n2.stop()
		n3.stop()
		n1.stop()
		store, err := openStore(filepath.Join(n1.dir, StoreFile), false, func(err error) { t.Error(err) })
		c.must(err)
		var last hraft.Log
		c.must(store.read(store.last.Load(), &last))
		for range 5 {
			last.Index++
			c.must(store.StoreLog(&hraft.Log{Index: last.Index, Term: last.Term, Type: hraft.LogNoop}))
		}
		c.must(store.Close())
		c.must(n2.start(false))
		c.must(n3.start(false))
		for i := range maxBackfillBatch + 10 {
			n2.propose(fmt.Sprint("decision ", i))
		}
		n2.stop()
		c.must(n1.start(false))
		c.waitUntil("n1 leads", func() bool { return n1.raft.IsLeader() })
		c.waitForEvent(fmt.Sprint("decision ", maxBackfillBatch+9))
	})
}

func TestBackfillStopsWhenLogIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n1, _, n3 := newWitnessCluster(t)
		n1.propose("one")
		c.waitForEvent("one")
		end := n3.raft.Position()
		if n3.raft.backfillRequest(n3.raft.Term(), 1, end) == nil {
			t.Error("it sends nothing of its log")
		}
		end.Term--
		if n3.raft.backfillRequest(n3.raft.Term(), 1, end) != nil {
			t.Error("it goes on with another log than it began with")
		}
	})
}

// A compromised witness can respond with any term. Adopting the maximum term would prevent all future
// elections.
func TestMembersRejectImplausibleWitnessTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n1, n2, n3 := newWitnessCluster(t)
		n1.propose("one")
		c.waitForEvent("one")
		c.must(n3.raft.store.SetUint64([]byte("CurrentTerm"), 2*maxTermIncrease))
		n3.stop()
		c.must(n3.start(false))
		for _, text := range []string{"two", "three"} { // The first makes the leader contact the witness.
			n1.propose(text)
		}
		for _, n := range []*testNode{n1, n2} {
			c.waitUntil(n.name+" has three", func() bool { return hasEvent(n.raft.State(), "three") })
			if term := n.raft.Term(); term >= maxTermIncrease {
				t.Errorf("%s is in term %d", n.name, term)
			}
		}
		deposed := 0
		for term := range uint64(100) {
			if n1.raft.trans.checkResponseTerm("n3", term, term+1) == nil {
				deposed++
			}
		}
		if deposed < 10 || deposed > 25 || n1.raft.trans.checkResponseTerm("n2", 1, 2) != nil {
			t.Errorf("the witness was believed %d times at once", deposed)
		}
	})
}

func TestElectionsWorkAfterMaxTermIncrease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n1, n2, n3 := newWitnessCluster(t)
		n1.propose("one")
		c.waitForEvent("one")
		c.must(n3.raft.store.SetUint64([]byte("CurrentTerm"), maxTermIncrease-1))
		n3.stop()
		c.must(n3.start(false))
		for range 3 {
			var leader *testNode
			c.waitUntil("a member leads in a later term", func() bool {
				for _, n := range []*testNode{n1, n2} {
					if n.raft.IsLeader() && n.raft.Term() >= maxTermIncrease {
						leader = n
					}
				}
				return leader != nil
			})
			leader.stop()
			c.must(leader.start(false))
		}
	})
}

// A peer with stale state may reject this node once. If that were remembered, this node would not report a
// later loss of quorum.
func TestRefusedByIsClearedWhenLeaderIsKnown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n1, _, n3 := newWitnessCluster(t)
		n1.propose("one")
		c.waitForEvent("one")
		n3.raft.trans.stream.refusedBy.Store("n2")
		c.waitUntil("it is a member like any other", func() bool { return n3.raft.RefusedBy() == "" })
	})
}
