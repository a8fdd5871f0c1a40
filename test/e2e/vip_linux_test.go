//go:build release

package e2e

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Another process removes the VIP from the owner. The agent must restore it without a failover.
func TestExternallyRemovedVIPIsRestored(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	since := c.Client.Mark()
	if err := c.Lab.Node(owner).DelAddr(netip.PrefixFrom(c.VIP.Addr(), 32)); err != nil {
		t.Fatal(err)
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	out, err := c.measureOutcome(ctx, Outcome{Fault: "address removed", From: owner}, since)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s, %d failed", out.Outage, out.Failed)
	if out.To != owner || out.Violation() != "" {
		t.Errorf("owner %s -> %s, %s", owner, out.To, out.Violation())
	}
	log, _ := os.ReadFile(c.Supervisor(owner).Log)
	if !strings.Contains(string(log), "removed by another process") {
		t.Error("nothing in the log says who removed it")
	}
}

// A host outside the cluster uses the VIP, at three different times:
//   - Before the first configuration: hactl apply refuses the VIP.
//   - While the group is offline: the start reports the host's MAC address, and succeeds once the host is
//     gone (L1).
//   - While the group is online: the conflict is reported and the group stays.
func TestVIPConflictWithForeignHost(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{NoApply: true})
	foreign := c.Lab.Client()
	if err := foreign.AddAddr(c.VIP); err != nil {
		t.Fatal(err)
	}
	text, err := c.Config()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(c.Lab.Dir(), "cluster.toml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	mac := foreign.MAC(0).String()
	if _, err := c.Hactl(ctx, Nodes[0], "apply", file); err == nil || !strings.Contains(err.Error(), mac) {
		t.Errorf("apply of an address in use: %v", err)
	}
	if err := foreign.DelAddr(c.VIP); err != nil {
		t.Fatal(err)
	}
	c.expectHactlSucceeds(ctx, t, "apply", file)
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	c.expectHactlSucceeds(ctx, t, "group", "offline", Group, "--wait", "--yes")
	if err := foreign.AddAddr(c.VIP); err != nil {
		t.Fatal(err)
	}
	c.expectHactlSucceeds(ctx, t, "group", "online", Group)
	if err := c.waitUntil(ctx, "the conflict is reported", func() (bool, string) {
		out, _ := c.Hactl(ctx, Nodes[0], "-o", "json", "status")
		return strings.Contains(out, "is in use by") && strings.Contains(out, mac), out
	}); err != nil {
		t.Fatal(err)
	}
	for _, name := range Nodes {
		addrs, err := c.Lab.Node(name).Addrs()
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range addrs {
			if a.Addr() == c.VIP.Addr() {
				t.Errorf("%s took the address from its holder", name)
			}
		}
	}
	if err := foreign.DelAddr(c.VIP); err != nil {
		t.Fatal(err)
	}
	freed := time.Now()
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	t.Logf("served %v after the address was free", time.Since(freed).Round(time.Millisecond))
	if err := foreign.AddAddr(c.VIP); err != nil { // The owner must report the conflict and keep the VIP.
		t.Fatal(err)
	}
	cause := mac + " also answers for " + c.VIP.Addr().String()
	for command, want := range map[string]string{"status": cause, "validate": cause, "events": `"mac": "` + mac} {
		if err := c.waitUntil(ctx, command+" names the machine", func() (bool, string) {
			out, _ := c.Hactl(ctx, Nodes[1], "-o", "json", command)
			return strings.Contains(out, want), out
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Error(err)
	}
}
