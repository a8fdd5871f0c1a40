//go:build integration

package agent

import (
	"fmt"
	"os"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// replaceDisk does what an administrator does after the loss of a disk: `hactl token --rejoin`, then `hactl node
// rejoin`.
func (c *testCluster) replaceDisk(name string) {
	c.t.Helper()
	m := c.nodes[name]
	m.stop()
	m.must(os.RemoveAll(m.cfg.DataDir))
	token := c.mustWrite(api.TokenRequest{Rejoin: name}).Token
	c.waitFor(name+" is admitted again", func() error {
		via := c.running()[0]
		joined, key, id, err := m.requestJoinVia(via, token, name)
		if err == nil {
			m.saveJoin(joined, key, id)
		} else if api.AsError(err).Code == api.CodeUnauthorized {
			// An earlier attempt spent the token and then failed, for example because of an election.
			token = c.mustWrite(api.TokenRequest{Rejoin: name}).Token
		}
		return err
	})
	m.start()
	c.waitAllVoting()
}

// replaceMachine removes a node and joins a new one.
func (c *testCluster) replaceMachine(name, next string) {
	c.t.Helper()
	c.nodes[name].stop()
	c.mustWrite(api.RemoveNodeRequest{Node: name, Force: true})
	m := c.add(next)
	token := c.newToken(m.cfg.Role)
	joined, key, id, err := m.requestJoinVia(c.running()[0], token, next)
	m.must(err)
	m.saveJoin(joined, key, id)
	m.start()
	c.waitAllVoting()
}

// compact takes a snapshot on every node, so that its next start begins with the current membership.
func (c *testCluster) compact() {
	c.t.Helper()
	c.newToken(cluster.RoleMember) // a snapshot needs a command after the last change of voters
	for _, m := range c.running() {
		c.waitFor("a snapshot of "+m.name, func() error { return m.agent.raft.Snapshot(c.t.Context()) })
	}
}

// Each node's snapshot contains only the identities from before the replacements (S4, L1).
func TestRestartAfterReplacingNodes(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]func(*testCluster){
		"disks of a, b":        func(c *testCluster) { c.replaceDisk("a"); c.replaceDisk("b") },
		"disks of b, a":        func(c *testCluster) { c.replaceDisk("b"); c.replaceDisk("a") },
		"disks of a, w":        func(c *testCluster) { c.replaceDisk("a"); c.replaceDisk("w") },
		"disks of w, a":        func(c *testCluster) { c.replaceDisk("w"); c.replaceDisk("a") },
		"disks of b, w":        func(c *testCluster) { c.replaceDisk("b"); c.replaceDisk("w") },
		"disk of a, machine b": func(c *testCluster) { c.replaceDisk("a"); c.replaceMachine("b", "x") },
		"machine b, disk of w": func(c *testCluster) { c.replaceMachine("b", "x"); c.replaceDisk("w") },
		"disk of w, machine b, a": func(c *testCluster) {
			c.replaceDisk("w")
			c.replaceMachine("b",
				"x")
			c.replaceDisk("a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, "a", "b", "w")
			c.compact()
			replace(c)
			all := c.running()
			for _, down := range [][]*testNode{all, all[:2], all[1:], {all[0], all[2]}, all[:1], all[1:2], all[2:]} {
				for _, m := range down {
					m.stop()
				}
				for _, m := range down {
					m.start()
				}
				c.waitAllVoting()
			}
		})
	}
}

// e is down while the disks of a and b are replaced. When e returns, c and d are down. The remaining three
// nodes form a quorum only if e accepts two keys that it has never seen.
func TestReturningNodeAcceptsNewIdentities(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "c", "d", "e")
	c.compact()
	e := c.nodes["e"]
	e.stop()
	c.replaceDisk("a")
	c.replaceDisk("b")
	for _, m := range c.running() {
		m.stop()
	}
	for _, name := range []string{"e", "b", "a"} {
		c.nodes[name].start()
	}
	c.waitFor("e follows one of the two", func() error {
		if leader := e.agent.raft.Leader(); leader == "" || e.agent.raft.State().Index < c.state().Index {
			return fmt.Errorf("leader %q, entry %d of %d", leader, e.agent.raft.State().Index, c.state().Index)
		}
		return nil
	})
	c.newToken(cluster.RoleMember)
}
