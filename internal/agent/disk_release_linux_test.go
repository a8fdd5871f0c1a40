//go:build release

package agent

import "testing"

func TestDiskFailureKeepsServiceInEveryTopology(t *testing.T) {
	t.Parallel()
	for _, topology := range diskTopologies {
		for _, scope := range []string{"owner", "all"} {
			t.Run(topology+"/"+scope, func(t *testing.T) {
				t.Parallel()
				checkDiskFailureKeepsService(t, topology, scope)
			})
		}
	}
}

// Voters renew only the lease of a node that knows the current set of voters.
func TestVotersDoNotChangeWhileOwnersDiskFails(t *testing.T) {
	t.Parallel()
	c := startDiskCluster(t, "witness node")
	repairs := c.breakDisks("a")
	for _, name := range []string{"c", "d"} {
		m := c.add(name)
		joined, key, id, err := m.requestJoinVia(c.nodes["b"], c.newToken(m.cfg.Role), name)
		m.must(err)
		m.saveJoin(joined, key, id)
		m.start()
	}
	c.waitForDiskMessage("a", false)

	repairs[0]()
	c.waitAllVoting()
	c.requireUndisturbedService()
}
