//go:build integration

package agent

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// requestPatchUntil repeats a request on a node, as hactl does, until the node's turn is at a step.
func (c *testCluster) requestPatchUntil(node string, requested, want cluster.RollingStep) {
	c.t.Helper()
	c.waitFor(fmt.Sprintf("the turn of %s is %s", node, want), func() error {
		if _, err := c.nodes[node].client.Write(c.t.Context(), patchRequest(node, requested)); err != nil {
			return err
		}
		run := c.state().Rolling
		if run == nil && want == cluster.RollingDone || run.PatchedNode() == node && run.Turns[0].Step == want {
			return nil
		}
		return fmt.Errorf("the run is %+v", run)
	})
}

func patchRequest(id string, step cluster.RollingStep) api.PatchRequest {
	return api.PatchRequest{Patch: cluster.PatchReport{Patch: cluster.Patch{ID: id, ReadyTimeout: time.Hour}, Step: step}}
}

func TestPatchWithoutWitness(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b")
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("")})
	owner := c.waitOnline("", 0).node
	for _, node := range []string{otherMember(owner), owner} {
		c.requestPatchUntil(node, cluster.RollingWaiting, cluster.RollingFree)
		c.requestPatchUntil(node, cluster.RollingRunning, cluster.RollingRunning)
		if node != owner { // An update restarts the agent.
			c.nodes[node].stop()
			c.nodes[node].start()
		}
		c.requestPatchUntil(node, cluster.RollingRan, cluster.RollingDone)
	}
	c.waitOnline(otherMember(owner), 0)
}

func TestPatchTurnBelongsToOneProcess(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: "name = \"lab\"\n"})
	c.requestPatchUntil("b", cluster.RollingWaiting, cluster.RollingFree)

	_, err := c.nodes["b"].client.Write(t.Context(), patchRequest("second", cluster.RollingWaiting))
	wantRefusal(t, err, api.CodeRefused, "another `hactl node patch`", "wait")
	forged := &cluster.RollingRun{Patch: &cluster.Patch{ID: "b"}, Turns: []cluster.RollingTurn{{Node: "b", Step: cluster.RollingRunning}}}
	_, err = c.write(api.RollingTurnRequest{Rolling: forged})
	wantRefusal(t, err, api.CodeRefused, "belongs to `hactl node patch`", "rolling status")

	c.waitFor("the request expires, and b is resumed", func() error {
		if st := c.state(); st.Rolling != nil || st.Nodes["b"].Admin != cluster.AdminUp || len(st.Maintenance) > 0 {
			return fmt.Errorf("the run is %+v", st.Rolling)
		}
		return nil
	})
	c.mustWrite(api.StartRollingRequest{Rolling: forged})
	if c.state().Rolling.Patch != nil {
		t.Error("an operator has granted a turn")
	}
}
