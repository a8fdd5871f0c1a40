//go:build release

package e2e

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/test/lab"
)

// Another process removes the VIP from the owner. The agent must restore it without a failover.
func TestExternallyRemovedVIPIsRestored(t *testing.T) {
	beside(t)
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
	if !strings.Contains(string(log), "removed behind our back") {
		t.Error("nothing in the log says who removed it")
	}
}

// A host outside the cluster uses the VIP, at three different times:
//   - Before the first configuration: hactl apply refuses the VIP.
//   - While the group is offline: the start reports the host's MAC address, and succeeds once the host is
//     gone (L1).
//   - While the group is online: the conflict is reported and the group stays.
func TestVIPConflictWithForeignHost(t *testing.T) {
	beside(t)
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
	c.expectHactlSucceeds(ctx, t, "group", "offline", Group, "--wait")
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
	for _, command := range []string{"status", "validate", "events"} {
		if err := c.waitUntil(ctx, command+" names the machine", func() (bool, string) {
			out, _ := c.Hactl(ctx, Nodes[1], "-o", "json", command)
			return strings.Contains(out, mac+" uses "+c.VIP.Addr().String()), out
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Error(err)
	}
}

// The owner loses its peers on the client network. The cluster must continue over the second network without
// client impact (L2).
func TestRedundantNetworks(t *testing.T) {
	beside(t)
	c, ctx := startTestCluster(t, Options{Networks: 2})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	since := c.Client.Mark()
	if err := c.Lab.IsolateFromPeers(owner, 0); err != nil {
		t.Fatal(err)
	}
	if err := c.sleepPastTakeover(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	out, err := c.measureOutcome(ctx, Outcome{From: owner}, since)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s, %d failed", out.Outage, out.Failed)
	if out.To != owner || out.Failed != 0 || out.Violation() != "" {
		t.Errorf("owner %s -> %s, %d failed, %s", owner, out.To, out.Failed, out.Violation())
	}
}

// An exclusive service must execute on only one node during a switchover, a partition, and failures of the
// agent (S2).
func TestExclusiveServiceNeverRunsTwice(t *testing.T) {
	beside(t)
	c, ctx := startTestCluster(t, Options{Cold: true})
	stop, done := make(chan struct{}), make(chan int)
	go func() {
		both := 0
		for {
			select {
			case <-stop:
				done <- both
				return
			case <-time.After(5 * time.Millisecond):
			}
			n := 0
			for _, name := range Nodes[:2] {
				executes := false
				// An error means that there is no such process.
				_ = c.signalService(name, func(_ *lab.Node, pid int) error {
					executes = executes || canExecute(pid)
					return nil
				})
				if executes {
					n++
				}
			}
			if n > 1 {
				both++
			}
		}
	}()
	for _, name := range []string{"planned move", "service killed", "cut from peers", "agent frozen",
		"agent killed", "power cut"} {
		d, _ := FindScenario(name)
		switch name {
		case "service killed": // A cold group restarts its service locally.
			d.MovesGroup = false
		case "agent frozen":
			// The supervisor replaces the agent before the longer takeover wait of an exclusive service
			// expires.
			d.MovesGroup = false
		}
		out, err := c.Run(ctx, d)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%-16s outage %8s, %3d failed, double %s, %s -> %s", name, out.Outage.Round(time.Millisecond), out.Failed,
			out.SplitBrain, out.From, out.To)
		if b := out.Violation(); b != "" {
			t.Error(b)
		}
	}
	close(stop)
	if n := <-done; n > 0 {
		t.Errorf("the exclusive service was seen on two nodes %d times (S2)", n)
	}
}
