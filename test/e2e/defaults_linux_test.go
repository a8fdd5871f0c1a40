//go:build integration

package e2e

import (
	"net/netip"
	"testing"
	"time"

	"hacluster/test/lab"
)

// The tests in this file check the guarantees with what users get: the installed binaries, the systemd unit and the
// minimal configuration, with the default timing and probe intervals. TestKilledMinorityLosesNothing checks S4.

// TestHotStandbyWithDefaults checks S1, S3, L1, L2, L3 and E1.
func TestHotStandbyWithDefaults(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Minimal: true, Service: "test"})

	c.checkScenario(ctx, t, Scenario{Name: "agent restarted", Inject: systemctlAgent("restart")}) // L3
	c.checkScenario(ctx, t, mustFindScenario(t, "standby lost"))                                  // L2

	for _, failover := range []struct {
		scenario string
		limit    time.Duration
	}{
		{"planned move", outageMargin}, // Neither of these two waits for a lease.
		{"service killed", outageMargin},
		{"power cut", 13*time.Second + outageMargin},
		{"cut from peers", 13*time.Second + outageMargin}, // Clients reach both members, so they would see a split brain.
	} {
		before, err := c.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		out := c.runScenario(ctx, t, mustFindScenario(t, failover.scenario), false)
		t.Logf("%s: outage %s", failover.scenario, out.Outage.Round(time.Millisecond))
		if breach := out.Violation(); breach != "" {
			t.Error(breach)
		}
		if out.Outage > failover.limit {
			t.Errorf("%s: outage of %s, want at most %s (L1)", failover.scenario, out.Outage, failover.limit)
		}
		after, err := c.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if MainGroup(after).Epoch <= MainGroup(before).Epoch {
			t.Errorf("%s: the epoch went from %d to %d (S3)", failover.scenario, MainGroup(before).Epoch, MainGroup(after).Epoch)
		}
		if reason := MainGroup(after).Why.Message.String(); reason == "" || reason == MainGroup(before).Why.Message.String() {
			t.Errorf("%s: the recorded reason is still %q (E1)", failover.scenario, reason)
		}
	}
}

// TestColdStandbyWithDefaults checks L4 and S2.
func TestColdStandbyWithDefaults(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Minimal: true, Cold: true, Service: "test"})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}

	const pause = 10 * time.Second
	invocation := c.serviceInvocation(ctx, t, owner)
	out := c.runScenario(ctx, t, PauseScenario(pause), false)
	if out.To != owner || c.serviceInvocation(ctx, t, owner) != invocation {
		t.Fatalf("a pause of %s restarted or moved the service: %s -> %s (L4)", pause, owner, out.To)
	}
	// After a pause the client may need another second to resolve the address again, as it would with a single server.
	if limit := pause + time.Second + outageMargin; out.Outage > limit {
		t.Errorf("a pause of %s caused an outage of %s, want at most %s (L4)", pause, out.Outage, limit)
	}

	// Requests to the nodes' own addresses bypass the virtual IP, so they show when each service executes.
	since := time.Now()
	direct := map[string]*lab.Client{}
	for _, node := range members {
		target := netip.AddrPortFrom(c.Lab.Node(node).Addr(0), Port)
		if direct[node], err = c.Lab.StartClient(lab.ClientOptions{Target: target, Interval: 20 * time.Millisecond}); err != nil {
			t.Fatal(err)
		}
	}
	c.checkScenario(ctx, t, mustFindScenario(t, "cut from peers"))
	before, after := responseTimes(direct[owner], since), responseTimes(direct[OtherMember(owner)], since)
	if len(before) == 0 || len(after) == 0 {
		t.Fatalf("the previous owner responded %d times and the new owner %d times, want both to respond", len(before), len(after))
	}
	if overlap := before[len(before)-1].Sub(after[0]); overlap > 0 {
		t.Errorf("the service on %s still responded %s after it had started on the other node (S2)", owner, overlap)
	}
}

// responseTimes returns when the client received successful responses, oldest first.
func responseTimes(client *lab.Client, since time.Time) (times []time.Time) {
	for _, r := range client.Requests(since) {
		if r.Err == "" {
			times = append(times, r.End)
		}
	}
	return times
}
