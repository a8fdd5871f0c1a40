//go:build integration

package agent

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/explain"
	"hacluster/vip"
)

// A network manager flushes all addresses three times, and each time the agent restores the VIP without a
// failover. Then the interface is deleted and recreated on each node in turn. With the default failover
// limits, the group must be available whenever a node can run it (L1).
func TestVIPSurvivesInterfaceChanges(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, lanTiming)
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
			g.waitForVIP(otherMember(node))
			t.Logf("%s lost its interface: served by the other one after %v", node, time.Since(gone).Round(time.Millisecond))
			remake(node, port, port+1)
			g.waitFor("the standby is ready again", func() error {
				st, err := g.nodes["w"].client.Status(t.Context())
				if err != nil || len(webStatus(st).Standbys) != 1 || !webStatus(st).Standbys[0].Ready {
					return fmt.Errorf("%+v, %v", webStatus(st).Standbys, err)
				}
				return nil
			})
		}
	}
}

// An administrator adds the VIP on the standby with `ip addr add`. The filter silences it, the status warns,
// and after a failover the agent replaces it with its own. On the owner, or without the filter, the agent
// removes it immediately.
func TestManuallyAddedVIPOnStandby(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, fastTiming)
	set := func(node string) {
		t.Helper()
		sh(t, "ip", "-n", netnsName(t, node), "addr", "add", testVIP.String(), "dev", "eth0")
	}
	shown := func(node string) string {
		t.Helper()
		return sh(t, "ip", "-n", netnsName(t, node), "-o", "addr", "show", "to", testVIP.Addr().String())
	}
	ours := func(node string) func() error {
		return func() error {
			if out := shown(node); strings.Count(out, "\n") != 1 || !strings.Contains(out, "deprecated") {
				return errors.New("the address on " + node + ": " + out)
			}
			return nil
		}
	}
	p := g.ping(time.Millisecond)
	defer p.close()
	set("b")
	g.waitFor("the incident is opened", func() error {
		in, found := findActiveIncident(g.state(), catalog.VIPAddedManually)
		if !found || in.Subject.Node != "b" || in.Subject.Group != "web" || in.Args["interface"] != "eth0" {
			return fmt.Errorf("%+v", g.state().Incidents.Open)
		}
		return nil
	})
	_, n := p.repliesFrom("a")
	g.waitForReplies(p, "a", n+100)
	if _, n := p.repliesFrom("b"); n != 0 {
		t.Errorf("the standby answered %d times (S1)", n)
	}
	set("a")
	g.waitFor("the manual duplicate is removed", ours("a"))
	g.nodes["a"].stop()
	g.waitForReplies(p, "b", 20)
	g.waitFor("the agent has replaced the manual address", ours("b"))
	g.nodes["a"].start()
	g.apply(fastTiming + "\nlease_enforcement = \"address\"")
	g.waitFor("the filter is removed", func() error {
		if out := g.nft("a", "list", "tables"); strings.Contains(out, "had") {
			return errors.New(out)
		}
		return nil
	})
	set("a")
	g.waitFor("the unfiltered manual address is removed", func() error {
		if out := shown("a"); out != "" {
			return errors.New(out)
		}
		return nil
	})
}

// A machine outside the cluster gets the VIP without announcing it. The owner's periodic check finds the
// machine, and the event log, the status and the validation name it.
func TestVIPConflictIsReported(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, lanTiming)
	third, sw := netnsName(t, "third"), netnsName(t, "sw")
	sh(t, "ip", "netns", "add", third)
	t.Cleanup(func() { sh(t, "ip", "netns", "del", third) })
	sh(t, "ip", "-n", sw, "link", "add", "p9", "type", "veth", "peer", "name", "eth0", "netns", third)
	sh(t, "ip", "-n", sw, "link", "set", "p9", "master", "br0", "up")
	sh(t, "ip", "-n", third, "addr", "add", testVIP.String(), "dev", "eth0")
	sh(t, "ip", "-n", third, "link", "set", "eth0", "up")
	mac := strings.TrimSpace(sh(t, "ip", "netns", "exec", third, "cat", "/sys/class/net/eth0/address"))
	begun := time.Now()
	g.waitFor("the conflict is reported", func() error {
		st, err := g.nodes["b"].client.Status(t.Context())
		if err != nil {
			return err
		}
		said := fmt.Sprint(explain.Validate(st, nil).Checks)
		in, found := findActiveIncident(g.state(), catalog.VIPConflict)
		if !found || in.Subject.Group != "web" || in.Args["mac"] != mac || !strings.Contains(said, mac) {
			return fmt.Errorf("%+v, %s", g.state().Incidents.Open, said)
		}
		return nil
	})
	t.Logf("reported after %v", time.Since(begun))
	if gs := g.state().Groups["web"]; gs.Owner != "a" || gs.Epoch != 1 {
		t.Errorf("the group moved: %+v", gs)
	}
}

func TestStandbyResolvesVIPToOwner(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, lanTiming)
	standby := g.nodes["b"].agent.resolution
	s := vip.Spec{Group: "web", Address: testVIP}
	g.waitFor("the standby confirms the owner", func() error {
		if r := standby.observe(t.Context(), s, "a", resolution{}); !r.confirmed {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	sh(t, "ip", "netns", "exec", netnsName(t, "a"), "sh", "-c", "echo 8 >/proc/sys/net/ipv4/conf/eth0/arp_ignore")
	g.waitFor("the standby gets no reply", func() error {
		if r := standby.observe(t.Context(), s, "a", resolution{}); r.failures != 1 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}
