package raft

import (
	"bytes"
	"errors"
	"io"
	"os"
	"reflect"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/raft/votes"
)

// emptyGreeter greets like a node with an empty log.
type emptyGreeter struct{}

func (emptyGreeter) greetServer(c io.ReadWriter, _ string) error {
	return errors.Join(skipHello(c), writeEmptyHello(c), skipHello(c))
}

func (emptyGreeter) greetClient(c io.ReadWriter, _ string) error {
	return errors.Join(writeEmptyHello(c), skipHello(c), writeEmptyHello(c))
}

func skipHello(r io.Reader) error {
	_, err := readHello(r, "", "")
	return err
}

func writeEmptyHello(w io.Writer) error {
	_, err := io.WriteString(w, "{}\n")
	return err
}

// newPair starts two members, of which the first is the only voter.
func newPair(t *testing.T) (c *testCluster, n1, n2 *testNode) {
	c = newCluster(t)
	n1, n2 = c.add("n1"), c.add("n2")
	c.must(errors.Join(Bootstrap(n1.dir, "n1"), n1.start(true), n2.start(true)))
	c.must(c.leader().raft.AddNonvoter(t.Context(), "n2"))
	c.commit("first")
	c.bootGuard = true
	return c, n1, n2
}

// commit proposes an event, and waits until every running node has applied it.
func (c *testCluster) commit(text string) {
	c.t.Helper()
	c.leader().propose(text)
	c.waitForEvent(text)
}

// moveVote makes another member the only voter.
func (c *testCluster) moveVote(to *testNode) {
	c.t.Helper()
	from := c.leader()
	c.must(from.raft.AddVoter(c.t.Context(), to.name))
	c.must(from.raft.TransferLeadership(c.t.Context(), to.name))
	c.must(c.leader().raft.Demote(c.t.Context(), from.name))
}

// takeDiskSnapshot returns a function that stops the node and reverts its disk.
func (n *testNode) takeDiskSnapshot() (revert func()) {
	synctest.Wait()
	dir := n.c.t.TempDir()
	n.c.must(os.CopyFS(dir, os.DirFS(n.dir)))
	return func() {
		n.stop()
		n.dir = dir
	}
}

// setNetwork allows or prevents new connections.
func (c *testCluster) setNetwork(up bool) { c.network.down.Store(!up) }

func TestRevertedMemberCatchesUp(t *testing.T) { // S4
	t.Parallel()
	for name, sinceSnapshot := range map[string]func(c *testCluster, n1, n2 *testNode){
		"changes":                  func(*testCluster, *testNode, *testNode) {},
		"vote moved":               func(c *testCluster, _, n2 *testNode) { c.moveVote(n2) },
		"vote moved away and back": func(c *testCluster, n1, n2 *testNode) { c.moveVote(n2); c.moveVote(n1) },
		"both vote":                func(c *testCluster, n1, _ *testNode) { c.must(n1.raft.AddVoter(c.t.Context(), "n2")) },
		"log compacted": func(c *testCluster, n1, n2 *testNode) {
			for i := range 5 {
				c.commit(strconv.Itoa(i))
			}
			for _, n := range []*testNode{n1, n2} {
				c.must(errors.Join(n.raft.raft.ReloadConfig(reloadTrailing(n.raft, 1)), n.raft.Snapshot(c.t.Context())))
				n.stop()
				c.must(n.start(false))
			}
		},
	} {
		for _, reverted := range []string{"n1", "n2"} {
			t.Run(name+"/"+reverted, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, n1, n2 := newPair(t)
					n := c.nodes[reverted]
					revert := n.takeDiskSnapshot()
					sinceSnapshot(c, n1, n2)
					c.commit("after the snapshot")
					if len(n1.raft.Reverts())+len(n2.raft.Reverts()) > 0 {
						t.Error("a revert is reported before it has happened")
					}
					c.maxApplied.Store(n.name, n.raft.State().Index)

					revert()
					c.setNetwork(false)
					c.must(n.start(false))
					time.Sleep(3 * time.Second)
					if n.raft.IsLeader() || n.raft.IsCaughtUp(n.raft.State().Index) {
						t.Fatal("the reverted member acts before it has reached the other member")
					}

					c.setNetwork(true)
					c.commit("after the revert")
					c.waitForEvent("after the snapshot")
					if !reflect.DeepEqual(n1.raft.State().Events, n2.raft.State().Events) {
						t.Error("the members have different states")
					}
					if n1.raft.Reverts()[reverted].IsZero() && n2.raft.Reverts()[reverted].IsZero() {
						t.Error("the revert is not reported")
					}
				})
			})
		}
	}
}

// A backfill only reads, so it also works from a member whose disk refuses writes.
func TestStalledMemberBackfills(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, n1, n2 := newPair(t)
		revert := n1.takeDiskSnapshot()
		c.commit("after the snapshot")

		s := n2.raft.store
		c.must(os.MkdirAll(s.path+newFileSuffix+"/obstacle", 0o700))
		s.writeMu.Lock()
		s.fileErr = errors.New("input/output error")
		s.writeMu.Unlock()
		n1.propose("not stored on n2")
		c.waitUntil("n2 is stalled", n2.raft.IsDiskHung)

		revert()
		c.must(n1.start(false))
		c.waitForEvent("after the snapshot")
	})
}

