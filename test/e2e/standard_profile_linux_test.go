//go:build release

package e2e

import (
	"context"
	"errors"
	"testing"
	"time"

	"hacluster/test/lab"
)

// With the standard profile, the address lifetime alone prevents a split brain.
// TestInstrumentsDetectSplitBrain shows that the same fault causes one with a short lease.
func TestStandardSurvivesFilterFlushOnFrozenNode(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Timing: "standard", DefaultProbe: true})
	out, err := c.Run(ctx, frozenWithoutFilterScenario(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s, both answered for %s, both had the address for %s", out.Outage, out.SplitBrain, out.DuplicateVIP)
	if out.Layer != "gate" || out.SplitBrain > 0 || out.DuplicateVIP > 0 || out.Outage > out.OutageLimit {
		t.Errorf("%+v", out)
	}
}

// This test checks L4 at its limit, with an exclusive service.
func TestStandardToleratesTenSeconds(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Timing: "standard", DefaultProbe: true, Cold: true})
	const pause = 10 * time.Second
	for name, fault := range map[string]struct{ begin, end func(*lab.Node) error }{
		"owner paused": {(*lab.Node).Pause, (*lab.Node).Resume},
		"network silent": {func(n *lab.Node) error { return n.Silence() },
			func(n *lab.Node) error { return n.Unsilence() }},
		"carrier lost": {func(n *lab.Node) error { return n.CableOut() },
			func(n *lab.Node) error { return n.CableIn() }},
	} {
		var processes []int // The service's process ID before and after the fault.
		record := func(_ context.Context, c *Cluster, owner string) error {
			return c.signalService(owner, func(_ *lab.Node, pid int) error {
				processes = append(processes, pid)
				return nil
			})
		}
		out, err := c.Run(ctx, Scenario{Name: name, Repair: record,
			Inject: func(ctx context.Context, c *Cluster, owner string) error {
				err := errors.Join(record(ctx, c, owner), fault.begin(c.Lab.Node(owner)))
				time.Sleep(pause)
				return errors.Join(err, fault.end(c.Lab.Node(owner)))
			}})
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: outage %s", name, out.Outage)
		if out.From != out.To || processes[0] != processes[1] || out.Outage > pause+outageMargin || out.Violation() != "" {
			t.Errorf("%s: service processes %v, %+v", name, processes, out)
		}
	}
}

// With a second network the owner keeps its lease, so only the timer for the carrier can cause the failover.
func TestStandardFailsOverWhenTheCarrierStaysLost(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Timing: "standard", DefaultProbe: true, Networks: 2})
	out, err := c.Run(ctx, Scenario{Name: "cable to the clients pulled", MovesGroup: true,
		Inject: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).CableOut(0) },
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).CableIn(0) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s", out.Outage)
	if out.Outage < 12*time.Second || out.Outage > 13*time.Second+outageMargin || out.Violation() != "" {
		t.Errorf("%+v", out)
	}
}

// A crashed service and a switchover do not wait for the lease.
func TestStandardMovesWithoutWaitingForTheLease(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Timing: "standard", DefaultProbe: true})
	for _, name := range []string{"service killed", "planned move"} {
		d := mustFindScenario(t, name)
		out := c.runScenario(ctx, t, d, false)
		t.Logf("%s: outage %s", name, out.Outage)
		if out.From == out.To || out.Outage > outageMargin || out.Violation() != "" {
			t.Errorf("%+v", out)
		}
	}
}
