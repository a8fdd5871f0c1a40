//go:build integration

package agent

import (
	"context"
	"fmt"
	"os"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/witnessstore"
	"hacluster/raft/votes"
)

// startPairWithWitnessStore returns a cluster of the members a and b, in which a owns the group web.
func startPairWithWitnessStore(t *testing.T) *testCluster {
	t.Helper()
	c := startCluster(t, "a", "b")
	c.commitWitnessStore()
	c.waitForFreeWitnessVote()
	c.mustWrite(api.ApplyRequest{Config: c.webConfig(`preferred_owners = ["a"]`)})
	c.waitOnline("a", 0)
	return c
}

// commitWitnessStore sets a new directory as the witness store, without the checks of `hactl witness set`.
func (c *testCluster) commitWitnessStore() cluster.WitnessStore {
	c.t.Helper()
	leader := c.leader()
	store := cluster.WitnessStore{ID: pki.NewID(), Location: cluster.WitnessLocation{Path: c.t.TempDir()}}
	client, err := witnessstore.Open(store.Location, store.Key())
	leader.must(err)
	_, err = client.Swap(c.t.Context(), "", votes.NewWitnessRecord(c.state(), store).Encode())
	leader.must(err)
	c.waitFor("the witness store is set", func() error {
		_, err := c.leader().agent.controller.Propose(c.t.Context(), cluster.Proposal{Command: cluster.SetWitnessStore{Store: &store}})
		return err
	})
	return store
}

func (c *testCluster) waitForFreeWitnessVote() {
	c.t.Helper()
	c.waitFor("either member could acquire the witness vote", func() error {
		st, err := c.running()[0].client.Status(c.t.Context())
		if err != nil {
			return err
		}
		q := st.Quorum
		if q.Witness == nil || !q.Witness.Voter || q.Witness.Holder != "" || q.FailureTolerance() != 1 {
			return fmt.Errorf("%s; %+v", q.Summary(), q.Witness)
		}
		return nil
	})
}

func TestPairWithWitnessStoreFailsOverInBothDirections(t *testing.T) {
	t.Parallel()
	c := startPairWithWitnessStore(t)
	for _, owner := range []string{"a", "b"} {
		before := c.waitOnline(owner, 0)
		c.waitForFreeWitnessVote()
		c.nodes[owner].stop()
		c.waitOnline(c.running()[0].name, before.epoch)
		c.nodes[owner].start()
	}
}

func TestMemberRejoinsPairWithWitnessStore(t *testing.T) {
	t.Parallel()
	c := startPairWithWitnessStore(t)
	before := c.waitOnline("a", 0)
	c.replaceDisk("b")
	c.waitForFreeWitnessVote()
	if after := c.waitOnline("a", 0); after != before {
		t.Errorf("the service was started as %+v and again as %+v", before, after)
	}
	c.nodes["a"].stop()
	c.waitOnline("b", before.epoch)
}

func TestWitnessStoreIsReplacedAndRemoved(t *testing.T) {
	t.Parallel()
	c := startPairWithWitnessStore(t)
	before := c.waitOnline("a", 0)
	next := c.commitWitnessStore()
	c.waitFor("the new store votes", func() error {
		if voters := c.state().Voters; voters.WitnessStore() != next.Voter() {
			return fmt.Errorf("the voters are %v", voters.Names)
		}
		return nil
	})
	c.waitFor("the store is removed", func() error {
		_, err := c.leader().agent.controller.Propose(t.Context(), cluster.Proposal{Command: cluster.SetWitnessStore{}})
		return err
	})
	c.waitFor("dynamic quorum has resumed", func() error {
		if st := c.state(); st.OnlyVoter() != "a" {
			return fmt.Errorf("the voters are %v", st.Voters.Names)
		}
		return nil
	})
	if after := c.waitOnline("a", 0); after != before {
		t.Errorf("the service was started as %+v and again as %+v", before, after)
	}
}

func TestStandbyShutsDownWhileWitnessStoreIsUnavailable(t *testing.T) {
	t.Parallel()
	c := startPairWithWitnessStore(t)
	before := c.waitOnline("a", 0)
	standby, share := c.nodes["b"], c.state().WitnessStore.Location.Path
	standby.must(os.Rename(share, share+".unmounted"))

	ctx, cancel := context.WithTimeout(t.Context(), votes.ShutdownWait)
	defer cancel()
	standby.must(standby.agent.Leave(ctx, 0))
	standby.must(standby.agent.ReleaseVote(ctx))
	standby.stop()
	if st := c.state(); st.OnlyVoter() != "a" {
		t.Fatalf("the voters are %v", st.Voters.Names)
	}
	if after := c.waitOnline("a", 0); after != before {
		t.Errorf("the service was started as %+v and again as %+v", before, after)
	}
}

func TestSurvivorNamesTheHolderOfTheWitnessVote(t *testing.T) {
	t.Parallel()
	c := startPairWithWitnessStore(t)
	c.nodes["b"].stop()
	c.waitFor("a casts the witness vote", func() error {
		if report, _ := c.nodes["a"].agent.witnessVote.latest(); !report.InUse {
			return fmt.Errorf("a reports %+v", report)
		}
		return nil
	})
	c.nodes["a"].stop()
	c.nodes["b"].start()
	c.waitFor("b has read the record", func() error {
		if report, _ := c.nodes["b"].agent.witnessVote.latest(); report.Holder != "a" {
			return fmt.Errorf("b reports %+v", report)
		}
		return nil
	})
	if cause := c.nodes["b"].agent.QuorumStatus().Cause; cause.Code != catalog.QuorumWitnessVoteHeld {
		t.Errorf("the cause in the alert is %q", cause)
	}
}
