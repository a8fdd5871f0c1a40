//go:build integration

package agent

import (
	"fmt"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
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
