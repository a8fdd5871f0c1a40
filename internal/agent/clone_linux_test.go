//go:build integration

package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// A copy of a machine is started at another address while the original is running.
func TestClonedNodeIsAnIncident(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, "a", "b", "w")
			c.mustWrite(api.ApplyRequest{Config: "name = \"lab\"\n" + lanTiming})
			original := c.nodes["b"]
			original.stop()
			clone := c.addClone(original)
			original.start()
			c.waitAllVoting()
			leader := map[string]string{"follower": "a", "leader": "b"}[role]
			c.waitFor(leader+" is the leader", func() error {
				if current := c.leader(); current.name != leader {
					return fmt.Errorf("transfer: %v", current.agent.raft.TransferLeadership(t.Context(), leader))
				}
				return nil
			})
			duplicate := incident.Key{Code: catalog.DuplicateNode, Subject: incident.Subject{Node: "b"}}
			if in, found := c.state().Incidents.Latest(duplicate); found {
				t.Fatalf("a restart has raised %+v", in)
			}
			addresses := c.state().Nodes["b"].Addresses

			clone.start()
			c.waitForIncident(duplicate, true)
			clone.stop()
			c.waitForIncident(duplicate, false)

			c.waitAllVoting()
			if process := c.nodes["a"].agent.leases.Reports.Get("b").Process; process != original.agent.leases.Process {
				t.Errorf("the report of b comes from process %s, which is not the original", process)
			}
			if now := c.state().Nodes["b"].Addresses; !slices.Equal(now, addresses) {
				t.Errorf("the addresses of b have changed from %v to %v", addresses, now)
			}
		})
	}
}

// addClone copies the files of a stopped node to a new machine that has its own address.
func (c *testCluster) addClone(original *testNode) *testNode {
	clone := c.add(original.name + "-clone")
	clone.cfg.Name = original.cfg.Name
	clone.must(os.CopyFS(clone.cfg.DataDir, os.DirFS(original.cfg.DataDir)))
	tlsDir := filepath.Dir(clone.cfg.TLS.CA)
	clone.must(os.CopyFS(tlsDir, os.DirFS(filepath.Dir(original.cfg.TLS.CA))))
	keys, err := filepath.Glob(filepath.Join(tlsDir, "*"))
	clone.must(err)
	for _, key := range keys {
		clone.must(os.Chmod(key, 0o600))
	}
	return clone
}

// waitForIncident waits until the incident with the key is active, or until it has ended.
func (c *testCluster) waitForIncident(key incident.Key, active bool) {
	c.t.Helper()
	c.waitFor(fmt.Sprintf("incident %v is active: %t", key, active), func() error {
		if in, found := c.state().Incidents.Latest(key); !found || in.IsActive() != active {
			return fmt.Errorf("open incidents: %+v", c.state().Incidents.Open)
		}
		return nil
	})
}
