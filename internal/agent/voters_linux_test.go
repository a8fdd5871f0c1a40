//go:build integration

package agent

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/manage/api"
)

// A non-voter holds a lease, keeps a group through many renewals, and gets a vote when a voter is removed.
func TestNonvoterOwnsGroupAndIsPromoted(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "c", "d")
	spare, voters := "", 0
	st, err := c.nodes["a"].client.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range st.Nodes {
		if n.Voter {
			voters++
		} else {
			spare = n.Name
		}
	}
	if voters != 3 || spare == "" {
		t.Fatalf("%d of 4 nodes vote", voters)
	}
	c.mustWrite(api.ApplyRequest{Config: c.webConfig(fmt.Sprintf("preferred_owners = [%q]", spare))})
	first := c.waitOnline(spare, 0)
	// A lease that was not renewed would have expired after this time.
	time.Sleep(2 * c.nodes[spare].agent.timing.Current().Longest)
	if again := c.waitOnline(spare, 0); again != first {
		t.Errorf("%+v was followed by %+v: the lease of a node without a vote has ended", first, again)
	}

	var leaves *testNode
	for _, m := range c.running() {
		if m != c.leader() && m.name != spare && m.name != "a" {
			leaves = m
		}
	}
	leaves.stop()
	c.mustWrite(api.RemoveNodeRequest{Node: leaves.name, Force: true})
	c.waitFor("the node votes in the place of the removed one", func() error {
		st, err := c.leader().client.Status(t.Context())
		if err != nil {
			return err
		}
		for _, n := range st.Nodes {
			if !n.Voter || n.State != "up" {
				return fmt.Errorf("node %s: voter %v, %s", n.Name, n.Voter, n.State)
			}
		}
		return nil
	})
	if again := c.waitOnline(spare, 0); again != first {
		t.Errorf("%+v was followed by %+v: getting a vote was noticed", first, again)
	}
}
