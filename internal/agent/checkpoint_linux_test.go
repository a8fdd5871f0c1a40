//go:build integration

package agent

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// unitConfig returns a configuration whose group runs one service on every node, plus more unrelated groups.
// Like a systemd unit, the service is identified by its own name and not by that of the group.
func (c *testCluster) unitConfig(group string, more int) string {
	unit := filepath.Join(c.dir, "unit")
	text := fmt.Sprintf(`name = "lab"

[[group]]
name = %q
standby = "hot"
[[group.resource]]
name = "apache"
type = "script"
run_on = "every-node"
start = ["/bin/sh", "-c", "echo start >>%[2]s.$HAD_NODE.log; touch %[2]s.$HAD_NODE"]
stop = ["/bin/sh", "-c", "echo stop >>%[2]s.$HAD_NODE.log; rm -f %[2]s.$HAD_NODE"]
status = ["/bin/sh", "-c", "test -e %[2]s.$HAD_NODE || exit 3"]
`, group, unit)
	for i := range more {
		text += fmt.Sprintf("\n[[group]]\nname = \"more%d\"\npriority = 0\n[[group.resource]]\nname = \"sleep\"\n"+
			"type = \"process\"\ncommand = [\"/bin/sleep\", \"1000\"]\n", i)
	}
	return text
}

// unitLog returns the starts and stops of the service of unitConfig on a node.
func (c *testCluster) unitLog(node string) string {
	text, _ := os.ReadFile(filepath.Join(c.dir, "unit."+node+".log"))
	return strings.Join(strings.Fields(string(text)), " ")
}

// The log since the last snapshot begins with a group that has since been renamed. Replaying the log must not
// stop or start anything, on the owner or on the standby.
func TestRestartIgnoresReplayedConfigs(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	steady := func() {
		t.Helper()
		c.waitFor("the service runs on both", func() error {
			st, err := c.running()[0].client.Status(t.Context())
			if err != nil {
				return err
			}
			for _, g := range st.Groups {
				for _, r := range g.Resources {
					if g.Name == "www" && r.State != cluster.StateOnline {
						return fmt.Errorf("%s is %s on %s", r.Name, r.State, r.Node)
					}
				}
			}
			if len(st.Groups) == 0 || st.Groups[len(st.Groups)-1].Name != "www" {
				return errors.New("not yet")
			}
			return nil
		})
	}
	for _, text := range []string{c.unitConfig("site", 4), c.unitConfig("www", 0)} {
		// A group must be offline before it is removed. site is only renamed.
		for name := range c.state().Groups {
			if name != "site" {
				c.mustWrite(api.GroupStateRequest{Offline: true, Group: name})
			}
		}
		c.waitFor("the groups to remove are offline", func() error {
			for name, gs := range c.state().Groups {
				if gs.Owner != "" && name != "site" {
					return errors.New(name + " is not")
				}
			}
			return nil
		})
		c.mustWrite(api.ApplyRequest{Config: text})
		c.waitFor("every node has applied the configuration", func() error {
			for _, m := range c.running() {
				if st := m.agent.raft.State(); st.ConfigText != text ||
					m.agent.leases.Reports.Get(m.name).Content().ConfigVersion != st.ConfigVersion {
					return errors.New(m.name + " does not")
				}
			}
			return nil
		})
	}
	c.mustWrite(api.GroupStateRequest{Group: "www"}) // a renamed group keeps its requested state
	steady()
	for range 4 {
		for _, name := range []string{"a", "b"} {
			before := c.unitLog(name)
			m := c.nodes[name]
			m.stop()
			m.start()
			c.waitFor(name+" acts again", func() error {
				if st := m.agent.raft.State(); m.agent.leases.Reports.Get(m.name).Content().ConfigVersion != st.ConfigVersion ||
					m.agent.leases.Reports.Get(m.name).Applied < st.Index || st.ConfigVersion == 0 {
					return errors.New("not yet")
				}
				return nil
			})
			steady()
			if after := c.unitLog(name); after != before {
				t.Fatalf("restarting the agent of %s touched the service: %q, then %q", name, before, after)
			}
		}
	}
	for _, m := range c.running() {
		m.stop()
	}
	a := c.nodes["a"]
	a.start()
	st, err := a.client.Status(t.Context())
	if err != nil || len(st.Groups) != 1 || st.Groups[0].Name != "www" || len(st.Nodes) != 3 ||
		!st.HasIncident(catalog.QuorumLost) || st.Incidents[0].Args["missing"] != "b, w" {
		t.Errorf("the first node that comes back says %+v, groups %+v, %v", st.Incidents, st.Groups, err)
	}
}

// The checkpoint and the snapshot of a restarted agent are older than its log (E2).
func TestRestartWithoutQuorumShowsNoOutdatedState(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("")})
	first := c.waitOnline("", 0)
	c.mustWrite(api.MoveRequest{Group: "web", Node: otherMember(first.node)})
	c.waitOnline(otherMember(first.node), first.epoch)
	m := c.nodes[first.node]
	m.must(m.agent.raft.Snapshot(t.Context()))
	c.mustWrite(api.MoveRequest{Group: "web", Node: first.node})
	c.waitOnline(first.node, first.epoch)
	for _, node := range c.running() {
		node.stop()
	}
	m.start()
	st, err := m.client.Status(t.Context())
	if g := webStatus(st); err != nil || g.Owner != "" || g.State != api.GroupUnknown || !st.HasIncident(catalog.QuorumLost) {
		t.Errorf("group %+v, incidents %+v, %v", g, st.Incidents, err)
	}
}

