//go:build integration

package e2e

import (
	"context"
	"errors"
	"os/exec"
	"sync"
	"testing"
	"time"

	"hacluster/test/lab"
)

// stallMeter measures pauses of the whole machine. It starts on first use and exits with the test process.
var stallMeter = sync.OnceValues(lab.StartStallMeter)

// isUnexpected reports whether an outcome misses an expectation that a pause of the machine can affect.
func (o Outcome) isUnexpected(scenario Scenario, wantNoFailures bool) bool {
	if wantNoFailures && o.Failed > 0 {
		return true
	}
	moved := o.From != o.To
	return moved != scenario.MovesGroup || o.Outage > o.OutageLimit
}

// runScenario runs a scenario. If the outcome is unexpected and a pause of the whole machine was measured, it
// repeats the scenario, at most twice. It never repeats a scenario that violated S1.
func (c *Cluster) runScenario(ctx context.Context, t *testing.T, scenario Scenario, wantNoFailures bool) Outcome {
	t.Helper()
	meter, meterErr := stallMeter()
	for try := 1; ; try++ {
		started := time.Now()
		out, err := c.Run(ctx, scenario)
		if err != nil {
			t.Fatalf("%s: %v", scenario.Name, err)
		}
		canRetry := try < 3 && meterErr == nil && out.Violation() == ""
		if !canRetry || !out.isUnexpected(scenario, wantNoFailures) {
			return out
		}
		worst := meter.Longest(started, time.Now())
		if worst.Length() < lab.LongStall {
			return out
		}
		t.Logf("%s: outage %s, %d failed, %s -> %s, while the machine was paused for %d ms at %s; once more",
			scenario.Name, out.Outage.Round(time.Millisecond),
			out.Failed, out.From, out.To, worst.Length().Milliseconds(), worst.Start.Format("15:04:05"))
	}
}

func mustFindScenario(t *testing.T, name string) Scenario {
	t.Helper()
	d, ok := FindScenario(name)
	if !ok {
		t.Fatalf("unknown scenario %q", name)
	}
	return d
}

// checkScenario runs a scenario and checks S1 and the final owner. If the group does not move, no request may
// fail.
func (c *Cluster) checkScenario(ctx context.Context, t *testing.T, scenario Scenario) {
	t.Helper()
	out := c.runScenario(ctx, t, scenario, !scenario.MovesGroup)
	t.Logf("%s: outage %s, %d requests failed, %s -> %s", scenario.Name, out.Outage.Round(time.Millisecond), out.Failed,
		out.From, out.To)
	moved := out.From != out.To
	clientsAffected := !scenario.MovesGroup && out.Failed > 0
	if clientsAffected || moved != scenario.MovesGroup || out.Violation() != "" {
		t.Errorf("%s: %+v %s", scenario.Name, out, out.Violation())
	}
}

// Each fault leaves another layer to enforce the lease (S1). TestFaultScenarios has all faults, and limits their downtime.
func TestLeaseIsEnforcedWhenHadFails(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Timing: "lan"})
	for _, name := range []string{"agent killed", "agent frozen", "both killed", "all frozen"} {
		c.checkScenario(ctx, t, mustFindScenario(t, name))
	}
}

// This is the negative control for the other tests. It freezes the owner and removes its nftables filter, so
// the instruments must report a split brain.
func TestInstrumentsDetectSplitBrain(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{})
	st, err := c.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if st.Timing.Layer != "gate" {
		t.Skip("needs nf_tables: there is no filter to tear down")
	}
	out, err := c.Run(ctx, frozenWithoutFilterScenario(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s, %d failed, double %s, present %s: %s", out.Outage, out.Failed, out.SplitBrain,
		out.DuplicateVIP, out.Violation())
	if out.SplitBrain < 200*time.Millisecond || out.Violation() == "" {
		t.Errorf("without the filter two nodes answered for %s, and the reported violation is %q", out.SplitBrain, out.Violation())
	}
}

// frozenWithoutFilterScenario freezes all processes of the owner and removes its nftables filter. Only the lifetime of
// the VIP is then left to prevent a split brain.
func frozenWithoutFilterScenario(t *testing.T) Scenario {
	scenario := mustFindScenario(t, "all frozen")
	freeze := scenario.Inject
	scenario.Inject = func(ctx context.Context, c *Cluster, owner string) error {
		// A process of the frozen node would freeze too, so nft only enters the node's network namespace.
		return errors.Join(freeze(ctx, c, owner), c.Lab.Node(owner).Do(func() error {
			return exec.CommandContext(ctx, "nft", "flush", "ruleset").Run()
		}))
	}
	return scenario
}
