//go:build integration

package agent

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
)

// dropNewConnections blocks new connections to a node's cluster port until allow is called or the test ends.
// Established connections keep working.
func (m *testNode) dropNewConnections() (allow func()) {
	m.c.t.Helper()
	table := fmt.Sprintf("hostfw%d", m.c.net)
	rules := fmt.Sprintf("table inet %s {\n chain input {\n type filter hook input priority 0; policy accept;\n"+
		" ip daddr %s tcp dport %d ct state new drop\n }\n}\n", table, m.cfg.Addresses[0], m.cfg.Port)
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules)
	if out, err := cmd.CombinedOutput(); err != nil {
		m.c.t.Skipf("needs nft with connection tracking: %v: %s", err, out)
	}
	allow = func() { exec.Command("nft", "delete", "table", "inet", table).Run() }
	m.c.t.Cleanup(allow)
	return allow
}

// breakLinks closes the node's outgoing RPC connections.
func (m *testNode) breakLinks() {
	m.breaker.set(true)
	m.breaker.set(false)
}

// A firewall rule is loaded late on the leader, and then the RPC connections to it break. Another node must
// become leader, and the status must name the port and the direction.
func TestFirewalledLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("")})
	first := c.waitOnline("", 0)
	closed := c.leader()
	allow := closed.dropNewConnections()
	for _, m := range c.running() {
		if m != closed {
			m.breakLinks()
		}
	}
	c.waitFor("another node leads", func() error {
		if closed.agent.raft.IsLeader() {
			return errors.New(closed.name + " leads")
		}
		if c.leader() == closed {
			return errors.New("it came back")
		}
		return nil
	})
	c.waitFor("the status names port and direction", func() error {
		if closed.agent.raft.IsLeader() { // it may be elected again, and then transfers the leadership again
			return errors.New(closed.name + " leads again")
		}
		st, err := c.leader().client.Status(t.Context())
		if err != nil {
			return err
		}
		in, found := st.FindIncident(catalog.PortBlocked)
		if !found || in.Subject.Node != closed.name ||
			!strings.Contains(in.Args["addresses"], fmt.Sprintf("%s:%d", closed.cfg.Addresses[0], closed.cfg.Port)) {
			return fmt.Errorf("incidents %+v", st.Incidents)
		}
		return nil
	})
	t.Logf("the service: %+v, then %+v", first, c.waitOnline("", 0)) // an end-to-end test measures the client impact
	allow()
	c.waitFor("the warning ends", func() error {
		st, err := c.leader().client.Status(t.Context())
		if err != nil || st.HasIncident(catalog.PortBlocked) {
			return fmt.Errorf("%+v, %v", st.Incidents, err)
		}
		return nil
	})
}

func TestNodeAddressChangeIsRecorded(t *testing.T) {
	t.Parallel()
	for who, names := range map[string][]string{"another node": {"b", "a", "w"}, "the leader": {"a"}} {
		t.Run(who, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, names...)
			m := c.nodes[names[0]]
			m.stop()
			m.cfg.Addresses = []string{fmt.Sprintf("127.0.%d.77", c.net)}
			m.start()
			c.waitFor("the state has the new address", func() error {
				if got := c.state().Nodes[m.name].Addresses; !slices.Equal(got, m.addresses(m.cfg.Port)) {
					return fmt.Errorf("it has %v", got)
				}
				return nil
			})
		})
	}
}
