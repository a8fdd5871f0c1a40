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
)

// An exclusive resource runs its service through a shell, and only the shell is killed. The orphaned service
// must stop before another instance starts (S2).
func TestOrphanedChildIsStoppedBeforeFailover(t *testing.T) {
	beside(t)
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
	twice, end, done := 0, make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for range time.Tick(10 * time.Millisecond) {
			if len(c.findProcesses(Nodes[0], service+"\x00")) > 0 && len(c.findProcesses(Nodes[1], service+"\x00")) > 0 {
				twice++
			}
			select {
			case <-end:
				return
			default:
			}
		}
	}()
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
	close(end)
	<-done
	if twice > 0 {
		t.Errorf("the service ran on both nodes at %d looks, 10 ms apart", twice)
	}
	if owner == first {
		t.Errorf("the group did not move, so nothing was shown: it is on %s", owner)
	}
}

// findProcesses returns the processes of a node whose command line contains text. Spaces and NUL bytes are
// equivalent.
func (c *Cluster) findProcesses(node, text string) (pids []int) {
	for _, pid := range c.Lab.Node(node).PIDs() {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if strings.Contains(strings.ReplaceAll(string(line), " ", "\x00"), strings.ReplaceAll(text, " ", "\x00")) {
			pids = append(pids, pid)
		}
	}
	return pids
}