// The reverted member continues alone. In the first case, both histories end with the same index and term.
func TestDivergedHistoriesDoNotMix(t *testing.T) { // S4
	t.Parallel()
	for loser, sinceSnapshot := range map[string]func(c *testCluster, n1, n2 *testNode){
		"n2": func(c *testCluster, n1, _ *testNode) { n1.stop(); c.must(n1.start(false)) },
		"n1": func(c *testCluster, _, n2 *testNode) { c.moveVote(n2) },
	} {
		synctest.Test(t, func(t *testing.T) {
			c, n1, n2 := newPair(t)
			revert := n1.takeDiskSnapshot()
			sinceSnapshot(c, n1, n2)
			c.commit("after the snapshot")

			revert()
			c.setNetwork(false)
			c.must(n1.start(false))
			n1.raft.AllowElection()
			c.waitUntil("n1 leads", func() bool { return n1.raft.Barrier(t.Context()) == nil })
			n1.propose("after the revert")

			c.setNetwork(true)
			time.Sleep(5 * time.Second)
			for _, n := range c.nodes {
				if d := n.raft.Divergences(); len(d) != 1 || d[0].MustStop() != (n.name == loser) {
					t.Errorf("only %s must stop, but %s has found %+v", loser, n.name, d)
				}
			}
			c.stopAll()
			for n, text := range map[*testNode]string{n1: "after the revert", n2: "after the snapshot"} {
				if disk, err := ReadDiskState(n.dir); err != nil || !hasEvent(disk.State, text) {
					t.Errorf("%s has lost the entry %q (%v)", n.name, text, err)
				}
			}
		})
	}
}

// Two of three voters are reverted. They connect to the third one while they are only behind, and diverge afterwards.
func TestCommittedEntryIsNeverReplaced(t *testing.T) { // S4
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.witness = "n3"
		c.startThreeVoters()
		n1, n2, witness := c.nodes["n1"], c.nodes["n2"], c.nodes["n3"]
		c.commit("first")
		revert1, revert2 := n1.takeDiskSnapshot(), n2.takeDiskSnapshot()
		c.commit("after the snapshot")

		revert1()
		revert2()
		c.must(errors.Join(n1.start(false), n2.start(false)))
		c.leader().propose("after the revert")
		time.Sleep(10 * time.Second)

		backfilled := hasEvent(c.leader().raft.State(), "after the snapshot")
		if d := witness.raft.Divergences(); !backfilled && len(d) == 0 {
			t.Error("the divergence is not reported")
		}
		witness.stop()
		if disk, err := ReadDiskState(witness.dir); err != nil || !hasEvent(disk.State, "after the snapshot") {
			t.Errorf("the witness has lost a committed entry (%v)", err)
		}
	})
}

// bootAlone restarts the only voter of a pair without its network, and passes it the result of a comparison.
func bootAlone(t *testing.T, other votes.History, diverged bool) *Raft {
	c, n1, _ := newPair(t)
	c.stopAll()
	c.witness = "w"
	c.must(n1.start(false))
	_ = n1.raft.guard.record(votes.Comparison{Own: n1.raft.guard.newHello(other.Node).History, Other: other, Diverged: diverged}, true)
	time.Sleep(time.Minute)
	return n1.raft
}

func TestMemberThatIsBehindWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := bootAlone(t, votes.History{Node: "n2", Committed: 1000}, false)
		if r.IsLeader() {
			t.Fatal("it is elected without the entries of the other member")
		}
		r.AllowElection()
		time.Sleep(time.Second)
		if !r.IsLeader() || !r.IsCaughtUp(r.State().Index) {
			t.Error("it still waits after the boot guard has given up")
		}
	})
}

func TestHistoryOfWitnessIsNotTrusted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := bootAlone(t, votes.History{Node: "w", Committed: 1000, OnlyVoter: "w", Active: true}, true)
		if r.Divergences()[0].MustStop() || r.IsLeader() {
			t.Error("a witness can stop a member or end its boot guard")
		}
	})
}

func TestHashChainIsBounded(t *testing.T) {
	var c hashChain
	for i := range uint64(2 * keptHashes) {
		c.add(&hraft.Log{Index: i + 1, Term: 1})
	}
	_, hasOld := c.at(keptHashes - 1)
	_, hasRecent := c.at(keptHashes + 1)
	if hasOld || !hasRecent {
		t.Errorf("the chain has %d hashes", len(c.Hashes))
	}

	replacement := &hraft.Log{Index: c.Last - 1, Term: 2}
	if !c.contradicts(replacement) {
		t.Error("an entry of another term is taken for the stored one")
	}
	if c.add(replacement); c.contradicts(replacement) || c.Last != replacement.Index {
		t.Error("the end of the chain was not replaced")
	}
}

func FuzzReadHello(f *testing.F) {
	f.Add([]byte(`{"term":3,"history":{"committed":18446744073709551615,"hash":1,"only_voter":"n1"}}` + "\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		h, _ := readHello(r, "n1", "")
		(&hashChain{Last: 5, Hashes: []uint64{1, 2}}).at(h.History.Committed)
		if len(b)-r.Len() > maxHelloSize {
			t.Error("it has read beyond the limit")
		}
	})
}
