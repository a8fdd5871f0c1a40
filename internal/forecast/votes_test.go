package forecast

import (
	"testing"

	"hacluster/internal/lease"
)

func TestOnlyVoteFollowsTheOwner(t *testing.T) {
	c := testCluster(t)
	delete(c.State.Nodes, "w")
	c.State = c.State.SetVoters(lease.Voters{Index: c.State.Index, Names: []string{"n2"}})
	if r := play(t, c, "n2 is drained", "after 1m n2 dies"); r.outcome("db").Down || r.outcome("db").Owner != "n1" {
		t.Errorf("the loss of the previous only voter stops the service:\n%s", r)
	}
}
