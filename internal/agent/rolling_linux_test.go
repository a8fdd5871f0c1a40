//go:build integration

package agent

import (
	"fmt"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// A node was cleared for the command when hactl was interrupted. When hactl continues, the witness is down.
func TestRollingRunRechecksQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: "name = \"lab\"\n"})
	c.mustWrite(api.StartRollingRequest{Rolling: &cluster.RollingRun{Command: []string{"reboot"},
		Turns: []cluster.RollingTurn{{Node: "b"}}}})
	c.waitFor("b is free", func() error {
		if now := c.state().Rolling.Current(); now.Step != cluster.RollingFree {
			return fmt.Errorf("it is %q", now.Step)
		}
		return nil
	})
	runs := api.RollingTurnRequest{Rolling: &cluster.RollingRun{Turns: []cluster.RollingTurn{{Node: "b",
		Step: cluster.RollingRunning}}}}
	c.mustWrite(runs)
	c.nodes["w"].stop()
	c.waitForNodeState("w", "down", "")
	_, err := c.write(runs)
	wantRefusal(t, err, api.CodeNotReady, "would lose quorum without", "hactl status")
	c.mustWrite(api.ResumeRequest{Node: "b"})
	_, err = c.write(runs)
	wantRefusal(t, err, api.CodeRefused, "the node was resumed", "--continue")
}

// The run has drained the node already, so the request seems to change nothing.
func TestDrainOutlastsRollingRun(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: "name = \"lab\"\n"})
	turn := func(step cluster.RollingStep) *cluster.RollingRun {
		return &cluster.RollingRun{Command: []string{"true"}, Turns: []cluster.RollingTurn{{Node: "b", Step: step}}}
	}

	for _, drainsDuringRun := range []bool{true, false} { // The second run finds the node drained.
		c.mustWrite(api.StartRollingRequest{Rolling: turn(cluster.RollingWaiting)})
		c.waitFor("b is free", func() error {
			if now := c.state().Rolling.Current(); now == nil || now.Step != cluster.RollingFree {
				return fmt.Errorf("the turn is %+v", now)
			}
			return nil
		})
		if drainsDuringRun {
			c.mustWrite(api.DrainRequest{Node: "b"})
		}

		c.mustWrite(api.RollingTurnRequest{Rolling: turn(cluster.RollingRunning)})
		c.mustWrite(api.RollingTurnRequest{Rolling: turn(cluster.RollingRan)})
		c.waitFor("the run has ended", func() error {
			if run := c.state().Rolling; run != nil {
				return fmt.Errorf("the turns are %+v", run.Turns)
			}
			return nil
		})
		if st := c.state(); st.Nodes["b"].Admin != cluster.AdminDrain || len(st.Maintenance) > 0 {
			t.Fatalf("b is %s, with maintenance %+v", st.Nodes["b"].Admin, st.Maintenance)
		}
	}
}
