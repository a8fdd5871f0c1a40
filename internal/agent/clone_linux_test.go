//go:build integration

package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
	"hacluster/raft"
)

// Both machines have had the addresses of the node, so nothing shows which one is the copy.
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
			peers, err := identity.LoadPeers(clone.cfg.DataDir)
			clone.must(err)
			peers.Held = []netip.Addr{netip.MustParseAddr(clone.cfg.Addresses[0])}
			clone.must(identity.SavePeers(clone.cfg.DataDir, peers))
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
			c.waitUntilAlertNames(original, clone)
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

// startClusterWithClone returns a running cluster and a clone of one node that has not been started.
func startClusterWithClone(t *testing.T, name string) (c *testCluster, original, clone *testNode) {
	c = startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: "name = \"lab\"\n" + lanTiming})
	original = c.nodes[name]
	original.stop()
	clone = c.addClone(original)
	original.start()
	c.waitAllVoting()
	return c, original, clone
}

func TestProvenCopyDoesNotStart(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"b", "w"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, original, clone := startClusterWithClone(t, name)
			clone.expectRefusalAsCopy("beside the original")
			c.waitUntilAlertNames(original, clone)

			record := filepath.Join(clone.cfg.DataDir, "copy.json")
			clone.must(os.Remove(record))
			clone.expectRefusalAsCopy("after an undo beside the original")

			original.stop()
			c.nodes["a"].stop()
			c.nodes["a"].start()
			clone.expectRefusalAsCopy("without the original")

			// The administrator keeps the copy instead.
			clone.must(os.Remove(record))
			clone.start()
			c.waitForAddressOf(clone)
		})
	}
}

// The copy does not know the original's current address. As behind a firewall, only a relay leads there.
func TestCopyFindsOriginalThroughRelay(t *testing.T) {
	t.Parallel()
	c, original, clone := startClusterWithClone(t, "b")
	original.stop()
	original.cfg.Addresses = []string{fmt.Sprintf("127.0.%d.99", c.net)}
	original.start()
	c.waitForAddressOf(original)
	clone.expectRefusalAsCopy("after the original was renumbered")
}

func TestRunningCopyStopsWhenOriginalReturns(t *testing.T) {
	t.Parallel()
	c, original, clone := startClusterWithClone(t, "b")
	for _, m := range c.running() {
		m.stop()
	}
	clone.start()
	original.start()
	select {
	case err := <-clone.done:
		clone.agent = nil
		if !errors.Is(err, identity.ErrCopy) {
			t.Errorf("the copy has ended with %v", err)
		}
	case <-time.After(ioTimeout):
		t.Error("the copy is still running")
	}
}

// The disk of a proven copy is restored to the real machine.
func TestRecordOfCopyIsVoidAtAddressOfNode(t *testing.T) {
	t.Parallel()
	c, original, clone := startClusterWithClone(t, "b")
	clone.expectRefusalAsCopy("beside the original")
	original.stop()
	clone.cfg.Addresses = original.cfg.Addresses
	clone.start()
	if _, found := identity.LoadCopy(clone.cfg.DataDir, clone.agent.id); found {
		t.Error("the record still exists, and would prevent a later change of address")
	}
	c.waitForAddressOf(clone)
}

// The copy runs first, and the leader records its address as if the node had been renumbered.
func TestOriginalIsNoCopyOfItsCopy(t *testing.T) {
	t.Parallel()
	c, original, clone := startClusterWithClone(t, "b")
	original.stop()
	clone.start()
	c.waitForAddressOf(clone)
	clone.stop()

	// The original has learned the new address, and then finds the copy there.
	store, err := os.ReadFile(filepath.Join(clone.cfg.DataDir, raft.StoreFile))
	clone.must(err)
	original.must(os.WriteFile(filepath.Join(original.cfg.DataDir, raft.StoreFile), store, 0o600))
	c.nodes["a"].stop()
	c.nodes["w"].stop()
	clone.start()
	original.start()
	if got := original.agent.directory.RecordedAddresses("b"); !slices.Equal(got, clone.addresses(clone.cfg.Port)) {
		t.Fatalf("the original knows the addresses %v", got)
	}
	original.must(original.agent.copies.Check(t.Context()))
	clone.must(clone.agent.copies.Check(t.Context()))
}

// expectRefusalAsCopy checks that the agent does not start because its machine is a copy.
func (m *testNode) expectRefusalAsCopy(when string) {
	m.c.t.Helper()
	m.c.waitFor("the copy is refused "+when, func() error {
		n, err := Open(Options{Config: m.cfg, Version: "test", Log: m.log()})
		if errors.Is(err, identity.ErrCopy) {
			return nil
		}
		if err == nil { // On a busy machine, the original may respond too late.
			n.close()
		}
		return fmt.Errorf("opening the node: %v", err)
	})
}

// waitForAddressOf waits until the cluster has recorded the address of a machine for its node, and the machine knows that.
func (c *testCluster) waitForAddressOf(m *testNode) {
	c.t.Helper()
	c.waitFor("the address of "+m.name+" is recorded", func() error {
		for _, other := range c.running() {
			if got := other.agent.state().Nodes[m.cfg.Name].Addresses; !slices.Equal(got, m.addresses(m.cfg.Port)) {
				return fmt.Errorf("%s has %v", other.name, got)
			}
		}
		return nil
	})
}

func (c *testCluster) waitUntilAlertNames(original, clone *testNode) {
	c.t.Helper()
	c.waitFor("the alert names both machines", func() error {
		key := incident.Key{Code: catalog.DuplicateNode, Subject: incident.Subject{Node: original.name}}
		in, _ := c.nodes["a"].agent.state().Incidents.Latest(key)
		for _, m := range []*testNode{original, clone} {
			if !strings.Contains(in.Args["machines"], "("+m.cfg.Addresses[0]+")") {
				return fmt.Errorf("%+v", in)
			}
		}
		return nil
	})
}

// addClone copies the files of a stopped node to a new machine that has its own address.
func (c *testCluster) addClone(original *testNode) *testNode {
	clone := c.add(original.name + "-clone")
	clone.cfg.Name, clone.cfg.Role = original.cfg.Name, original.cfg.Role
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
