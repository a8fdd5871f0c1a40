//go:build release

package e2e

import (
	"testing"
	"time"

	"hacluster/internal/clock"
)

// TestLossyNetwork drops a third of the packets between the nodes. Clients of a single server would notice nothing.
func TestLossyNetwork(t *testing.T) {
	c, ctx := startTestCluster(t, Options{Timing: "standard", DefaultProbe: true, RequestInterval: 20 * time.Millisecond})
	since := c.Client.Mark()
	if err := c.Lab.LossBetweenNodes(33); err != nil {
		t.Fatal(err)
	}
	clock.Sleep(ctx, 2*time.Minute)
	report, err := c.Client.Report(since)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(report)
	if report.Failed*50 >= report.OK+report.Failed {
		t.Error("clients lost 2 % of their requests or more")
	}
	if len(report.Nodes) != 1 {
		t.Errorf("the group failed over: responses came from %v", report.Nodes)
	}
	if err := c.Lab.Heal(); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}
