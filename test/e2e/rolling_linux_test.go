//go:build release

package e2e

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func (c *Cluster) mustStartRollingRun(ctx context.Context, t *testing.T, on string, options ...string) {
	t.Helper()
	if err := c.startRollingRun(ctx, on, options...); err != nil {
		t.Fatal(err)
	}
}

func (c *Cluster) mustWaitRollingTurn(ctx context.Context, t *testing.T, on string) string {
	t.Helper()
	node, err := c.waitRollingTurn(ctx, on)
	if err != nil {
		out, _ := c.Hactl(ctx, Nodes[1], "status")
		t.Fatalf("%v\n%s", err, out)
	}
	return node
}

// expectRollingRunSucceeds waits for the end of the run and checks that no request has failed.
func (c *Cluster) expectRollingRunSucceeds(ctx context.Context, t *testing.T, what string, since time.Time) {
	t.Helper()
	if err := c.waitRollingDone(ctx); err != nil {
		t.Error(err)
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Error(err)
	}
	r, err := c.Client.Report(since)
	t.Logf("%s, clients: %s (%v)", what, r, err)
	if err != nil || r.Failed > 0 {
		t.Errorf("%s: clients noticed it: %s", what, r)
	}
}

// TestRollingRuns reboots all nodes and changes their files under client load.
func TestRollingRuns(t *testing.T) {
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag})
	checkRollingReboot(ctx, t, c)
	checkRollingDeployment(ctx, t, c)
}

// checkRollingReboot checks that a rolling run reboots each node once, the owner last.
func checkRollingReboot(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	boots := map[string]int{}
	since := c.Client.Mark()
	for _, n := range Nodes {
		boots[n] = c.System(n).Boots()
	}
	order, err := c.RollingReboot(ctx, owner)
	if err != nil {
		out, _ := c.Hactl(ctx, Nodes[1], "status")
		t.Fatalf("%v\n%s", err, out)
	}
	if want := []string{"witness", OtherMember(owner), owner}; !slices.Equal(order, want) {
		t.Errorf("order %v, want %v", order, want)
	}
	c.expectRollingRunSucceeds(ctx, t, "patch night", since)
	for _, n := range Nodes {
		if got := c.System(n).Boots(); got != boots[n]+1 {
			t.Errorf("%s was started %d times", n, got-boots[n])
		}
	}
}

// checkRollingDeployment deploys an application on both Tomcats. The first hactl is killed, and a second one
// continues the run.
func checkRollingDeployment(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	c.expectDrift(ctx, t, "")
	since := c.Client.Mark()
	c.mustStartRollingRun(ctx, t, Nodes[0], "--nodes", Nodes[0]+","+Nodes[1])
	first := c.mustWaitRollingTurn(ctx, t, Nodes[0])
	if _, err := c.Shell(ctx, Nodes[0], "systemctl", "kill", "--signal=KILL", "rolling.service"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Hactl(ctx, Nodes[1], "rolling", "run", "--", "true"); err == nil ||
		!strings.Contains(err.Error(), "has not finished") {
		t.Errorf("a second run: %v", err)
	}
	c.mustStartRollingRun(ctx, t, Nodes[1], "--continue", "--yes")
	for _, want := range []string{first, OtherMember(first)} {
		node := c.mustWaitRollingTurn(ctx, t, Nodes[1])
		if node != want {
			t.Errorf("it is the turn of %s, want %s", node, want)
		}
		for _, do := range [][]string{{"systemctl", "stop", TomcatUnit},
			{"sh", "-c", "mkdir -p /var/lib/tomcat10/webapps/new && echo new > /var/lib/tomcat10/webapps/new/index.html"},
			{"systemctl", "start", TomcatUnit}} {
			if _, err := c.Shell(ctx, node, do...); err != nil {
				t.Error(err)
			}
		}
		if node == first {
			c.expectDrift(ctx, t, "/var/lib/tomcat10/webapps/new/index.html")
		}
		os.Remove(c.rollingTurnPath(Nodes[1]))
	}
	c.expectRollingRunSucceeds(ctx, t, "new application", since)
	c.expectDrift(ctx, t, "")
}

// expectDrift checks that only file differs between the members, and that this prevents a switchover. If file
// is empty, nothing may differ.
func (c *Cluster) expectDrift(ctx context.Context, t *testing.T, file string) {
	t.Helper()
	config, err := c.systemdConfig()
	if err != nil {
		t.Fatal(err)
	}
	const applied = "/root/files.toml"
	if err := c.System(Nodes[0]).WriteFile(applied, []byte(config+`
[[group.files]]
paths = ["/etc/tomcat10", "/var/lib/tomcat10/webapps"]
exclude = ["ROOT"]
must_differ = ["server.xml //Engine/@jvmRoute"]
require_match = true
`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Hactl(ctx, Nodes[0], "apply", applied); err != nil {
		t.Fatal(err)
	}
	out, err := c.Hactl(ctx, Nodes[0], "config", "drift")
	if file == "" {
		if err != nil || !strings.Contains(out, "no differences found") {
			t.Errorf("%s (%v)", out, err)
		}
		return
	}
	if err == nil || strings.Count(out, "\n"+Group+" ") != 1 || !strings.Contains(out, file) {
		t.Errorf("%s (%v), want only %s", out, err, file)
	}
	if _, err := c.Hactl(ctx, Nodes[0], "group", "move", Group, "--dry-run"); err == nil {
		t.Error("a move to a node with other files is allowed")
	}
}
