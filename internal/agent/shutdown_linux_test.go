package agent

import (
	"cmp"
	"errors"
	"testing"
)

// checkShutdownNotices restarts the leader, once as owner and once as standby. The next leader must know that
// the shutdown was graceful. A pause of the machine can lose a notice, so each case has three attempts.
func (c *testCluster) checkShutdownNotices(t *testing.T) {
	for _, owns := range []bool{true, false} {
		if !c.tryShutdownNotice(t, owns) {
			t.Errorf("no leader knows that the former one ended in order, which owned the group: %v", owns)
		}
	}
}

func (c *testCluster) tryShutdownNotice(t *testing.T, owns bool) (known bool) {
	for tries := 0; tries < 3 && !known; tries++ {
		stops := c.nodes[c.waitOnline("", 0).node]
		if !owns {
			stops = c.nodes[map[string]string{"a": "b", "b": "a"}[stops.name]]
		}
		c.waitFor(stops.name+" leads", func() error {
			switch heard, _, _, leads := stops.agent.controller.NodeReports(); {
			case leads && len(heard) == len(c.state().Nodes): // all nodes are connected, so a transfer is possible
				return nil
			case stops.agent.raft.IsLeader():
				return errors.New("just elected")
			}
			return cmp.Or(c.leader().agent.raft.TransferLeadership(t.Context(), stops.name), errors.New("handed over"))
		})
		stops.stop()
		known = c.leader().agent.leases.Reports.Get(stops.name).Ending
		stops.start()
		c.waitForNodeState(stops.name, "up", "")
	}
	return known
}
