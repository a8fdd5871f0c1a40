//go:build release

package agent

import (
	"errors"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/manage/api"
)

// The tests in this file measure speed. They need a quiet machine, and do not run in parallel.

func TestConnectionResetLatency(t *testing.T) {
	checkConnectionsReset(t, 50*time.Millisecond)
}

func TestFilterRestoreLatency(t *testing.T) {
	checkFilterRestored(t, filterTiming, time.Second)
}

func TestTickleLatency(t *testing.T) {
	checkClientsTickled(t, time.Second)
}

// With the filter, the unmodified fast profile has a lease of only 125 ms.
func TestLeaseEnforcementChangeWithFastProfile(t *testing.T) {
	checkLeaseEnforcementChange(t, `timing = "fast"`)
}

// After an agent is killed, only the remainder of its lease covers the VIP until the next agent has a lease.
// This test measures that time, so it needs a quiet machine.
func TestKilledAgentRegainsLeaseInTime(t *testing.T) {
	g := startVIPCluster(t, "timing = \"lan\"\nlease_enforcement = \"gate\"")
	g.moveToChildProcess()
	g.waitForVIP("a")
	g.waitForOtherLeader("a")
	p := g.ping(time.Millisecond)
	defer p.close()
	file := supervisor.LeaseFilePath(g.nodes["a"].cfg.Socket)
	var took []time.Duration
	moved := 0
	moveBack := func() {
		t.Helper()
		g.waitFor("a owns the group", func() error {
			// If a restart was too slow, the group has failed over.
			if gs := g.state().Groups["web"]; gs.Owner != "a" || gs.Phase != cluster.PhaseOwned {
				moved++
				_, err := g.write(api.MoveRequest{Group: "web", Node: "a"})
				return errors.Join(err, errors.New("it does not yet"))
			}
			return nil
		})
	}
	for range 7 {
		moveBack()
		_, n := p.repliesFrom("a")
		g.waitForReplies(p, "a", n+300)
		killed := clock.Now()
		if err := g.child.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = g.child.Wait()
		old := supervisor.ReadLeaseFile(file)
		g.startChild()
		testutil.EventuallySucceeds(t, "the next agent has a lease", func() error {
			if !supervisor.ReadLeaseFile(file).After(old) {
				return errors.New("none yet")
			}
			return nil
		})
		took = append(took, clock.Now().Sub(killed).Round(time.Millisecond))
	}
	slices.Sort(took)
	t.Logf("from the death of the agent to the first lease of the next: %v", took)
	limit := 150 * time.Millisecond
	// The race detector triples the startup time, so with it only the client impact is checked.
	if !isRaceEnabled() && took[len(took)/2] > limit {
		t.Errorf("half of the agents took longer than %v: %v", limit, took)
	}
	moveBack()
	g.waitForVIP("a")
	if moved == 0 {
		g.wantAllAnsweredBy(p, "a")
	}
}

// isRaceEnabled reports whether this binary was built with the race detector.
func isRaceEnabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
