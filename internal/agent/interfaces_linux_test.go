package agent

import (
	"fmt"
	"testing"
	"time"
)

// A network manager flushes all addresses three times, and each time the agent restores the VIP without a
// failover. Then the interface is deleted and recreated on each node in turn. With the default failover
// limits, the group must be available whenever a node can run it (L1).
func TestVIPSurvivesInterfaceChanges(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, `timing = "lan"`)
	for range 3 { // like networkctl reconfigure
		sh(t, "ip", "-n", netnsName(t, "a"), "addr", "flush", "dev", "eth0")
		sh(t, "ip", "-n", netnsName(t, "a"), "addr", "add", "198.18.0.1/24", "dev", "eth0")
		g.waitForVIP("a")
	}
	if gs := g.state().Groups["web"]; gs.Epoch != 1 || len(gs.Failovers) != 0 {
		t.Errorf("the group moved: %+v", gs)
	}
	sw := netnsName(t, "sw")
	remake := func(node string, port, host int) {
		t.Helper()
		link := fmt.Sprintf("p%d", port)
		sh(t, "ip", "-n", sw, "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", netnsName(t, node))
		sh(t, "ip", "-n", sw, "link", "set", link, "master", "br0", "up")
		sh(t, "ip", "-n", netnsName(t, node), "addr", "add", fmt.Sprintf("198.18.0.%d/24", host), "dev", "eth0")
		sh(t, "ip", "-n", netnsName(t, node), "link", "set", "eth0", "up")
	}
	for range 2 {
		for port, node := range []string{"a", "b"} {
			sh(t, "ip", "-n", netnsName(t, node), "link", "del", "eth0")
			gone := time.Now()
			g.waitForVIP(map[string]string{"a": "b", "b": "a"}[node])
			t.Logf("%s lost its interface: served by the other one after %v", node, time.Since(gone).Round(time.Millisecond))
			remake(node, port, port+1)
			g.waitFor("the standby is fit again", func() error {
				st, err := g.nodes["w"].client.Status(t.Context())
				if err != nil || len(webStatus(st).Standbys) != 1 || !webStatus(st).Standbys[0].Ready {
					return fmt.Errorf("%+v, %v", webStatus(st).Standbys, err)
				}
				return nil
			})
		}
	}
}
