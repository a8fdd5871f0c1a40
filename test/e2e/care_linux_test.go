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

// TestExternallyRemovedVIPIsRestored: somebody else removes the address on the owner; it is there again before anybody fails over.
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

// TestVIPConflictWithForeignHost: a machine outside of the cluster has the address. apply refuses it. One that takes it while the group
// is offline is found by the next start, which says its hardware address and leaves it alone; when it is gone the
// group comes online without anybody's help (L1). When it comes back by hand it is told of, and the group stays.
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
	if err := foreign.AddAddr(c.VIP); err != nil { // while it is held: the owner tells of it, and keeps it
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

// TestRedundantNetworks: the nodes lose each other on the network that clients use. They go on over the other one:
// nobody notices (L2).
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

// TestExclusiveServiceNeverRunsTwice checks S2: what is exclusive runs on one node at a time, in a move, when the agent is killed or
// frozen with its supervisor, and when it is cut off.
func TestExclusiveServiceNeverRunsTwice(t *testing.T) {
	beside(t)
	c, ctx := startTestCluster(t, Options{Cold: true})
	stop, done := make(chan struct{}), make(chan int)
	go func() { // samples both nodes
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
				_ = c.signalService(name, func(_ *lab.Node, pid int) error { // an error: there is no such process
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
		case "service killed": // a cold group restarts its service where it is
			d.MovesGroup = false
		case "agent frozen":
			// the supervisor has a new agent running before the longer takeover wait of an exclusive service has expired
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
