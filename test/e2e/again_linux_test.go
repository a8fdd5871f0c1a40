//go:build integration

package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	"hacluster/test/lab"
)

// stallMeter is started once. Its process ends with this one.
var stallMeter = sync.OnceValues(lab.StartStallMeter)

// isUnexpected says what is wrong with a drill besides S1. Where unseen is set, no client may notice it (L2, L3).
func (o Outcome) isUnexpected(d Scenario, wantNoFailures bool) bool {
	return (o.From != o.To) != d.MovesGroup || wantNoFailures && o.Failed > 0 || o.Outage > o.OutageLimit
}

// runScenario runs a drill, and runs it again, at most twice, when it went wrong while the machine itself was paused.
// When two nodes answered it is never run again, nor where nobody may watch for stalls.
func (c *Cluster) runScenario(ctx context.Context, t *testing.T, d Scenario, wantNoFailures bool) Outcome {
	t.Helper()
	meter, meterErr := stallMeter()
	for try := 1; ; try++ {
		begun := time.Now()
		out, err := c.Run(ctx, d)
		if err != nil {
			t.Fatalf("%s: %v", d.Name, err)
		}
		if try == 3 || meterErr != nil || out.Violation() != "" || !out.isUnexpected(d, wantNoFailures) {
			return out
		}
		worst := meter.Longest(begun, time.Now())
		if worst.Length() < lab.LongStall {
			return out
		}
		t.Logf("%s: outage %s, %d failed, %s -> %s, while the machine was paused for %d ms at %s; once more",
			d.Name, out.Outage.Round(time.Millisecond),
			out.Failed, out.From, out.To, worst.Length().Milliseconds(), worst.Start.Format("15:04:05"))
	}
}
