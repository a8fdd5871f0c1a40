//go:build release

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/test/lab"
)

// An exclusive resource runs its service through a shell, and only the shell is killed. The orphaned service
// must stop before another instance starts (S2).
func TestOrphanedChildIsStoppedBeforeFailover(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{NoApply: true})
	service := filepath.Join(c.Bin, "testservice") + " -listen :8080"
	file := filepath.Join(c.Lab.Dir(), "cluster.toml")
	if err := os.WriteFile(file, fmt.Appendf(nil, `name = "drill"
nodes = ["tomcat1", "tomcat2"]
witnesses = ["witness"]
[[group]]
name = %q
[[group.resource]]
name = "service"
type = "process"
command = ["/bin/sh", "-c", "%s; true"]
probe = [{ type = "http", url = "http://127.0.0.1:8080/", interval = "500ms", timeout = "450ms" }]
[[group.resource]]
name = "vip"
type = "address"
address = %q
`, Group, service, c.VIP), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Hactl(ctx, Nodes[0], "apply", file, "--wait"); err != nil {
		t.Fatal(err)
	}
	if err := c.StartInstruments(); err != nil {
		t.Fatal(err)
	}
	defer watchExclusive(t, 10*time.Millisecond, func(node string) bool {
		return len(c.findProcesses(node, service+"\x00")) > 0
	})()
	owner, first := "", ""
	for kill := range 3 { // The kills cause a restart, a failover and another restart.
		if err := c.waitSteady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		var err error
		if owner, err = c.Owner(ctx); err != nil {
			t.Fatal(err)
		}
		if kill == 0 {
			first = owner
		}
		shells := c.findProcesses(owner, "/bin/sh\x00-c\x00")
		if len(shells) != 1 {
			t.Fatalf("shells on %s: %v", owner, shells)
		}
		if err := c.Lab.Node(owner).Signal(shells[0], unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	if owner == first {
		t.Errorf("the group did not move, so nothing was shown: it is on %s", owner)
	}
}

// An exclusive service must execute on only one node during a switchover, a partition, and failures of the
// agent (S2).
func TestExclusiveServiceNeverRunsTwice(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Cold: true})
	defer watchExclusive(t, 5*time.Millisecond, func(node string) (executes bool) {
		_ = c.signalService(node, func(_ *lab.Node, pid int) error { // An error means that there is no such process.
			executes = canExecute(pid)
			return nil
		})
		return executes
	})()
	for _, name := range []string{"planned move", "service killed", "cut from peers", "agent frozen",
		"agent killed", "power cut"} {
		d := mustFindScenario(t, name)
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
}

// canExecute reports whether a process exists and is not in a cgroup that is set to be frozen.
func canExecute(pid int) bool {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	_, cgroup, _ := strings.Cut(strings.TrimSpace(string(text)), "0::")
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if freeze, _ := os.ReadFile(filepath.Join(mount, cgroup, "cgroup.freeze")); string(freeze) == "1\n" {
			return false
		}
	}
	command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // Read this last: the cgroup is removed after a kill.
	return len(command) > 0
}
