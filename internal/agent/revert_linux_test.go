//go:build integration

package agent

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
)

// startRevertedPair returns a pair whose group and vote have moved from a to b since a snapshot of a. The agent of a
// is stopped, and its disk is reverted.
func startRevertedPair(t *testing.T) (c *testCluster, running serviceStart) {
	c = startCluster(t, "a", "b")
	a := c.nodes["a"]
	c.mustWrite(api.ApplyRequest{Config: c.webConfig(`preferred_owners = ["a", "b"]`)})
	first := c.waitOnline("a", 0)

	snapshot := t.TempDir()
	a.stop()
	a.must(os.CopyFS(snapshot, os.DirFS(a.cfg.DataDir)))
	a.start()

	c.waitFor("the switchover is accepted", func() error {
		_, err := c.write(api.MoveRequest{Group: "web", Node: "b"})
		return err
	})
	c.waitFor("b is the only voter", func() error {
		if st := c.state(); st.OnlyVoter() != "b" {
			return fmt.Errorf("the voters are %v", st.Voters.Names)
		}
		return nil
	})
	running = c.waitOnline("b", first.epoch)

	a.stop()
	a.cfg.DataDir = snapshot
	a.must(os.Remove(supervisor.LeaseFilePath(a.cfg.Socket))) // A boot empties the runtime directory.
	return c, running
}

func (m *testNode) waitForRecordedIncident(code catalog.Code) {
	m.c.t.Helper()
	m.c.waitFor(fmt.Sprintf("%s has the incident %s", m.name, code), func() error {
		open := m.agent.raft.State().Incidents.Active()
		for _, in := range open {
			if in.Code == code {
				return nil
			}
		}
		return fmt.Errorf("the incidents are %+v", open)
	})
}

func TestRevertedOnlyVoterTakesOverTheCurrentState(t *testing.T) { // S2, S4
	t.Parallel()
	c, running := startRevertedPair(t)
	c.nodes["a"].start()
	c.nodes["a"].waitForRecordedIncident(catalog.NodeReverted)
	if now := c.waitOnline("b", 0); now != running {
		t.Errorf("the service was disturbed: it was %+v and is now %+v", running, now)
	}
}

func TestDivergedMemberStopsAndMustRejoin(t *testing.T) { // S4
	t.Parallel()
	c, _ := startRevertedPair(t)
	a, b := c.nodes["a"], c.nodes["b"]

	// While b is off, the boot guard of a gives up.
	b.stop()
	b.supervisor.close()
	b.must(os.Remove(supervisor.LeaseFilePath(b.cfg.Socket)))
	a.start()
	if _, isShown := a.agent.LocalStatus().FindIncident(catalog.StartBlocked); !isShown {
		t.Error("the status does not say that the node waits for the other member")
	}
	a.agent.raft.AllowElection()
	running := c.waitOnline("a", 0)

	// The history of b is longer, but the clients use a.
	n, err := Open(Options{Config: b.cfg, Version: "test", Log: b.log()})
	b.must(err)
	timeout := time.AfterFunc(ioTimeout, func() { n.fail(errors.New("the agent is still running")) })
	defer timeout.Stop()
	if err := n.Run(t.Context()); !errors.Is(err, identity.ErrSuperseded) {
		t.Fatal(err)
	}
	if id, err := identity.Load(b.cfg.DataDir); err != nil || !id.Diverged {
		t.Errorf("b would start again: %+v, %v", id, err)
	}
	a.waitForRecordedIncident(catalog.HistoryDiverged)
	if now := c.waitOnline("a", 0); now != running {
		t.Errorf("the service was disturbed: it was %+v and is now %+v", running, now)
	}
}
