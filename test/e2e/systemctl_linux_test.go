//go:build release

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// An administrator uses systemctl on a managed unit. A stop is respected and reported, a restart does not
// count as a failure, and both move the group to the standby. A start undoes the stop.
func TestSystemdManualStopAndRestart(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Service: "apache2"})
	hactl := func(want string, args ...string) {
		t.Helper()
		out, err := c.Hactl(ctx, Nodes[2], args...)
		if !strings.Contains(unwrapLines(out), want) {
			t.Errorf("hactl %s: got %v\n%s\nwant %q", strings.Join(args, " "), err, out, want)
		}
	}
	expectMove := func(what, verb string) (from string) {
		t.Helper()
		from, since := c.readyOwner(ctx, t), c.Client.Mark()
		if _, err := c.Shell(ctx, from, "systemctl", verb, ApacheUnit); err != nil {
			t.Fatal(err)
		}
		if err := c.waitSteady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		out, err := c.measureOutcome(ctx, Outcome{Fault: what, From: from}, since)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%-28s outage %s, %d failed, %s -> %s", what, out.Outage.Round(time.Millisecond), out.Failed, out.From, out.To)
		if out.To == from || out.Outage > 2*time.Second {
			t.Errorf("%s: outage %s, %s -> %s, want a move within 2 s", what, out.Outage, from, out.To)
		}
		return from
	}
	failovers := func() int {
		c.readyOwner(ctx, t)
		out, _ := c.Hactl(ctx, Nodes[0], "events", "--since", "0")
		return strings.Count(out, "failover")
	}

	// Without a delay, Apache can be back before the members have compared their files, and the group rightly stays.
	const delayStart = `mkdir -p "$0" && printf '[Service]\nExecStartPre=/bin/sleep 3\n' >"$0/slow.conf" && systemctl daemon-reload`
	for _, node := range members {
		if _, err := c.Shell(ctx, node, "sh", "-c", delayStart, "/etc/systemd/system/apache2.service.d"); err != nil {
			t.Fatal(err)
		}
	}

	// The group does not move to a standby that has not loaded its drop-in.
	if _, err := c.Shell(ctx, OtherMember(c.readyOwner(ctx, t)), "systemctl", "restart", ApacheUnit); err != nil {
		t.Fatal(err)
	}

	before := failovers() // The initial start may have caused a failover.
	for range 3 {         // Three failures would exhaust the restart and failover limits.
		expectMove("systemctl restart apache2", "restart")
	}
	hactl("apache is being restarted on", "events")
	if out, _ := c.Hactl(ctx, Nodes[2], "events"); strings.Contains(unwrapLines(out),
		"stopped manually") {
		t.Errorf("a restart is reported as a stop:\n%s", out)
	}
	off := expectMove("systemctl stop apache2", "stop")
	hactl("stopped manually; to start it again, run `hactl resource online apache` or `systemctl start", "resource", "list")
	// A new agent must also respect the stop.
	if _, err := c.Shell(ctx, off, "systemctl", "restart", AgentUnit); err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second) // The agent would restart a failed service within this time.
	expectOutput(ctx, t, c, off, "inactive", "systemctl", "is-active", ApacheUnit)
	if _, err := c.Shell(ctx, off, "systemctl", "start", ApacheUnit); err != nil {
		t.Fatal(err)
	}
	c.readyOwner(ctx, t)

	off = expectMove("systemctl stop apache2", "stop")
	hactl("is going online on "+off, "resource", "online", "apache", "--node", off)
	c.readyOwner(ctx, t)
	expectOutput(ctx, t, c, off, "active", "systemctl", "is-active", ApacheUnit)
	hactl("apache is offline on "+off, "resource", "offline", "apache", "--node", off, "--wait", "--yes")
	expectOutput(ctx, t, c, off, "inactive", "systemctl", "is-active", ApacheUnit)
	hactl("is going online", "resource", "online", "apache")
	if n := failovers() - before; n > 0 {
		out, _ := c.Hactl(ctx, Nodes[0], "events")
		t.Errorf("something counted as a failure:\n%s", out)
	}
	for _, verb := range []string{"disable", "enable"} { // The status must warn while had.service is disabled.
		if _, err := c.Shell(ctx, off, "systemctl", verb, AgentUnit); err != nil {
			t.Fatal(err)
		}
		if err := c.waitUntil(ctx, "status knows of systemctl "+verb, func() (bool, string) {
			out, err := c.Hactl(ctx, Nodes[2], "status")
			text := unwrapLines(out)
			return strings.Contains(text, "systemctl enable "+AgentUnit) == (verb == "disable"), fmt.Sprint(out, err)
		}); err != nil {
			t.Error(err)
		}
	}
}

// A reboot without a drain must cause a switchover, because had stops before the units that it manages.
// Reconfiguring a network interface must not cause a long outage.
func TestSystemdReboot(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Service: "apache2"})
	var failed []int
	for range 3 {
		owner, since := c.readyOwner(ctx, t), c.Client.Mark()
		if err := c.reboot(ctx, owner, "systemctl", "reboot"); err != nil {
			t.Fatal(err)
		}
		if err := c.waitSteady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		out, err := c.measureOutcome(ctx, Outcome{Fault: "reboot", From: owner}, since)
		if err != nil {
			t.Fatal(err)
		}
		report, err := c.Client.Report(since)
		t.Logf("reboot: %s -> %s: %s (%v)", out.From, out.To, report, err)
		if out.To == owner {
			t.Errorf("%s has the group again, want a planned move", owner)
		}
		failed = append(failed, out.Failed)
	}
	// Without a switchover, each reboot fails six or more requests. Allow one such outlier for a busy
	// machine.
	slices.Sort(failed)
	if failed[1] > 4 || failed[2] > 8 {
		t.Errorf("%v requests failed, want a planned move each time", failed)
	}
	c.checkInterfaceReconfiguration(ctx, t)
}

// checkInterfaceReconfiguration makes systemd-networkd reconfigure the owner's interface, which briefly
// removes all addresses. It does so often enough to exhaust the restart and failover limits if this counted
// as a failure.
func (c *Cluster) checkInterfaceReconfiguration(ctx context.Context, t *testing.T) {
	t.Helper()
	shell := func(node string, args ...string) {
		t.Helper()
		if _, err := c.Shell(ctx, node, args...); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range members {
		text := fmt.Sprintf("[Match]\nName=eth0\n[Network]\nAddress=%s/24\n", c.Lab.Node(n).Addr(0))
		if err := c.System(n).WriteFile("/etc/systemd/network/eth0.network", []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		shell(n, "systemctl", "start", "systemd-networkd")
		shell(n, "/lib/systemd/systemd-networkd-wait-online", "--interface=eth0", "--timeout=20")
	}
	for range 3 {
		owner := c.readyOwner(ctx, t)
		if err := c.waitSteady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		since := c.Client.Mark()
		shell(owner, "networkctl", "reconfigure", "eth0")
		if err := c.waitSteady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		out, err := c.measureOutcome(ctx, Outcome{Fault: "networkctl reconfigure", From: owner}, since)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("networkctl reconfigure: outage %s, %d failed, %s -> %s", out.Outage.Round(time.Millisecond), out.Failed,
			out.From, out.To)
		if out.Outage > time.Second || out.Violation() != "" {
			t.Errorf("outage %s, %s", out.Outage, out.Violation())
		}
	}
}
