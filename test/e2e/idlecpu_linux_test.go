//go:build release

package e2e

import (
	"errors"
	"testing"
	"time"

	"hacluster/internal/clock"
)

// TestCPUUsageWhenIdle prints the figures for docs/performance.md. They depend on the host, so the test only compares
// two clusters that run at the same time. It fails if polling at a fixed interval cancels what standard saves.
func TestCPUUsageWhenIdle(t *testing.T) {
	type sample struct {
		cluster    *Cluster
		node, role string
		before     time.Duration
	}
	var samples []*sample
	for _, profile := range []string{"standard", "lan"} {
		c, ctx := startTestCluster(t, Options{Timing: profile, DefaultProbe: true})
		owner, err := c.Owner(ctx)
		if err := errors.Join(err, c.Client.Close(), c.Prober.Close(), c.Observer.Close()); err != nil {
			t.Fatal(err)
		}
		samples = append(samples, &sample{cluster: c, node: owner, role: "owner"},
			&sample{cluster: c, node: OtherMember(owner), role: "standby"}, &sample{cluster: c, node: "witness", role: "witness"})
	}
	start := time.Now()
	for _, s := range samples {
		_, s.before = agentUsage(t, s.cluster, s.node)
	}
	clock.Sleep(t.Context(), 30*time.Second)
	total := map[string]float64{}
	for _, s := range samples {
		_, after := agentUsage(t, s.cluster, s.node)
		percent := 100 * float64(after-s.before) / float64(time.Since(start))
		t.Logf("%s, %s: %.2f %% of a core", s.cluster.opts.Timing, s.role, percent)
		total[s.cluster.opts.Timing] += percent
	}
	if total["standard"] >= total["lan"]*2/3 {
		t.Errorf("standard should use less than two thirds of the CPU time of lan: %v", total)
	}
}
