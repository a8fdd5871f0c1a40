//go:build integration

package agent

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"hacluster/internal/base/proc"
	"hacluster/internal/core/cluster"
)

// If the agent thawed a service and then died, a supervisor that does not know the new lease would not stop it (S2).
func TestThawWaitsForSupervisor(t *testing.T) {
	t.Parallel()
	dir, err := proc.NewCgroup(fmt.Sprint("thaw-test-", os.Getpid()))
	if err != nil {
		t.Skip("needs cgroups that can be made: ", err)
	}
	defer os.Remove(dir)

	c := startClusterOwnedByA(t, func(c *testCluster) string {
		return strings.Replace(webOnA(c), `freeze_timeout = "0s"`, `freeze_timeout = "5m"`, 1)
	})
	owner, before := c.nodes["a"], c.waitOnline("a", 0)
	checkFrozen := func() error {
		report := owner.agent.leases.Reports.Get("a").Report
		if state := report.Groups["web"].Resources["svc"].State; state != cluster.StateFrozen {
			return fmt.Errorf("the service is %s", state)
		}
		return nil
	}
	dropHeartbeats := func(drop bool) {
		for _, m := range c.running() {
			m.breaker.set(drop)
		}
	}

	owner.supervisor.unreachable.Store(true)
	dropHeartbeats(true)
	c.waitFor("the service is frozen", checkFrozen)
	dropHeartbeats(false)
	c.waitFor("the agent has postponed the thaw several times", func() error {
		if err := checkFrozen(); err != nil {
			t.Fatalf("before the supervisor has the new lease: %v", err)
		}
		if n := owner.supervisor.armedQueries.Load(); n < 5 {
			return fmt.Errorf("%d times", n)
		}
		return nil
	})

	owner.supervisor.unreachable.Store(false)
	if after := c.waitOnline("a", 0); after != before {
		t.Errorf("the service was restarted: %+v, then %+v", before, after)
	}
}
