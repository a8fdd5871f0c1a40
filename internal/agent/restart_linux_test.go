package agent

import (
	"fmt"
	"os"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// replaceDisk does what an administrator does after the loss of a disk: `hactl token --rejoin`, then `hactl node
// rejoin`.
func (c *theCluster) replaceDisk(name string) {
	c.t.Helper()
	m := c.nodes[name]
	m.stop()
	m.must(os.RemoveAll(m.cfg.DataDir))
	token := c.do(api.TokenRequest{Rejoin: name}).Token
	c.until(name+" is admitted again", func() error {
		via := c.running()[0]
		joined, key, id, err := m.askVia(via, token, name)
		if err == nil {
			m.keep(joined, key, id)
		}
		return err
	})
	m.start()
	c.allVote()
}

// waitAllVoting waits until every running node is up and has a vote.
func (c *theCluster) allVote() {
	c.t.Helper()
	c.until("all nodes are up and vote", func() error {
		st, err := c.running()[0].client.Status(c.t.Context())
		if err != nil {
			return err
		}
		for _, m := range c.running() {
			if n := node(st, m.name); n.State != "up" || !n.Voter {
				return fmt.Errorf("leader %q, node %s: %s, votes: %v", st.Leader, m.name, n.State, n.Voter)
			}
		}
		return nil
	})
}

// replaceMachine removes a node and joins a new one.
func (c *theCluster) replaceMachine(name, next string) {
	c.t.Helper()
	c.nodes[name].stop()
	c.do(api.RemoveNodeRequest{Node: name, Force: true})
	m := c.add(next)
	token := c.token(m.cfg.Role)
	joined, key, id, err := m.askVia(c.running()[0], token, next)
	m.must(err)
	m.keep(joined, key, id)
	m.start()
	c.allVote()
}

// compact takes a snapshot on every node, so that its next start begins with the current membership.
func (c *theCluster) compact() {
	c.t.Helper()
	c.token(cluster.RoleMember) // a snapshot needs a command after the last change of voters
	for _, m := range c.running() {
		c.until("a snapshot of "+m.name, func() error { return m.n.raft.Snapshot(c.t.Context()) })
	}
}

// Each node's snapshot contains only the identities from before the replacements (S4, L1).
func TestAClusterOfReplacedNodesSurvivesItsRestart(t *testing.T) {
	for name, replace := range map[string]func(*theCluster){
		"disks of a, b":           func(c *theCluster) { c.replaceDisk("a"); c.replaceDisk("b") },
		"disks of b, a":           func(c *theCluster) { c.replaceDisk("b"); c.replaceDisk("a") },
		"disks of a, w":           func(c *theCluster) { c.replaceDisk("a"); c.replaceDisk("w") },
		"disks of w, a":           func(c *theCluster) { c.replaceDisk("w"); c.replaceDisk("a") },
		"disks of b, w":           func(c *theCluster) { c.replaceDisk("b"); c.replaceDisk("w") },
		"disk of a, machine b":    func(c *theCluster) { c.replaceDisk("a"); c.replaceMachine("b", "x") },
		"machine b, disk of w":    func(c *theCluster) { c.replaceMachine("b", "x"); c.replaceDisk("w") },
		"disk of w, machine b, a": func(c *theCluster) { c.replaceDisk("w"); c.replaceMachine("b", "x"); c.replaceDisk("a") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := form(t, "a", "b", "w")
			c.compact()
			replace(c)
			all := c.running()
			for _, down := range [][]*member{all, all[:2], all[1:], {all[0], all[2]}, all[:1], all[1:2], all[2:]} {
				for _, m := range down {
					m.stop()
				}
				for _, m := range down {
					m.start()
				}
				c.allVote()
			}
		})
	}
}

// e is down while the disks of a and b are replaced. When e returns, c and d are down. The remaining three
// nodes form a quorum only if e accepts two keys that it has never seen.
func TestAnAbsentNodeAdmitsWhoAMemberHasAdmitted(t *testing.T) {
	if testing.Short() {
		t.Skip("the full run has it")
	}
	t.Parallel()
	c := form(t, "a", "b", "c", "d", "e")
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
	c.until("e follows one of the two", func() error {
		if leader := e.n.raft.Leader(); leader == "" || e.n.raft.State().Index < c.state().Index {
			return fmt.Errorf("leader %q, entry %d of %d", leader, e.n.raft.State().Index, c.state().Index)
		}
		return nil
	})
	c.token(cluster.RoleMember)
}
