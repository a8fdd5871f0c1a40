//go:build integration

package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

// waitForCurrentKeys waits until all running nodes have the current CA in memory and on disk, and can gossip
// with each other.
func (c *testCluster) waitForCurrentKeys() {
	c.t.Helper()
	c.waitFor("all have the new keys", func() error {
		want := c.state().CAFingerprint // empty right after a restart of all nodes
		if want == "" {
			return errors.New("nobody has applied the log yet")
		}
		for _, m := range c.running() {
			files, err := pki.LoadCredentials(m.cfg.TLS.CA, m.cfg.TLS.Cert, m.cfg.TLS.Key)
			if err != nil || pki.Fingerprint(files.CA()) != want || m.agent.backend.Rotation.Keys.CAFingerprint() != want {
				return fmt.Errorf("%s: %v", m.name, err)
			}
			if m.cfg.Role == cluster.RoleMember {
				m.loadCA()
			}
			alive := 0
			for _, g := range m.agent.directory.GossipMembers() {
				if g.Alive {
					alive++
				}
			}
			if alive != len(c.running()) {
				return fmt.Errorf("%s hears %d nodes gossip", m.name, alive)
			}
		}
		return nil
	})
}

func TestKeyRotationWithoutOutage(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: "name = \"lab\"\n"})
	old := c.newToken(cluster.RoleMember)
	leader := c.leader()
	term, gossip := leader.agent.raft.Term(), string(leader.agent.backend.Rotation.Keys.GossipKey())
	if r := c.mustWrite(api.RotateKeysRequest{}); len(r.Warnings) > 0 {
		t.Errorf("with all nodes up: %+v", r)
	}
	c.waitForCurrentKeys()
	got := c.leader()
	renewed := string(got.agent.backend.Rotation.Keys.GossipKey()) != gossip
	if got != leader || got.agent.raft.Term() != term || !renewed {
		t.Errorf("%s leads term %d, it was %s, %d; the gossip key is new: %v", got.name, got.agent.raft.Term(),
			leader.name, term,
			renewed)
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(c.nodes["w"].cfg.TLS.CA), "ca.key")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the witness has got the CA key: %v", err)
	}

	b := c.nodes["b"] // b misses the second rotation
	b.stop()
	since := time.Now()
	if r := c.mustWrite(api.RotateKeysRequest{}); len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "not yet installed on b") {
		t.Errorf("without b: %+v", r)
	}
	if took := time.Since(since); took > 8*time.Second {
		t.Errorf("without b it took %s, and hactl waits for 10 s", took)
	}
	c.waitFor("b is lost", func() error {
		if !c.state().Nodes["b"].Lost {
			return errors.New("not yet")
		}
		return nil
	})
	if r, err := c.write(api.RotateKeysRequest{}); err == nil || !strings.Contains(err.Error(), "node b is down") {
		t.Errorf("replaced twice while b is away: %+v, %v", r, err)
	}
	b.start()
	c.waitForCurrentKeys()

	x := c.add("x")
	if _, _, _, err := x.requestJoin(old, "x"); err == nil {
		t.Error("a token from before is still good")
	}
	joined, key, id, err := x.requestJoin(c.newToken(cluster.RoleMember), "x")
	x.must(err)
	x.saveJoin(joined, key, id)
	x.start()
	for _, m := range c.running() {
		m.stop()
	}
	for _, name := range c.order {
		c.nodes[name].start()
	}
	c.waitForCurrentKeys()
	c.leader()
}
