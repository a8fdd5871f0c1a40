//go:build integration

package e2e

import (
	"context"
	"errors"
	"os/exec"
	"strings"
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

// checkScenarios runs the whole list -e2e.n times, so that changes in the machine's load affect all scenarios
// equally.
func (c *Cluster) checkScenarios(ctx context.Context, t *testing.T, list []Scenario) {
	for range *repeatFlag {
		for _, scenario := range list {
			out := c.runScenario(ctx, t, scenario, !scenario.MovesGroup)
			t.Logf("%-29s outage %8s, %3d failed, double %s (present %s, %s), %s -> %s", scenario.Name,
				out.Outage.Round(time.Millisecond), out.Failed, out.SplitBrain,
				out.DuplicateVIP.Round(time.Millisecond), out.Layer, out.From, out.To)
			if b := out.Violation(); b != "" {
				t.Error(b)
			}
			if moved := out.From != out.To; moved != scenario.MovesGroup {
				t.Errorf("%s: owner %s -> %s", scenario.Name, out.From, out.To)
			}
			if out.Outage > out.OutageLimit {
				t.Errorf("%s: clients waited for %s, at most %s (L1)", scenario.Name, out.Outage, out.OutageLimit)
			}
			if !scenario.MovesGroup && out.Failed > 0 {
				t.Errorf("%s: %d requests failed (L2, L3)", scenario.Name, out.Failed)
			}
		}
	}
}

// Each scenario must preserve S1 and stay within the outage limit. If the group does not move, no request may
// fail (L2, L3).
func TestFaultScenarios(t *testing.T) {
	list := Scenarios
	if *onlyFlag != "" {
		list = nil
		for _, name := range strings.Split(*onlyFlag, ",") {
			list = append(list, mustFindScenario(t, name))
		}
	}
	for _, profile := range strings.Split(*timingFlag, ",") {
		t.Run(profile, func(t *testing.T) {
			c, ctx := startTestCluster(t, Options{Timing: profile, Service: *serviceFlag})
			c.checkScenarios(ctx, t, list)
		})
	}
}

// The other tests use fast probes. This test checks the worst case of a probe with default settings.
func TestDefaultProbeDetectsHang(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{DefaultProbe: true})
	d := mustFindScenario(t, "service frozen")
	out := c.runScenario(ctx, t, d, false)
	t.Logf("outage %s", out.Outage)
	if out.From == out.To || out.Outage > 16*time.Second+outageMargin || out.Violation() != "" {
		t.Errorf("%+v %s", out, out.Violation())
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
