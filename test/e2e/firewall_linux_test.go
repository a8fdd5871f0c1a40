//go:build release

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// firewallRules drops new connections to the cluster ports but keeps established ones, like a host firewall
// that is loaded after had has started.
const firewallRules = `table inet hostfw {
  chain input {
    type filter hook input priority 0; policy accept;
    ct state established,related accept
    tcp dport { 7400, 7401 } drop
    udp dport 7401 drop
  }
}
`

func (c *Cluster) loadFirewall(ctx context.Context, t *testing.T, node string) {
	t.Helper()
	load := c.Lab.Node(node).Command(ctx, "nft", "-f", "-")
	load.Stdin = strings.NewReader(firewallRules)
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// The only remaining member drops new connections. It needs the witness for quorum, and the witness restarts.
func TestFirewallOnTheLastMember(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	owner, err := f.Owner(f.ctx)
	f.must(err)
	f.loadFirewall(f.ctx, t, owner)
	f.must(f.Lab.Node(OtherMember(owner)).PowerCut())
	for range 3 {
		since := f.Client.Mark()
		time.Sleep(time.Second)
		f.must(f.RestartAgent("witness"))
		started := time.Now()
		time.Sleep(time.Second) // Let the witness's previous lease expire.
		f.eventually("both vote", func() (bool, string) {
			st, err := f.Status(f.ctx)
			return err == nil && !st.Stale && st.Quorum.Alive == 2, fmt.Sprintf("%+v, %v", st.Quorum, err)
		})
		took := time.Since(started)
		f.must(f.waitSteady(f.ctx, time.Now()))
		report, err := f.Client.Report(since)
		f.must(err)
		t.Logf("the witness renews %s after its restart: %s", took.Round(time.Millisecond), report)
		if took > 10*time.Second || report.Gap > 5*time.Second {
			t.Errorf("it took %s, outage %s", took, report.Gap)
		}
	}
}

// The leader drops new connections. Another node must become leader without client impact, and status and
// validate must name the port.
func TestFirewallOnTheLeader(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{})
	st, err := c.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	next := ""
	oldLeader := st.Leader
	since := c.Client.Mark()
	started := time.Now()
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	c.loadFirewall(ctx, t, oldLeader)
	t.Logf("%s leads and drops new connections; %s owns the group", oldLeader, owner)
	if err := c.waitUntil(ctx, "another node leads, and the port is named", func() (bool, string) {
		st, err := c.Status(ctx)
		if err != nil {
			return false, err.Error()
		}
		if st.Leader != oldLeader && next == "" {
			next = st.Leader
			t.Logf("%s leads after %v", st.Leader, time.Since(started).Round(time.Millisecond))
		}
		in, _ := st.FindIncident(catalog.PortBlocked)
		return st.Leader != oldLeader && in.Subject.Node == oldLeader && strings.Contains(in.Cause, ":7400"),
			fmt.Sprintf("%s leads: %+v", st.Leader, st.Incidents)
	}); err != nil {
		t.Fatal(err)
	}
	out, _ := c.Hactl(ctx, owner, "validate")
	if !strings.Contains(unwrapLines(out), ":7400") {
		t.Errorf("validate does not name the port:\n%s", out)
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	if st, err := c.Status(ctx); err != nil || st.Leader == oldLeader {
		t.Errorf("%s leads again: %v", oldLeader, err)
	}
	result, err := c.measureOutcome(ctx, Outcome{Fault: "firewall on the leader", From: owner}, since)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s, %d failed; %s", result.Outage, result.Failed, strings.TrimSpace(out))
	if result.To != owner || result.Violation() != "" || result.Failed > 0 {
		t.Errorf("owner %s -> %s, %d failed, %s", owner, result.To, result.Failed, result.Violation())
	}
	if out, err := c.Lab.Node(oldLeader).Command(ctx, "nft", "delete", "table", "inet",
		"hostfw").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := c.WaitReady(ctx); err != nil { // This requires the previous leader to lead again.
		t.Error(err)
	}
}