// The owner postpones new settings while its standby is down. It must remember that across restarts of its
// agent.
func TestRestartRemembersOutdatedResources(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	apply := func(v string) {
		t.Helper()
		text := strings.Replace(c.unitConfig("www", 0), "run_on =", `env = { V = "`+v+`" }`+"\nrun_on =", 1)
		c.mustWrite(api.ApplyRequest{Config: strings.Replace(text, "echo start ", "echo start$V ", 1)})
	}
	runs := func(v string, nodes ...string) {
		t.Helper()
		c.waitFor("the service runs with "+v, func() error {
			for _, name := range nodes {
				if log := c.unitLog(name); !strings.HasSuffix(log, "start"+v) {
					return fmt.Errorf("%s: %s", name, log)
				}
			}
			return nil
		})
	}
	apply("1")
	runs("1", "a", "b")
	owner := ""
	c.waitFor("the group has an owner", func() error {
		owner = c.state().Groups["www"].Owner
		if owner == "" {
			return errors.New("nobody")
		}
		return nil
	})
	other := otherMember(owner)
	c.nodes[other].stop()
	apply("2")
	m := c.nodes[owner]
	c.waitFor("the owner has applied the configuration", func() error {
		if st := m.agent.raft.State(); st.ConfigVersion != 2 ||
			m.agent.leases.Reports.Get(m.name).Content().ConfigVersion != 2 {
			return errors.New("not yet")
		}
		return nil
	})
	for range 2 {
		m.stop()
		m.start()
		c.waitFor("its agent acts again", func() error {
			if m.agent.leases.Reports.Get(m.name).Content().ConfigVersion != 2 {
				return errors.New("not yet")
			}
			return nil
		})
		runs("1", owner)
	}
	c.nodes[other].start()
	runs("2", "a", "b")
}

// An older version starts on the owner, and the configuration has keys that it does not know (S2, L1).
func TestUnreadableConfigCausesFailover(t *testing.T) {
	t.Parallel()
	c, r := startCluster(t, "a", "b", "w"), newReceiver(t)
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("") +
		fmt.Sprintf("\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n", r.addr)})
	first := c.waitOnline("", 0)
	st := c.state()
	c.waitFor("a newer version has applied a configuration", func() error {
		_, err := c.leader().agent.raft.Propose(t.Context(), cluster.Proposal{
			Command: cluster.ApplyConfig{
				BaseVersion:      st.ConfigVersion,
				Text:             "future = 1\n" + st.ConfigText,
				Policy:           &st.Policy,
				LeaseEnforcement: st.LeaseEnforcement,
			},
			At: time.Now(),
		})
		return err
	})
	owner := c.nodes[first.node]
	warns := func() error {
		if w := owner.agent.leases.Reports.Get(owner.name).Content().Conditions; !slices.ContainsFunc(w,
			func(c incident.Condition) bool { return c.Code == catalog.ConfigUnreadable }) {
			return fmt.Errorf("its conditions are %+v", w)
		}
		return nil
	}
	c.waitFor("the owner warns about the new configuration", warns)
	owner.stop()
	// the older version could not read it either
	if err := os.Remove(filepath.Join(owner.cfg.DataDir, "followed.json")); err != nil {
		t.Fatal(err)
	}
	owner.start()
	c.waitFor("the owner is the leader", func() error {
		if owner.agent.raft.IsLeader() {
			return nil
		}
		return cmp.Or(c.leader().agent.raft.TransferLeadership(t.Context(), owner.name), errors.New("handed over"))
	})
	if next := c.waitOnline("", first.epoch); next.node == first.node || isAlive(first.pid) {
		t.Errorf("after %+v: %+v", first, next)
	}
	c.waitFor("the old owner reports the reason", warns)
	if told, err := owner.agent.notifier.SendTest(t.Context(), "ops"); err != nil || told[0].Err != nil {
		t.Errorf("the leader cannot send notifications: %v, %+v", err, told)
	}
	_, err := c.write(api.MoveRequest{Group: "web", Node: owner.name})
	if err == nil || !strings.Contains(err.Error(), "cannot read the current configuration") {
		t.Errorf("the group is moved back: %v", err)
	}
}

// A new configuration adds a group, and has keys that a member does not know (L1).
func TestUnreadableConfigBlocksNewGroups(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("")})
	c.waitOnline("", 0)
	st := c.state()
	policy, mail := st.Policy, st.Policy.Groups[0]
	mail.Name, mail.Priority = "mail", 0
	policy.Groups = append(policy.Groups[:1:1], mail)
	c.waitFor("a newer version has applied a configuration", func() error {
		_, err := c.leader().agent.raft.Propose(t.Context(), cluster.Proposal{
			Command: cluster.ApplyConfig{
				BaseVersion:      st.ConfigVersion,
				Text:             "future = 1\n" + st.ConfigText,
				Policy:           &policy,
				LeaseEnforcement: st.LeaseEnforcement,
			},
			At: time.Now(),
		})
		return err
	})
	c.waitFor("b can take the group that it knows, and no other", func() error {
		r := c.nodes["b"].agent.leases.Reports.Get("b").Content()
		if r.ConfigVersion != 0 || !r.Groups["web"].Ineligible.IsZero() || r.Groups["mail"].Ineligible.IsZero() {
			return fmt.Errorf("it reports %+v", r.Groups)
		}
		return nil
	})
}
