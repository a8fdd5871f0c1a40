//go:build release

package e2e

import (
	"context"
	"strings"
	"testing"
	"time"
)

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
