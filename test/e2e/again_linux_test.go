//go:build integration

package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	"hacluster/test/lab"
)

// stallMeter measures pauses of the whole machine. It starts on first use and exits with the test process.
var stallMeter = sync.OnceValues(lab.StartStallMeter)

// isUnexpected reports whether an outcome misses an expectation that a pause of the machine can affect.
func (o Outcome) isUnexpected(scenario Scenario, wantNoFailures bool) bool {
	return (o.From != o.To) != scenario.MovesGroup || wantNoFailures && o.Failed > 0 || o.Outage > o.OutageLimit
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
		if try == 3 || meterErr != nil || out.Violation() != "" || !out.isUnexpected(scenario, wantNoFailures) {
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
